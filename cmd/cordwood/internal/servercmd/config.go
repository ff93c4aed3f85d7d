package servercmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
)

type settingView struct {
	Key     string `json:"key"`
	Value   string `json:"value"`
	Default string `json:"default"`
	Source  string `json:"source"` // default, file, environment or flag
	Where   string `json:"where"`  // file:line:column, the variable or the flag; "" for a default
	Env     string `json:"env"`
	Unit    string `json:"unit"`
	Doc     string `json:"doc"`
}

type settingsView struct {
	APIVersion string        `json:"apiVersion"`
	Settings   []settingView `json:"settings"`
}

func (v *settingsView) Table(w io.Writer, wide bool) {
	fmt.Fprint(w, "KEY\tVALUE\tSOURCE\tWHERE")
	if wide {
		fmt.Fprint(w, "\tDEFAULT\tENVIRONMENT\tMEANING")
	}
	fmt.Fprintln(w)
	for _, s := range v.Settings {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s", s.Key, cli.Dash(s.Value), s.Source, cli.Dash(s.Where))
		if wide {
			fmt.Fprintf(w, "\t%s\t%s\t%s", cli.Dash(s.Default), s.Env, s.Doc)
		}
		fmt.Fprintln(w)
	}
}

func (v *settingsView) Names() []string {
	var out []string
	for _, s := range v.Settings {
		out = append(out, s.Key)
	}
	return out
}

// ViewSettings returns the printable form of a node's settings.
func ViewSettings(list []configs.Setting) *settingsView {
	v := &settingsView{APIVersion: cli.APIVersion, Settings: []settingView{}}
	for _, s := range list {
		v.Settings = append(v.Settings, settingView{
			Key: s.Key.Name, Value: s.Value, Default: s.Key.Default, Source: string(s.Source), Where: s.Where,
			Env: s.Key.Env(), Unit: s.Key.Unit, Doc: s.Key.Doc,
		})
	}
	return v
}

type checkedView struct {
	APIVersion string                `json:"apiVersion"`
	Valid      bool                  `json:"valid"`
	Faults     []validationErrorView `json:"faults"`

	path string
}

type validationErrorView struct {
	Where string `json:"where"` // file:line:column, file, variable or flag
	Text  string `json:"text"`
}

func (v *checkedView) Table(w io.Writer, _ bool) {
	if v.Valid {
		fmt.Fprintf(w, "%s: valid\n", v.path)
	}
}

func (v *checkedView) Names() []string { return nil }

// NewConfigCommand returns the config command.
func NewConfigCommand(a *cli.App) *cobra.Command {
	return cli.Group("config", "Check, print and import a node's configuration", nil, newConfigCheck(a), newConfigPrint(a), newConfigImport(a))
}

func newConfigImport(a *cli.App) *cobra.Command {
	var source cli.ConfigSource
	cmd := &cobra.Command{Use: "import FILE", Short: "Convert a Kafka server.properties to a configuration file",
		Args: cli.Takes(1, 1, "a file"),
		Long: "Convert a Kafka server.properties and write the YAML to standard output. Properties without a counterpart are listed on\n" +
			"standard error. TLS, SASL and authorization are never dropped: supply Cordwood's settings for them with --set.",
		RunE: func(_ *cobra.Command, args []string) error {
			flags, err := source.Flags()
			if err != nil {
				return err
			}
			text, warnings, err := configs.Import(args[0], flags)
			if err != nil {
				return err
			}
			a.NoteConfigWarnings(warnings)
			_, err = a.Out.Write(text)
			return err
		}}
	cmd.Flags().StringArrayVar(&source.Sets, "set", nil, "Add or override a configuration key, key=value; may be repeated")
	return cmd
}

func newConfigCheck(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "check FILE", Short: "Validate a configuration file and list every error",
		Args: cli.Takes(1, 1, "a file"),
		Long: "Validate a configuration file together with the environment variables that are set here, and list every error.",
		RunE: func(cmd *cobra.Command, args []string) error {
			v := &checkedView{APIVersion: cli.APIVersion, Valid: true, Faults: []validationErrorView{}, path: args[0]}
			cfg, sources, err := configs.Load(args[0], nil, a.Environ)
			if err == nil {
				a.NoteConfigWarnings(sources.MissingFiles())
				a.NoteConfigWarnings(configs.SecurityWarnings(cfg, sources))
				a.NoteConfigWarnings(configs.RetentionWarnings(cfg, sources))
				a.NoteConfigWarnings(sources.UnexpandedValues())
			}
			var invalid configs.ValidationErrors
			ok := errors.As(err, &invalid)
			if err != nil && (!ok || a.Output != "json" && a.Output != "yaml") {
				return err
			}
			for _, f := range invalid {
				where := strings.TrimSuffix(f.String(), ": "+f.Text)
				v.Valid, v.Faults = false, append(v.Faults, validationErrorView{where, f.Text})
			}
			if err := a.Print(v); err != nil {
				return err
			}
			if !v.Valid {
				return cli.Exit(cli.ExitConfig)
			}
			return nil
		}}, &checkedView{})
}

func newConfigPrint(a *cli.App) *cobra.Command {
	var source cli.ConfigSource
	var effective, defaults, changed bool
	cmd := &cobra.Command{Use: "print", Short: "Print every key with its value and source", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.Output == "help" {
				return cli.WriteShape(a.Out, &settingsView{})
			}
			if effective && defaults || effective && changed || defaults && changed {
				return cli.Usage("--effective, --defaults and --changed exclude each other")
			}
			if defaults {
				_, s := configs.Defaults()
				return a.Print(ViewSettings(s.All()))
			}
			_, s, err := source.Load(a)
			if err != nil {
				return err
			}
			a.NoteConfigWarnings(s.Warnings())
			if changed {
				return a.Print(ViewSettings(s.Changed()))
			}
			return a.Print(ViewSettings(s.All()))
		}}
	cmd.Flags().BoolVar(&effective, "effective", false, "Effective values, from file, environment and --set (the default)")
	cmd.Flags().BoolVar(&defaults, "defaults", false, "Default values")
	cmd.Flags().BoolVar(&changed, "changed", false, "Only values that differ from the defaults")
	source.Register(cmd)
	return cmd
}

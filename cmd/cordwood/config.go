package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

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

func (v *settingsView) table(w io.Writer, wide bool) {
	fmt.Fprint(w, "KEY\tVALUE\tSOURCE\tWHERE")
	if wide {
		fmt.Fprint(w, "\tDEFAULT\tENVIRONMENT\tMEANING")
	}
	fmt.Fprintln(w)
	for _, s := range v.Settings {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s", s.Key, dash(s.Value), s.Source, dash(s.Where))
		if wide {
			fmt.Fprintf(w, "\t%s\t%s\t%s", dash(s.Default), s.Env, s.Doc)
		}
		fmt.Fprintln(w)
	}
}

func (v *settingsView) names() []string {
	var out []string
	for _, s := range v.Settings {
		out = append(out, s.Key)
	}
	return out
}

func viewSettings(list []configs.Setting) *settingsView {
	v := &settingsView{APIVersion: apiVersion, Settings: []settingView{}}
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

func (v *checkedView) table(w io.Writer, _ bool) {
	if v.Valid {
		fmt.Fprintf(w, "%s: valid\n", v.path)
	}
}

func (v *checkedView) names() []string { return nil }

func newConfigCommand(a *app) *cobra.Command {
	return group("config", "Check, print and import a node's configuration", nil, newConfigCheck(a), newConfigPrint(a), newConfigImport(a))
}

func newConfigImport(a *app) *cobra.Command {
	var source configSource
	cmd := &cobra.Command{Use: "import FILE", Short: "Convert a Kafka server.properties to a configuration file", Args: takes(1, 1, "a file"),
		Long: "Convert a Kafka server.properties and write the YAML to standard output. Properties without a counterpart are listed on\n" +
			"standard error. TLS, SASL and authorization are never dropped: supply Cordwood's settings for them with --set.",
		RunE: func(_ *cobra.Command, args []string) error {
			flags, err := source.flags()
			if err != nil {
				return err
			}
			text, warnings, err := configs.Import(args[0], flags)
			if err != nil {
				return err
			}
			a.noteConfigWarnings(warnings)
			_, err = a.out.Write(text)
			return err
		}}
	cmd.Flags().StringArrayVar(&source.sets, "set", nil, "Add or override a configuration key, key=value; may be repeated")
	return cmd
}

func newConfigCheck(a *app) *cobra.Command {
	return a.shaped(&cobra.Command{Use: "check FILE", Short: "Validate a configuration file and list every error", Args: takes(1, 1, "a file"),
		Long: "Validate a configuration file together with the environment variables that are set here, and list every error.",
		RunE: func(cmd *cobra.Command, args []string) error {
			v := &checkedView{APIVersion: apiVersion, Valid: true, Faults: []validationErrorView{}, path: args[0]}
			cfg, sources, err := configs.Load(args[0], nil, a.environ)
			if err == nil {
				a.noteConfigWarnings(sources.MissingFiles())
				a.noteConfigWarnings(configs.SecurityWarnings(cfg, sources))
				a.noteConfigWarnings(configs.RetentionWarnings(cfg, sources))
			}
			var invalid configs.ValidationErrors
			ok := errors.As(err, &invalid)
			if err != nil && (!ok || a.output != "json" && a.output != "yaml") {
				return err
			}
			for _, f := range invalid {
				where := strings.TrimSuffix(f.String(), ": "+f.Text)
				v.Valid, v.Faults = false, append(v.Faults, validationErrorView{where, f.Text})
			}
			if err := a.print(v); err != nil {
				return err
			}
			if !v.Valid {
				return exit(exitConfig)
			}
			return nil
		}}, &checkedView{})
}

func newConfigPrint(a *app) *cobra.Command {
	var source configSource
	var effective, defaults, changed bool
	cmd := &cobra.Command{Use: "print", Short: "Print every key with its value and source", Args: takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.output == "help" {
				return writeShape(a.out, &settingsView{})
			}
			if effective && defaults || effective && changed || defaults && changed {
				return usage("--effective, --defaults and --changed exclude each other")
			}
			if defaults {
				_, s := configs.Defaults()
				return a.print(viewSettings(s.All()))
			}
			_, s, err := source.load(a)
			if err != nil {
				return err
			}
			a.noteConfigWarnings(s.Warnings())
			if changed {
				return a.print(viewSettings(s.Changed()))
			}
			return a.print(viewSettings(s.All()))
		}}
	cmd.Flags().BoolVar(&effective, "effective", false, "Effective values, from file, environment and --set (the default)")
	cmd.Flags().BoolVar(&defaults, "defaults", false, "Default values")
	cmd.Flags().BoolVar(&changed, "changed", false, "Only values that differ from the defaults")
	source.register(cmd)
	return cmd
}

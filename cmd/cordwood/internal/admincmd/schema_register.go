package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/schemaclient"
)

// schemaFlags describe a schema in a file.
type schemaFlags struct {
	format     string
	references []string
}

func (f *schemaFlags) register(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&f.format, "type", "", "avro, protobuf or json; needed unless the file ends in .avsc or .proto")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "A schema that this one imports, as NAME=SUBJECT:VERSION; repeatable")
	return cmd
}

func (f *schemaFlags) read(file string) (s schemaclient.Schema, err error) {
	if s.Type = cmp.Or(strings.ToUpper(f.format), schemaclient.TypeOfFile(file)); s.Type == "" {
		return s, cli.Usage(file + ": say with --type whether it is avro, protobuf or json")
	}
	for _, given := range f.references {
		name, target, _ := strings.Cut(given, "=")
		subject, number, _ := strings.CutLast(target, ":")
		version, err := strconv.Atoi(number)
		if name == "" || subject == "" || err != nil {
			return s, cli.Usage("--reference " + given + ": write NAME=SUBJECT:VERSION")
		}
		s.References = append(s.References, schemaclient.Reference{Name: name, Subject: subject, Version: version})
	}
	s.Text, err = schemaclient.ReadFile(file)
	return s, err
}

func (c *schemaCommands) newRegister() *cobra.Command {
	var flags schemaFlags
	return flags.register(&cobra.Command{Use: "register SUBJECT FILE", Short: "Add a schema to a subject, unless it has it already",
		Args: cli.Takes(2, 2, "a subject and a file"), Example: "  cordwood schema register orders-value order.avsc",
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.show(cmd, &subjectsView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				s, err := flags.read(args[1])
				if err != nil {
					return nil, err
				}
				if err := r.Call(ctx, http.MethodPost, schemaclient.SubjectPath("/subjects", args[0])+"/versions", s, &s); err != nil {
					return nil, err
				}
				warnIfNotLatest(ctx, c.app, r, args[0], s.Version)
				return viewVersions(s), nil
			})
		}})
}

// warnIfNotLatest does nothing for version 0, since older registries respond with only the id.
func warnIfNotLatest(ctx context.Context, a *cli.App, r *schemaclient.Client, subject string, version int) {
	if version == 0 {
		return
	}
	switch why, err := r.NotLatest(ctx, subject, version); {
	case err != nil:
		a.Note("it is unknown whether version %d is the latest: %v", version, err)
	case why != "":
		a.Warn(why)
	}
}

type schemaCheckView struct {
	APIVersion string   `json:"apiVersion"`
	Compatible bool     `json:"compatible"`
	Problems   []string `json:"problems"`
}

func (v *schemaCheckView) Table(w io.Writer, _ bool) {
	if v.Compatible {
		fmt.Fprintln(w, "compatible")
	}
	for _, problem := range v.Problems {
		fmt.Fprintln(w, problem)
	}
}

func (v *schemaCheckView) Names() []string { return v.Problems }

func (c *schemaCommands) newCheck() *cobra.Command {
	var flags schemaFlags
	return flags.register(&cobra.Command{Use: "check SUBJECT FILE", Short: "Check whether a schema is compatible with a subject",
		Long: "Check whether a schema is compatible with a subject. If not, list each field and version that breaks, and exit with code 7.",
		Args: cli.Takes(2, 2, "a subject and a file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.show(cmd, &schemaCheckView{}, func(ctx context.Context, r *schemaclient.Client) (cli.View, error) {
				s, err := flags.read(args[1])
				if err != nil {
					return nil, err
				}
				var result struct {
					Compatible bool     `json:"is_compatible"`
					Messages   []string `json:"messages"`
				}
				path := schemaclient.SubjectPath("/compatibility/subjects", args[0]) + "/versions?verbose=true"
				if err := r.Call(ctx, http.MethodPost, path, s, &result); err != nil {
					return nil, err
				}
				v := &schemaCheckView{cli.APIVersion, result.Compatible, append([]string{}, result.Messages...)}
				if !v.Compatible {
					return v, cli.Exit(cli.ExitRefused)
				}
				return v, nil
			})
		}})
}

package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
)

type errorView struct {
	APIVersion  string `json:"apiVersion"`
	Name        string `json:"name"`
	Code        int16  `json:"code"`
	Retriable   bool   `json:"retriable"`
	Description string `json:"description"`
	Meaning     string `json:"meaning,omitempty"`
	Remedy      string `json:"remedy,omitempty"`
	ExitCode    int    `json:"exitCode"`
}

func (v *errorView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "%s  code %d  retriable %s  exit code %d\n", v.Name, v.Code, cli.YesNo(v.Retriable), v.ExitCode)
	if v.Meaning == "" {
		fmt.Fprintln(w, v.Description)
		return
	}
	fmt.Fprintln(w, v.Meaning)
	if v.Remedy != "" {
		fmt.Fprintln(w, "→ "+v.Remedy)
	}
}

func (v *errorView) Names() []string { return []string{v.Name} }

type errorsView struct {
	APIVersion string      `json:"apiVersion"`
	Errors     []errorView `json:"errors"`
}

func (v *errorsView) Table(w io.Writer, wide bool) {
	fmt.Fprint(w, "CODE\tNAME\tRETRIABLE\tEXIT")
	if wide {
		fmt.Fprint(w, "\tMEANING")
	}
	fmt.Fprintln(w)
	for _, e := range v.Errors {
		fmt.Fprintf(w, "%d\t%s\t%t\t%d", e.Code, e.Name, e.Retriable, e.ExitCode)
		if wide {
			fmt.Fprintf(w, "\t%s", e.summary())
		}
		fmt.Fprintln(w)
	}
}

func (v *errorView) summary() string {
	if v.Meaning != "" {
		return v.Meaning
	}
	return v.Description
}

func (v *errorsView) Names() []string {
	var out []string
	for _, e := range v.Errors {
		out = append(out, e.Name)
	}
	return out
}

func explain(e *kerr.Error) errorView {
	name := cli.KafkaName(e)
	note := cli.ErrorNotes[name]
	v := errorView{APIVersion: cli.APIVersion, Name: name, Code: e.Code, Retriable: e.Retriable, Description: e.Description,
		Meaning: note.Meaning, Remedy: note.Remedy, ExitCode: note.Exit}
	if v.ExitCode == 0 {
		v.ExitCode = cli.ExitOther
	}
	return v
}

// lastErrorCode is an upper bound on Kafka's error codes.
const lastErrorCode = 250

// knownErrors lists every error by code.
func knownErrors() []*kerr.Error {
	out := []*kerr.Error{kerr.UnknownServerError}
	for code := int16(1); code <= lastErrorCode; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
			out = append(out, e)
		}
	}
	return out
}

// findError looks up a name, in any case, or a code.
func findError(s string) (*kerr.Error, error) {
	all := knownErrors()
	code, notCode := strconv.ParseInt(s, 10, 16)
	for _, e := range all {
		if notCode == nil && int64(e.Code) == code || strings.EqualFold(cli.KafkaName(e), s) || strings.EqualFold(e.Message, s) {
			return e, nil
		}
	}
	f := &cli.Failure{Code: cli.ExitNotFound, Err: errors.New("there is no Kafka error " + s), Hint: "cordwood errors lists all"}
	i := slices.IndexFunc(all, func(e *kerr.Error) bool { return len(s) > 3 && strings.Contains(e.Message, strings.ToUpper(s)) })
	if i >= 0 {
		f.Hint = "did you mean " + cli.KafkaName(all[i]) + "?"
	}
	return nil, f
}

func newErrorsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{Use: "errors [NAME|CODE]", Short: "Explain the errors of the Kafka protocol",
		Args: cli.Takes(0, 1, "at most one name or code"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			var names []string
			for _, e := range knownErrors() {
				names = append(names, cli.KafkaName(e))
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.Output == "help" {
				return cli.WriteShape(a.Out, &errorView{})
			}
			if len(args) == 0 {
				v := &errorsView{APIVersion: cli.APIVersion}
				for _, e := range knownErrors() {
					v.Errors = append(v.Errors, explain(e))
				}
				return a.Print(v)
			}
			e, err := findError(args[0])
			if err != nil {
				return err
			}
			v := explain(e)
			return a.Print(&v)
		}}
}

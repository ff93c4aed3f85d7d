package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandGroups are the sections of cordwood --help. A command that none of them names is listed as additional.
var commandGroups = []struct {
	title    string
	commands []string
}{
	{"Data", []string{"topic", "produce", "consume", "group", "txn", "schema", "apply", "export"}},
	{"Cluster", []string{"health", "cluster", "node", "partition", "tier", "backup", "mirror"}},
	{"Security", []string{"user", "acl", "quota", "audit", "cert"}},
	{"Server", []string{"serve", "config", "log"}},
	{"Troubleshooting", []string{"doctor", "client", "errors", "debug"}},
	{"Testing", []string{"demo", "dev", "fault", "verify", "bench", "torture"}},
}

// usageTemplate differs from cobra's in that only the root lists the global flags.
const usageTemplate = `Usage:
{{- if not (onlyHoldsCommands .)}}
  {{.UseLine}}
{{- end}}
{{- if .HasAvailableSubCommands}}
  {{.CommandPath}} COMMAND
{{- end}}
{{- if .Aliases}}

Aliases:
  {{.NameAndAliases}}
{{- end}}
{{- if .HasExample}}

Examples:
{{.Example}}
{{- end}}
{{- range commandSections .}}

{{.Title}} Commands:
{{- range .Commands}}
  {{rpad .Name .NamePadding}} {{.Short}}
{{- end}}
{{- end}}
{{- with flagUsages .}}

Flags:
{{. | trimTrailingWhitespaces}}
{{- end}}

{{if .HasParent -}}
Global flags, such as --brokers, --output and --timeout, are listed by cordwood --help.
{{- else -}}
` + exitCodes + `

Every command takes these flags. cordwood COMMAND --help shows its own.
{{- end}}
`

// commandSection is a list of subcommands under a heading.
type commandSection struct {
	Title    string
	Commands []*cobra.Command
}

// commandSections returns the visible subcommands: by group for the root, else in one section.
func commandSections(cmd *cobra.Command) []commandSection {
	rest := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool {
		return !c.IsAvailableCommand() && c.Name() != "help"
	})
	if len(rest) == 0 {
		return nil
	}
	if cmd.HasParent() {
		return []commandSection{{"Available", rest}}
	}
	var sections []commandSection
	for _, g := range commandGroups {
		section := commandSection{Title: g.title}
		for _, name := range g.commands {
			if i := slices.IndexFunc(rest, func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				section.Commands = append(section.Commands, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		sections = append(sections, section)
	}
	return append(sections, commandSection{"Additional", rest})
}

// onlyHoldsCommands reports whether a command does nothing by itself. Such a command has no flags of its own.
func onlyHoldsCommands(cmd *cobra.Command) bool {
	return cmd.HasSubCommands() && (!cmd.HasParent() || len(ownFlags(cmd)) == 0)
}

// flagUsages describes a command's own flags, and those that it inherits from other commands than the root.
func flagUsages(cmd *cobra.Command) string {
	flags := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	flags.SortFlags = cmd.Flags().SortFlags
	flags.AddFlagSet(cmd.LocalFlags())
	for parent := cmd.Parent(); parent != nil && parent.HasParent(); parent = parent.Parent() {
		flags.AddFlagSet(parent.PersistentFlags())
	}
	shown := pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
	shown.SortFlags = flags.SortFlags
	flags.VisitAll(func(flag *pflag.Flag) {
		copied := *flag
		if flag.Value.Type() == "bool" {
			copied.Value = plainSwitch{flag.Value}
		}
		shown.AddFlag(&copied)
	})
	return shown.FlagUsages()
}

// plainSwitch hides the method IsBoolFlag of a value, for which pflag would print [=true|false] after the name of every switch.
type plainSwitch struct{ pflag.Value }

func init() { // cobra keeps these in a global map without a lock
	cobra.AddTemplateFunc("commandSections", commandSections)
	cobra.AddTemplateFunc("flagUsages", flagUsages)
	cobra.AddTemplateFunc("onlyHoldsCommands", onlyHoldsCommands)
}

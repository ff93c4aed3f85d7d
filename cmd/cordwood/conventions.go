package main

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cordwood/cmd/cordwood/internal/cli"
)

// This file gives all commands the same verbs and short flags, so that a new command gets them without asking.

// standardVerbs maps the names that commands have to the standard verbs for the same operation.
var standardVerbs = map[string][]string{
	"add":    {"create"},
	"delete": {"rm"},
	"remove": {"delete", "rm"},
	"list":   {"ls"},
	"info":   {"describe"},
	"set":    {"alter"},
}

// specialVerbs are the standard verbs that only make sense for one noun.
var specialVerbs = map[string][]string{
	"acl list":       {"describe"},
	"cluster config": {"alter"},
	"config print":   {"describe"},
	"fault clear":    {"delete", "rm"},
	"fault list":     {"describe"},
	"partition move": {"alter"},
	"quota list":     {"describe"},
	"quota set":      {"create"},
	"user list":      {"describe"},
	"user password":  {"alter"},
}

// eachCommand visits a command and all commands below it.
func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		eachCommand(sub, visit)
	}
}

// ownFlags returns the visible flags of a command, without the global ones and --help.
func ownFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			flags = append(flags, f)
		}
	})
	return flags
}

// addStandardVerbs adds a command's standard verbs as aliases, unless its noun has a command of that name.
func addStandardVerbs(cmd *cobra.Command) {
	for _, verb := range slices.Concat(standardVerbs[cmd.Name()], specialVerbs[cli.CommandName(cmd)]) {
		taken := slices.ContainsFunc(cmd.Parent().Commands(), func(c *cobra.Command) bool { return c.Name() == verb || c.HasAlias(verb) })
		if !taken {
			cmd.Aliases = append(cmd.Aliases, verb)
		}
	}
}

// addYesShorthand makes -y stand for --yes. pflag indexes a shorthand only when its flag is added, so the flags are added again.
func addYesShorthand(cmd *cobra.Command) {
	flags := cmd.Flags()
	yes := flags.Lookup("yes")
	if yes == nil || yes.Shorthand != "" {
		return
	}
	yes.Shorthand = "y"
	cmd.ResetFlags()
	cmd.Flags().AddFlagSet(flags)
}

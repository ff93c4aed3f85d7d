package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

// This file has the building blocks of cobra commands.

// group returns a command that only holds subcommands.
func group(use, short string, aliases []string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Aliases: aliases, Args: noSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	c.AddCommand(commands...)
	return c
}

// noSubcommand suggests the nearest command for one that does not exist.
func noSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	f := usage(fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath()))
	cmd.SuggestionsMinimumDistance = 2
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		f.hint = "did you mean " + cmd.CommandPath() + " " + s[0] + "?"
	} else {
		f.hint = "see " + cmd.CommandPath() + " --help"
	}
	return f
}

// shaped makes a command respond to -o help with the shape of its JSON, without arguments and without a cluster.
func (a *app) shaped(cmd *cobra.Command, shape any) *cobra.Command {
	return a.shapedBy(cmd, func() any { return shape })
}

// shapedBy is shaped for a command whose flags choose the shape.
func (a *app) shapedBy(cmd *cobra.Command, shape func() any) *cobra.Command {
	takes, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if a.output == "help" && len(args) == 0 {
			return nil
		}
		return takes(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.output == "help" {
			return writeShape(a.out, shape())
		}
		return run(cmd, args)
	}
	return cmd
}

// takes validates the number of arguments; maxArgs -1 is unlimited. what describes them in the error.
func takes(minArgs, maxArgs int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < minArgs || maxArgs >= 0 && len(args) > maxArgs {
			f := usage(fmt.Sprintf("%s takes %s", cmd.CommandPath(), what))
			f.hint = cmd.UseLine()
			return f
		}
		return nil
	}
}

package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// This file has the building blocks of cobra commands.

// Group returns a command that only holds subcommands.
func Group(use, short string, aliases []string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Aliases: aliases, Args: NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	c.AddCommand(commands...)
	return c
}

// NoSubcommand suggests the nearest command for one that does not exist.
func NoSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	f := Usage(fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath()))
	cmd.SuggestionsMinimumDistance = 2
	if s := cmd.SuggestionsFor(args[0]); len(s) > 0 {
		f.Hint = "did you mean " + cmd.CommandPath() + " " + s[0] + "?"
	} else {
		f.Hint = "see " + cmd.CommandPath() + " --help"
	}
	return f
}

// Shaped makes a command respond to -o help with the shape of its JSON, without arguments and without a cluster.
func (a *App) Shaped(cmd *cobra.Command, shape any) *cobra.Command {
	return a.ShapedBy(cmd, func() any { return shape })
}

// ShapedBy is shaped for a command whose flags choose the shape.
func (a *App) ShapedBy(cmd *cobra.Command, shape func() any) *cobra.Command {
	takes, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if a.Output == "help" && len(args) == 0 {
			return nil
		}
		return takes(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if a.Output == "help" {
			return WriteShape(a.Out, shape())
		}
		return run(cmd, args)
	}
	return cmd
}

// Takes validates the number of arguments; maxArgs -1 is unlimited. what describes them in the error.
func Takes(minArgs, maxArgs int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < minArgs || maxArgs >= 0 && len(args) > maxArgs {
			f := Usage(fmt.Sprintf("%s takes %s", cmd.CommandPath(), what))
			f.Hint = cmd.UseLine()
			return f
		}
		return nil
	}
}

// CommandName returns a command's path without the program, such as "topic create".
func CommandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "cordwood ")
}

package main

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// This file responds to habits from rpk, kcat and Kafka's scripts that mean something else here, or nothing.

const useAddPartitions = "use cordwood topic add-partitions NAME --to N"

// foreignFlags has, by command, what to write instead of a flag that it lacks.
var foreignFlags = map[string]map[string]string{
	"topic alter":          {"partitions": useAddPartitions, "p": useAddPartitions, "set": "use -c key=value"},
	"topic add-partitions": {"partitions": "use --to N", "num": "use --to N, with the new total"},
	"group reset": {
		"to-earliest": "use --to beginning",
		"to-latest":   "use --to end",
		"to-offset":   "use --to OFFSET",
		"to-datetime": "use --to @2006-01-02T15:04:05Z",
		"by-duration": "use --to @-15m",
		"execute":     "use --yes; --dry-run only shows the new offsets",
		"all-topics":  "omit it: without topics, all that the group has read are reset",
		"topic":       "name topics after the group: cordwood group reset GROUP TOPIC",
		"topics":      "name topics after the group: cordwood group reset GROUP TOPIC",
	},
	"group delete": {"topic": "use cordwood group delete-offsets GROUP TOPIC"},
}

// foreignCommands has what to run instead of a command that does not exist.
var foreignCommands = map[string]string{
	"topic consume":       "consume",
	"topic produce":       "produce",
	"topic alter-config":  "topic alter",
	"topic trim-prefix":   "topic delete-records",
	"group seek":          "group reset",
	"group reset-offsets": "group reset",
	"group offset-delete": "group delete-offsets",
}

// pointToCommands makes a command that only holds subcommands suggest those of foreignCommands.
func pointToCommands(cmd *cobra.Command) {
	if !cmd.HasSubCommands() || cmd.Args == nil {
		return
	}
	takes := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := takes(cmd, args)
		if f, failed := errors.AsType[*cli.Failure](err); failed && len(args) > 0 {
			if ours := foreignCommands[cli.CommandName(cmd)+" "+args[0]]; ours != "" {
				f.Hint = "use cordwood " + ours
			}
		}
		return err
	}
}

// flagError is the error for a command line whose flags cannot be parsed.
func flagError(cmd *cobra.Command, err error) error {
	f := cli.Usage(err.Error())
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if !isUnknown {
		return f
	}
	if cmd.HasSubCommands() { // the flag may belong to a subcommand that does not exist
		if err := cmd.ValidateArgs(cmd.Flags().Args()); err != nil {
			return err
		}
	}
	f.Hint = foreignFlags[cli.CommandName(cmd)][unknown.GetSpecifiedName()]
	return f
}

// positionFlags are the flags that take an offset or @TIME.
var positionFlags = []string{"offset", "to", "before", "until"}

// warnOfUnits warns of times and retentions that were probably meant in another unit or zone. It must run after units are converted.
func warnOfUnits(a *cli.App, cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		isTime := f.Name == "since" || slices.Contains(positionFlags, f.Name) && strings.HasPrefix(f.Value.String(), "@")
		if isTime {
			a.Warn(cli.TimeWarning("--"+f.Name, f.Value.String(), time.Now()))
		}
	})
	f := cli.TopicConfigFlag(cmd)
	if f == nil {
		return
	}
	if values, isList := f.Value.(pflag.SliceValue); isList {
		for _, setting := range values.GetSlice() {
			name, value, _ := strings.Cut(setting, "=")
			a.Warn(cli.ShortRetention(client.Setting{Name: name, Value: value}))
		}
	}
}

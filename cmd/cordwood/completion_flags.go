package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cordwood/cmd/cordwood/internal/admincmd"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/recordcmd"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// This file says what a shell completes for which flag and argument.

// flagCompletions returns the completions by "COMMAND --flag", or by "--flag" for all other commands that have it.
func flagCompletions(a *cli.App) map[string]cobra.CompletionFunc {
	positions := oneOf("beginning", "end")
	return map[string]cobra.CompletionFunc{
		"--output":          oneOf(cli.OutputFormats...),
		"--mechanism":       oneOf(client.Mechanisms...),
		"--profile":         a.CompleteProfiles,
		"--from":            a.CompleteProfiles,
		"--topic":           a.CompleteTopics,
		"--group":           admincmd.CompleteGroups(a),
		"--share-group":     admincmd.CompleteGroups(a),
		"--replay-to":       a.CompleteTopics,
		"--acknowledge":     oneOf("accept", "release", "reject"),
		"--acks":            oneOf("all", "isr", "quorum", "leader"),
		"--min-acks":        oneOf("0", "1", "all"),
		"--commit":          oneOf("isr", "quorum"),
		"--durability":      oneOf("memory", "disk"),
		"--compression":     oneOf(recordcmd.CodecNames...),
		"--isolation-level": oneOf("read_committed", "read_uncommitted"),
		"--logical-types":   oneOf(recordcmd.LogicalTypesRaw, recordcmd.LogicalTypesReadable),
		"--acls":            oneOf("selected", "all", "none"),
		"--continuous":      oneOf("on", "off"),
		"--throttle":        oneOf("off", cli.DefaultThrottle),
		"--set-throttle":    oneOf("off", cli.DefaultThrottle),
		"--delete-config":   oneOf(settingNames(metadata.Settings())...),
		"--if-down":         commaSeparated(a.CompleteNodes),
		"--operation": commaSeparated(oneOf("read", "write", "create", "delete", "alter", "describe", "describe-configs", "alter-configs",
			"cluster-action", "idempotent-write", "all")),

		"bench commit --rules":          commaSeparated(oneOf("leader", "quorum", "isr")),
		"cluster config --node":         a.CompleteNodes,
		"cluster config --unset":        oneOf(settingNames(metadata.BrokerSettings())...),
		"consume --offset":              positions,
		"consume --until":               oneOf("end"),
		"dev --topic":                   cobra.NoFileCompletions,
		"group reset --to":              positions,
		"partition elect --to":          a.CompleteNodes,
		"partition move --to":           commaSeparated(a.CompleteNodes),
		"produce --acks":                oneOf("0", "1", "all"),
		"produce --input":               oneOf(recordcmd.InputLines, recordcmd.InputJSON),
		"topic delete-records --before": oneOf("end"),
		"torture --client":              oneOf("franz", "librdkafka", "both"),
		"txn abort --partition":         a.CompletePartitions,
	}
}

// registerCompletions adds completions to all flags in flagCompletions, and to the arguments of commands that have none.
func registerCompletions(a *cli.App, root *cobra.Command) {
	completions := flagCompletions(a)
	// Registering fails only for a flag that is missing or has a completion, which then stays.
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if complete := completions["--"+f.Name]; complete != nil {
			_ = root.RegisterFlagCompletionFunc(f.Name, complete)
		}
	})
	eachCommand(root, func(cmd *cobra.Command) {
		name := cli.CommandName(cmd)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			complete := completions[name+" --"+f.Name]
			if complete == nil {
				complete = completions["--"+f.Name]
			}
			if f == cli.TopicConfigFlag(cmd) {
				complete = configKeys(metadata.Settings())
			}
			if complete != nil {
				_ = cmd.RegisterFlagCompletionFunc(f.Name, complete)
			}
		})
		if cmd.ValidArgsFunction == nil && cmd.ValidArgs == nil {
			cmd.ValidArgsFunction = argumentCompletion(a, cmd)
		}
	})
}

// argumentCompletion derives a completion from a command's usage line. It returns nil if there is none.
func argumentCompletion(a *cli.App, cmd *cobra.Command) cobra.CompletionFunc {
	_, arguments, _ := strings.Cut(cmd.Use, " ")
	name := cli.CommandName(cmd)
	switch {
	case arguments == "NODE":
		return firstArgument(a.CompleteNodes)
	case arguments == "TOPIC/PARTITION":
		return firstArgument(a.CompletePartitions)
	case name == "cluster config":
		return configKeys(metadata.BrokerSettings())
	case strings.HasPrefix(name, "mirror ") && name != "mirror create":
		return firstArgument(a.CompleteMirrors)
	}
	return nil
}

func oneOf(values ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

func firstArgument(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, typed)
	}
}

// commaSeparated completes the last element of a list with the values that the list does not have yet.
func commaSeparated(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		before := typed[:strings.LastIndex(typed, ",")+1]
		values, directive := complete(cmd, args, typed[len(before):])
		var offered []string
		for _, value := range values {
			if !slices.Contains(strings.Split(before, ","), value) {
				offered = append(offered, before+value)
			}
		}
		return offered, directive | cobra.ShellCompDirectiveNoSpace
	}
}

// configKeys completes the key of key=value.
func configKeys(settings []metadata.Setting) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		keys := settingNames(settings)
		for i := range keys {
			keys[i] += "="
		}
		return keys, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

func settingNames(settings []metadata.Setting) (names []string) {
	for i := range settings {
		if !settings[i].Unlisted || settings[i].Honoured {
			names = append(names, settings[i].Name)
		}
	}
	return names
}

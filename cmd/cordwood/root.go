package main

import "github.com/spf13/cobra"

const exitCodes = `Exit codes:
  0 done                     7 refused by a rule
  1 other error              8 partial success
  2 bad usage or flags       9 configuration invalid
  3 cannot reach any node   10 unhealthy
  4 not found               20 verify: acknowledged data missing
  5 already exists          21 verify: duplicates or reordering only
  6 not authorised         130 interrupted`

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:           "cordwood",
		Short:         "A replicated log database that speaks the Kafka protocol",
		Long:          "A replicated log database that speaks the Kafka protocol.",
		SilenceUsage:  true,
		SilenceErrors: true,
		// So --user before a command is the SASL user, even if the command has a --user of its own.
		TraverseChildren: true,
		Version:          buildVersion(),
		Args:             noSubcommand,
		RunE:             func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetVersionTemplate("cordwood {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usage(err.Error()) })
	a.registerFlags(root.PersistentFlags())
	root.AddCommand(
		newTopicCommand(a), newPartitionCommand(a), newGroupCommand(a), newTxnCommand(a), newClusterCommand(a), newNodeCommand(a),
		newUserCommand(a), newACLCommand(a), newQuotaCommand(a), newProfileCommand(a), newAuditCommand(a),
		newTierCommand(a), newBackupCommand(a), newMirrorCommand(a),
		newProduceCommand(a), newConsumeCommand(a), newVerifyCommand(a), newBenchCommand(a),
		newServeCommand(a), newDemoCommand(a), newTortureCommand(a),
		newConfigCommand(a), newCertCommand(a), newHealthCommand(a), newErrorsCommand(a), newVersionCommand(a), newLogCommand(a),
		newDevCommand(a), newDevGuardCommand(a), newFaultCommand(a),
		newDocsCommand(a),
		newDoctorCommand(a), newDebugCommand(a),
	)
	root.SetUsageTemplate(usageTemplate)
	eachCommand(root, addStandardVerbs)
	eachCommand(root, addYesShorthand)
	acceptKafkaFlags(root)
	a.registerCompletions(root)
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		a.running, a.args = cmd, args
		if a.parentPipe > 0 {
			go exitWithParent(a.parentPipe)
		}
		if err := a.checkFlags(cmd); err != nil {
			return err
		}
		return a.convertConfigFlag(cmd)
	}
	return root
}

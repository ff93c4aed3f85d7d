package admincmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

func newTopicAlter(a *cli.App) *cobra.Command {
	var sets, deletes []string
	var commit cli.CommitFlags
	var dryRun bool
	var replication int
	var throttle string
	cmd := a.Shaped(&cobra.Command{Use: "alter NAME...", Short: "Change settings of topics", Args: cli.Takes(1, -1, "one or more topic names"),
		ValidArgsFunction: a.CompleteTopics,
		Example: "  cordwood topic alter orders --acks quorum\n" +
			"  cordwood topic alter orders -c retention.ms=1h --delete-config segment.bytes",
		RunE: func(cmd *cobra.Command, args []string) error {
			settings, err := commit.With(sets)
			if err != nil {
				return err
			}
			opt := client.ChangeOptions{DryRun: dryRun, Force: commit.Force}
			if cmd.Flags().Changed("replication") {
				if len(settings)+len(deletes) > 0 || dryRun {
					return cli.Usage("--replication cannot be combined with other changes: change settings in a second command")
				}
				return resizeTopics(a, cmd, args, replication, throttle, opt)
			}
			if cmd.Flags().Changed("throttle") {
				return cli.Usage("--throttle needs --replication")
			}
			if len(settings)+len(deletes) == 0 {
				return cli.Usage("nothing to change: use --acks, --commit, --durability, --min-acks, --replication, " +
					"-c key=value or --delete-config key")
			}
			a.WarnOfUnknownConfigs(deletes, metadata.LookupSetting)
			a.WarnOfUnknownRacks(cmd.Context(), settings)
			a.WarnOfRetentionEdit(cmd.Context(), cli.ConfigEdit{Topics: args, Set: settings, Reset: deletes})
			return alterTopics(cmd.Context(), a, args, &commit, settings, deletes, opt)
		}}, &topicsDoneView{})
	f := cmd.Flags()
	f.StringArrayVarP(&sets, "config", "c", nil, topicConfigUsage)
	commit.Register(cmd)
	f.IntVarP(&replication, "replication", "r", 0, "New replication factor; reassigns partitions with minimal data movement")
	f.StringVar(&throttle, "throttle", cli.DefaultThrottle, "Bytes per second that each node may send, and receive, for --replication; or off")
	f.StringArrayVar(&deletes, "delete-config", nil, "Setting to reset to its default; may be repeated")
	f.BoolVar(&dryRun, "dry-run", false, "Check without changing anything")
	return cmd
}

// resizeTopics changes the replication factor.
func resizeTopics(a *cli.App, cmd *cobra.Command, names []string, replication int, throttle string, opt client.ChangeOptions) error {
	if _, err := cli.ParseThrottle("--throttle", throttle); err != nil {
		return err
	}
	if !cmd.Flags().Changed("throttle") {
		throttle = ""
	}
	return changeTopics(cmd.Context(), a, "moving", opt, func(ctx context.Context, c *client.Client) ([]client.TopicResult, error) {
		results, err := a.Resize(ctx, c, names, replication, throttle, opt)
		for _, t := range results {
			if t.Err == nil {
				noteWeakMinISR(ctx, a, c, t.Name, replication)
			}
		}
		return results, err
	})
}

func noteWeakMinISR(ctx context.Context, a *cli.App, c *client.Client, name string, replication int) {
	topics, err := c.Topics(ctx, name)
	if err != nil {
		a.Note("it is unknown whether min.insync.replicas of %s suits %d replicas: %s", name, replication, cli.Describe(err))
		return
	}
	a.Warn(topics[0].WeakMinISR(replication))
}

// alterTopics changes configs, and shows what that does to each topic's guarantees.
func alterTopics(
	ctx context.Context, a *cli.App, names []string, commit *cli.CommitFlags, set []client.Setting, reset []string, opt client.ChangeOptions,
) error {
	return a.ShowResult(ctx, &topicsDoneView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
		// A preview that fails, for lack of an ACL or of time, must not prevent the change.
		limited, cancel := context.WithTimeout(ctx, a.Timeout/3)
		defer cancel()
		previews := make(map[string]*client.GuaranteesChange, len(names))
		previewErrs := make(map[string]error, len(names))
		for _, name := range names {
			previews[name], previewErrs[name] = c.PreviewGuarantees(limited, name, set, reset)
		}
		altered, err := c.AlterTopics(ctx, names, set, reset, opt)
		if err != nil {
			return nil, err
		}
		a.HintMinimum(commit, altered)
		var done []topicDone
		for _, t := range altered {
			d := doneOf(t, successStatus("altered", opt))
			if t.Err == nil {
				d.Guarantees = previews[t.Name]
				noteMissingMajority(ctx, a, c, t.Name, d.Guarantees)
			}
			if t.Err == nil && previewErrs[t.Name] != nil {
				a.Note("the guarantees of %s are unknown: %s", t.Name, cli.Describe(previewErrs[t.Name]))
			}
			done = append(done, d)
		}
		return topicsResult(a, done)
	})
}

func writeGuarantees(w io.Writer, heading string, g client.Guarantees) {
	fmt.Fprintf(w, "%s: %s, min.acks=%s, min.insync.replicas=%d, recovery.policy=%s\n",
		heading, commitText(g.Commit), g.MinAcks, g.MinISR, g.Recovery)
	if g.Promise == nil {
		return
	}
	for _, line := range g.Promise.Lines() {
		fmt.Fprintln(w, "  "+line)
	}
}

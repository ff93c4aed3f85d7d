package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// topicDone is the outcome for one topic of a command that changes topics.
type topicDone struct {
	Name        string `json:"name"`
	ID          string `json:"id,omitempty"`
	Status      string `json:"status"` // created, exists, valid, deleted, altered, added, failed or unknown
	Partitions  int32  `json:"partitions,omitempty"`
	Replication int16  `json:"replication,omitempty"`
	MinISR      int    `json:"minIsr,omitempty"`
	client.Commit
	// Guarantees is set by topic alter, if it changes a config that they depend on.
	Guarantees *client.GuaranteesChange `json:"guarantees,omitempty"`
	Error      string                   `json:"error,omitempty"` // name of the Kafka error
	Message    string                   `json:"message,omitempty"`

	err error
}

const topicConfigUsage = "Topic setting, key=value, with units as in retention.ms=7d or segment.bytes=1GiB; may be repeated"

// statusExists is the outcome of create --if-not-exists for a topic that was there already.
const statusExists = "exists"

type topicsDoneView struct {
	APIVersion string      `json:"apiVersion"`
	Topics     []topicDone `json:"topics"`
}

func (v *topicsDoneView) Table(w io.Writer, _ bool) {
	if !slices.ContainsFunc(v.Topics, func(t topicDone) bool { return t.Replication > 0 }) {
		fmt.Fprintln(w, "TOPIC\tSTATUS")
		for _, t := range v.Topics {
			fmt.Fprintf(w, "%s\t%s\n", t.Name, t.Status)
		}
		for _, t := range v.Topics {
			if t.Guarantees != nil {
				writeGuarantees(w, t.Name+" before", t.Guarantees.Before)
				writeGuarantees(w, t.Name+" after", t.Guarantees.After)
			}
		}
		return
	}
	fmt.Fprintln(w, "TOPIC\tSTATUS\tCOMMIT\tPARTITIONS\tREPLICAS\tMIN ISR")
	for _, t := range v.Topics {
		if t.err != nil || t.Status == statusExists {
			fmt.Fprintf(w, "%s\t%s\t-\t-\t-\t-\n", t.Name, t.Status)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\n", t.Name, t.Status, commitText(t.Commit), t.Partitions, t.Replication, minISRText(t))
	}
	for _, t := range v.Topics {
		if t.err != nil || t.Promise == nil {
			continue
		}
		if len(v.Topics) > 1 {
			fmt.Fprintln(w, t.Name)
		}
		writePromise(w, t.Promise)
	}
}

func minISRText(t topicDone) string {
	if t.MinISR == 0 {
		return "-"
	}
	return fmt.Sprintf("%d of %d", t.MinISR, t.Replication)
}

func (v *topicsDoneView) Names() []string {
	var out []string
	for _, t := range v.Topics {
		if t.err == nil {
			out = append(out, t.Name)
		}
	}
	return out
}

// doneOf converts one topic's result; status is used on success.
func doneOf(c client.TopicResult, status string) topicDone {
	d := topicDone{
		Name: c.Name, ID: c.ID, Status: status, Partitions: c.Partitions, Replication: c.Replication, MinISR: c.MinISR, Commit: c.Commit,
	}
	if c.Err != nil {
		d.err, d.Status, d.Message, d.Error = c.Err, "failed", cli.Describe(c.Err), cli.ErrorName(cli.CodeIn(c.Err))
	}
	if cli.TimedOutUndecided(c.Err) {
		d.Status = cli.StatusUnknown
	}
	return d
}

// NewTopicCommand returns the topic command.
func NewTopicCommand(a *cli.App) *cobra.Command {
	return cli.Group("topic", "Create, inspect, change and delete topics", []string{"topics"},
		newTopicCreate(a), newTopicList(a), newTopicDescribe(a), newTopicSafety(a), newTopicLatency(a), newTopicUsers(a),
		newTopicAlter(a), newTopicDelete(a), newTopicDeleteRecords(a), newAddPartitions(a))
}

func newTopicCreate(a *cli.App) *cobra.Command {
	var partitions int32
	var replication int16
	var configs []string
	var commit cli.CommitFlags
	var dryRun, ifNotExists bool
	cmd := a.Shaped(&cobra.Command{Use: "create NAME...", Short: "Create topics", Args: cli.Takes(1, -1, "one or more topic names"),
		Example: "  cordwood topic create orders -p 3 -r 3 --acks quorum -c retention.ms=7d -c segment.bytes=256MiB",
		RunE: func(cmd *cobra.Command, args []string) error {
			settings, err := commit.With(configs)
			if err != nil {
				return err
			}
			a.WarnOfRepeatedConfigs(settings)
			a.WarnOfUnknownRacks(cmd.Context(), settings)
			var topics []client.NewTopic
			for _, name := range args {
				topics = append(topics, client.NewTopic{Name: name, Partitions: partitions, Replication: replication, Settings: settings})
			}
			opt := client.ChangeOptions{DryRun: dryRun, Force: commit.Force}
			return a.ShowResult(cmd.Context(), &topicsDoneView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				created, err := c.CreateTopics(ctx, topics, opt)
				if err != nil {
					return nil, err
				}
				a.HintMemory(created)
				a.HintMinimum(&commit, created)
				var done []topicDone
				for _, t := range created {
					if ifNotExists && errors.Is(t.Err, kerr.TopicAlreadyExists) {
						done = append(done, topicDone{Name: t.Name, Status: statusExists})
						continue
					}
					done = append(done, doneOf(t, successStatus("created", opt)))
				}
				return topicsResult(a, done)
			})
		}}, &topicsDoneView{})
	f := cmd.Flags()
	f.Int32VarP(&partitions, "partitions", "p", -1, "Number of partitions (default: the cluster's topics.partitions)")
	f.Int16VarP(&replication, "replication", "r", -1,
		"Replicas of each partition. Alias: --replication-factor (default: the cluster's topics.replication)")
	f.StringArrayVarP(&configs, "config", "c", nil, topicConfigUsage)
	commit.Register(cmd)
	f.BoolVar(&ifNotExists, "if-not-exists", false, "Succeed if a topic exists; it stays as it is, even if the other flags differ")
	f.BoolVar(&dryRun, "dry-run", false, "Check without changing anything")
	return cmd
}

// topicChange sends a change and returns the result for each topic.
type topicChange func(context.Context, *client.Client) ([]client.TopicResult, error)

// changeTopics changes topics and prints the outcome for each. status is shown on success.
func changeTopics(ctx context.Context, a *cli.App, status string, opt client.ChangeOptions, change topicChange) error {
	return a.ShowResult(ctx, &topicsDoneView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
		changed, err := change(ctx, c)
		if err != nil {
			return nil, err
		}
		var done []topicDone
		for _, t := range changed {
			done = append(done, doneOf(t, successStatus(status, opt)))
		}
		return topicsResult(a, done)
	})
}

// successStatus returns status, or "valid" for a dry run.
func successStatus(status string, opt client.ChangeOptions) string {
	if opt.DryRun {
		return "valid"
	}
	return status
}

// topicsResult returns the view of the outcomes, and the command's error if any topic failed.
func topicsResult(a *cli.App, done []topicDone) (cli.View, error) {
	v := &topicsDoneView{APIVersion: cli.APIVersion, Topics: []topicDone{}}
	var failed []error
	for _, t := range done {
		v.Topics = append(v.Topics, t)
		if t.err != nil {
			failed = append(failed, t.err)
		}
	}
	return a.Result(v, "topic", len(done), failed)
}

func newTopicDelete(a *cli.App) *cobra.Command {
	var yes bool
	cmd := a.Shaped(&cobra.Command{Use: "delete NAME...", Aliases: []string{"rm"}, Short: "Delete topics and their records",
		Long:              "Delete topics and their records. `cordwood topic users NAME` shows whether a topic is still in use.",
		Example:           "  cordwood topic users orders && cordwood topic delete orders",
		Args:              cli.Takes(1, -1, "one or more topic names"),
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			step := cli.Step{Action: "deleting " + cli.Named("topic", args), Measure: cli.RecordsOf(args)}
			if err := a.Confirm(cmd.Context(), yes, step); err != nil {
				return err
			}
			remove := func(ctx context.Context, c *client.Client) ([]client.TopicResult, error) {
				return c.DeleteTopics(ctx, args)
			}
			return changeTopics(cmd.Context(), a, "deleted", client.ChangeOptions{}, remove)
		}}, &topicsDoneView{})
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

func newAddPartitions(a *cli.App) *cobra.Command {
	var total int32
	var dryRun bool
	cmd := a.Shaped(&cobra.Command{Use: "add-partitions NAME...", Short: "Increase the number of partitions",
		Args:              cli.Takes(1, -1, "one or more topic names"),
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if total <= 0 {
				return cli.Usage("name the new number of partitions: --to N")
			}
			opt := client.ChangeOptions{DryRun: dryRun}
			return changeTopics(cmd.Context(), a, "added", opt, func(ctx context.Context, c *client.Client) ([]client.TopicResult, error) {
				return c.AddPartitions(ctx, args, total, opt)
			})
		}}, &topicsDoneView{})
	cmd.Flags().Int32Var(&total, "to", 0, "New number of partitions")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "Check without changing anything")
	return cmd
}

package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// This file has what group delete says beforehand, and group delete-offsets.

// groupDeletion is what a lookup has found about the arguments of group delete.
type groupDeletion struct {
	offsets map[string]map[string]int // number of committed offsets, by group and topic; only those that the user may describe
	topics  []string
}

func inspectGroupDeletion(ctx context.Context, c *client.Client, groups []string) (d groupDeletion, err error) {
	d.offsets = map[string]map[string]int{}
	for name, fetched := range kadm.NewClient(c.Client).FetchManyOffsets(ctx, groups...) {
		if fetched.Err != nil || fetched.Fetched.Error() != nil {
			continue
		}
		d.offsets[name] = map[string]int{}
		fetched.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.At >= 0 {
				d.offsets[name][o.Topic]++
			}
		})
	}
	if len(groups) > 1 {
		d.topics, err = c.TopicNames(ctx)
	}
	return d, err
}

// amount says "at least", because the response omits the topics that ACLs hide. For the same reason, no offsets is no evidence.
func (d groupDeletion) amount() string {
	count, topics := 0, map[string]bool{}
	for _, byTopic := range d.offsets {
		for topic, n := range byTopic {
			count += n
			topics[topic] = true
		}
	}
	if count == 0 {
		return cli.UnknownAmount
	}
	return fmt.Sprintf("at least %s, in %s", cli.Count(count, "committed offset"), cli.SomeNames(cli.SortedKeys(topics)))
}

// confirmGroupDeletion also warns of arguments that look like the topics of the first.
func confirmGroupDeletion(ctx context.Context, a *cli.App, groups []string, yes bool) error {
	var d groupDeletion
	if !yes || !a.Quiet {
		d, _ = cli.Lookup(ctx, a, func(ctx context.Context, c *client.Client) (groupDeletion, error) {
			return inspectGroupDeletion(ctx, c, groups)
		})
	}
	for _, name := range groups[1:] {
		topic, _, _ := strings.Cut(name, "/")
		isOnlyTopic := slices.Contains(d.topics, topic) && len(d.offsets[name]) == 0
		if isOnlyTopic || d.offsets[groups[0]][topic] > 0 {
			a.Warn(fmt.Sprintf("%s is a topic, but every argument counts as a group, so all of %s is deleted; "+
				"cordwood group delete-offsets %[2]s %s deletes only those offsets", topic, groups[0], name))
		}
	}
	return a.Confirm(ctx, yes, cli.Step{Action: "deleting " + cli.Named("group", groups), Amount: d.amount()})
}

// deletedOffset is a committed offset that group delete-offsets removes.
type deletedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Status    string `json:"status"`          // planned, deleted, failed, or unknown after a timeout
	Error     string `json:"error,omitempty"` // name of the Kafka error
	Message   string `json:"message,omitempty"`
}

type deletedOffsetsView struct {
	APIVersion string          `json:"apiVersion"`
	Group      string          `json:"group"`
	Partitions []deletedOffset `json:"partitions"`

	share bool
}

func (v *deletedOffsetsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "TOPIC\tPART\tOFFSET\tSTATUS")
	for _, p := range v.Partitions {
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\n", p.Topic, p.Partition, p.Offset, p.Status)
	}
}

func (v *deletedOffsetsView) Names() (names []string) {
	for _, p := range v.Partitions {
		if p.Message == "" {
			names = append(names, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
		}
	}
	return names
}

func newGroupDeleteOffsets(a *cli.App) *cobra.Command {
	var dryRun, yes bool
	cmd := a.Shaped(&cobra.Command{Use: "delete-offsets GROUP TOPIC[/PARTITION]...", Short: "Delete a group's offsets of some topics",
		Long: "Delete a group's committed offsets in these topics or partitions, and keep the others. The cluster refuses while a member is\n" +
			"subscribed to the topic. A share group must have no members, and loses its state of whole topics.",
		Example:           "  cordwood group delete-offsets billing events",
		Args:              cli.Takes(2, -1, "a group, and topics or partitions"),
		ValidArgsFunction: CompleteGroups(a),
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.Watch > 0 {
				return cli.Usage("delete-offsets does not take --watch")
			}
			v := &deletedOffsetsView{APIVersion: cli.APIVersion, Group: args[0]}
			err := a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return v.plan(ctx, c, args[1:]) })
			if err != nil {
				return err
			}
			if dryRun {
				return a.Print(v)
			}
			step := cli.Step{Action: fmt.Sprintf("deleting the offsets of group %s in %s", v.Group, strings.Join(args[1:], ", ")),
				Amount: cli.Count(len(v.Partitions), "committed offset")}
			if err := a.Confirm(cmd.Context(), yes, step); err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), v, func(ctx context.Context, c *client.Client) (cli.View, error) {
				return a.Result(v, "partition", len(v.Partitions), v.carryOut(ctx, c))
			})
		}}, &deletedOffsetsView{})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "Only show the offsets")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// plan finds the committed offsets. It fails if a target has none, since that is most likely a typing error.
func (v *deletedOffsetsView) plan(ctx context.Context, c *client.Client, targets []string) error {
	groups, err := c.WithGaps(nil).DescribeGroups(ctx, v.Group) // a gap is in the lag, which does not matter here
	if err != nil {
		return err
	}
	v.share = groups[0].Type == client.GroupShare
	for _, target := range targets {
		topic, number, err := cli.PartitionArg(target, true)
		if err != nil {
			return err
		}
		if v.share && number != client.AllPartitions {
			return cli.Usage(fmt.Sprintf("%s is a share group, whose offsets are deleted only for whole topics", v.Group))
		}
		before := len(v.Partitions)
		for _, p := range groups[0].Partitions {
			if p.Topic == topic && p.Committed >= 0 && (number == client.AllPartitions || number == p.Partition) {
				v.Partitions = append(v.Partitions, deletedOffset{Topic: topic, Partition: p.Partition, Offset: p.Committed, Status: "planned"})
			}
		}
		if len(v.Partitions) == before {
			f := cli.NewFailure(cli.ExitNotFound, "group %s has no offsets in %s, or ACLs hide them: nothing was changed", v.Group, target)
			f.Hint = "see cordwood group describe " + v.Group
			return f
		}
	}
	slices.SortFunc(v.Partitions, func(a, b deletedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	v.Partitions = slices.Compact(v.Partitions)
	return nil
}

// carryOut stores the outcome of each partition, and returns the errors.
func (v *deletedOffsetsView) carryOut(ctx context.Context, c *client.Client) (failed []error) {
	outcome := v.request(ctx, c)
	for i := range v.Partitions {
		p := &v.Partitions[i]
		err := outcome(p)
		if err == nil {
			p.Status = "deleted"
			continue
		}
		p.Status = cli.StatusUnknown
		if isFinalRefusal(err) {
			p.Status = "failed"
		}
		err = fmt.Errorf("%s/%d: %w", p.Topic, p.Partition, err)
		p.Error, p.Message = cli.ErrorName(cli.CodeIn(err)), cli.Describe(err)
		failed = append(failed, err)
	}
	return failed
}

var errNoOutcome = errors.New("the response does not mention it")

// request deletes the offsets, and returns a function that gives the error of each.
func (v *deletedOffsetsView) request(ctx context.Context, c *client.Client) func(*deletedOffset) error {
	var partitions kadm.TopicsSet
	for _, p := range v.Partitions {
		partitions.Add(p.Topic, p.Partition)
	}
	admin := kadm.NewClient(c.Client)
	if v.share {
		responses, requestErr := admin.DeleteShareGroupOffsets(ctx, v.Group, partitions.Topics()...)
		return func(p *deletedOffset) error {
			if err, found := responses[p.Topic]; found {
				return err
			}
			return cmp.Or(requestErr, errNoOutcome)
		}
	}
	responses, requestErr := admin.DeleteOffsets(ctx, v.Group, partitions)
	return func(p *deletedOffset) error {
		if err, found := responses[p.Topic][p.Partition]; found {
			return err
		}
		return cmp.Or(requestErr, errNoOutcome)
	}
}

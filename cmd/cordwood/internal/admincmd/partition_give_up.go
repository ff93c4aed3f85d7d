package admincmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

type giveUpView struct {
	APIVersion   string               `json:"apiVersion"`
	Topic        string               `json:"topic"`
	Partition    int32                `json:"partition"`
	Leader       int32                `json:"leader"`
	Ranges       []giveUpRange        `json:"ranges"` // the leader's damaged ranges, before any change
	Consequences []string             `json:"consequences"`
	Accepted     bool                 `json:"accepted"` // false: nothing was changed
	GivenUp      []client.OffsetRange `json:"givenUp"`  // without what a last attempt has repaired
}

type giveUpRange struct {
	client.DamagedRange
	Replicas map[int32]string `json:"replicas"` // by node, the state of its copy
}

// The states of a replica's copy of a range.
const (
	copyDamaged  = "damaged"
	copyPartly   = "partly damaged"
	copyAbsent   = "absent"
	copyUnknown  = "unknown"
	copyNoDamage = "no known damage"
)

func newPartitionGiveUp(a *cli.App) *cobra.Command {
	var accept, yes bool
	cmd := &cobra.Command{Use: "give-up TOPIC/PARTITION", Short: "Give up damaged records that cannot be repaired",
		Long: "List the damaged ranges of a partition's leader, the state of each replica's copy, and what may follow if they are given " +
			"up. --accept-data-loss gives them up, unless a last attempt repairs them. Consumers then skip those offsets. A replica " +
			"that is down keeps any intact copy, and serves it when it leads. The damaged bytes stay in cordwood-aside-lost in the " +
			"partition's directory.\n\n" +
			"Exit codes: 7 without --accept-data-loss; 4 if the leader has no damaged range.",
		Example: "  cordwood partition give-up orders/0\n  cordwood partition give-up orders/0 --accept-data-loss",
		Args:    cli.Takes(1, 1, "a partition"),
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, number, err := cli.PartitionArg(args[0], false)
			if err != nil {
				return err
			}
			if a.Watch > 0 {
				return cli.Usage("partition give-up does not support --watch")
			}
			return a.Show(cmd.Context(), &giveUpView{}, func(ctx context.Context) (cli.View, error) {
				v, err := planGiveUp(ctx, a, topic, number)
				if err != nil {
					return nil, err
				}
				if !accept {
					return v, cli.NewFailure(cli.ExitRefused, "nothing was changed: --accept-data-loss gives up these records")
				}
				if err := confirmGiveUp(ctx, a, v, yes); err != nil {
					return nil, err
				}
				return v, giveUp(ctx, a, v)
			})
		}}
	cmd.Flags().BoolVar(&accept, "accept-data-loss", false, "Give up the records; without it they are only listed")
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return a.Shaped(cmd, &giveUpView{})
}

func planGiveUp(ctx context.Context, a *cli.App, topic string, number int32) (*giveUpView, error) {
	var s *client.Safety
	var configs map[string]string
	err := a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		partitions, err := c.Safety(ctx, topic, number, nil)
		if err != nil {
			return err
		}
		s = &partitions[0]
		topics, err := c.Describe(ctx, topic)
		if err == nil {
			configs = topics[0].Configs
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s/%d", topic, number)
	i := slices.IndexFunc(s.Replicas, func(r client.ReplicaSafety) bool { return r.ID == s.Leader })
	switch {
	case i < 0:
		return nil, cli.NewFailure(cli.ExitRefused, "%s has no leader, and only a leader can give up records", name)
	case s.Replicas[i].Integrity == nil:
		return nil, cli.NewFailure(cli.ExitRefused, "%s: its leader, node %d, does not respond, or its version cannot give up records", name,
			s.Leader)
	case len(s.Replicas[i].Integrity.Damaged) == 0:
		return nil, &cli.Failure{Code: cli.ExitNotFound, Err: fmt.Errorf("%s: its leader, node %d, knows no damaged range", name, s.Leader),
			Hint: "followers repair theirs from the leader; cordwood cluster scrub " + topic + " searches for damage"}
	}
	v := &giveUpView{
		APIVersion: cli.APIVersion, Topic: topic, Partition: number, Leader: s.Leader,
		Consequences: giveUpConsequences(topic, configs), GivenUp: []client.OffsetRange{},
	}
	for _, r := range s.Replicas[i].Integrity.Damaged {
		states := map[int32]string{}
		for _, replica := range s.Replicas {
			states[replica.ID] = copyState(replica, r.OffsetRange)
		}
		v.Ranges = append(v.Ranges, giveUpRange{r, states})
	}
	return v, nil
}

func copyState(replica client.ReplicaSafety, offsets client.OffsetRange) string {
	if replica.Integrity == nil {
		return copyUnknown
	}
	if e := replica.Excluded; e != nil && e.From < offsets.End {
		if e.Unknown() || e.From > offsets.From {
			return copyUnknown
		}
		return copyAbsent
	}
	damaged := int64(0)
	for _, r := range replica.Integrity.Damaged {
		damaged += max(0, min(r.End, offsets.End)-max(r.From, offsets.From))
	}
	switch {
	case damaged == offsets.End-offsets.From:
		return copyDamaged
	case damaged > 0:
		return copyPartly
	case replica.Integrity.Truncated:
		return copyUnknown
	case replica.LogEnd <= offsets.From:
		return copyAbsent
	}
	return copyNoDamage
}

// giveUpConsequences says what may follow the loss of unknown batches. configs is empty if the principal may not describe them.
func giveUpConsequences(topic string, configs map[string]string) []string {
	list := []string{"consumers skip these offsets; a replica that is down keeps any intact copy, and serves it when it leads"}
	switch topic {
	case metadata.OffsetsTopic:
		return append(list, "groups may return to older offsets, and so repeat records, or lose their offsets; deleted groups may return",
			"offsets of an aborted transaction may count as committed, or those of a committed one be dropped")
	case metadata.TransactionsTopic:
		return append(list, "the coordinator may forget or revive transactions, and so abort one that was committed in some partitions",
			"a fenced producer may be able to write again")
	}
	list = append(list, "if a transaction marker is among them, read_committed consumers may see aborted records, or miss committed ones",
		"an idempotent producer's retry may be appended twice")
	if policy, known := configs["cleanup.policy"]; !known || strings.Contains(policy, "compact") {
		list = append(list, "under compaction, a key may return to an older value, or return after its deletion")
	}
	return list
}

func confirmGiveUp(ctx context.Context, a *cli.App, v *giveUpView, yes bool) error {
	if !yes && cli.Terminal(a.In) {
		for _, line := range v.plan() {
			a.Note("%s", line)
		}
	}
	action := fmt.Sprintf("giving up %s of %s/%d", cli.Count(len(v.Ranges), "damaged range"), v.Topic, v.Partition)
	return a.Confirm(ctx, yes, cli.Step{Action: action})
}

// giveUp sends the listed ranges one by one, so that nothing that was found meanwhile between them is given up unseen.
func giveUp(ctx context.Context, a *cli.App, v *giveUpView) error {
	v.Accepted = true
	return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		for _, r := range v.Ranges {
			lost, err := c.GiveUp(ctx, client.TopicPartition{Topic: v.Topic, Partition: v.Partition}, v.Leader, r.OffsetRange)
			if err != nil {
				return fmt.Errorf("give up offsets %s at node %d: %w", offsetSpan(r.OffsetRange), v.Leader, err)
			}
			v.GivenUp = append(v.GivenUp, lost...)
		}
		return nil
	})
}

// plan describes the ranges and the consequences.
func (v *giveUpView) plan() (lines []string) {
	for _, r := range v.Ranges {
		damage := client.DescribeDamage(r.DamagedRange)
		lines = append(lines, fmt.Sprintf("%s/%d on its leader, node %d: %s", v.Topic, v.Partition, v.Leader, damage))
		for _, id := range slices.Sorted(maps.Keys(r.Replicas)) {
			lines = append(lines, fmt.Sprintf("  node %d: %s", id, r.Replicas[id]))
		}
	}
	lines = append(lines, "If they are given up:")
	for _, consequence := range v.Consequences {
		lines = append(lines, "  "+consequence)
	}
	return lines
}

func (v *giveUpView) Table(w io.Writer, _ bool) {
	for _, line := range v.plan() {
		_, _ = fmt.Fprintln(w, line)
	}
	if v.Accepted {
		_, _ = fmt.Fprintf(w, "given up: %s\n", cli.Dash(strings.Join(v.Names(), ", ")))
	}
}

// Names lists the offsets that were given up.
func (v *giveUpView) Names() (names []string) {
	for _, r := range v.GivenUp {
		names = append(names, offsetSpan(r))
	}
	return names
}

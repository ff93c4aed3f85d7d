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
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// electAllView is the plan of partition elect-all, and then its result.
type electAllView struct {
	APIVersion string          `json:"apiVersion"`
	Without    []int32         `json:"without"`
	Topics     []electAllTopic `json:"topics"`
	Elected    int             `json:"elected"` // partitions that have got a leader; 0 with --dry-run
	Skipped    []string        `json:"skipped"` // a sentence for each offline partition that stays so
}

type electAllTopic struct {
	Name       string  `json:"name"`
	Partitions []int32 `json:"partitions"`
	Leaders    []int32 `json:"leaders"` // the nodes that are expected to lead them
	Records    int64   `json:"records"` // acknowledged and lost, at least
	// Needs says what acks=all needs besides a leader; empty: nothing.
	Needs string `json:"needs,omitempty"`
}

func (v *electAllView) Table(w io.Writer, wide bool) {
	if len(v.Topics) > 0 {
		_, _ = fmt.Fprintln(w, "TOPIC\tPARTITIONS\tLEADERS\tLOST AT LEAST\tACKS=ALL ALSO NEEDS")
	}
	for _, t := range v.Topics {
		_, _ = fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%s\n", t.Name, len(t.Partitions), client.IDList(t.Leaders), t.Records, cli.Dash(t.Needs))
	}
	for _, line := range shortList(v.Skipped, wide) {
		_, _ = fmt.Fprintln(w, line)
	}
	_, _ = fmt.Fprintf(w, "elected %d of %s\n", v.Elected, cli.Count(len(v.Names()), "partition"))
	if slices.ContainsFunc(v.Topics, func(t electAllTopic) bool { return t.Needs != "" }) {
		_, _ = fmt.Fprintln(w, "for more replicas, start the missing nodes; one whose disk is lost needs an empty data directory")
	}
}

func (v *electAllView) Names() (names []string) {
	for _, t := range v.Topics {
		for _, number := range t.Partitions {
			names = append(names, fmt.Sprintf("%s/%d", t.Name, number))
		}
	}
	return names
}

func newPartitionElectAll(a *cli.App) *cobra.Command {
	var without string
	var dryRun bool
	var acceptLoss int64
	cmd := &cobra.Command{Use: "elect-all --without NODES", Short: "Elect leaders for all partitions that wait for lost nodes",
		Long: "Run an unclean election in every offline partition that waits only for these nodes. Acknowledged records that only they\n" +
			"have are lost, so start them instead if their disks are intact. The command prints how many records are known to be lost,\n" +
			"and asks you to type that number. It also says what each topic needs to accept acks=all again.\n\n" +
			"Exit codes: 7 if one of the nodes is running, or a partition that has a replica on them stays offline.",
		Example: "  cordwood partition elect-all --without 2,3 --dry-run", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Show(cmd.Context(), &electAllView{}, func(ctx context.Context) (cli.View, error) {
				lost, err := cli.NodeList("--without", without)
				switch {
				case err != nil:
					return nil, err
				case len(lost) == 0:
					return nil, cli.Usage("name the lost nodes: --without 2,3")
				case a.Watch > 0 && !dryRun:
					return nil, cli.Usage("partition elect-all supports --watch only with --dry-run")
				}
				if !dryRun {
					if err := a.RefuseOtherCluster(ctx); err != nil {
						return nil, err
					}
				}
				v := &electAllView{APIVersion: cli.APIVersion, Without: lost, Topics: []electAllTopic{}, Skipped: []string{}}
				if err := a.WithClient(ctx, v.plan); err != nil {
					return nil, err
				}
				if dryRun {
					return v, nil
				}
				if err := v.confirm(ctx, a, acceptLoss); err != nil {
					return nil, err
				}
				return v, a.WithClient(ctx, v.elect)
			})
		}}
	f := cmd.Flags()
	f.StringVar(&without, "without", "", "The lost nodes, separated by commas")
	f.BoolVar(&dryRun, "dry-run", false, "Only show the elections")
	f.Int64Var(&acceptLoss, "accept-loss", -1, "The number of acknowledged records to lose, instead of typing it")
	return a.Shaped(cmd, &electAllView{})
}

// plan finds the offline partitions with a replica on a lost node.
func (v *electAllView) plan(ctx context.Context, c *client.Client) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if reason := cluster.NoControllerReason(); reason != "" {
		return &cli.Failure{Code: cli.ExitRefused, Err: errors.New(reason), Hint: RecoverHint}
	}
	for _, id := range v.Without {
		switch n := cluster.Node(id); {
		case n == nil:
			return &client.NoNodeError{Node: id}
		case n.MayLead(): // a node that was just stopped keeps its session for a few seconds, but is never elected
			return cli.NewFailure(cli.ExitRefused, "node %d is running: nothing was changed", id)
		}
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return err
	}
	for i := range topics {
		if err := v.planTopic(ctx, c, &topics[i]); err != nil {
			return err
		}
	}
	return nil
}

func (v *electAllView) planTopic(ctx context.Context, c *client.Client, t *client.Topic) error {
	isLost := func(id int32) bool { return slices.Contains(v.Without, id) }
	waits := func(p client.Partition) bool {
		return p.Leader == metadata.NoNode && slices.ContainsFunc(p.Replicas, isLost)
	}
	if !slices.ContainsFunc(t.Partitions, waits) {
		return nil
	}
	safety, err := c.Safety(ctx, t.Name, client.AllPartitions, nil)
	if err != nil {
		return err
	}
	planned := electAllTopic{Name: t.Name}
	for i, p := range t.Partitions[:min(len(t.Partitions), len(safety))] {
		if !waits(p) {
			continue
		}
		loss := safety[i].UncleanElection(metadata.NoNode)
		othersDown := slices.DeleteFunc(slices.Concat(p.Offline, loss.Silent), isLost)
		slices.Sort(othersDown)
		switch {
		case len(othersDown) > 0:
			v.Skipped = append(v.Skipped, fmt.Sprintf("%s also waits for nodes %s", &p, client.IDList(slices.Compact(othersDown))))
		case loss.Leader == metadata.NoNode:
			v.Skipped = append(v.Skipped, fmt.Sprintf("%s has no other replica that can lead", &p))
		default:
			planned.Partitions = append(planned.Partitions, p.Number)
			planned.Leaders = append(planned.Leaders, loss.Leader)
			planned.Records += loss.Records
			if planned.Needs == "" {
				planned.Needs = writeNeeds(&p)
			}
		}
	}
	if len(planned.Partitions) > 0 {
		slices.Sort(planned.Leaders)
		planned.Leaders = slices.Compact(planned.Leaders)
		v.Topics = append(v.Topics, planned)
	}
	return nil
}

// writeNeeds says why a partition could not acknowledge acks=all with a leader and its running replicas, or returns "".
func writeNeeds(p *client.Partition) string {
	live := p.Live()
	switch {
	case p.Info.Rule.ElectBy() == metadata.RuleQuorum && live < p.WriteQuorum():
		return fmt.Sprintf("%d replicas", max(p.WriteQuorum(), p.Info.AcksAllCopies))
	case live < p.Info.AcksAllCopies:
		return fmt.Sprintf("%d replicas, or min.acks and min.insync.replicas of at most %d", max(p.Info.AcksAllCopies, int(p.Info.MinISR)), live)
	case live < int(p.Info.MinISR):
		return fmt.Sprintf("%d replicas, or min.insync.replicas=%d", p.Info.MinISR, live)
	}
	return ""
}

func (v *electAllView) confirm(ctx context.Context, a *cli.App, accepted int64) error {
	if len(v.Topics) == 0 {
		return nil
	}
	var records int64
	for _, t := range v.Topics {
		records += t.Records
	}
	summary := fmt.Sprintf("%s would get a leader; at least %s that were acknowledged will be lost, and everything that only nodes %s hold",
		cli.Count(len(v.Names()), "partition"), cli.Count(int(records), "record"), client.IDList(v.Without))
	return confirmRecords(ctx, a, summary, records, accepted)
}

func (v *electAllView) elect(ctx context.Context, c *client.Client) error {
	for _, t := range v.Topics {
		refused, err := c.ElectUnclean(ctx, t.Name, t.Partitions)
		if err != nil {
			return err
		}
		for _, number := range t.Partitions {
			if err := refused[number]; err != nil && !errors.Is(err, kerr.ElectionNotNeeded) {
				v.Skipped = append(v.Skipped, err.Error())
			} else {
				v.Elected++
			}
		}
	}
	if len(v.Skipped) > 0 {
		return cli.NewFailure(cli.ExitRefused, "still offline: %s", cli.Count(len(v.Skipped), "partition"))
	}
	return nil
}

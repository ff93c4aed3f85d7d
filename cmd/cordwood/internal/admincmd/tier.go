package admincmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

// NewTierCommand returns the tier command. restore is its subcommand that copies records.
func NewTierCommand(a *cli.App, restore *cobra.Command) *cobra.Command {
	return cli.Group("tier", "Inspect, repair and restore tiered storage", nil, newTierStatus(a), newTierCheck(a), newTierResume(a), restore)
}

func newTierStatus(a *cli.App) *cobra.Command {
	return a.Shaped(&cobra.Command{Use: "status [TOPIC...]", Aliases: []string{"list", "describe"},
		Short: "Show local, remote and pending bytes, and what blocks uploads",
		Long: "Show the tiered partitions as their leaders see them. The object store has the offsets from START to REMOTE END, and the " +
			"leader those from LOCAL START on. PENDING is the size of the closed segments that are not uploaded yet.",
		Example: "  cordwood tier status\n  cordwood tier status orders --watch", Args: cli.Takes(0, -1, "topic names"),
		ValidArgsFunction: a.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ShowResult(cmd.Context(), &tierStatusView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				status, err := c.TierStatus(ctx, args...)
				if err != nil {
					return nil, err
				}
				return &tierStatusView{cli.APIVersion, *status}, nil
			})
		}}, &tierStatusView{})
}

type tierStatusView struct {
	APIVersion string `json:"apiVersion"`
	client.TierStatus
}

func (v *tierStatusView) Names() (names []string) {
	for i := range v.Partitions {
		names = append(names, fmt.Sprintf("%s/%d", v.Partitions[i].Topic, v.Partitions[i].Partition))
	}
	return names
}

func (v *tierStatusView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "NODE\tSTORE\tSTATUS")
	for i := range v.Nodes {
		n := &v.Nodes[i]
		_, _ = fmt.Fprintf(w, "%d\t%s\t%s\n", n.Node, cli.Dash(n.URL), tierNodeStatus(n))
	}
	if v.DeletionPaused {
		_, _ = fmt.Fprintln(w, "deletion is paused, because the metadata was restored: run cordwood tier check, then cordwood tier resume")
	}
	if v.Hidden {
		_, _ = fmt.Fprintln(w, "\nsome tiered topics are not shown, because this user lacks Describe on them")
	} else if len(v.Partitions) == 0 {
		_, _ = fmt.Fprintln(w, "\nno tiered partitions")
	}
	if len(v.Partitions) == 0 {
		return
	}
	_, _ = fmt.Fprintln(w, "\nPARTITION\tLEADER\tSTART\tLOCAL START\tREMOTE END\tLOCAL\tREMOTE\tOBJECTS\tPENDING\tSTATUS")
	for i := range v.Partitions {
		p := &v.Partitions[i]
		_, _ = fmt.Fprintf(w, "%s/%d\t%s\t%d\t%s\t%d\t%s\t%s\t%d\t%s\t%s\n", p.Topic, p.Partition, cli.NodeName(p.Leader), p.LogStart,
			cli.IntOrDash(p.LocalStart), p.RemoteEnd, client.Bytes(p.LocalBytes), client.Bytes(p.RemoteBytes), p.Objects,
			client.Bytes(p.PendingBytes), tierPartitionStatus(p))
	}
	for i := range v.Partitions {
		p := &v.Partitions[i]
		if p.Error != "" && p.Error != p.Unreadable {
			_, _ = fmt.Fprintf(w, "%s/%d: %s\n", p.Topic, p.Partition, p.Error)
		}
		for _, node := range slices.Sorted(maps.Keys(p.Waiting)) {
			_, _ = fmt.Fprintf(w, "%s/%d: the replica on node %d waits: %s\n", p.Topic, p.Partition, node, p.Waiting[node])
		}
	}
}

func tierNodeStatus(n *client.TierNode) string {
	switch {
	case n.Unknown != "":
		return "unknown: " + n.Unknown
	case n.URL == "":
		return "no tier.url"
	case n.StoreError != "":
		return fmt.Sprintf("unavailable for %s: %s", cli.RoughSeconds(n.StoreErrorFor), n.StoreError)
	}
	return "ok"
}

func tierPartitionStatus(p *client.TierPartition) string {
	switch {
	case p.Unknown != "":
		return "unknown: " + p.Unknown
	case p.Unreadable != "":
		return "unreadable: " + p.Unreadable
	case p.ProducerID != nil:
		return "uploads wait: " + p.Blocked + " (producer " + strconv.FormatInt(*p.ProducerID, 10) + ")"
	case p.Blocked != "":
		return "uploads wait: " + p.Blocked
	case p.Error != "":
		return "retention fails"
	}
	return "ok"
}

type tierResumeView struct {
	APIVersion string `json:"apiVersion"`
	WasPaused  bool   `json:"wasPaused"`
}

func (v *tierResumeView) Names() []string { return nil }

func (v *tierResumeView) Table(w io.Writer, _ bool) {
	if v.WasPaused {
		_, _ = fmt.Fprintln(w, "deletion has resumed")
	} else {
		_, _ = fmt.Fprintln(w, "deletion was not paused")
	}
}

// checkResumable refuses while a partition may have a gap: the restore is not complete, and the warning of health must stay until it is.
func checkResumable(s *client.TierStatus) error {
	if !s.DeletionPaused {
		return nil
	}
	if s.Hidden {
		return hiddenTieredTopics()
	}
	for i := range s.Partitions {
		switch p := &s.Partitions[i]; {
		case p.Unknown != "":
			return cli.NewFailure(cli.ExitRefused, "the state of %s/%d is unknown: %s", p.Topic, p.Partition, p.Unknown)
		case p.LocalStart > p.RemoteEnd:
			return cli.NewFailure(cli.ExitRefused, "%s/%d: %s: run cordwood tier check --repair", p.Topic, p.Partition, p.Unreadable)
		}
	}
	return nil
}

// checkStoreKnown refuses unless the store is known to have no records that the cluster lacks.
func checkStoreKnown(ctx context.Context, c *client.Client) error {
	results, err := c.CheckTier(ctx, client.TierCheckOptions{})
	if err != nil {
		return err
	}
	for i := range results {
		p := &results[i]
		if p.Err != nil {
			return cli.NewFailure(cli.ExitRefused, "the state of %s/%d is unknown: %s", p.Topic, p.Partition, p.Error)
		}
		for _, problem := range slices.Backward(p.Problems) {
			if advice := resumeObstacles[problem.Kind]; advice != "" {
				return cli.NewFailure(cli.ExitRefused, "%s/%d: %s: %s; %s", p.Topic, p.Partition, problem.Kind, problem.Detail, advice)
			}
		}
	}
	return nil
}

// resumeObstacles has the advice for each kind of problem that prevents resuming.
var resumeObstacles = map[string]string{
	"store-ahead":   "save those records with cordwood tier restore --rename, then pass --accept-loss",
	"manifest-lost": "another cluster may have replaced it: run cordwood tier check --repair",
}

func newTierResume(a *cli.App) *cobra.Command {
	var yes, acceptLoss bool
	cmd := &cobra.Command{Use: "resume", Short: "Let tiered topics delete again after the metadata was restored",
		Long: "After node adopt, cluster recover, or a start from copies of all disks, tiered topics delete nothing, in the object store " +
			"or locally: the metadata may be old, " +
			"or the original cluster alive. Resume once no other cluster uses this cluster's objects, and tier check passes. " +
			"It is refused while a tiered partition has a gap or no leader, or the store has records that the cluster lacks.",
		Example: "  cordwood tier check --repair && cordwood tier resume", Args: cli.Takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			step := cli.Step{Action: "resuming deletion in the object store", Amount: cli.UnknownAmount}
			if err := a.Confirm(cmd.Context(), yes, step); err != nil {
				return err
			}
			return a.Show(cmd.Context(), &tierResumeView{}, func(ctx context.Context) (cli.View, error) {
				c, err := a.Connect(ctx)
				if err != nil {
					return nil, err
				}
				defer c.Close()
				before, err := tierStatusWithin(ctx, a, c)
				if err != nil {
					return nil, err
				}
				if err := checkResumable(before); err != nil {
					return nil, err
				}
				if before.DeletionPaused && !acceptLoss {
					if err := checkStoreKnown(ctx, c); err != nil {
						return nil, err
					}
				}
				ctx, cancel := context.WithTimeout(ctx, a.Timeout)
				defer cancel()
				if err := c.ResumeTierDeletion(ctx); err != nil {
					return nil, err
				}
				return &tierResumeView{cli.APIVersion, before.DeletionPaused}, nil
			})
		}}
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "Resume although the store may have records that the cluster lacks")
	return a.Shaped(cmd, &tierResumeView{})
}

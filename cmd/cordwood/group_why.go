package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

type whyView struct {
	APIVersion string `json:"apiVersion"`
	client.Why
}

func (v *whyView) names() []string { return []string{v.Group} }

func (v *whyView) table(w io.Writer, _ bool) {
	fmt.Fprintln(w, v.Answer+".")
	ago := func(at int64) string { return howLong(v.Now-at) + " ago" }
	if len(v.Waits) > 0 {
		fmt.Fprintln(w, "\nWAITING FOR\tACTION\tLAST HEARTBEAT\tTIMES OUT")
		for _, d := range v.Waits {
			fmt.Fprintf(w, "%s\t%s\t%s ago\t%s\n", client.Name(d.Who), d.For, howLong(d.Silent), after(d.Left))
		}
	}
	if len(v.Still) > 0 {
		heading := "STALLED"
		if v.Verdict == client.GroupUnclear {
			heading = "WAITING"
		}
		fmt.Fprintln(w, "\n"+heading+"\tLAG\tSINCE\tMEMBER\tLAST HEARTBEAT")
		for _, s := range v.Still {
			who, seen, since := "-", "-", ago(s.Since)
			if s.Why == client.StillNoLeader { // the coordinator does not know when the leader failed
				since = "-"
			}
			if s.Member.Member != "" {
				who, seen = client.Name(s.Member), howLong(s.Silent)+" ago"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", client.PartitionNames(s.Partitions), intOrDash(s.Unread), since, who, seen)
		}
	}
	writeBlockers(w, v.Blockers, time.UnixMilli(v.Now))
	if len(v.Rebalances) > 0 {
		fmt.Fprintln(w, "\nREBALANCED\tTOOK\tCAUSE\tDELAYED BY")
		for _, r := range v.Rebalances {
			took, slow := "ongoing", "-"
			if r.Ended > 0 {
				took = howLong(r.Ended - r.Began)
			}
			if r.Slow.Millis >= time.Second.Milliseconds() {
				slow = fmt.Sprintf("%s: %s %s", client.Name(r.Slow.Who), howLong(r.Slow.Millis), r.Slow.For)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", ago(r.Began), took, client.Causes(r.Causes), slow)
		}
	}
	fmt.Fprintf(w, "\nNode %d has coordinated the group for %s. It does not know what happened before.\n",
		v.Coordinator, howLong(v.Now-v.Since))
}

// after formats a remaining time given in milliseconds.
func after(left int64) string {
	if left == 0 {
		return "-"
	}
	return "in " + howLong(left)
}

func newGroupWhy(a *app) *cobra.Command {
	return a.shaped(&cobra.Command{Use: "why NAME", Short: "Explain why a group is stalled or rebalancing",
		Long: `Explain why a group is stalled or rebalancing, or confirm that it is consuming.

The first line is the verdict. It is followed by the members that a rebalance is waiting for, the stalled
partitions, the transactions that it waits for, and the last ten rebalances. The group coordinator keeps
rebalances in memory: when another node takes over, the history starts over.

Unread records include those of partitions without a committed offset. A member that is working off a backlog in one
partition is not stalled in its others. One that sends heartbeats and commits nothing counts as stalled after a minute.

A share group is stalled if a partition has finished none of its records for a minute, or dead letters cannot be written.`,
		Example:           "  cordwood group why billing\n  cordwood group why billing --watch",
		Args:              takes(1, 1, "a group name"),
		ValidArgsFunction: a.completeGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.showResult(cmd.Context(), &whyView{}, func(ctx context.Context, c *client.Client) (view, error) {
				why, err := c.WhyGroup(ctx, args[0])
				if err != nil {
					return nil, err
				}
				return &whyView{apiVersion, *why}, nil
			})
		}}, &whyView{})
}

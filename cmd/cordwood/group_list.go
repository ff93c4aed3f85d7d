package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"cordwood/transport/client"
)

// listedGroup is a row of group list.
type listedGroup struct {
	client.ListedGroup
	Lag         int64 `json:"lag"`         // as in group describe; -1: unknown
	Uncommitted int64 `json:"uncommitted"` // records in partitions without a committed offset
	LagPartial  bool  `json:"lagPartial"`  // Lag leaves out those records, or partitions whose leaders do not respond
}

type groupListView struct {
	APIVersion string        `json:"apiVersion"`
	Groups     []listedGroup `json:"groups"`
}

func newGroupListView(groups []client.ListedGroup) *groupListView {
	v := &groupListView{APIVersion: apiVersion, Groups: []listedGroup{}}
	for _, g := range groups {
		v.Groups = append(v.Groups, listedGroup{ListedGroup: g, Lag: -1})
	}
	return v
}

func (v *groupListView) table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "GROUP\tSTATE\tTYPE\tPROTOCOL\tCOORDINATOR\tLAG")
	for _, g := range v.Groups {
		lag := intOrDash(g.Lag)
		if g.LagPartial && g.Lag >= 0 {
			lag += " (partial)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\n", g.Name, g.State, dash(g.Type), dash(g.ProtocolType), g.Coordinator, lag)
	}
}

func (v *groupListView) names() []string {
	var out []string
	for _, g := range v.Groups {
		out = append(out, g.Name)
	}
	return out
}

func newGroupList(a *app) *cobra.Command {
	return &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the groups with their lag",
		Long: "List the groups with their lag. A partial lag leaves out partitions without a committed offset, or whose leaders\n" +
			"do not respond; cordwood group describe shows them. -o name does not fetch the lag.",
		Args: takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.showResult(cmd.Context(), &groupListView{}, func(ctx context.Context, c *client.Client) (view, error) {
				groups, err := c.Groups(ctx)
				if err != nil {
					return nil, err
				}
				v := newGroupListView(groups)
				if a.output != "name" {
					a.fillGroupLags(ctx, c, v.Groups)
				}
				return v, nil
			})
		}}
}

// maxDescribedGroups bounds the groups that are being described at a time.
const maxDescribedGroups = 16

// fillGroupLags describes each group separately, so that one that is forbidden, deleted or unreachable leaves only its own lag unknown.
func (a *app) fillGroupLags(ctx context.Context, c *client.Client, rows []listedGroup) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout/2)
	defer cancel()
	c = c.WithGaps(func(client.Gap) {}) // shown as a partial lag
	var requests errgroup.Group
	requests.SetLimit(maxDescribedGroups)
	for i := range rows {
		row := &rows[i]
		requests.Go(func() error {
			described, err := c.DescribeGroups(ctx, row.Name)
			if err != nil {
				return fmt.Errorf("group %s: %w", row.Name, err)
			}
			g := &described[0]
			row.Lag, row.Uncommitted, row.LagPartial = g.Lag, g.Uncommitted, g.LagOmits() != ""
			return nil
		})
	}
	if err := requests.Wait(); err != nil {
		a.note("the lag of some groups is unknown: %s", describe(err))
	}
}

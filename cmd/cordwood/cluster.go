package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"cordwood/transport/client"
)

// clusterView is cluster info.
type clusterView struct {
	APIVersion string `json:"apiVersion"`
	client.Cluster
}

func (v *clusterView) table(w io.Writer, wide bool) {
	fmt.Fprintf(w, "CLUSTER %s   CONTROLLER %s   NODES %d\n\n", v.ID, nodeName(v.Controller), len(v.Nodes))
	nodeRows(w, v.Nodes)
	if why := v.NoControllerReason(); why != "" {
		fmt.Fprintf(w, "\n%s\n", why)
		if slices.ContainsFunc(v.Nodes, func(n client.Node) bool { return n.Voter && !n.Answers() }) {
			fmt.Fprintln(w, recoverHint)
		}
	}
}

// recoverHint is shown while voters are unreachable.
const recoverHint = "If disks are permanently lost: cordwood cluster recover, see docs/operate/last-disk.md"

func nodeRows(w io.Writer, nodes []client.Node) {
	fmt.Fprintln(w, "NODE\tSTATE\tKAFKA\tRACK\tVOTER\tREPLICAS\tLEADERS")
	for _, n := range nodes {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%d\t%d\n", n.ID, n.State, dash(n.Kafka), dash(n.Rack), yesNo(n.Voter), n.Replicas, n.Leaders)
	}
	throttleRows(w, nodes)
}

func (v *clusterView) names() []string { return []string{v.ID} }

func newClusterCommand(a *app) *cobra.Command {
	info := &cobra.Command{Use: "info", Aliases: []string{"describe"}, Short: "Show the nodes of the cluster",
		Args: takes(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.showResult(cmd.Context(), &clusterView{}, func(ctx context.Context, c *client.Client) (view, error) {
				cluster, err := c.Cluster(ctx)
				if err != nil {
					return nil, err
				}
				a.noteUnreachable(cluster.Nodes, c.Silent(ctx, cluster.Nodes))
				return &clusterView{apiVersion, *cluster}, nil
			})
		}}
	health := newHealthCommand(a)
	health.Use, health.Short = "health", "Check the cluster and list every problem"
	return group("cluster", "Inspect, balance, upgrade and recover the cluster", nil,
		info, health, newWatchCommand(a), newClusterBalance(a), newClusterConfig(a), newUpgradeCommand(a), newRecoverCommand(a),
		newClusterScrub(a))
}

// noteUnreachable names the nodes that did not respond.
func (a *app) noteUnreachable(nodes, unreachable []client.Node) {
	text := fmt.Sprintf("%d of %s responded", len(nodes)-len(unreachable), count(len(nodes), "node"))
	for i, n := range unreachable {
		text += []string{"; no response from ", ", "}[min(i, 1)] + fmt.Sprintf("node %d", n.ID)
		if n.Kafka != "" {
			text += " at " + n.Kafka
		}
	}
	a.note("%s", text)
}

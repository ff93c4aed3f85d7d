package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/servercmd"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

type nodeDoneView struct {
	APIVersion string `json:"apiVersion"`
	Node       int32  `json:"node"`
	Status     string `json:"status"`
}

func (v *nodeDoneView) Table(w io.Writer, _ bool) {
	fmt.Fprintf(w, "NODE\tSTATUS\n%d\t%s\n", v.Node, v.Status)
}

func (v *nodeDoneView) Names() []string { return []string{strconv.Itoa(int(v.Node))} }

// NewNodeCommand returns the node command.
func NewNodeCommand(a *cli.App) *cobra.Command {
	return cli.Group("node", "List, inspect, drain, decommission, remove, reset and restore nodes", []string{"nodes", "broker", "brokers"},
		newNodeList(a), newNodeInfo(a), newNodeDrain(a), newNodeDecommission(a), newNodeRemove(a), servercmd.NewResetCommand(a),
		servercmd.NewAdoptCommand(a), newNodePrepareStop(a))
}

func newNodeRemove(a *cli.App) *cobra.Command {
	var yes bool
	cmd := a.Shaped(&cobra.Command{Use: "remove NODE", Aliases: []string{"rm"}, Short: "Permanently remove a dead node from the cluster",
		Long: "Unregister a dead node and remove it from the voters. The cluster refuses while the node still holds replicas;\n" +
			"cordwood node decommission moves them first.",
		Args: cli.Takes(1, 1, "a node id"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := cli.NodeID(args[0])
			if err != nil {
				return err
			}
			if err := a.Confirm(cmd.Context(), yes, cli.Step{Action: fmt.Sprintf("removing node %d", id)}); err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &nodeDoneView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				if err := c.RemoveNode(ctx, id); err != nil {
					return nil, removeFailure(id, err)
				}
				return &nodeDoneView{cli.APIVersion, id, "removed"}, nil
			})
		}}, &nodeDoneView{})
	cmd.Flags().BoolVar(&yes, "yes", false, "Do not ask for confirmation")
	return cmd
}

// removeFailure maps every rejection except an unknown node to ExitRefused.
func removeFailure(id int32, err error) error {
	var refused *client.RefusedError
	if errors.As(err, &refused) && !errors.Is(err, kerr.BrokerIDNotRegistered) {
		f := &cli.Failure{Code: cli.ExitRefused, Err: err}
		if strings.Contains(err.Error(), metadata.ErrHoldsReplicas.Error()) { // it shares its Kafka code with other causes
			f.Hint = fmt.Sprintf("cordwood node decommission %d moves its replicas and removes it; add a node first if too few would be left", id)
		}
		return f
	}
	return err
}

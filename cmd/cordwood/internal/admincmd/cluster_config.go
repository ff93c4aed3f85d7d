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

type brokerConfigsView struct {
	APIVersion string                `json:"apiVersion"`
	Configs    []client.BrokerConfig `json:"configs"`
	// Silent are the nodes whose own configs are missing because they did not respond.
	Silent []int32 `json:"silent,omitempty"`
}

func (v *brokerConfigsView) Table(w io.Writer, _ bool) {
	_, _ = fmt.Fprintln(w, "CONFIG\tVALUE\tFROM")
	for _, c := range v.Configs {
		from := c.Source
		if c.Node != nil {
			from = fmt.Sprintf("node %d", *c.Node)
		}
		if c.ReadOnly {
			from += ", read-only"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\n", c.Name, cli.Dash(cli.Visible(c.Value)), from)
	}
}

func (v *brokerConfigsView) Names() (names []string) {
	for _, c := range v.Configs {
		names = append(names, c.Name)
	}
	return names
}

// clusterConfigOptions are the arguments of cluster config.
type clusterConfigOptions struct {
	node        int32 // metadata.NoNode: the cluster
	set         []client.Setting
	unset       []string
	all, dryRun bool
}

func newClusterConfig(a *cli.App) *cobra.Command {
	var o clusterConfigOptions
	cmd := a.Shaped(&cobra.Command{Use: "config [key=value...]", Short: "Show or change dynamic broker configs",
		Long: `Change broker configs without a restart, for the cluster or for one node, and show those that are set. A node's own value
overrides the cluster's, which overrides the configuration file. Changes are atomic and survive restarts.

With --node and no change, show that node's effective value of every dynamic config. See docs/operate/configs.md.`,
		Example: "  cordwood cluster config log.retention.ms=3d min.insync.replicas=2\n" +
			"  cordwood cluster config --node 2 log.level=debug\n" +
			"  cordwood cluster config --node 2 --unset log.level",
		Args: cli.Takes(0, -1, "configs as key=value"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.set, err = cli.KeyValues("config", a.ConvertUnits(args)); err != nil {
				return err
			}
			switch changes := len(o.set)+len(o.unset) > 0; {
			case cmd.Flags().Changed("node") && o.node < 0:
				return cli.Usage("--node must be a node id")
			case o.all && (changes || o.node == metadata.NoNode):
				return cli.Usage("--all shows one node: pass --node and no change")
			case o.dryRun && !changes:
				return cli.Usage("--dry-run needs a change: key=value or --unset")
			}
			if err := o.checkRetention(cmd.Context(), a); err != nil {
				return err
			}
			return a.ShowResult(cmd.Context(), &brokerConfigsView{}, func(ctx context.Context, c *client.Client) (cli.View, error) {
				return clusterConfig(ctx, a, c, &o)
			})
		}}, &brokerConfigsView{})
	cmd.Flags().Int32Var(&o.node, "node", metadata.NoNode, "Node to show or change instead of the cluster")
	cmd.Flags().StringArrayVar(&o.unset, "unset", nil, "Config whose dynamic value is deleted; may be repeated")
	cmd.Flags().BoolVar(&o.all, "all", false, "With --node: also show read-only configs")
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "Check without changing anything")
	cmd.Flags().Lookup("node").DefValue = "0" // keeps -1 out of the help
	return cmd
}

// checkRetention treats a change that may shorten the retention of topics as destructive.
func (o *clusterConfigOptions) checkRetention(ctx context.Context, a *cli.App) error {
	edit := cli.ConfigEdit{Set: o.set, Reset: o.unset}
	if edit.MayShortenRetention() && !o.dryRun {
		if err := a.RefuseOtherCluster(ctx); err != nil {
			return err
		}
	}
	for _, s := range o.set {
		a.Warn(cli.ShortRetention(s))
	}
	a.WarnOfUnknownRacks(ctx, o.set)
	a.WarnOfRetentionEdit(ctx, edit)
	return nil
}

func clusterConfig(ctx context.Context, a *cli.App, c *client.Client, o *clusterConfigOptions) (cli.View, error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	v := &brokerConfigsView{APIVersion: cli.APIVersion}
	switch {
	case len(o.set)+len(o.unset) > 0:
		err := c.AlterBrokerConfigs(ctx, cluster, o.node, o.set, o.unset, client.ChangeOptions{DryRun: o.dryRun})
		if errors.Is(err, kerr.InvalidRequest) { // Kafka's code for an invalid broker config
			return nil, &cli.Failure{Code: cli.ExitRefused, Err: err}
		} else if err != nil {
			return nil, err
		}
		noteConfigChange(a, o)
	case o.node != metadata.NoNode:
		switch i := slices.IndexFunc(cluster.Nodes, func(n client.Node) bool { return n.ID == o.node }); {
		case i < 0:
			return nil, cli.NewFailure(cli.ExitNotFound, "node %d is not registered", o.node)
		case !cluster.Nodes[i].Up():
			return nil, cli.NewFailure(cli.ExitUnreachable, "node %d is down, and only it can describe its configs", o.node)
		}
		v.Configs, err = c.BrokerConfigs(ctx, cluster, o.node)
		v.Configs = slices.DeleteFunc(v.Configs, func(b client.BrokerConfig) bool { return b.ReadOnly && !o.all })
		return v, err
	}
	if v.Configs, v.Silent, err = c.DynamicConfigs(ctx, cluster); len(v.Silent) > 0 {
		a.Note("no response from node %s: its own configs are not shown", client.IDList(v.Silent))
	}
	return v, err
}

// noteConfigChange says where an accepted change does less than the table suggests.
func noteConfigChange(a *cli.App, o *clusterConfigOptions) {
	if o.dryRun {
		a.Note("the change is valid; nothing was changed")
	}
	for _, set := range o.set {
		if set.Name == metadata.SettingMinISR {
			a.Note("topics with their own %s keep it, including those created under topics.min_insync_replicas", set.Name)
		} else if s, ok := metadata.LookupBrokerSetting(set.Name); ok && s.Initial {
			a.Note("%s applies to new topics; change an existing one with cordwood topic alter NAME -c %s=%s", s.Name, s.Topic, set.Value)
		}
	}
	for _, name := range o.unset {
		if _, ok := metadata.LookupBrokerSetting(name); !ok {
			a.Note("%s is not a dynamic broker config, so there was nothing to unset", name)
		}
	}
}

package cli

import (
	"context"
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// WarnOfUnknownRacks warns if the settings have a leader.racks with a rack that no node has. The cluster accepts that, because the
// nodes may come later. If the nodes cannot be listed, only health reports it.
func (a *App) WarnOfUnknownRacks(ctx context.Context, settings []client.Setting) {
	i := slices.IndexFunc(settings, func(s client.Setting) bool { return s.Name == metadata.SettingLeaderRacks })
	if i < 0 {
		return
	}
	cluster, err := Lookup(ctx, a, func(ctx context.Context, c *client.Client) (*client.Cluster, error) { return c.Cluster(ctx) })
	if err != nil {
		return
	}
	for _, rack := range metadata.SplitList(settings[i].Value) {
		if !slices.ContainsFunc(cluster.Nodes, func(n client.Node) bool { return n.Rack == rack }) {
			a.Warn(fmt.Sprintf("%s lists rack %q, which no node has", metadata.SettingLeaderRacks, rack))
		}
	}
}

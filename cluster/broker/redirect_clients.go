package broker

import (
	"context"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
)

// redirectGrace is how long a stopping node stays available to redirect its clients. After a refused connection franz-go waits up to 5 s
// to refresh its metadata, and it does not leave a follower that is down.
const redirectGrace = time.Second

// redirectClients waits for redirectGrace if clients may still come here for partitions that other nodes serve now. before is the
// metadata from before the shutdown.
func (b *Broker) redirectClients(ctx context.Context, before *metadata.Image) {
	misdirected := b.server.HasClients() && hasSuccessor(before, b.controller.Image(), b.cfg.Node.ID)
	if misdirected || b.cfg.Replication.FollowerReads() {
		loop.Sleep(ctx, redirectGrace)
	}
}

// hasSuccessor reports whether another node now leads a partition that node led before.
func hasSuccessor(before, now *metadata.Image, node int32) bool {
	for old := range before.ReplicasOf(node) {
		p := now.Partition(old.ID)
		if old.Leader == node && p != nil && p.Leader != node && p.Leader != metadata.NoNode {
			return true
		}
	}
	return false
}

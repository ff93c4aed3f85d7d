package broker

import (
	"context"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/transport"
)

const (
	hungDiskPollInterval = 250 * time.Millisecond
	// A disk call that has run for less than this cannot have cost a leadership yet: a transfer waits longer for an append in flight.
	briefDiskCall = 100 * time.Millisecond
)

// releaseClientsOfHungDisk closes all connections whenever this node has lost leaderships while a disk call hangs, until ctx ends. A
// request that hangs in an append cannot be completed, and its client would not look for the new leader before its own timeout. A closed
// connection means an unknown outcome, which is the truth. The replicas step down first, so that a client that reconnects is redirected.
func (b *Broker) releaseClientsOfHungDisk(ctx context.Context) {
	before := b.controller.Image()
	for loop.Sleep(ctx, hungDiskPollInterval) {
		image, longest := b.controller.Image(), b.replicas.LongestDiskCall()
		if longest >= briefDiskCall && longest < hungCall {
			continue // a drain may move leadership before the call counts as hung
		}
		if longest >= hungCall && lostLeadership(before, image, b.cfg.Node.ID) {
			b.replicas.StepDownFor(image)
			closed := b.server.Drop(func(*transport.ConnInfo) bool { return true })
			b.log.Warn("the disk hangs and other nodes have taken over: closed all connections, so that clients move", "connections", closed)
		}
		before = image
	}
}

// lostLeadership reports whether another node leads a partition that node led before, or was the last to lead.
func lostLeadership(before, after *metadata.Image, node int32) bool {
	if before == after {
		return false
	}
	for old := range before.ReplicasOf(node) {
		if p := after.Partition(old.ID); p != nil && old.LastLeader == node && p.LastLeader != node {
			return true
		}
	}
	return false
}

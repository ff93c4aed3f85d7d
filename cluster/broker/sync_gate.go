package broker

import (
	"context"
	"fmt"
	"slices"

	"cordwood/cluster/controller"
	"cordwood/fsm/metadata"
	"cordwood/transport/admin"
)

// syncChecks returns what /syncz checks in addition to /readyz: that this node has caught up, so that another one may be stopped. Once
// they have passed they pass until the process ends. Otherwise a slow leader would take its healthy followers out of service.
func (b *Broker) syncChecks(context.Context) []admin.Check {
	var metadataLag, replicaLag string
	if !b.caughtUp.Load() {
		state := syncState{node: b.cfg.Node.ID, epoch: b.session.epoch.Load(), heartbeat: b.session.last.Load()}
		// In this order, so that the image is at least as new as the applied index.
		state.applied = b.expiry.applied.Load()
		state.image, state.quorum = b.controller.Image(), b.controller.Quorum()
		metadataLag, replicaLag = state.metadataLag(), state.replicaLag()
		if metadataLag == "" && replicaLag == "" && b.caughtUp.CompareAndSwap(false, true) {
			b.log.Info("caught up: the metadata and the replicas of this node are in sync")
		}
	}
	return []admin.Check{check("metadata", metadataLag == "", metadataLag), check("replicas", replicaLag == "", replicaLag)}
}

// syncState is the input of the checks of /syncz.
type syncState struct {
	node      int32
	epoch     int64           // broker epoch of this process; 0 before registration
	heartbeat *ackedHeartbeat // the last one; nil if none
	applied   uint64          // raft index that the replicas have applied
	image     *metadata.Image
	quorum    controller.Quorum
}

// metadataLag returns why this node's raft server cannot stand in for another yet, or "".
func (s syncState) metadataLag() string {
	if s.heartbeat == nil {
		return "no controller has acknowledged a heartbeat yet"
	}
	if s.applied < s.heartbeat.index {
		return fmt.Sprintf("the metadata is applied up to index %d of %d", s.applied, s.heartbeat.index)
	}
	// After a disk was replaced, the voter of the lost directory counts against the quorum until the controller has removed it.
	me := s.image.Broker(s.node)
	for _, voter := range s.quorum.Voters {
		if me != nil && voter.ID == s.node && voter.DirectoryID != me.DirectoryID {
			return fmt.Sprintf("the previous data directory of this node, %s, is still a raft voter", voter.DirectoryID)
		}
	}
	return ""
}

// replicaLag counts the replicas of this node that are outside the ISR or uncertified, or returns "". It skips partitions without a
// leader, which may be waiting for the next node to restart, and replicas that a reassignment is still adding. It names no topic,
// because the route needs no authentication.
func (s syncState) replicaLag() string {
	// Until then the image may show the ISRs of the previous process, or elections that wait only for this node.
	if me := s.image.Broker(s.node); !me.Alive() || me.Epoch != s.epoch {
		return "this process is not registered and unfenced yet"
	}
	lagging := 0
	for p := range s.image.ReplicasOf(s.node) {
		if p.Leader == metadata.NoNode || !slices.Contains(p.Replicas, s.node) {
			continue
		}
		if !slices.Contains(p.ISR, s.node) || !metadata.Trusted(p, s.node, s.image.Broker) {
			lagging++
		}
	}
	if lagging == 0 {
		return ""
	}
	return fmt.Sprintf("replicas that are not in sync or not certified: %d", lagging)
}

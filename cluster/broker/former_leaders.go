package broker

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/loop"
	"cordwood/cluster/replica"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// formerLeaders tracks the nodes that may still hold the leader lease of a coordinator partition. A leader that is replaced without being
// fenced keeps its lease until its metadata shows the change. Its successor must not write before then, or the old one would serve stale
// reads. The zero value is ready for concurrent use.
type formerLeaders struct {
	mu     sync.Mutex // a leaf lock
	leases map[record.PartitionID]map[int32]formerLease
}

type formerLease struct {
	endEpoch int32     // the lease ends when the node's metadata reaches this leader epoch
	expires  time.Time // it cannot be renewed: later heartbeat responses require the new metadata
}

// record notes the leaders that a delta replaces. It must see the delta before the replicas do.
func (f *formerLeaders) record(d *metadata.Delta, expires time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range coordinators {
		t := d.New.Topic(name)
		if t == nil || t == d.Old.Topic(name) {
			continue
		}
		for _, p := range t.Partitions {
			leader, epoch := metadata.NoNode, int32(0)
			if old := d.Old.Partition(p.ID); old != nil {
				leader, epoch = old.Leader, old.LeaderEpoch+1
			}
			for b := range d.New.Brokers() {
				// A snapshot can skip epochs, in which any node may have led.
				if !b.Fenced && (p.LeaderEpoch > epoch || b.ID == leader && p.Leader != leader) {
					f.add(p.ID, b.ID, formerLease{p.LeaderEpoch, expires})
				}
			}
		}
	}
}

func (f *formerLeaders) add(id record.PartitionID, node int32, l formerLease) {
	if f.leases == nil {
		f.leases = map[record.PartitionID]map[int32]formerLease{}
	}
	if f.leases[id] == nil {
		f.leases[id] = map[int32]formerLease{}
	}
	f.leases[id][node] = l
}

// remaining returns the leases on a partition that nodes other than self may hold.
func (f *formerLeaders) remaining(id record.PartitionID, self int32, image *metadata.Image, now time.Time) map[int32]formerLease {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.leases[id], func(node int32, l formerLease) bool {
		b := image.Broker(node)
		// A node that is not registered may have been decommissioned while its session was valid.
		return node == self || b != nil && b.Fenced || !now.Before(l.expires)
	})
	return maps.Clone(f.leases[id])
}

// release ends the leases that a node has lost according to its own metadata.
func (f *formerLeaders) release(node int32, resp *kmsg.MetadataResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if leases := f.leases[record.PartitionID{Topic: t.TopicID, Partition: p.Partition}]; p.LeaderEpoch >= leases[node].endEpoch {
				delete(leases, node)
			}
		}
	}
}

// coordinatorLog is the coordinator.Log of every coordinator. A shard serves nothing before Replay returns.
type coordinatorLog struct {
	*replica.Manager
	broker *Broker
}

// Replay first waits until no other node holds the partition's leader lease: usually one round trip, and at most the session timeout.
func (l coordinatorLog) Replay(ctx context.Context, id record.PartitionID, epoch int32, f func(*record.Header, []byte) error) error {
	b := l.broker
	for backoff := time.Duration(0); ; backoff = min(2*backoff+time.Millisecond, retryBackoff) {
		leases := b.formerLeaders.remaining(id, b.cfg.Node.ID, b.controller.Image(), time.Now())
		if len(leases) == 0 {
			return l.Manager.Replay(ctx, id, epoch, f)
		}
		if !loop.Sleep(ctx, backoff) {
			return ctx.Err()
		}
		for node, lease := range leases {
			b.queryFormerLeader(ctx, node, id.Topic, min(minHeartbeatTimeout, time.Until(lease.expires)))
		}
	}
}

// queryFormerLeader uses a plain Metadata request, which nodes of every release serve from the image that their lease depends on.
func (b *Broker) queryFormerLeader(ctx context.Context, node int32, topic record.TopicID, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: topic}}}
	resp, err := typed[*kmsg.MetadataResponse](b.up.send(ctx, node, purposeLease, req))
	if err != nil {
		b.log.Debug("former coordinator did not respond; waiting for its lease to expire", "broker", node, "err", err)
		return
	}
	b.formerLeaders.release(node, resp)
}

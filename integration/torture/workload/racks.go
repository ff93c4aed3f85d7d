package workload

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// readReplicaLease is how long a franz-go consumer stays with a follower before it asks the leader again. It does not leave one that is
// down by itself.
const readReplicaLease = 3 * time.Second

// placement is a consumer's rack. The zero value reads from the leaders.
type placement struct {
	rack      string
	followers *atomic.Int64 // counts the records that followers serve
}

// placement gives the clients each rack in turn, and then none.
func (p *process) placement() placement {
	racks := p.run.opt.Racks
	if at := p.id % (len(racks) + 1); at < len(racks) {
		return placement{racks[at], &p.run.followerRecords}
	}
	return placement{}
}

// FollowerRecords returns how many records franz-go consumers have fetched from followers. librdkafka does not report that.
func (r *Run) FollowerRecords() int64 { return r.followerRecords.Load() }

// options returns the options of a franz-go consumer.
func (p placement) options() []kgo.Opt {
	if p.rack == "" {
		return nil
	}
	return []kgo.Opt{kgo.Rack(p.rack), kgo.RecheckPreferredReplicaInterval(readReplicaLease), kgo.WithHooks(&followerHook{count: p.followers})}
}

// followerHook counts the records that a client fetches from another node than the leader in its metadata.
type followerHook struct {
	client *kgo.Client
	count  *atomic.Int64
}

// OnNewClient implements kgo.HookNewClient.
func (h *followerHook) OnNewClient(c *kgo.Client) { h.client = c }

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (h *followerHook) OnFetchBatchRead(from kgo.BrokerMetadata, topic string, partition int32, m kgo.FetchBatchMetrics) {
	if leader, _, err := h.client.PartitionLeader(topic, partition); err == nil && leader >= 0 && leader != from.NodeID {
		h.count.Add(int64(m.NumRecords))
	}
}

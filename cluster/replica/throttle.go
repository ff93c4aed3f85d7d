package replica

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// throttle is the leader-side or follower-side replication quota. Only throttled partitions use it.
type throttle struct {
	limit atomic.Int64 // bytes per second; metadata.NoRate: none
	bytes atomic.Int64 // total of throttled replicas

	mu    sync.Mutex // a leaf lock
	quota partition.Quota
}

// wait returns how long throttled replicas that are out of sync have to wait; 0: not at all.
func (t *throttle) wait(now time.Time) time.Duration {
	limit := t.limit.Load()
	if limit == metadata.NoRate {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.quota.Wait(limit, now)
}

// record counts bytes of throttled replicas, in sync or not.
func (t *throttle) record(bytes int64, now time.Time) {
	if bytes == 0 {
		return
	}
	t.bytes.Add(bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.quota.Record(bytes, now)
}

// setRates loads this node's throttle rates from an image.
func (m *Manager) setRates(image *metadata.Image) {
	m.sending.limit.Store(image.Rate(m.opt.NodeID, metadata.SettingLeaderRate))
	m.fetching.limit.Store(image.Rate(m.opt.NodeID, metadata.SettingFollowerRate))
	m.setCopyLimits(image)
	rate := m.opt.CleanRate
	value, _ := image.DynamicConfigs(m.opt.NodeID).Get(metadata.SettingCompactionRate)
	if dynamic, err := strconv.ParseFloat(value, 64); err == nil { // an error means that it is not set
		rate = int64(math.Ceil(min(dynamic, 1<<62))) // Kafka writes "no limit" as the largest double
	}
	m.compactionRate.Store(rate)
}

// throttledReplicas are the replicas of a topic on this node that its settings throttle.
type throttledReplicas struct{ sending, fetching metadata.ThrottledReplicas }

func (m *Manager) throttled(t *metadata.Topic) throttledReplicas {
	return throttledReplicas{
		sending:  t.Throttled(metadata.SettingLeaderThrottled, m.opt.NodeID),
		fetching: t.Throttled(metadata.SettingFollowerThrottled, m.opt.NodeID),
	}
}

// throttle marks the partition as throttled, or not.
func (p *Partition) throttle(r throttledReplicas) {
	p.sendsThrottled.Store(r.sending.Has(p.id.Partition))
	p.fetchesThrottled.Store(r.fetching.Has(p.id.Partition))
}

// throttleDelay returns how long a replica has to wait for records of p, because p is throttled, the replica is out of sync and this
// node sends too fast already.
func (m *Manager) throttleDelay(p *Partition, replica int32) time.Duration {
	if !p.sendsThrottled.Load() || m.inSync(p, replica) {
		return 0
	}
	return m.sending.wait(m.now())
}

// inSync reports whether a node is an in-sync replica of p. It takes no lock.
func (m *Manager) inSync(p *Partition, node int32) bool {
	rec := m.record(p.id)
	return rec != nil && slices.Contains(rec.ISR, node)
}

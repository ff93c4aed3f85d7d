package replica

import (
	"time"

	"cordwood/cluster/replica/internal/steady"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

const (
	measuredMin = 4    // initial ring size
	measuredMax = 1024 // maximum ring size; further batches are not measured
)

// ackTracker measures, at a leader, when the same batches would have been acknowledged under each commit rule, and which replica
// completed their commit. Offsets rise, so one cursor for each rule is enough, and each visits a batch once.
//
// Invariant: `first <= done[i] <= tail` and `tail - first <= len(ring)`.
type ackTracker struct {
	total  partition.AckLatency
	steady steady.Tracker // weights by time, where total counts batches
	epoch  int32          // leader epoch of the last batch; -1 before the first

	ring  []measured // length is a power of two; batch number n is at n modulo the length
	tail  int        // number of the next batch
	done  [3]int     // number of the first batch that a rule has not acknowledged
	first int        // the lowest of done
}

// measured is a batch that some rule has not acknowledged yet.
type measured struct {
	last     int64 // offset of its last record
	at       time.Time
	appended time.Time
}

// The cursors of an attribution.
const (
	byQuorum = iota // the positions in attribution.done
	byISR
	byRule // the configured rule
)

// appended starts to measure a batch that arrived at the time at and was appended by now.
func (a *ackTracker) appended(last int64, at, now time.Time) {
	a.total.Leader.Observe(now.Sub(at))
	n := a.tail - a.first
	if n == measuredMax {
		a.total.Skipped++
		return
	}
	if n == len(a.ring) {
		bigger := make([]measured, max(measuredMin, 2*n))
		for i := a.first; i < a.tail; i++ {
			bigger[i&(len(bigger)-1)] = a.ring[i&(len(a.ring)-1)]
		}
		a.ring = bigger
	}
	a.ring[a.tail&(len(a.ring)-1)] = measured{last, at, now}
	a.tail++
}

// advance runs after a replica's position may have moved; by names the replica. It returns how long ago the oldest batch
// that this committed was appended, or 0 if there is none.
func (a *ackTracker) advance(p partition.Points, hw int64, by int32, now time.Time) (waited time.Duration) {
	a.done[byQuorum] = a.complete(a.done[byQuorum], p.Quorum, now, &a.total.Quorum)
	a.done[byISR] = a.complete(a.done[byISR], p.InSync, now, &a.total.ISR)
	before := a.done[byRule]
	a.done[byRule] = a.complete(before, hw, now, nil)
	if n := a.done[byRule] - before; n > 0 {
		if a.total.CompletedBy == nil {
			a.total.CompletedBy = make(map[int32]int64)
		}
		a.total.CompletedBy[by] += int64(n)
		waited = now.Sub(a.ring[before&(len(a.ring)-1)].appended)
	}
	a.first = min(a.done[byQuorum], a.done[byISR], a.done[byRule])
	return waited
}

// complete moves a cursor past the batches that end below point.
func (a *ackTracker) complete(cursor int, point int64, now time.Time, into *partition.AckHistogram) int {
	for ; cursor < a.tail; cursor++ {
		b := &a.ring[cursor&(len(a.ring)-1)]
		if b.last >= point {
			break
		}
		if into != nil {
			into.Observe(now.Sub(b.at))
		}
	}
	return cursor
}

// reset drops the ring and its pending batches.
func (a *ackTracker) reset() {
	a.ring, a.tail, a.first, a.done = nil, 0, 0, [3]int{}
}

// measure starts to measure an admitted batch that arrived at the time at. The caller holds mu, and this replica leads.
func (p *Partition) measure(last int64, h *record.Header, at time.Time) {
	now := p.node.now()
	p.acks.appended(last, at, now)
	producer := h.ProducerID
	if h.Count == 0 { // markers and imports come without a header
		producer = -1
	}
	p.acks.steady.Appended(last, h.Count, producer, now)
	p.advanceAcks(p.me, now)
}

// trackAcks runs after a step of the leader that may have moved a replica's position. The caller holds mu.
func (p *Partition) trackAcks(by int32) {
	if p.leader == nil || p.acks == nil || p.acks.first == p.acks.tail && !p.acks.steady.Pending() {
		return
	}
	p.advanceAcks(by, p.node.now())
}

// advanceAcks completes the measured batches that each rule has acknowledged. The caller holds mu, and this replica leads.
func (p *Partition) advanceAcks(by int32, now time.Time) {
	points := p.leader.Points(p.log)
	p.acks.steady.Advance(points.Quorum, points.InSync, by, now)
	waited := p.acks.advance(points, p.leader.HighWatermark(), by, now)
	if waited > 0 && by != p.me && by != partition.ByRecord {
		p.node.committed(by, waited)
	}
}

func (m *Manager) committed(follower int32, waited time.Duration) { m.opt.OnCommit(follower, waited) }

// latency adds to sum what was measured here.
func (p *Partition) latency(sum *partition.AckLatency) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.acks != nil {
		sum.Add(&p.acks.total)
	}
	sum.Raised += p.raised
}

// AckLatency returns what this node measured of a topic's batches, in partitions that it hosts and while it led them.
func (m *Manager) AckLatency(topic record.TopicID) partition.AckLatency {
	var sum partition.AckLatency
	for _, p := range m.unsorted() {
		if p.id.Topic == topic {
			p.latency(&sum)
		}
	}
	return sum
}

// allLatency returns what this node has measured since it started, also of replicas that it no longer hosts.
func (m *Manager) allLatency() partition.AckLatency {
	var sum partition.AckLatency
	m.mu.RLock()
	sum.Add(&m.deletedLatency)
	m.mu.RUnlock()
	for _, p := range m.unsorted() {
		p.latency(&sum)
	}
	return sum
}

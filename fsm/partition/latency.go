package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// AckBounds are the upper bounds of an AckHistogram's buckets; the last bucket is open.
var AckBounds = [...]time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 200 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2 * time.Millisecond, 5 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second,
}

// AckHistogram counts how long batches waited.
type AckHistogram struct {
	Counts [len(AckBounds) + 1]int64 // by bucket, not cumulative
	Sum    time.Duration
}

// Observe counts one batch.
func (h *AckHistogram) Observe(d time.Duration) {
	i := 0
	for i < len(AckBounds) && d > AckBounds[i] {
		i++
	}
	h.Counts[i]++
	h.Sum += max(d, 0)
}

// Add merges o into h.
func (h *AckHistogram) Add(o *AckHistogram) {
	for i, n := range o.Counts {
		h.Counts[i] += n
	}
	h.Sum += o.Sum
}

// Subtract removes o, which must be a subset of h.
func (h *AckHistogram) Subtract(o *AckHistogram) {
	for i, n := range o.Counts {
		h.Counts[i] -= n
	}
	h.Sum -= o.Sum
}

// ByRecord is the key in AckLatency.CompletedBy for commits triggered by a metadata update, such as an ISR shrink.
const ByRecord int32 = -1

// AckLatency measures how long the same batches would have waited under each commit rule, from the arrival of their request.
type AckLatency struct {
	Leader AckHistogram // the leader had appended it
	Quorum AckHistogram // a majority, or min.insync.replicas where that is more, had replicated it
	ISR    AckHistogram // the whole ISR had replicated it, and met min.insync.replicas
	// CompletedBy counts, per replica, the batches whose commit that replica's acknowledgement triggered.
	CompletedBy map[int32]int64
	// Skipped counts batches that were not measured because too many were pending.
	Skipped int64
	// Raised counts batches whose acks were raised by the topic's min.acks.
	Raised int64
}

// Add merges o into a.
func (a *AckLatency) Add(o *AckLatency) {
	a.Leader.Add(&o.Leader)
	a.Quorum.Add(&o.Quorum)
	a.ISR.Add(&o.ISR)
	a.Skipped += o.Skipped
	a.Raised += o.Raised
	for id, n := range o.CompletedBy {
		if a.CompletedBy == nil {
			a.CompletedBy = make(map[int32]int64)
		}
		a.CompletedBy[id] += n
	}
}

// Subtract removes the histograms of o, which must be a subset of a. The counters are unchanged.
func (a *AckLatency) Subtract(o *AckLatency) {
	a.Leader.Subtract(&o.Leader)
	a.Quorum.Subtract(&o.Quorum)
	a.ISR.Subtract(&o.ISR)
}

// Points holds the exclusive commit offset under each rule, regardless of the configured one.
type Points struct {
	Quorum int64 // on a write quorum; during joint consensus, of both replica sets
	InSync int64 // on the maximal ISR; 0 where that is below the minimum
}

// Points computes both commit offsets from the match offsets of this epoch.
func (l *Leader) Points(f Facts) Points {
	p := Points{Quorum: l.quorumOffset(f)}
	if len(l.rec.ISR) >= int(l.rec.MinISR) {
		p.InSync = l.minISROffset(f)
	}
	return p
}

// Awaited returns the replicas for which RuleQuorum or RuleISR waits before it commits an offset, regardless of the configured rule.
func (l *Leader) Awaited(rule metadata.CommitRule, offset int64, f Facts) []int32 {
	holds := func(id int32) bool { return l.positionOf(id, f) > offset }
	switch {
	case rule == metadata.RuleQuorum:
		all := slices.Concat(l.rec.Replicas, l.rec.NewReplicas)
		slices.Sort(all)
		return slices.DeleteFunc(slices.Compact(all), holds)
	case len(l.rec.ISR) < int(l.rec.MinISR):
		return slices.DeleteFunc(slices.Clone(l.rec.Replicas), func(id int32) bool { return slices.Contains(l.rec.ISR, id) })
	}
	return slices.DeleteFunc(l.MaximalISR(), holds)
}

// WouldAccept reports whether Admit would find enough replicas for a commit under RuleQuorum or RuleISR, regardless of the
// configured rule.
func (l *Leader) WouldAccept(rule metadata.CommitRule, brokers Brokers, now time.Time) bool {
	needed := int(l.rec.MinISR)
	enough := len(l.rec.ISR) >= needed
	if rule == metadata.RuleQuorum {
		needed = metadata.WriteQuorum(len(l.rec.Replicas), l.rec.MinISR)
		enough = l.isWriteQuorum(func(id int32) bool { return l.canCopy(id, brokers, now) })
	}
	return enough && l.fetchedWithin(l.opt.LagMax, needed-1, now)
}

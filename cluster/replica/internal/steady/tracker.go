package steady

import (
	"slices"
	"time"
)

// Replicas is the leader's view of its partition at the time of a call.
type Replicas interface {
	// Awaited returns the replicas for which a rule waits before it acknowledges an offset.
	Awaited(rule Rule, offset int64) []int32
	// Accepts reports whether a batch would be appended under a rule.
	Accepts(rule Rule) bool
	// Absent returns the replicas for lack of which batches are rejected.
	Absent() []int32
}

// Tracker measures one partition. It is active from Activate until Collect finds it idle, and holds no other memory in between.
type Tracker struct {
	leader int32
	origin time.Time
	rules  [Rules]estimator
	stats  *Stats // since the last Collect; nil unless active

	writing      bool
	writingSince time.Duration

	producer int64 // of the latest batch
	run      int64 // consecutive batches of that producer, if it is idempotent
}

// NewTracker returns a tracker for the leader with the given node id, whose first batch arrives now.
func NewTracker(leader int32, now time.Time) Tracker {
	return Tracker{leader: leader, origin: now.Add(-minPace)}
}

// Activate must precede Writing, Rejected and TookOver. If it returns true, the caller has to call Collect regularly from now on.
func (t *Tracker) Activate() bool {
	if t.stats != nil {
		return false
	}
	t.stats = &Stats{}
	return true
}

// TookOver counts a leader change.
func (t *Tracker) TookOver() { t.stats.LeaderChanges++ }

// Writing begins the append of a batch that arrived at the time at. Appended or NotAppended ends it.
func (t *Tracker) Writing(at time.Time) { t.writing, t.writingSince = true, at.Sub(t.origin) }

// NotAppended ends an append that failed or was a duplicate.
func (t *Tracker) NotAppended() { t.writing = false }

// Appended ends an append. last is the offset of the batch's last record; producer is negative unless it is idempotent.
func (t *Tracker) Appended(last int64, records int32, producer int64, now time.Time) {
	t.writing = false
	if producer < 0 || producer != t.producer {
		t.producer, t.run = producer, 0
	}
	t.run++
	b, elapsed := batch{last: last, at: t.writingSince, several: records > 1}, now.Sub(t.origin)
	for rule := range Rules {
		e := &t.rules[rule]
		if original := e.rejection(); original != nil {
			original.last = last // b is its retry
		}
		if t.run > maxInFlight && len(e.pending) >= maxInFlight {
			e.blocked = true
			continue
		}
		onlyAppendAwaited := len(e.pending) == 0
		e.push(b)
		if onlyAppendAwaited {
			e.charge(elapsed, &t.stats.Rules[rule], t.leader)
		}
	}
	t.rules[Leader].acknowledge(last+1, elapsed, &t.stats.Rules[Leader])
}

// Rejected records a batch that was rejected for lack of replicas. Its producer retries, so under each rule that would have rejected it,
// it is pending until the rule accepts batches again.
func (t *Tracker) Rejected(at time.Time, r Replicas) {
	for rule := range Rules {
		if e := &t.rules[rule]; e.rejection() == nil && !r.Accepts(rule) {
			e.push(batch{last: rejected, at: at.Sub(t.origin)})
		}
	}
}

// Pending reports whether Advance may have work.
func (t *Tracker) Pending() bool { return len(t.rules[Quorum].pending)+len(t.rules[ISR].pending) > 0 }

// Advance acknowledges the batches below each rule's commit offset. The waiting time goes to the replica whose progress ended it; by is
// negative if none did, and Charge has attributed it.
func (t *Tracker) Advance(quorum, isr int64, by int32, now time.Time) {
	t.advance(Quorum, quorum, by, now)
	t.advance(ISR, isr, by, now)
}

func (t *Tracker) advance(rule Rule, end int64, by int32, now time.Time) {
	e := &t.rules[rule]
	if !e.acknowledges(end) {
		return
	}
	w, elapsed := &t.stats.Rules[rule], now.Sub(t.origin)
	if by >= 0 {
		e.charge(elapsed, w, by)
	}
	e.acknowledge(end, elapsed, w)
}

// Charge attributes the waiting time so far to the replicas that are awaited. Call it before the ISR changes: a replica that is removed
// never ends the wait that it caused.
func (t *Tracker) Charge(now time.Time, r Replicas) {
	for rule := range Rules {
		t.chargeAwaited(rule, now.Sub(t.origin), r)
	}
}

func (t *Tracker) chargeAwaited(rule Rule, now time.Duration, r Replicas) {
	if e := &t.rules[rule]; len(e.pending) > 0 {
		e.charge(now, &t.stats.Rules[rule], t.awaited(rule, r)...)
	}
}

// awaited returns the replicas for which a rule's oldest pending batch waits.
func (t *Tracker) awaited(rule Rule, r Replicas) []int32 {
	oldest := t.rules[rule].pending[0]
	if oldest.last == rejected {
		return r.Absent()
	}
	return r.Awaited(rule, oldest.last)
}

// Waiting returns for how long a rule's oldest pending batch has waited, or 0.
func (t *Tracker) Waiting(rule Rule, now time.Time) time.Duration {
	switch pending := t.rules[rule].pending; {
	case len(pending) > 0:
		return now.Sub(t.origin) - pending[0].at
	case t.writing:
		return now.Sub(t.origin) - t.writingSince
	}
	return 0
}

// Interrupt ends all waits as if they were acknowledged now, which is a lower bound. Call it when leadership ends.
func (t *Tracker) Interrupt(now time.Time, r Replicas) {
	if t.stats == nil {
		return
	}
	t.Charge(now, r)
	if t.writing {
		t.Appended(retriable, 1, -1, now)
	}
	for rule := range Rules {
		e, w := &t.rules[rule], &t.stats.Rules[rule]
		e.complete(len(e.pending), now.Sub(t.origin), w)
		e.settle(w)
	}
}

// Peek adds to sum what Collect has not taken yet, including the waits that go on, as Interrupt would.
func (t *Tracker) Peek(now time.Time, r Replicas, sum *Stats) {
	if t.stats == nil {
		return
	}
	sum.Add(t.stats)
	clone := *t
	clone.stats = sum
	for rule := range Rules {
		clone.rules[rule].pending = slices.Clone(t.rules[rule].pending)
	}
	clone.Interrupt(now, r)
}

// Collect moves the measurements into sum, and reports whether the tracker is still active. An ongoing stall adds to the stalled and
// the attributed time at once, but to the distribution only when it ends.
func (t *Tracker) Collect(now time.Time, r Replicas, sum *Stats) (active bool) {
	active = t.writing
	for rule := range Rules {
		if t.poll(rule, now.Sub(t.origin), r) {
			active = true
		}
	}
	sum.Add(t.stats)
	t.stats.Reset()
	if !active {
		t.stats = nil
		for rule := range Rules {
			t.rules[rule].pending = nil
		}
	}
	return active
}

// poll handles what only the passing of time shows, and reports whether the rule is busy.
func (t *Tracker) poll(rule Rule, now time.Duration, r Replicas) (busy bool) {
	e, w := &t.rules[rule], &t.stats.Rules[rule]
	if e.stalled(now) || e.rejection() != nil {
		e.countStall(now, w)
		t.chargeAwaited(rule, now, r)
	}
	if b := e.rejection(); b != nil && r.Accepts(rule) {
		b.last = retriable // its producer may have given up
		e.acknowledge(retriable+1, now, w)
	}
	if len(e.pending) > 0 || now-e.acked <= idleAfter {
		return true
	}
	e.settle(w)
	return false
}

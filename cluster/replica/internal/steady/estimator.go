package steady

import (
	"math"
	"time"
)

const (
	// StallAfter is how long a rule must acknowledge none of its pending batches for that whole period to count as stalled.
	StallAfter = 500 * time.Millisecond
	idleAfter  = time.Second
	minPace    = time.Millisecond

	// Neighbours in a queue are merged if they arrived within this fraction of the oldest one's age, which bounds the relative error.
	mergeFraction = 16
	maxPending    = 256

	// maxInFlight is how many unacknowledged batches an idempotent producer may have in a partition.
	maxInFlight = 5
)

// Values of batch.last for a batch that was rejected.
const (
	rejected  = math.MaxInt64 // until its retry is appended, or would be
	retriable = -1            // it waits only for the batches before it
)

// batch is one that a rule has not acknowledged.
type batch struct {
	last    int64 // offset of its last record
	at      time.Duration
	several bool // it has more than one record
}

// estimator follows one rule. Times count from Tracker.origin.
type estimator struct {
	pending []batch
	blocked bool // under this rule the producer could not have sent the latest batch, so the next one carries its records

	// The batch acknowledged last. The time up to its arrival is in the distribution.
	arrived, acked time.Duration
	pace           time.Duration // the weight of a batch that ends an idle gap

	progressed time.Duration // since then, batches are pending and none was acknowledged
	counted    time.Duration // stalled time is counted up to here
	charged    time.Duration // waiting time is attributed up to here
}

func (e *estimator) push(b batch) {
	b.several = b.several || e.blocked
	e.blocked = false
	n := len(e.pending)
	if n == 0 {
		e.progressed = max(b.at, e.acked)
		e.charged = max(b.at, e.charged)
	}
	merge := n >= 2 && b.at-e.pending[n-2].at < (b.at-e.pending[0].at)/mergeFraction
	if merge || n == maxPending {
		b.several = true
		e.pending[n-1] = b
		return
	}
	e.pending = append(e.pending, b)
}

// rejection returns the pending batch that was rejected, or nil. It is always the newest.
func (e *estimator) rejection() *batch {
	if n := len(e.pending); n > 0 && e.pending[n-1].last == rejected {
		return &e.pending[n-1]
	}
	return nil
}

func (e *estimator) acknowledges(end int64) bool {
	return len(e.pending) > 0 && e.pending[0].last < end
}

// acknowledge completes the batches below the offset end.
func (e *estimator) acknowledge(end int64, now time.Duration, w *Waits) {
	n := 0
	for n < len(e.pending) && e.pending[n].last < end {
		n++
	}
	e.complete(n, now, w)
}

// complete completes the n oldest batches.
func (e *estimator) complete(n int, now time.Duration, w *Waits) {
	if n == 0 {
		return
	}
	e.countStall(now, w)
	for _, b := range e.pending[:n] {
		e.observe(b, now, w)
	}
	e.pending = e.pending[:copy(e.pending, e.pending[n:])]
	e.progressed = now
}

// observe adds the time between the arrivals of the previous batch and of b. The package comment has the argument.
func (e *estimator) observe(b batch, now time.Duration, w *Waits) {
	latency := max(now-b.at, 0)
	arrived := max(b.at, e.arrived)           // requests of different connections may overtake each other
	busy := min(arrived, e.acked) - e.arrived // the previous batch was pending
	free := arrived - e.arrived - busy

	heldBack := b.several && free < busy/4
	longest := e.acked - e.arrived
	if heldBack {
		longest = latency + busy
	}
	shortest := max(longest-busy, latency)
	ramp := max(longest-shortest, 0)
	if ramp > 0 {
		w.addRamp(seconds(shortest), seconds(longest))
	}

	weight := free
	if free > idleAfter {
		weight = e.pace
	}
	w.addConstant(seconds(latency), seconds(busy-ramp+weight))
	e.arrived, e.acked, e.pace = arrived, max(now, arrived), min(max(free, minPace), idleAfter)
}

// settle adds the time for which the last batch was pending, when no further batch has come to do that.
func (e *estimator) settle(w *Waits) {
	busy := e.acked - e.arrived
	switch {
	case busy >= StallAfter:
		w.addRamp(0, seconds(busy))
	case busy > 0:
		w.addConstant(seconds(busy), seconds(busy))
	}
	e.arrived = e.acked
}

func (e *estimator) stalled(now time.Duration) bool {
	return len(e.pending) > 0 && now-e.progressed >= StallAfter
}

func (e *estimator) countStall(now time.Duration, w *Waits) {
	if e.stalled(now) && now > e.counted {
		w.Stalled += seconds(now - max(e.progressed, e.counted))
		e.counted = now
	}
}

// charge divides the waiting time since its last call among replicas.
func (e *estimator) charge(now time.Duration, w *Waits, replicas ...int32) {
	if now <= e.charged {
		return
	}
	for _, id := range replicas {
		share := Share{Replica: id, Seconds: seconds(now-e.charged) / float64(len(replicas))}
		if e.stalled(now) {
			share.Stalled = share.Seconds
		}
		w.charge(share)
	}
	e.charged = now
}

// seconds is d.Seconds without its integer divisions, which would be a large part of the cost of a batch.
func seconds(d time.Duration) float64 { return float64(d) / float64(time.Second) }

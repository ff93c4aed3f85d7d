package control

import (
	"time"

	"cordwood/fsm/metadata"
)

const (
	// minObserved is how long an operation is observed before its speed counts as evidence.
	minObserved = 3 * time.Second

	// The slowest pace that is plausible for a copy without a throttle, and for a move without data.
	slowCopyRate    = 1 << 20 // bytes per second
	slowMoveSeconds = 1.0

	// An estimate is reported if its upper bound is within estimateSpread times its lower bound, plus estimateSlack seconds.
	estimateSpread = 2
	estimateSlack  = 5.0
)

// pace is the work that an operation did in some time.
type pace struct {
	elapsed time.Duration
	did     metadata.Tally
	rate    int64 // the throttle in bytes per second; 0 if there is none
}

// timeFor estimates how long the remaining work takes, and returns a negative time if the evidence is too weak. atLeast is the time
// that the throttle imposes.
//
// Time goes into two things: copying bytes, and the elections and commits of each move. Extrapolating either alone can be wrong by
// orders of magnitude, because the first moves may be empty and the last ones huge, or the reverse. How the elapsed time divides between
// the two is not measured, but it has bounds: the bytes took no longer than at a slow rate, and the moves no longer than at a slow pace.
// The extrapolation is linear in that division, so the two extreme divisions bound the time left. If the bounds are far apart, the work
// so far does not resemble the work ahead.
func (p pace) timeFor(left metadata.Tally, atLeast time.Duration) time.Duration {
	idle := p.did.Bytes <= 0 && p.did.Moves <= 0
	if p.elapsed < minObserved || idle || left.Moves == 0 {
		return -1
	}
	slowByteSeconds := 1.0 / slowCopyRate
	if p.rate > 0 {
		slowByteSeconds = max(slowByteSeconds, 2/float64(p.rate)) // a throttled copy may reach only half of its limit
	}
	elapsed := p.elapsed.Seconds()
	bounds := func(copying float64) (low, high float64) {
		bytesLow, bytesHigh := extrapolate(copying, p.did.Bytes, left.Bytes, slowByteSeconds)
		movesLow, movesHigh := extrapolate(elapsed-copying, int64(p.did.Moves), int64(left.Moves), slowMoveSeconds)
		return bytesLow + movesLow, bytesHigh + movesHigh
	}
	leastCopying := max(0, elapsed-float64(p.did.Moves+1)*slowMoveSeconds) // one more move is under way
	mostCopying := min(elapsed, float64(max(0, p.did.Bytes))*slowByteSeconds)
	low1, high1 := bounds(leastCopying)
	low2, high2 := bounds(mostCopying)
	low := max(min(low1, low2), atLeast.Seconds())
	high := max(high1, high2, low)
	if high > estimateSpread*low+estimateSlack {
		return -1
	}
	return seconds((low + high) / 2)
}

// extrapolate bounds the seconds for the units of work that are left, if those done took spent seconds. While none is done, a unit may
// take anything up to slowest.
func extrapolate(spent float64, done, left int64, slowest float64) (low, high float64) {
	if done <= 0 {
		return 0, float64(left) * slowest
	}
	estimate := spent * float64(left) / float64(done)
	return estimate, estimate
}

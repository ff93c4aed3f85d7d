// Package pace limits the rate of background work.
package pace

import "time"

// Limiter spreads bytes over time. The zero value has no limit. Not safe for concurrent use.
type Limiter struct {
	Rate int64 // bytes per second
	// Sleeps overshoot. Either of these keeps that from lowering the rate.
	CatchUp time.Duration // unused time that may be made up for
	Ahead   time.Duration // waits up to this long are put off

	paidUntil time.Time // when the bytes so far are within the rate
}

// Delay returns how long to wait for n more bytes.
func (l *Limiter) Delay(n int, now time.Time) time.Duration {
	if l.Rate <= 0 {
		return 0
	}
	if earliest := now.Add(-l.CatchUp); l.paidUntil.Before(earliest) {
		l.paidUntil = earliest
	}
	l.paidUntil = l.paidUntil.Add(time.Duration(float64(n) / float64(l.Rate) * float64(time.Second)))
	if wait := l.paidUntil.Sub(now); wait > l.Ahead {
		return wait
	}
	return 0
}

package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// A replica joins the ISR when its match offset has reached the high watermark. Under steady writes a distant one never does: while its
// position travels to the leader, nearer replicas commit more. It trails: it keeps reaching offsets that were the log end a moment ago.
//
// Under the isr rule a member must have everything committed. So the high watermark waits for a replica that keeps trailing, as it will
// once that is a member. Waiting commits nothing, so it is always safe. It ends when the replica is proposed, or after trailLimit.
//
// Under the quorum rule no commit waits for the ISR and no election relies on it: its members are routinely behind the high watermark. So
// a replica that keeps trailing joins as it is, and commits do not pause.

// trailLimit is how far a trailing replica may lag, how long it must trail, and how long the high watermark then waits for it.
func (l *Leader) trailLimit() time.Duration { return l.opt.LagMax / 5 }

// trackTrailing runs after a replica's match offset has changed, before the high watermark advances.
func (l *Leader) trackTrailing(m *progress, brokers Brokers, now time.Time) {
	waitsToJoin := !l.inMaximalISR(m.id) && l.mayJoinOnceCaughtUp(m, brokers) || l.isObserver(m.id)
	if !waitsToJoin || !l.caughtUpRecently(m, now) {
		m.trailingSince, m.awaitedUntil = time.Time{}, time.Time{}
		return
	}
	if m.trailingSince.IsZero() {
		m.trailingSince = now
	}
	if l.rec.Rule != metadata.RuleQuorum && m.awaitedUntil.IsZero() && l.keepsTrailing(m, now) {
		m.awaitedUntil = now.Add(l.trailLimit())
	}
}

// caughtUpRecently reports whether the running process of a replica has all that was in this log a moment ago.
func (l *Leader) caughtUpRecently(m *progress, now time.Time) bool {
	return m.off >= m.certPoint && now.Sub(m.lastCaughtUp) <= l.trailLimit()
}

func (l *Leader) keepsTrailing(m *progress, now time.Time) bool {
	return !m.trailingSince.IsZero() && now.Sub(m.trailingSince) >= l.trailLimit() && l.caughtUpRecently(m, now)
}

func (l *Leader) inMaximalISR(id int32) bool {
	return slices.Contains(l.rec.ISR, id) || slices.ContainsFunc(l.proposals, func(p []int32) bool { return slices.Contains(p, id) })
}

// minAwaitedOffset returns the lowest match offset of the trailing replicas that the high watermark waits for.
func (l *Leader) minAwaitedOffset(f Facts) int64 {
	low := f.EndOffset()
	for i := range l.match {
		if m := &l.match[i]; !m.awaitedUntil.IsZero() {
			low = min(low, m.off)
		}
	}
	return low
}

// endExpiredWaits lets the high watermark pass the trailing replicas that have not reached it in time.
func (l *Leader) endExpiredWaits(f Facts, now time.Time) Effects {
	var e Effects
	for i := range l.match {
		if m := &l.match[i]; !m.awaitedUntil.IsZero() && now.After(m.awaitedUntil) {
			m.trailingSince, m.awaitedUntil = time.Time{}, time.Time{}
			e.merge(l.advance(f))
		}
	}
	return e
}

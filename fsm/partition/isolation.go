package partition

import (
	"time"

	"cordwood/fsm/metadata"
)

// MayBeReplaced reports whether the followers behave as they would after another leader was elected: another replica is eligible, and
// too few have fetched within silence. It is evidence only for a leader that cannot reach the controller.
func (l *Leader) MayBeReplaced(silence time.Duration, now time.Time) bool {
	eligible := len(l.MaximalISR()) > 1 || len(l.rec.ELR) > 0
	if l.rec.Rule.ElectBy() == metadata.RuleQuorum {
		eligible = len(l.rec.Replicas) > 1
	}
	return eligible && !l.fetchedWithin(silence, max(1, l.followersNeeded()), now)
}

// hasRecentFetches reports whether the leader is not isolated: within LagMax, as many followers have fetched in this epoch as the
// commit rule needs. Under the ISR rule it does not wait for replicas that left the ISR, so a leader that is alone keeps serving
// acks=1.
func (l *Leader) hasRecentFetches(now time.Time) bool {
	return l.fetchedWithin(l.opt.LagMax, l.followersNeeded(), now)
}

// followersNeeded returns the least number of followers with which the commit rule commits.
func (l *Leader) followersNeeded() int {
	if l.rec.Rule.ElectBy() == metadata.RuleQuorum {
		return metadata.WriteQuorum(len(l.rec.Replicas), l.rec.MinISR) - 1
	}
	return min(int(l.rec.MinISR), len(l.rec.ISR)) - 1
}

// fetchedWithin reports whether need followers have fetched within a period, or the epoch is younger than that.
func (l *Leader) fetchedWithin(period time.Duration, need int, now time.Time) bool {
	if need <= 0 || now.Sub(l.since) <= period {
		return true
	}
	for i := range l.match {
		if m := &l.match[i]; m.id != l.me && !m.lastFetch.IsZero() && now.Sub(m.lastFetch) <= period {
			need--
		}
	}
	return need <= 0
}

// RejectsAllWrites reports whether Admit rejects even acks=1, because too few followers have fetched within LagMax.
func (l *Leader) RejectsAllWrites(now time.Time) bool { return !l.hasRecentFetches(now) }

// OnRejected must be called after Admit has rejected a batch. It removes the followers that have not fetched within LagMax from the
// ISR. In an idle partition they are not behind, and never will be while every write is rejected for their absence.
func (l *Leader) OnRejected(brokers Brokers, f Facts, now time.Time) Effects {
	if now.Sub(l.since) <= l.opt.LagMax {
		return Effects{}
	}
	for i := range l.match {
		if m := &l.match[i]; m.id != l.me && l.absent(m, now) {
			m.silent = true
		}
	}
	return l.maybeProposeISR(brokers, f, now)
}

// RedirectPeriod is how long an isolated leader sends all its clients away, so that they find its successor if there is one.
const RedirectPeriod = 2 * time.Second

// NeedsNoFollower reports whether the commit rule lets this leader commit alone once the others have left the ISR.
func (l *Leader) NeedsNoFollower() bool { return l.followersNeeded() <= 0 }

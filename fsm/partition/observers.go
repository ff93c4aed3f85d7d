package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// Under the quorum rule, a replica that a reassignment adds is an observer until joint consensus begins. From then on every commit waits
// for a write quorum of the target. The controller begins it once all observers are certified, so the leader certifies an observer only
// when that wait would be short. Reaching certPoint does not show this: while the observer copied the log up to there, producers may have
// written almost as much again.
//
// An observer that never keeps up is never certified, and its reassignment waits. That costs nothing else. The other replicas need their
// fixed point, because without their votes the partition may be unable to elect a leader.

// isObserver reports whether a replica is being added under the quorum rule, and does not vote yet.
func (l *Leader) isObserver(id int32) bool {
	return l.rec.Rule == metadata.RuleQuorum && slices.Contains(l.rec.Adding, id) && !slices.Contains(l.rec.Replicas, id)
}

// observerMayVote reports whether an observer keeps up, and a write quorum of the target does too. The second condition matters because
// an observer that was certified earlier may have fallen behind since.
func (l *Leader) observerMayVote(observer *progress, now time.Time) bool {
	counts := func(id int32) bool { return slices.Contains(l.rec.ISR, id) || l.keepsUp(l.member(id), now) }
	return l.keepsUp(observer, now) && countIn(l.rec.Adding, counts) >= metadata.WriteQuorum(len(l.rec.Adding), l.rec.MinISR)
}

// keepsUp reports whether a follower is as current as one that may join the ISR: it has all committed records, or trails them steadily.
func (l *Leader) keepsUp(m *progress, now time.Time) bool {
	hasCommitted := m.brokerEpoch != 0 && m.off >= max(l.hw, l.epochStart)
	return hasCommitted && l.lagTime(m, now) <= l.trailLimit() || l.keepsTrailing(m, now)
}

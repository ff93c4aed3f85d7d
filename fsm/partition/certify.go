package partition

import (
	"time"

	"cordwood/fsm/metadata"
)

// A quorum election assumes that a voter still has the committed records that it acknowledged. A power loss or a replaced disk breaks
// that. Suppose that A and B commit x while C lags, B loses x with its page cache, and A fails: B and C are a majority, and neither has
// x.
//
// Certification restores the invariant that a replica votes only if it has every committed record that it ever acknowledged. A
// registration that may have lost data records its broker epoch (LossPower, LossMedia), and metadata.Trusted accepts a replica only if it
// was certified at that broker epoch or later. The leader certifies it once its match offset reaches certPoint, the leader's log end
// offset at the first fetch of the new process. That is enough: whatever the old process acknowledged, and has committed or may yet
// commit, was in the leader's log by then. The point is fixed, so a replica reaches it under constant load too. The metadata rejects a
// certification if the leader epoch, either broker epoch or the replica's membership (JoinPE) has changed, so a delayed one cannot vouch
// for a log that was lost again. Meanwhile the replica counts towards commits, because it does hold what it acknowledges now.
//
// Certifying at the high watermark would be too early, because a new leader's may be behind the true one. A commits x at offset 7 with B
// and loses power. B is elected while its high watermark is still 7. A returns without x, reaches 7 and is certified. If B fails now, A
// and C elect a leader that lacks x.

// certifyNext requests the first certification that is due.
func (l *Leader) certifyNext(brokers Brokers, now time.Time) Effects {
	for i := range l.match {
		if e := l.certify(&l.match[i], brokers, now); e.Certify != nil {
			return e
		}
	}
	return Effects{}
}

// certify requests certification of a replica that may have lost records or was never certified, once it has everything that was in
// this log at its first fetch. That includes the leader, whose log is complete: the ISR rule may elect a replica before its
// certification is applied, and the new epoch fences that certification.
func (l *Leader) certify(m *progress, brokers Brokers, now time.Time) Effects {
	r, b, be := l.rec.Member(m.id), brokers.Broker(m.id), l.brokerEpochOf(m)
	if r == nil || b == nil || be == 0 || b.Epoch != be {
		return Effects{}
	}
	certified := r.Cert >= 0 && r.Cert >= b.LossPower
	if certified || m.off < m.certPoint {
		return Effects{}
	}
	if l.isObserver(m.id) && !l.observerMayVote(m, now) {
		return Effects{}
	}
	requestedRecently := !m.certifiedAt.IsZero() && now.Sub(m.certifiedAt) < l.opt.Retry
	if requestedRecently {
		return Effects{}
	}
	m.certifiedAt = now
	return Effects{Certify: &metadata.Certification{
		Partition:         l.rec.ID,
		LeaderEpoch:       l.rec.LeaderEpoch,
		LeaderBrokerEpoch: l.brokerEpoch,
		Broker:            metadata.BrokerEpoch{ID: m.id, Epoch: be},
		JoinPE:            r.JoinPE,
	}}
}

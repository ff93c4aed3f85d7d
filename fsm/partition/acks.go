package partition

import (
	"time"

	"cordwood/fsm/metadata"
)

// replicasHolding counts the replicas, including the leader, whose match offset is above last.
func (l *Leader) replicasHolding(last int64, f Facts) int {
	n := 0
	for _, id := range l.rec.Replicas {
		if l.positionOf(id, f) > last {
			n++
		}
	}
	return n
}

// MayAppend returns ErrInvalidAcks or ErrNotEnoughReplicas if a produce with these acks must not be appended. acks includes
// the topic's minimum. If the live replicas cannot commit the batch, it is rejected at once.
func (l *Leader) MayAppend(acks int16, brokers Brokers, now time.Time) error {
	if acks < AcksAll || int(acks) > len(l.rec.Replicas) {
		return ErrInvalidAcks
	}
	if l.needsCommit(acks) {
		if len(l.rec.Missing) > 0 {
			return ErrRecordsMissing
		}
		if l.underMinISR() {
			return ErrNotEnoughReplicas
		}
		enough := reachable(l.rec.Replicas, l.rec.MinISR, brokers) && reachable(l.rec.NewReplicas, l.rec.MinISR, brokers)
		if l.rec.Rule != metadata.RuleISR && !enough {
			return ErrNotEnoughReplicas
		}
	}
	if !l.hasRecentFetches(now) {
		return ErrNotEnoughReplicas
	}
	return nil
}

// underMinISR reports whether the isr rule applies and the ISR is too small for it to commit.
func (l *Leader) underMinISR() bool {
	return l.rec.Rule != metadata.RuleQuorum && len(l.rec.ISR) < int(l.rec.MinISR)
}

// reachable reports whether a set has as many unfenced replicas as a commit needs; an empty set needs none.
func reachable(set []int32, minISR int32, brokers Brokers) bool {
	alive := 0
	for _, id := range set {
		if brokers.Broker(id).Alive() {
			alive++
		}
	}
	return len(set) == 0 || alive >= metadata.WriteQuorum(len(set), minISR)
}

// needsCommit reports whether acks requires a commit: acks=all, or a replica count of at least the write quorum.
func (l *Leader) needsCommit(acks int16) bool {
	if acks == AcksAll {
		return true
	}
	return acks > 1 && int(acks) >= metadata.WriteQuorum(len(l.rec.Replicas), l.rec.MinISR)
}

// Acked reports whether a batch is acknowledged for these acks; last is the offset of its last record. The error is
// ErrNotEnoughReplicasAppend if the batch is committed but the ISR has fallen below the minimum.
func (l *Leader) Acked(acks int16, last int64, f Facts) (bool, error) {
	switch {
	case acks == AcksNone || acks == 1:
		return true, nil
	case l.needsCommit(acks) && l.hw <= last:
		return false, nil
	case acks != AcksAll && l.replicasHolding(last, f) < int(acks):
		return false, nil
	case l.needsCommit(acks) && l.underMinISR():
		return true, ErrNotEnoughReplicasAppend
	}
	return true, nil
}

package partition

import (
	"slices"
	"time"

	"cordwood/fsm/metadata"
)

// Acks is what a write waits for. The two parts are independent: a commit may take fewer copies than a count names, and a count may be
// reached by replicas that no election would choose. The zero value waits for nothing, as acks=0 does.
type Acks struct {
	Copies int16 // replicas that must hold the write, including the leader
	Commit bool  // the write must be committed by the partition's commit rule
}

// AcksOf converts the acks of a Produce request, or a topic's min.acks.
func AcksOf(acks int16) Acks {
	if acks == AcksAll {
		return Acks{Copies: 1, Commit: true}
	}
	return Acks{Copies: acks}
}

// And returns the weakest Acks that satisfies both a and b.
func (a Acks) And(b Acks) Acks {
	return Acks{Copies: max(a.Copies, b.Copies), Commit: a.Commit || b.Commit}
}

// LeaderOnly reports whether the leader's own append satisfies a.
func (a Acks) LeaderOnly() bool { return a.Copies <= 1 && !a.Commit }

// MayAppend is Admit for the acks of a Produce request alone.
func (l *Leader) MayAppend(acks int16, brokers Brokers, now time.Time) error {
	return l.Admit(AcksOf(acks), brokers, now)
}

// Admit returns ErrInvalidAcks, ErrRecordsMissing or ErrNotEnoughReplicas if a write must not be appended. A write that the live
// replicas cannot acknowledge is rejected here, because each retry of an appended one would be another record for consumers.
func (l *Leader) Admit(acks Acks, brokers Brokers, now time.Time) error {
	if acks.Copies < 0 || int(acks.Copies) > len(l.rec.Replicas) {
		return ErrInvalidAcks
	}
	if l.needsCommit(acks) && len(l.rec.Missing) > 0 {
		return ErrRecordsMissing
	}
	canCopy := func(id int32) bool { return l.canCopy(id, brokers, now) }
	if !l.enoughReplicas(acks, canCopy) || !l.hasRecentFetches(now) {
		return ErrNotEnoughReplicas
	}
	return nil
}

// mayAcknowledge reports whether an appended batch can still get what it waits for; last is the offset of its last record.
func (l *Leader) mayAcknowledge(acks Acks, last int64, brokers Brokers, f Facts, now time.Time) bool {
	holdsOrCanCopy := func(id int32) bool { return id == l.me || l.positionOf(id, f) > last || l.canCopy(id, brokers, now) }
	return l.enoughReplicas(acks, holdsOrCanCopy)
}

// enoughReplicas reports whether a write is acknowledged once the replicas for which counts returns true hold it.
func (l *Leader) enoughReplicas(acks Acks, counts func(id int32) bool) bool {
	if l.needsCommit(acks) {
		// During a change from quorum to isr, an election still resets the ISR to its leader. A write quorum then refills it at once.
		if l.underMinISR() && l.electsFromISR() {
			return false
		}
		if l.rec.Rule != metadata.RuleISR && !l.isWriteQuorum(counts) {
			return false
		}
	}
	return acks.Copies <= 1 || countIn(l.rec.Replicas, counts) >= int(acks.Copies)
}

// underMinISR reports whether the isr rule applies and the ISR is too small for it to commit.
func (l *Leader) underMinISR() bool {
	return l.rec.Rule != metadata.RuleQuorum && len(l.rec.ISR) < int(l.rec.MinISR)
}

// isWriteQuorum reports whether the replicas for which counts returns true are a write quorum; during joint consensus, of both sets.
func (l *Leader) isWriteQuorum(counts func(id int32) bool) bool {
	for _, set := range [...][]int32{l.rec.Replicas, l.rec.NewReplicas} {
		if len(set) > 0 && countIn(set, counts) < metadata.WriteQuorum(len(set), l.rec.MinISR) {
			return false
		}
	}
	return true
}

func countIn(set []int32, counts func(id int32) bool) int {
	n := 0
	for _, id := range set {
		if counts(id) {
			n++
		}
	}
	return n
}

// stoppedFollowerLag is the lag from which a follower that is shutting down counts as stopped. If it was the controller, or a voter that
// the majority needed, its fencing is seconds away.
const stoppedFollowerLag = 500 * time.Millisecond

// canCopy reports whether a replica can be expected to hold a batch soon after it is appended. It applies the criteria of ISR membership
// to what the leader sees itself, because the ISR changes only through the controller, which the quorum rule does not wait for.
func (l *Leader) canCopy(id int32, brokers Brokers, now time.Time) bool {
	m := l.member(id)
	if m == nil || !brokers.Broker(id).Alive() {
		return false
	}
	if id == l.me {
		return true
	}
	quarantined := slices.ContainsFunc(l.rec.Missing, func(r metadata.Missing) bool { return r.Replica == id })
	switch {
	case quarantined, m.diskFull && m.off < l.lastEnd:
		return false
	case brokers.Broker(id).Draining && l.lagTime(m, now) > stoppedFollowerLag:
		return false
	case now.Sub(l.since) <= l.opt.LagMax: // too early in this epoch to call it silent or lagging
		return true
	}
	silent := now.Sub(m.lastFetch) > l.opt.LagMax
	lagging := l.lagTime(m, now) > l.opt.LagMax
	return !silent && !lagging
}

// needsCommit reports whether a write waits for its commit: acks demands that, or a count of at least the write quorum, or the leader is
// about to be replaced.
func (l *Leader) needsCommit(acks Acks) bool {
	if acks.Copies > 0 && l.acksOnlyCommitted() {
		return true
	}
	return acks.Commit || acks.Copies > 1 && int(acks.Copies) >= metadata.WriteQuorum(len(l.rec.Replicas), l.rec.MinISR)
}

// Acked is Acknowledged for the acks of a Produce request alone.
func (l *Leader) Acked(acks int16, last int64, f Facts) (bool, error) {
	return l.Acknowledged(AcksOf(acks), last, f)
}

// Acknowledged reports whether a batch has what it waits for; last is the offset of its last record. It is the one place where writes
// become acknowledged. The error is ErrNotEnoughReplicasAppend if the batch is committed but the ISR has fallen below the minimum.
func (l *Leader) Acknowledged(acks Acks, last int64, f Facts) (bool, error) {
	commit := l.needsCommit(acks)
	switch {
	case commit && l.hw <= last:
		return false, nil
	case acks.Copies > 1 && l.replicasHolding(last, f) < int(acks.Copies):
		return false, nil
	case commit && l.underMinISR():
		return true, ErrNotEnoughReplicasAppend
	}
	return true, nil
}

// replicasHolding counts the replicas, including the leader, whose match offset is above last. A replica that a reassignment adds counts
// only once that has completed, because cancelling the reassignment deletes its copy.
func (l *Leader) replicasHolding(last int64, f Facts) int {
	n := 0
	for _, id := range l.rec.Replicas {
		if l.positionOf(id, f) > last {
			n++
		}
	}
	return n
}

package metadata

import (
	"slices"
)

// finishChange completes the change in progress on one partition. It fences stale leaders and validates the match offsets that show
// that the new configuration has caught up.
func (s *State) finishChange(f Finish) error {
	old, err := s.lookup(f.Partition)
	if err != nil {
		return err
	}
	if err := s.checkLeader(old, f.Leader, f.LeaderBrokerEpoch, f.LeaderEpoch); err != nil {
		return err
	}
	if err := checkPartitionEpoch(old, f.PartitionEpoch); err != nil {
		return err
	}
	if err := s.checkEvidence(old, &f); err != nil {
		return err
	}
	switch old.Change() {
	case ChangeRule:
		return s.finishRule(old, &f)
	case ChangeDurability:
		return s.finishDurability(old, &f)
	case ChangeReplicas:
		return s.finishReassign(old, &f)
	}
	return reject(ErrInvalidRequest, "no change is under way")
}

// checkEvidence requires distinct replicas, current broker epochs, and offsets at or above the change point.
func (s *State) checkEvidence(p *Partition, f *Finish) error {
	for i, e := range f.Evidence {
		if err := s.checkEpoch(e.Broker); err != nil {
			return err
		}
		twice := slices.ContainsFunc(f.Evidence[:i], func(o Evidence) bool { return o.Broker.ID == e.Broker.ID })
		if twice || !p.IsReplica(e.Broker.ID) || e.Offset < f.Point {
			return reject(ErrInvalidRequest, "node %d at offset %d proves nothing about point %d", e.Broker.ID, e.Offset, f.Point)
		}
	}
	return nil
}

// caughtUp reports whether the leader lists a replica as having reached the change point.
func (f *Finish) caughtUp(id int32) bool {
	return slices.ContainsFunc(f.Evidence, func(e Evidence) bool { return e.Broker.ID == id })
}

// checkQuorum checks that a write quorum of the set has caught up.
func (f *Finish) checkQuorum(set []int32, minISR int32) error {
	have, need := countIn(set, f.caughtUp), WriteQuorum(len(set), minISR)
	if have < need {
		return reject(ErrNotEligible, "%d of replicas %v are proven to hold offset %d, %d are needed", have, set, f.Point, need)
	}
	return nil
}

// checkInSync checks that the ISR is large enough to commit, and that all of it has caught up.
func (f *Finish) checkInSync(p *Partition) error {
	if len(p.ISR) < int(p.MinISR) || countIn(p.ISR, f.caughtUp) < len(p.ISR) {
		return reject(ErrNotEligible, "not all of ISR %v (at least %d) are proven to hold offset %d", p.ISR, p.MinISR, f.Point)
	}
	return nil
}

// certifyCaughtUp records the caught-up replicas as complete, and so electable, in their current broker epochs.
func (p *Partition) certifyCaughtUp(f *Finish) {
	for _, e := range f.Evidence {
		p.Member(e.Broker.ID).Cert = e.Broker.Epoch
	}
}

// finishRule completes a change of commit rule. Both rules applied until now, so the match offsets have to satisfy both. A change
// to quorum certifies the caught-up replicas. The others are left as they are: a replica that only lags keeps its vote.
func (s *State) finishRule(old *Partition, f *Finish) error {
	if err := f.checkQuorum(old.Replicas, old.MinISR); err != nil {
		return err
	}
	if err := f.checkInSync(old); err != nil {
		return err
	}
	next := old.clone()
	next.Rule = old.Rule.Target()
	next.clearChange()
	if next.Rule == RuleQuorum {
		next.certifyCaughtUp(f)
	}
	s.commit(old, next, noDataLoss, bumpAlways)
	s.partitionEvent(EventRuleFinished, next, f.Leader, "commit.rule is %s", next.Rule)
	return nil
}

// finishDurability completes the change to disk durability. Only the caught-up replicas are known to have flushed everything; the
// others lose their certification.
func (s *State) finishDurability(old *Partition, f *Finish) error {
	if !f.caughtUp(f.Leader) {
		return reject(ErrNotEligible, "the leader %d is not proven to hold offset %d on disk", f.Leader, f.Point)
	}
	check := f.checkInSync(old)
	if old.Rule == RuleQuorum {
		check = f.checkQuorum(old.Replicas, old.MinISR)
	}
	if check != nil {
		return check
	}
	next := old.clone()
	next.Durability = DurabilityDisk
	next.clearChange()
	for i := range next.Members {
		next.Members[i].Cert = -1
	}
	next.certifyCaughtUp(f)
	s.commit(old, next, noDataLoss, bumpAlways)
	s.partitionEvent(EventDurabilityFinished, next, f.Leader, "commit.durability is disk")
	return nil
}

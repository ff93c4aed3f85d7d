package metadata

import (
	"slices"
)

// reassign starts, redirects or cancels a reassignment. Added replicas start uncertified and must catch up before they vote or count
// for commits.
func (s *State) reassign(r Reassignment) error {
	old, err := s.lookup(r.Partition)
	if err != nil {
		return err
	}
	if err := r.Throttle.check(s.head.level); err != nil {
		return err
	}
	if r.PartitionEpoch != AnyPartitionEpoch {
		if err := checkPartitionEpoch(old, r.PartitionEpoch); err != nil {
			return err
		}
	}
	if len(r.Target) == 0 {
		return s.cancelReassign(old)
	}
	if old.Change() == ChangeReplicas && s.head.level >= MembershipLevel {
		return s.redirect(old, &r)
	}
	if c := old.Change(); c != NoChange {
		return reject(ErrChangeUnderWay, "replicas cannot be changed while %s is: finish that first, or take it back", c)
	}
	if err := s.checkTarget(old, &r); err != nil {
		return err
	}
	next := old.clone()
	if SameSet(r.Target, old.Replicas) {
		next.Replicas = slices.Clone(r.Target)
		s.commit(old, next, noDataLoss, bumpIfChanged)
		s.partitionEvent(EventReassigned, next, NoNode, "the replicas %v are preferred in the order %v", old.Replicas, next.Replicas)
		return nil
	}
	next.Adding = slices.Clone(r.Target)
	next.Throttle = r.Throttle.orNil()
	next.Excluded = s.excludedAfter(old, r.Target)
	next.begin(old)
	next.rebuildMembers(old)
	s.commit(old, next, noDataLoss, bumpIfChanged)
	s.partitionEvent(EventReassignBegun, next, NoNode, "the replicas %v are being replaced by %v", old.Replicas, r.Target)
	return nil
}

// redirect replaces the target of a running reassignment. It is a cancellation and a new reassignment in one record, except that
// replicas in both targets keep their logs. Resubmitting the same target changes at most the throttle.
func (s *State) redirect(old *Partition, r *Reassignment) error {
	previous := slices.Concat(old.NewReplicas, old.Adding)
	if slices.Equal(r.Target, previous) {
		s.changeThrottle(old, r.Throttle)
		return nil
	}
	if err := s.checkTarget(old, r); err != nil {
		return err
	}
	if err := checkCancel(old); err != nil {
		return err
	}
	next := old.clone()
	next.Reorder = false // the operator has chosen this order
	next.Excluded = s.excludedAfter(old, r.Target)
	if SameSet(r.Target, old.Replicas) {
		next.Replicas = slices.Clone(r.Target)
		s.commitCancel(old, next)
		return nil
	}
	next.NewReplicas, next.Adding = nil, slices.Clone(r.Target)
	next.Throttle = r.Throttle.orNil()
	next.begin(old)
	s.commitMembers(old, next)
	s.partitionEvent(EventReassignBegun, next, NoNode, "the replicas %v are being replaced by %v instead of %v",
		old.Replicas, r.Target, previous)
	return nil
}

// checkTarget checks the new replicas of a partition.
func (s *State) checkTarget(p *Partition, r *Reassignment) error {
	target := r.Target
	for i, id := range target {
		if s.head.Broker(id) == nil {
			return reject(ErrInvalidAssignment, "node %d is not registered", id)
		}
		if err := s.head.CheckNewReplica(id); err != nil && !p.IsReplica(id) {
			return err
		}
		if slices.Contains(target[:i], id) {
			return reject(ErrInvalidAssignment, "node %d stands twice in %v", id, target)
		}
	}
	acks := minAcks(s.head.TopicByID(p.ID.Topic).Configs)
	switch {
	case slices.Equal(target, p.Replicas) && p.Change() == NoChange:
		return reject(ErrInvalidAssignment, "the replicas are %v already", target)
	case len(target) < int(p.MinISR):
		return reject(ErrInvalidAssignment, "%d replicas %v are fewer than min.insync.replicas, which is %d", len(target), target, p.MinISR)
	case len(target) < int(acks):
		return reject(ErrInvalidAssignment, "%d replicas %v are fewer than min.acks, %d", len(target), target, acks)
	}
	return checkTwoReplicaQuorum(p.Rule, len(target), r.Forced || len(p.Replicas) == 2) // a topic that was forced to have two may be moved
}

// SameSet reports whether two lists without duplicates hold the same node ids, in any order.
func SameSet(a, b []int32) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(id int32) bool { return !slices.Contains(b, id) })
}

// rebuildMembers sets the members of p, the record that replaces old, from its replica lists. A member that remains keeps its
// certification. A new one has none, and its membership begins with this record. One that leaves is forgotten, so that its
// certification does not count if it comes back.
func (p *Partition) rebuildMembers(old *Partition) {
	p.Members = nil
	for _, id := range slices.Concat(p.Replicas, p.NewReplicas, p.Adding) {
		if p.IsReplica(id) {
			continue
		}
		m := Replica{ID: id, JoinPE: old.PartitionEpoch + 1, Cert: -1}
		if was := old.Member(id); was != nil {
			m = *was
		}
		p.Members = append(p.Members, m)
	}
	slices.SortFunc(p.Members, func(a, b Replica) int { return int(a.ID) - int(b.ID) })
}

// JointReady reports whether a reassignment under the quorum rule may enter joint consensus, which requires every target replica to be
// trusted. It also returns the untrusted ones.
func JointReady(p *Partition, broker Brokers) (ready bool, untrusted []int32) {
	if len(p.Adding) == 0 || p.Rule != RuleQuorum {
		return false, nil
	}
	for _, id := range p.Adding {
		if !Trusted(p, id, broker) {
			untrusted = append(untrusted, id)
		}
	}
	return len(untrusted) == 0, untrusted
}

// enterJoint starts joint consensus: a compare-and-set on the partition epoch. Uncertified replicas must not become voters, because
// they could not be certified after a leader failure.
func (s *State) enterJoint(j JointEntry) error {
	old, err := s.lookup(j.Partition)
	if err != nil {
		return err
	}
	if err := checkPartitionEpoch(old, j.PartitionEpoch); err != nil {
		return err
	}
	if len(old.Adding) == 0 || old.Rule != RuleQuorum {
		return reject(ErrNoReassignment, "no replicas are being filled under the quorum rule")
	}
	if ready, untrusted := JointReady(old, s.head.Broker); !ready {
		return reject(ErrNotEligible, "replicas %v are not certified yet", untrusted)
	}
	next := old.clone()
	next.NewReplicas, next.Adding = old.Adding, nil
	next.Throttle = nil
	next.begin(old)
	s.commit(old, next, noDataLoss, bumpIfChanged)
	s.partitionEvent(EventReassignJoint, next, NoNode, "the replicas %v and %v are in joint consensus until the new ones catch up",
		next.Replicas, next.NewReplicas)
	return nil
}

// TargetInSync reports whether the committed ISR lets a reassignment under the ISR rule complete. A replica that stays may be
// down, if every added replica is in the ISR and the remaining ISR can still acknowledge writes. Below MembershipLevel the whole
// target must be in the ISR.
func (i *Image) TargetInSync(p *Partition) bool {
	remaining := 0
	for _, id := range p.Adding {
		added := !slices.Contains(p.Replicas, id)
		if slices.Contains(p.ISR, id) {
			remaining++
		} else if added || i.level < MembershipLevel {
			return false
		}
	}
	if remaining == len(p.Adding) {
		return true // neither minimum can be set above the size of the target
	}
	t := i.TopicByID(p.ID.Topic)
	return t != nil && remaining >= int(p.MinISR) && remaining >= int(minAcks(t.Configs))
}

// finishReassign switches to the target replicas. Under the quorum rule both sets must have reached the change point of this epoch; for
// the ISR rule see TargetInSync.
func (s *State) finishReassign(old *Partition, f *Finish) error {
	target := old.NewReplicas
	if len(target) == 0 {
		target = old.Adding
		if old.Rule != RuleISR {
			return reject(ErrNotEligible, "the new replicas are not in force yet")
		}
		if !s.head.TargetInSync(old) {
			return reject(ErrNotEligible, "not all of the new replicas %v are in ISR %v", target, old.ISR)
		}
	} else {
		for _, set := range old.quorumSets() {
			if err := f.checkQuorum(set, old.MinISR); err != nil {
				return err
			}
		}
		trusted := countIn(target, func(id int32) bool { return Trusted(old, id, s.head.Broker) })
		if trusted < Majority(len(target)) {
			return reject(ErrNotEligible, "%d of the new replicas %v are trusted, a majority is needed", trusted, target)
		}
	}
	if len(target) < int(old.MinISR) {
		return reject(ErrNotEligible, "%d replicas %v are fewer than min.insync.replicas, which is %d", len(target), target, old.MinISR)
	}
	next := old.clone()
	next.Replicas = target
	s.endReassign(old, next)
	s.partitionEvent(EventReassigned, next, f.Leader, "the replicas are %v, and were %v", next.Replicas, old.Replicas)
	return nil
}

// cancelReassign reverts to the original replicas. It needs no evidence, since their commit rule applied throughout.
func (s *State) cancelReassign(old *Partition) error {
	if old.Change() != ChangeReplicas {
		return reject(ErrNoReassignment, "the replicas are %v", old.Replicas)
	}
	if err := checkCancel(old); err != nil {
		return err
	}
	s.commitCancel(old, old.clone())
	return nil
}

// checkCancel rejects giving up a target while the partition depends on an added replica for min.insync.replicas.
func checkCancel(old *Partition) error {
	stays := func(id int32) bool { return slices.Contains(old.Replicas, id) }
	eligible := slices.Concat(old.ISR, old.ELR)
	leaves := countIn(eligible, stays) < len(eligible)
	if left := countIn(old.ISR, stays); old.Rule == RuleISR && leaves && left < int(old.MinISR) {
		return reject(ErrNotEligible, "of ISR %v and ELR %v only %d would be left in sync, fewer than min.insync.replicas, which is %d",
			old.ISR, old.ELR, left, old.MinISR)
	}
	return nil
}

// commitCancel commits next without the target of old.
func (s *State) commitCancel(old, next *Partition) {
	target := slices.Concat(old.NewReplicas, old.Adding)
	s.endReassign(old, next)
	s.partitionEvent(EventReassignCancelled, next, NoNode, "the replicas stay %v and are not replaced by %v", next.Replicas, target)
}

// endReassign commits next with Replicas as its only replica set.
func (s *State) endReassign(old, next *Partition) {
	next.NewReplicas, next.Adding, next.Throttle = nil, nil, nil
	next.clearChange()
	s.commitMembers(old, next)
}

// commitMembers commits next, which may have lost members. The new leader epoch fences delayed fetches and certifications of removed
// replicas, whose logs are deleted.
func (s *State) commitMembers(old, next *Partition) {
	next.rebuildMembers(old)
	leaves := func(id int32) bool { return !next.mayBeInISR(id) }
	next.ISR = slices.DeleteFunc(next.ISR, leaves)
	next.ELR = elr(old, next, noDataLoss)
	next.raiseEpoch(old)
	if next.Leader != NoNode && leaves(next.Leader) {
		next.dropLeader()
	}
	if next.Leader == NoNode {
		s.electSafe(next)
	}
	s.commit(old, next, noDataLoss, bumpAlways)
}

// mayBeInISR reports whether a node's role allows it in the ISR: under the quorum rule a replica being added is only an observer.
func (p *Partition) mayBeInISR(id int32) bool {
	return p.votes(id) || p.Rule.ElectBy() == RuleISR && slices.Contains(p.Adding, id)
}

// MustCancel reports whether a reassignment blocks the election of a leaderless partition: either only an unsafe election remains, or
// the target has no trusted majority while the original replicas could elect a leader.
func MustCancel(p *Partition, broker Brokers) bool {
	if p.Leader != NoNode || p.Change() != ChangeReplicas {
		return false
	}
	if SafetyOf(p, broker) == OfflineUnsafe {
		return true
	}
	if len(p.NewReplicas) == 0 {
		return false
	}
	trusted := countIn(p.NewReplicas, func(id int32) bool { return Trusted(p, id, broker) })
	without := p.clone()
	without.NewReplicas = nil
	return trusted < Majority(len(p.NewReplicas)) && SafetyOf(without, broker) != OfflineUnsafe
}

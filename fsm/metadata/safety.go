package metadata

import (
	"cmp"
	"slices"
)

// Safety is whether a partition has a leader and, if not, whether a safe election is possible.
type Safety string

// The states of a partition.
const (
	Online        Safety = "online"
	Offline       Safety = "offline"        // a safe election only waits for brokers to come back
	OfflineUnsafe Safety = "offline-unsafe" // no replica is known to have every committed record; needs an unsafe election
)

// SafetyOf returns the state of a partition. It does not depend on broker liveness, only on what is known of the logs.
func SafetyOf(p *Partition, broker Brokers) Safety {
	if p.Leader != NoNode {
		return Online
	}
	if p.Rule.ElectBy() == RuleQuorum {
		if quorumCanElect(p, broker) {
			return Offline
		}
		return OfflineUnsafe
	}
	if len(p.ISR) > 0 || len(p.ELR) > 0 {
		return Offline
	}
	return OfflineUnsafe
}

// Safety returns the state of a partition of this image.
func (i *Image) Safety(p *Partition) Safety { return SafetyOf(p, i.Broker) }

// MissingReports names the replicas that wait-all still waits for: not registered, or no report of the current broker epoch among reports.
func MissingReports(p *Partition, reports []ReplicaReport, broker Brokers) []int32 {
	var missing []int32
	for _, id := range p.Replicas {
		b := broker(id)
		reported := slices.ContainsFunc(reports, func(r ReplicaReport) bool {
			return b != nil && r.Broker == BrokerEpoch{ID: id, Epoch: b.Epoch}
		})
		if !reported {
			missing = append(missing, id)
		}
	}
	return missing
}

// ChooseUnsafe returns the most complete log of the reporters: not one that compaction left partial, the highest last epoch, then end;
// among equals a trusted one, then the lowest id. Only reports of current broker epochs count. False without any.
func ChooseUnsafe(p *Partition, reports []ReplicaReport, broker Brokers) (ReplicaReport, bool) {
	var best ReplicaReport
	found := false
	for _, r := range reports {
		b := broker(r.Broker.ID)
		counts := b != nil && b.Epoch == r.Broker.Epoch && slices.Contains(p.Replicas, r.Broker.ID)
		if counts && (!found || compareReports(p, r, best, broker) > 0) {
			best, found = r, true
		}
	}
	return best, found
}

// compareReports is positive when a is the better leader.
func compareReports(p *Partition, a, b ReplicaReport, broker Brokers) int {
	trust := func(id int32) int {
		if Trusted(p, id, broker) {
			return 1
		}
		return 0
	}
	complete := func(r ReplicaReport) int {
		if r.Partial {
			return 0
		}
		return 1
	}
	return cmp.Or(
		cmp.Compare(complete(a), complete(b)),
		CompareLogs(a, b),
		cmp.Compare(trust(a.Broker.ID), trust(b.Broker.ID)),
		cmp.Compare(b.Broker.ID, a.Broker.ID),
	)
}

// unsafeElect elects a leader for a partition that has no safe candidate, and emits DataLossPossible.
func (s *State) unsafeElect(e UnsafeElection) error {
	old, err := s.lookup(e.Partition)
	if err != nil {
		return err
	}
	if err := s.checkUnsafe(old, &e); err != nil {
		return err
	}
	if err := s.checkPolicy(old, &e); err != nil {
		return err
	}
	next := old.clone()
	next.ISR = nil
	next.setLeader(s.head.Broker(e.Leader.ID))
	for i := range next.Members {
		next.Members[i].Cert = -1
	}
	next.Member(e.Leader.ID).Cert = e.Leader.Epoch
	if s.head.level >= RecoveryLevel {
		// After metadata was rolled back, logs may have records of this epoch and of later ones already.
		for _, r := range e.Reports {
			next.LeaderEpoch = max(next.LeaderEpoch, r.LastEpoch+1)
		}
	}
	next.LossEpoch = next.LeaderEpoch
	if s.head.level >= GroupsLevel {
		next.LossLeader = e.Leader.ID
	}
	if e.Fork != nil && e.Fork.WinnerCommonEpoch != nil {
		next.Disputed = old.disputedBy(*e.Fork.WinnerCommonEpoch, next.LeaderEpoch)
	}
	if e.Fork != nil { // a lost history may have other records with the same offsets and leader epochs
		next.Deleted = nil
		next.DeletedEarlier = nil
	}
	s.commit(old, next, allLost, bumpAlways)
	s.partitionEvent(EventDataLoss, next, e.Leader.ID, "")
	event := &s.pending.events[len(s.pending.events)-1]
	event.Unsafe, event.Remote = &e, s.head.RemoteLog(e.Partition)
	event.LossEpoch = next.LossEpoch
	event.before = old
	event.Detail = lossDetail(event)
	return nil
}

// checkUnsafe checks what every unsafe election needs.
func (s *State) checkUnsafe(p *Partition, e *UnsafeElection) error {
	hasLeader := p.Leader != NoNode
	changing := len(p.NewReplicas) > 0 || len(p.Adding) > 0
	byQuorum := p.Rule.ElectBy() == RuleQuorum
	_, reported, _ := ChooseReported(p, e.Reports, s.head.Broker)
	safeNow := reported || ChooseLeader(p, s.head.Broker) != NoNode
	canWait := SafetyOf(p, s.head.Broker) != OfflineUnsafe
	switch {
	case hasLeader:
		return reject(ErrElectionNotNeeded, "node %d leads", p.Leader)
	case p.LeaderEpoch != e.Epoch:
		return checkLeaderEpoch(p, e.Epoch)
	case changing:
		return reject(ErrInvalidRequest, "the replica set is being changed")
	case safeNow:
		return reject(ErrElectionNotNeeded, "a safe leader can be elected")
	case canWait && !e.Forced && byQuorum:
		return reject(ErrNotEligible, "a majority of replicas %v, or the last leader, may come back", p.Replicas)
	case canWait && !e.Forced:
		return reject(ErrNotEligible, "ISR %v and ELR %v may come back", p.ISR, p.ELR)
	}
	if err := s.checkEpoch(e.Leader); err != nil {
		return err
	}
	if !s.head.Broker(e.Leader.ID).MayLead() {
		return reject(ErrNotEligible, "node %d is fenced or is shutting down", e.Leader.ID)
	}
	return s.checkReports(p, e)
}

// checkReports checks that every report is of a running replica, one each, and that the new leader is among them.
func (s *State) checkReports(p *Partition, e *UnsafeElection) error {
	for i, r := range e.Reports {
		if err := s.checkEpoch(r.Broker); err != nil {
			return err
		}
		if !slices.Contains(p.Replicas, r.Broker.ID) {
			return reject(ErrInvalidRequest, "node %d reported and is no replica", r.Broker.ID)
		}
		if slices.ContainsFunc(e.Reports[:i], func(o ReplicaReport) bool { return o.Broker.ID == r.Broker.ID }) {
			return reject(ErrInvalidRequest, "node %d reported twice", r.Broker.ID)
		}
	}
	if !slices.ContainsFunc(e.Reports, func(r ReplicaReport) bool { return r.Broker == e.Leader }) {
		return reject(ErrNotEligible, "node %d has not reported in this epoch", e.Leader.ID)
	}
	return nil
}

// checkPolicy checks recovery.policy: which replicas must report, and which one must win.
func (s *State) checkPolicy(p *Partition, e *UnsafeElection) error {
	if e.Forced {
		return nil // an unclean election overrides the policy
	}
	if len(p.Missing) > 0 {
		return reject(ErrNotEligible, "a replica has committed records that the last leader lacked: an operator names the leader")
	}
	reports := e.Reports
	switch p.Recovery {
	case RecoverManual:
		return reject(ErrNotEligible, "recovery.policy is manual: an operator names the leader")
	case RecoverProactive:
		reports = slices.DeleteFunc(slices.Clone(reports), func(r ReplicaReport) bool { return !s.head.Broker(r.Broker.ID).MayLead() })
	default:
		if missing := MissingReports(p, reports, s.head.Broker); len(missing) > 0 {
			return reject(ErrNotEligible, "recovery.policy is wait-all, and replicas %v have not reported", missing)
		}
	}
	if best, _ := ChooseUnsafe(p, reports, s.head.Broker); best.Broker != e.Leader {
		return reject(ErrNotEligible, "node %d has the most complete log, not node %d", best.Broker.ID, e.Leader.ID)
	}
	return nil
}

package metadata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cordwood/logstore/record"
)

// This file elects leaders under the quorum rule: an epoch begins without a leader, replicas fence older epochs and report their log ends
// as votes, and the most up-to-date log of a majority wins.
//
// The invariant is that the winner has every committed record, including any that the deposed leader has yet to commit. A replica reports
// only after it has stopped fetching in older epochs, so no commit of those can count on more than it reported. A restart does not undo
// that, because a node replays the metadata up to its own registration before it opens its logs. A committed record is on a majority, so
// one of the voters acknowledged it, and being trusted (fsm/partition/certify.go), still has it. If the winner's last epoch is that
// voter's, its log is at least as long a prefix of the same leader's. If it is later, the winner has all that the leader of that epoch
// began with, which by induction includes the record. The last leader needs no majority if it has lost nothing (LastLeaderHolds): nobody
// has committed since it led. CheckReported runs again when the election is applied, so a voter that has registered again since its
// report invalidates the election.
//
// Two simpler elections lose records:
//
//   - Collecting the reports before the new epoch begins. B and C both report end offset 5. Leader A, cut off only from the controller,
//     then commits offset 5 with C, and B is elected without it.
//   - Electing the longest log. A appends offsets 0 to 4 in epoch 1 and replicates none. B commits offset 0 with C in epoch 2, and fails.
//     A's log is longer than C's, but lacks the committed record.

// ReplicaReportItem is a replica's report for a partition without a leader.
type ReplicaReportItem struct {
	Partition record.PartitionID `json:"partition"`
	Epoch     int32              `json:"epoch"`     // leader epoch in which the replica reports; it has left all epochs below
	LastEpoch int32              `json:"lastEpoch"` // -1 never written
	End       int64              `json:"end"`       // exclusive
	HW        int64              `json:"hw"`
	// Partial means that the log lacks values that compaction removed, and has not yet replicated the newer ones that replaced them.
	Partial bool `json:"partial,omitempty"`
	// RecordEpoch is the epoch of the last record, if the replica led LastEpoch without writing. Earlier releases leave it out.
	RecordEpoch *int32 `json:"recordEpoch,omitempty"`
	// CommonEpoch is set if the log is from a lost history; see ElectionFork. Earlier releases leave it out.
	CommonEpoch *int32 `json:"commonEpoch,omitempty"`
	// CommonEnd, with CommonEpoch, is where the log's records up to that epoch end; 0 if it has none left.
	CommonEnd int64 `json:"commonEnd,omitempty"`
	// CommonEndEpoch is the leader epoch of the record before CommonEnd. Earlier releases leave it out.
	CommonEndEpoch *int32 `json:"commonEndEpoch,omitempty"`
}

// beginElection deposes the leader. Followers report only after entering the new epoch, so the old leader cannot commit past their
// reports. It is a compare-and-set on leader epoch and leader.
func (s *State) beginElection(e ElectionStart) error {
	old, err := s.lookup(e.Partition)
	if err != nil {
		return err
	}
	if old.Rule.ElectBy() != RuleQuorum {
		return reject(ErrInvalidRequest, "leaders of this partition are elected from the ISR, not by reports")
	}
	if err := checkLeaderEpoch(old, e.LeaderEpoch); err != nil {
		return err
	}
	if old.Leader != e.Leader {
		return reject(ErrInvalidUpdate, "node %d was named as the leader, node %d is", e.Leader, old.Leader)
	}
	if e.PartitionEpoch != nil {
		if err := checkPartitionEpoch(old, *e.PartitionEpoch); err != nil {
			return err
		}
	}
	next := old.clone()
	next.dropLeader()
	next.raiseEpoch(old)
	s.commit(old, next, noDataLoss, bumpAlways)
	return nil
}

// electReported applies a quorum election. It keeps the leader epoch in which the voters reported.
func (s *State) electReported(e ReportedElection) error {
	old, err := s.lookup(e.Partition)
	if err != nil {
		return err
	}
	if err := CheckReported(old, &e, s.head.Broker); err != nil {
		return err
	}
	next := old.clone()
	next.ISR = nil
	next.setLeader(s.head.Broker(e.Leader.ID))
	next.Member(e.Leader.ID).Cert = e.Leader.Epoch
	s.commit(old, next, noDataLoss, bumpAlways)
	return nil
}

// CheckReported checks a quorum election. Every voter must be a trusted replica, with a current broker epoch. Either the voters are a
// majority and the new leader has the most complete log among them, or it was the last leader and has lost nothing since. The errors
// are those that the command would return.
func CheckReported(p *Partition, e *ReportedElection, broker Brokers) error {
	if p.Rule.ElectBy() != RuleQuorum {
		return reject(ErrInvalidRequest, "leaders of this partition are elected from the ISR, not by reports")
	}
	if err := checkLeaderEpoch(p, e.LeaderEpoch); err != nil {
		return err
	}
	if p.Leader != NoNode {
		return reject(ErrElectionNotNeeded, "node %d leads", p.Leader)
	}
	for i := range e.Voters {
		if err := checkVoter(p, e.Voters[:i], e.Voters[i], broker); err != nil {
			return err
		}
	}
	own := slices.IndexFunc(e.Voters, func(r ReplicaReport) bool { return r.Broker == e.Leader })
	if own < 0 {
		return reject(ErrNotEligible, "node %d has not reported in this epoch", e.Leader.ID)
	}
	if !broker(e.Leader.ID).MayLead() {
		return reject(ErrNotEligible, "node %d is fenced or is shutting down", e.Leader.ID)
	}
	if e.Leader.ID == p.LastLeader && LastLeaderHolds(p, broker) {
		return nil
	}
	if !e.ByMajority(p) {
		return reject(ErrNotEligible, "%d reports are no majority of replicas %v %v, and node %d is not the last leader",
			len(e.Voters), p.Replicas, p.NewReplicas, e.Leader.ID)
	}
	for _, v := range e.Voters {
		if CompareLogs(v, e.Voters[own]) > 0 {
			return reject(ErrNotEligible, "node %d has a more complete log than node %d", v.Broker.ID, e.Leader.ID)
		}
	}
	return nil
}

// ByMajority reports whether the voters are majorities of every replica set that votes; else only the last leader's own report can
// prove the election.
func (e *ReportedElection) ByMajority(p *Partition) bool {
	return p.Majorities(func(id int32) bool { return reporting(e.Voters, id) })
}

func reporting(reports []ReplicaReport, id int32) bool {
	return slices.ContainsFunc(reports, func(r ReplicaReport) bool { return r.Broker.ID == id })
}

// checkVoter checks one report, given those before it.
func checkVoter(p *Partition, before []ReplicaReport, r ReplicaReport, broker Brokers) error {
	b := broker(r.Broker.ID)
	switch {
	case b == nil:
		return reject(ErrBrokerNotRegistered, "node %d", r.Broker.ID)
	case b.Epoch != r.Broker.Epoch:
		return reject(ErrStaleBrokerEpoch, "node %d reported with broker epoch %d and has %d now", b.ID, r.Broker.Epoch, b.Epoch)
	case !p.votes(b.ID):
		return reject(ErrInvalidRequest, "node %d reported and has no vote", b.ID)
	case reporting(before, b.ID):
		return reject(ErrInvalidRequest, "node %d reported twice", b.ID)
	case !Trusted(p, b.ID, broker):
		return reject(ErrNotEligible, "node %d reported and may have lost records", b.ID)
	}
	return nil
}

// CompareLogs is positive when a is the more complete log: a newer last epoch, then a later end.
func CompareLogs(a, b ReplicaReport) int {
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.End, b.End))
}

// ChooseReported plans the election of a partition without a leader from the reports of its current leader epoch; those of stale broker
// epochs, of replicas without a vote and of untrusted ones do not count. It prefers the most complete log of a majority, among equals
// the first of the replica list, and falls back to the last leader on its own report. A replica that is fenced or shutting down may
// vote; if it has the most complete log it is left out where a majority remains, and waited for otherwise. If ok is false, reason names
// the missing voters. The planned election is accepted as long as nothing changes in between.
func ChooseReported(p *Partition, reports []ReplicaReport, broker Brokers) (e ReportedElection, ok bool, reason string) {
	if p.Rule.ElectBy() != RuleQuorum || p.Leader != NoNode {
		return e, false, "no election by reports is due"
	}
	e = ReportedElection{Partition: p.ID, LeaderEpoch: p.LeaderEpoch, Leader: BrokerEpoch{ID: NoNode, Epoch: -1}}
	for _, id := range p.Voters() {
		for _, r := range reports {
			if r.Broker.ID == id && checkVoter(p, e.Voters, r, broker) == nil {
				e.Voters = append(e.Voters, r)
			}
		}
	}
	reported := e.Voters
	for e.ByMajority(p) {
		best, ready := mostComplete(e.Voters, broker)
		if ready {
			e.Leader = best.Broker
			return e, true, ""
		}
		e.Voters = slices.DeleteFunc(slices.Clone(e.Voters), func(r ReplicaReport) bool { return CompareLogs(r, best) == 0 })
		reason = fmt.Sprintf("node %d has the most complete log and is fenced or shutting down", best.Broker.ID)
	}
	e.Voters = reported
	if i := slices.IndexFunc(reported, func(r ReplicaReport) bool { return r.Broker.ID == p.LastLeader }); i >= 0 {
		if LastLeaderHolds(p, broker) && broker(p.LastLeader).MayLead() {
			e.Voters = []ReplicaReport{reported[i]}
			e.Leader = reported[i].Broker
			return e, true, ""
		}
	}
	if reason == "" {
		reason = missingVoters(p, reported, broker)
	}
	return e, false, reason
}

// mostComplete returns the report with the most complete log, and whether its broker may lead. Among equals it returns the first that may.
func mostComplete(reports []ReplicaReport, broker Brokers) (best ReplicaReport, bestMayLead bool) {
	best = reports[0]
	for _, r := range reports {
		order := CompareLogs(r, best)
		mayLead := broker(r.Broker.ID).MayLead()
		winsTie := order == 0 && mayLead && !bestMayLead
		if order > 0 || winsTie {
			best, bestMayLead = r, mayLead
		}
	}
	return best, bestMayLead
}

// missingVoters names the replicas that an election waits for.
func missingVoters(p *Partition, reported []ReplicaReport, broker Brokers) string {
	var offline, unreported, untrusted []int32
	for _, id := range p.Voters() {
		switch b := broker(id); {
		case reporting(reported, id):
		case !Trusted(p, id, broker) && b != nil:
			untrusted = append(untrusted, id)
		case !b.Alive():
			offline = append(offline, id)
		default:
			unreported = append(unreported, id)
		}
	}
	var parts []string
	add := func(ids []int32, what string) {
		if len(ids) > 0 {
			parts = append(parts, fmt.Sprintf("%s %v", what, ids))
		}
	}
	add(offline, "away:")
	add(unreported, "no report from")
	add(untrusted, "may have lost records:")
	set := "its replicas"
	if len(p.NewReplicas) > 0 {
		set = "its replicas and of its new ones"
	}
	return fmt.Sprintf("an election needs reports of a majority of %s; nodes %s", set, strings.Join(parts, ", "))
}

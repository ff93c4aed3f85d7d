package control

import (
	"fmt"

	"cordwood/fsm/metadata"
)

// reportedElection is an election under the quorum rule with its metric label.
type reportedElection struct {
	metadata.ReportedElection
	kind    Kind
	planned bool // part of a transfer, so it does not count as flapping
}

// leaderlessByQuorum plans a quorum election, requests missing reports, or plans an unsafe election.
func (l *planner) leaderlessByQuorum(p *metadata.Partition) {
	l.noteRestart(p)
	reports := l.reports.of(p, l.image)
	e, ok, reason := metadata.ChooseReported(p, reports, l.image.Broker)
	switch {
	case ok:
		l.electReported(p, e, reports)
	case metadata.MustCancel(p, l.image.Broker) && !l.lastLeaderMayLead(p):
		l.cancel = append(l.cancel, cancellation(p))
	case l.allowsUnsafe(p):
		l.planUnsafe(p, reports)
	default:
		l.requestReports(p, reports)
		l.pendingReasons[p.ID] = reason
	}
}

// electReported plans a valid quorum election, unless it must wait for a reachable winner, a transfer's target or the backoff.
func (l *planner) electReported(p *metadata.Partition, e metadata.ReportedElection, reports []metadata.ReplicaReport) {
	e, awaitsReachable := l.avoidUnreachable(p, e, reports)
	if awaitsReachable {
		l.requestReports(p, reports)
		l.pendingReasons[p.ID] = fmt.Sprintf("most nodes cannot reach node %d, and too few other replicas have reported", e.Leader.ID)
		return
	}
	kind := KindReported
	if !e.ByMajority(p) {
		kind = KindLastLeader
	}
	if m := l.moves[p.ID]; m != nil && m.epoch == p.LeaderEpoch {
		chosen, wait, missed := m.prefer(l, p, e, reports)
		if wait {
			l.requestReports(p, reports)
			l.requeueAt(m.until)
			return
		}
		m.missReason = missed
		if chosen.Leader.ID == m.Target {
			kind = KindPreferred
		}
		l.reported = append(l.reported, reportedElection{ReportedElection: chosen, kind: kind, planned: true})
		return
	}
	if !l.awaitsPreferred(p, reports) && l.mayElect(p.ID) {
		l.reported = append(l.reported, reportedElection{ReportedElection: e, kind: kind})
	}
}

// lastLeaderMayLead reports whether the last leader is alive and may lead again on its own report, once that has come.
func (l *planner) lastLeaderMayLead(p *metadata.Partition) bool {
	return metadata.LastLeaderHolds(p, l.image.Broker) && l.image.Broker(p.LastLeader).Alive()
}

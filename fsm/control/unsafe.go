package control

import (
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
)

// allowsUnsafe reports whether an unsafe election applies: no replica is known to have all committed records, or an unclean election is
// enabled or was requested.
func (l *planner) allowsUnsafe(p *metadata.Partition) bool {
	_, forced := l.forced[p.ID]
	return forced || l.opt.Unclean(l.image.TopicByID(p.ID.Topic)) || l.image.Safety(p) == metadata.OfflineUnsafe
}

// planUnsafe plans an unsafe election. A change of the replicas is cancelled first.
func (l *planner) planUnsafe(p *metadata.Partition, reports []metadata.ReplicaReport) {
	if reassigned(p) {
		l.cancel = append(l.cancel, cancellation(p))
		return
	}
	l.requestReports(p, reports)
	chosen, reason := l.chooseUnsafe(p, reports)
	if chosen == nil {
		l.waitReasons[p.ID] = reason
		return
	}
	if !l.mayElect(p.ID) {
		return
	}
	_, forced := l.forced[p.ID]
	election := metadata.UnsafeElection{
		Partition: p.ID, Epoch: p.LeaderEpoch, Leader: chosen.Broker, Reports: reports,
		Forced: forced || l.opt.Unclean(l.image.TopicByID(p.ID.Topic)),
	}
	if l.image.Level() >= metadata.ForkLevel {
		election.Fork = l.reports.electionFork(p, chosen.Broker.ID, reports)
	}
	l.unsafeElect = append(l.unsafeElect, election)
}

// chooseUnsafe returns the report of the replica that should lead though records may be lost, or the reason to wait.
func (l *planner) chooseUnsafe(p *metadata.Partition, reports []metadata.ReplicaReport) (*metadata.ReplicaReport, string) {
	named, forced := l.forced[p.ID]
	// The nodes return one by one after a recovery, and the first may have an empty disk. Only an operator ends this wait.
	if !forced && p.AwaitsRecoveryElection() {
		if missing := metadata.MissingReports(p, l.ofLiveReplicas(reports), l.image.Broker); len(missing) > 0 {
			return nil, "the cluster was recovered: no report from nodes " + metadata.NodeList(missing)
		}
	}
	if !forced {
		named, forced = metadata.NoNode, l.opt.Unclean(l.image.TopicByID(p.ID.Topic))
	}
	alive := l.ofLiveReplicas(reports)
	from, policy := reports, "recovery.policy "+string(p.Recovery)
	switch {
	case forced:
		from, policy = alive, "unclean election"
		// Wait for every unfenced replica, so that the most complete of their logs is known.
		if missing := l.unreportedLive(p, reports); len(missing) > 0 {
			return nil, fmt.Sprintf("unclean election: no report yet from live nodes %s", metadata.NodeList(missing))
		}
	case len(p.Missing) > 0:
		return nil, "a replica has committed records that the last leader lacked: an operator must elect a leader"
	case p.Recovery == metadata.RecoverManual:
		return nil, "recovery.policy is manual: an operator must elect a leader"
	case p.Recovery == metadata.RecoverProactive:
		from = alive
		if missing := l.unreportedLive(p, reports); len(missing) > 0 {
			return nil, fmt.Sprintf("recovery.policy proactive: no report yet from live nodes %s", metadata.NodeList(missing))
		}
	default:
		if missing := metadata.MissingReports(p, reports, l.image.Broker); len(missing) > 0 {
			return nil, fmt.Sprintf("recovery.policy wait-all: no report from nodes %s", metadata.NodeList(missing))
		}
	}
	if named != metadata.NoNode {
		from = slices.DeleteFunc(from, func(r metadata.ReplicaReport) bool { return r.Broker.ID != named })
		policy = fmt.Sprintf("unclean election of node %d", named)
	}
	best, ok := metadata.ChooseUnsafe(p, from, l.image.Broker)
	if !ok {
		return nil, policy + ": no replica that may lead has reported"
	}
	if !l.image.Broker(best.Broker.ID).MayLead() {
		return nil, fmt.Sprintf("%s: node %d has the most complete log and is fenced or shutting down", policy, best.Broker.ID)
	}
	return &best, ""
}

// ofLiveReplicas returns the reports of the replicas that may lead.
func (l *planner) ofLiveReplicas(reports []metadata.ReplicaReport) []metadata.ReplicaReport {
	return slices.DeleteFunc(slices.Clone(reports), func(r metadata.ReplicaReport) bool { return !l.image.Broker(r.Broker.ID).MayLead() })
}

// unreportedLive lists the unfenced replicas that have not reported.
func (l *planner) unreportedLive(p *metadata.Partition, reports []metadata.ReplicaReport) []int32 {
	return slices.DeleteFunc(metadata.MissingReports(p, reports, l.image.Broker), func(id int32) bool { return !l.image.Broker(id).MayLead() })
}

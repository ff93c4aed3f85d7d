package mutant

// Stalls is Cordwood with a fault in the demotion of a disk that stalls. The simulation's profile "stalls" finds each.
var Stalls = []Mutant{
	{"stallForcesTransfer", "a stuck leader is replaced although no successor has its acks=1 records", []Edit{
		{control, `s.cause == causePreferred || s.cause.isStall()`, `s.cause == causePreferred`},
		{control, `!s.isOptional() && !d.mustNotLead(p.Leader)`, `!s.isOptional() && !s.cause.isStall() && !d.mustNotLead(p.Leader)`},
	}},
	{"stuckLeaderWaitsForAll", "a stuck leader waits for a slow follower that it cannot remove from the ISR", []Edit{
		{partition, `t.isStuck() || !termsOf(t.request).Optional`, `!termsOf(t.request).Optional`},
	}},
	{"stuckReportIsStale", "the report of a stuck leader names a partition epoch that has ended", []Edit{
		{partition, `epoch = max(epoch, *termsOf(t.request).StuckAt)`, ``},
	}},
	{"stuckElectionHangs", "a stuck leader is deposed although the election needs its report", []Edit{
		{control, `if !s.byISR && !d.othersCanElect(image, p, p.Leader) { return nil }`, ``},
	}},
	{"stuckStaysInISR", "commits wait for a stuck follower until it lags", []Edit{
		{partition, `l.withoutStuck(want, f)`, `want`},
	}},
	{"stuckIgnoresMinISR", "a stuck follower leaves an ISR that min.insync.replicas needs", []Edit{
		{partition, `max(int(l.rec.MinISR), l.stuck.minCopies, minISRBesideStall)`, `max(l.stuck.minCopies, minISRBesideStall)`},
	}},
	{"stuckIgnoresMinAcks", "a stuck follower leaves an ISR that min.acks needs", []Edit{
		{partition, `minCopies: int(minAcks.Copies)`, `minCopies: 0`},
	}},
	{"stuckLeavesOneCopy", "a stuck follower leaves the leader alone in the ISR", []Edit{
		{partition, `l.stuck.minCopies, minISRBesideStall)`, `l.stuck.minCopies)`},
	}},
	{"sharedStallDemotes", "a node is demoted although another has just stalled too", []Edit{
		{control, `other.report == nil || other.report.Recent`, `other.report == nil`},
	}},
	{"stallBeforeHeartbeats", "a new controller demotes a node before it has heard from the others", []Edit{
		{control, `other := d.stallsOf(b.ID)`, "other := d.stallsOf(b.ID)\n if other.report == nil { continue }"},
	}},
	{"pauseIsStall", "a pause of the process counts as a stall of its disk", []Edit{
		{control, `min(now.Sub(m.observedAt), 2*StallTick)`, `min(now.Sub(m.observedAt), time.Hour)`},
	}},
	{"fsyncsRecur", "slow fsyncs count as recurring stalls", []Edit{
		{control, `m.watched.Write < briefStall`, `max(m.watched.Write, m.watched.Sync) < briefStall`},
	}},
	{"recurringIgnored", "a leader whose writes keep stalling stays", []Edit{
		{control, `len(m.writeStalls) >= recurringStalls`, `false`},
	}},
	{"recoveredNeverSucceeds", "a drained leader stays although a node has recovered from its stall", []Edit{
		{control, `!d.hasRecovered(id) || notEligible(id)`, `true`},
	}},
}

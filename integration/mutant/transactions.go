package mutant

const txn = "fsm/txn"

// Transactions is Cordwood with one rule of transactions dropped. The simulation's profile transactions or a directed test finds each.
var Transactions = []Mutant{
	// The coordinator.
	{"txnMarkersEarly", "markers are sent before the decision is committed", []Edit{
		{coordinator, `return a.after <= s.responses.committed`, `return true`},
	}},
	{"txnCompleteEarly", "a transaction completes before its markers are committed", []Edit{
		{txn, `s.out.Markers = append(s.out.Markers, m)`, `s.out.Markers = append(s.out.Markers, m); s.complete(e)`},
	}},
	{"txnNoResume", "a new coordinator does not resend markers", []Edit{
		{txn, `if e.prepared() { s.sendMarkers(e) }`, ``},
	}},
	{"txnTimeoutRestarts", "a failover restarts the transaction timeout", []Edit{
		{txn, `s.clock.check.Elapsed(s.now.Wall, since)`, `0 * since`},
	}},
	{"txnAbortKeepsEpoch", "a producer continues after the coordinator has aborted its transaction", []Edit{
		{txn, `next.decide(PrepareAbort, bumpEpoch)`, `next.decide(PrepareAbort, keepEpoch)`},
	}},
	{"txnAnyEpoch", "the coordinator accepts requests with an old producer epoch", []Edit{
		{txn, `case !d.isCurrent(p):`, `case false:`},
	}},
	{"txnRetryAnyOutcome", "a commit is acknowledged as the retry of an abort", []Edit{
		{txn, `!commit && d.state == CompleteAbort`, `d.state == CompleteAbort`},
	}},
	{"txnIgnoresLoss", "a transaction commits although a partition lost data after it joined", []Edit{
		{txn, `current.LossEpoch > p.LossEpoch`, `false`},
	}},
	{"txnForgetsLoss", "a delayed AddPartitionsToTxn lets the retry of a failed commit succeed", []Edit{
		{txn, `e.DataLost && e.EpochShared`, `false`},
	}},
	{"txnAnyLossEpoch", "a partition is verified although its leader or the coordinator has missed an unclean election", []Edit{
		{txn, `!bytes.Equal(sent, own)`, `!bytes.Equal(own, own)`},
	}},
	{"txnSharedProof", "an epoch with several transactions proves an outcome", []Edit{
		{txn, `!d.EpochShared && len(d.partitions) > 0`, `len(d.partitions) > 0`},
	}},

	// The partition leader.
	{"txnNoVerification", "a batch is appended without verification", []Edit{
		{replica, `Open: t.FirstOffset >= 0 && t.Epoch == epoch`, `Open: true`},
	}},
	{"txnNoGuard", "a verified batch is appended after its transaction's marker", []Edit{
		{replica, `t.MarkerEnd > g.LogEnd`, `false`},
	}},
	{"txnAcksOne", "a transactional batch is acknowledged before it is committed", []Edit{
		{replica, `if b.Guard != nil { requested.Commit = true }`, ``},
	}},
	{"txnDelayedMarker", "a duplicate marker ends the next transaction", []Edit{
		{replica, `m.Sequence <= t.MarkerSequence`, `false`},
	}},
	{"txnDuplicateEarly", "a duplicate marker is acknowledged before the original is committed", []Edit{
		{replica, `if b.redundant { end := p.log.EndOffset()`, `if b.redundant { end := p.log.HighWatermark()`},
	}},

	// Orphaned transactions.
	{"txnNoOrphans", "a transaction that predates an unsafe election continues", []Edit{
		{replica, `max(t.LeaderEpoch, 0) < p.rec.LossEpoch`, `false`},
	}},
	{"txnMarkerEndsOrphan", "the next transaction's marker ends an orphan", []Edit{
		{replica, `case p.orphaned(t): return false, partition.ErrTxnUnresolved`, ``},
	}},
	{"txnLatestOutcome", "an orphan gets the outcome of its producer's latest transaction", []Edit{
		{txn, `status.Committed == ProducerOf(open)`, `status.Committed == ProducerOf(open) || status.State == CompleteCommit`},
	}},
	{"txnOrphanWaits", "an orphan waits for the marker that it rejects", []Edit{
		{txn, `!open.Orphaned && markerPending(open, status)`, `markerPending(open, status)`},
	}},
	{"txnNoFence", "a leader aborts a transaction without fencing its producer", []Edit{
		{txn, `case !fenced:`, `case false:`},
	}},
	{"txnSilentLoss", "a committed orphan is aborted without a data-loss event", []Edit{
		{txn, `!status.Known || status.Aborted != ProducerOf(open)`, `!status.Known`},
	}},

	// Consumer offsets.
	{"txnAbortedOffsets", "the offsets of an aborted transaction take effect", []Edit{
		{"cluster/coordinator", `EndTransaction(r.marker.ProducerID, r.marker.Commit)`, `EndTransaction(r.marker.ProducerID, true)`},
	}},
}

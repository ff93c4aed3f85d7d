package mutant

const rejoin = "fsm/rejoin"

// Rollbacks is Cordwood with one rule about lost histories dropped. The simulation's profile rollbacks finds each.
var Rollbacks = []Mutant{
	// Matching replicas.
	{"forkPlaceholder", "a placeholder in a fetch response ends a fork", []Edit{
		{replica, `if a.Compared() {`, `if true {`},
		{partition, `d.Action == ActDrop || !a.Compared()`, `d.Action == ActDrop`},
	}},
	{"forkLeaderless", "the epoch of a partition that had no leader counts as common", []Edit{
		{rejoin, `at.CommonEpoch--`, ``},
	}},
	{"forkContradictedLeads", "a quarantined replica leads with its disputed records, and nobody else gets a fork", []Edit{
		{partition, `return fork.Contradicted || uploadedSince`, `return false && uploadedSince`},
		{replica, `if fork := p.log.Fork(); fork != nil { r.CommonEpoch`, `if fork := p.log.Fork(); fork != nil && !fork.Contradicted {
			r.CommonEpoch`},
	}},
	{"forkUploadIgnored", "a forked log leads although the cluster has uploaded other records since", []Edit{
		{partition, `return fork.Contradicted || uploadedSince`, `return fork.Contradicted || false && uploadedSince`},
	}},
	{"forkWinnerUnmarked", "replicas compare disputed epochs with an elected log of the lost history", []Edit{
		{replica, `if !t.Chosen {`, `if false {`},
	}},
	{"forkRepaired", "a forked log is repaired with the records of another history", []Edit{
		{replica, `if a.p.disputes(q.Epoch) {`, `if false {`},
		{logstore, `p.differs || c.EpochAt(p.end-1) > fork.CommonEpoch`, `p.differs`},
	}},
	{"forkSupplies", "a forked log supplies disputed records for a repair", []Edit{
		{replica, `if p == nil || p.disputes(q.Epoch) {`, `if p == nil {`},
	}},
	{"forkKeepsLossEpoch", "a log of the lost history ignores unsafe elections up to the epoch of its last one", []Edit{
		{logstore, `if f.state.lossEpoch <= epoch {`, `if true {`},
	}},
	{"adoptReusesEpochs", "adopted metadata hands out the leader epochs of the lost history again", []Edit{
		{metadata, `s.skipLeaderEpochs()`, ``},
	}},

	// The gate.
	{"forkExpires", "the log start offset of a tiered partition deletes records of a forked log", []Edit{
		{rejoin, `if log.Held { return Refuse }`, ``},
	}},
	{"forkNoCopy", "a forked log is truncated without a copy", []Edit{
		{rejoin, `if !log.Held && !rec.RecoveredSince(log.LastEpoch) {`, `if !rec.RecoveredSince(log.LastEpoch) {`},
	}},
	{"forkUnassigned", "a forked log is deleted when its replica has moved", []Edit{
		{rejoin, `if !log.Held && !missedUnsafeElection`, `if !missedUnsafeElection`},
	}},
	{"forkEndsBeforeRestart", "a forked leader restarts at the remote end without a copy", []Edit{
		{replica, `if err := p.continueRemoteLog(rec); err != nil {`, `if err := p.log.EndFork(); err != nil { return err }
			if err := p.continueRemoteLog(rec); err != nil {`},
	}},
	{"forkCompacted", "compaction ignores the hold", []Edit{
		{logstore, `l.cleaning.Load() || l.Held() {`, `l.cleaning.Load() {`},
		{logstore, `group[len(group)-1].end, c.refuseIfHeld)`, `group[len(group)-1].end, deleteAlways)`},
	}},

	// Reported offsets.
	{"forkLoserUnreported", "the reported loss ignores a forked log that does not win", []Edit{
		{control, `len(forked) == 0 || len(p.Replicas) == 1`, `items[winner].CommonEpoch == nil || len(p.Replicas) == 1`},
	}},
	{"forkCommonEndIgnored", "the reported loss ignores that an unsafe election has cut the lost history", []Edit{
		{control, `min(fork.KnownCommonBelow, slices.Min(commonEnds))`, `max(fork.KnownCommonBelow, 0*slices.Min(commonEnds))`},
		{replica, `electedUnsafely := fork.LossEpoch > fork.CommonEpoch`, `electedUnsafely := false`},
	}},
	{"lossIgnoresMissing", "the reported loss ignores records that were missing already", []Edit{
		{metadata, `first = min(first, m.From)`, `_ = m`},
	}},
	{"lossIgnoresEarlier", "the reported loss ignores that the winner has missed an unsafe election", []Edit{
		{metadata, `if e.missedEarlierLoss(winner) {`, `if false {`},
	}},
}

// RollbacksInUnitTests is Cordwood with one rule about lost histories dropped that random schedules reach rarely or never. The unit
// tests of the edited package find each (make rollback-mutants).
var RollbacksInUnitTests = []Mutant{
	{"forkSameTerm", "a node does not compare histories with a second leader of the same term", []Edit{
		{"cluster/controller", `return leader == c.id && term == c.term`, `return term == c.term`},
	}},
	{"forkFileOutdated", "a fork file stays in force although an earlier release has appended to the log", []Edit{
		{logstore, `if f.end > stored.End {`, `if false {`},
	}},
	{"forkTailUnmarked", "an elected log of the lost history commits its tail without an epoch marker", []Edit{
		{partition, `NeedsMarker(rec, f) || fork != nil && hasTail(rec, f)`, `NeedsMarker(rec, f)`},
	}},
	{"forkLacksValues", "a forked log matches although the lost history has compacted it in favor of later records", []Edit{
		{partition, `lacksValues := end < f.Compacted().Whole`, `lacksValues := false`},
	}},
	{"forkOtherTail", "the reported loss ignores that each history can commit another tail from before the fork", []Edit{
		{control, `*log.CommonEndEpoch != recordEpoch`, `*log.CommonEndEpoch < recordEpoch`},
	}},
	{"forkShareDisputed", "a share group takes a disputed epoch for proof of a common prefix", []Edit{
		{"fsm/share", `CommonPrefix(WithoutDisputed(log.EpochEnd, leader.Disputed, stored), stored)`, `CommonPrefix(log.EpochEnd, stored)`},
	}},
	{"lossHiddenByRestart", "after a restart, health reports the offset of a later election instead of a lower, earlier one", []Edit{
		{"cluster/broker/internal/history", `earlier.at.IsZero() || loss.at`, `loss.at`},
	}},
}

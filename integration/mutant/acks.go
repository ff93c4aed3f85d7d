package mutant

const promise = "fsm/promise"

// Acks is Cordwood with one part of the rule for acknowledgements dropped, or with a wrong statement about it. The simulation's
// scenarios of acks and min.acks (scenario_acks_test.go), or its check of fsm/promise, find each.
var Acks = []Mutant{
	{"allIgnoresCount", "acks=all does not wait for a numeric min.acks", []Edit{
		{replica, `requested.Commit && a.exemptsAcksAll.Load()`, `requested.Commit`},
	}},
	{"exemptionIgnored", "an upgrade changes what acks=all waits for", []Edit{
		{replica, `requested.Commit && a.exemptsAcksAll.Load()`, `false`},
	}},
	{"topicWeakensCount", "min.acks replaces the producer's count", []Edit{
		{partition, `max(a.Copies, b.Copies)`, `max(min(a.Copies, 1), b.Copies)`},
	}},
	{"topicCommitIgnored", "min.acks=all does not make a write wait for its commit", []Edit{
		{partition, `a.Commit || b.Commit`, `a.Commit`},
	}},
	{"countNotAwaited", "a write is acknowledged with fewer copies than its count", []Edit{
		{partition, `l.replicasHolding(last, f) < int(acks.Copies)`, `false`},
	}},
	{"countNeverCommits", "a count of a write quorum is acknowledged before the commit", []Edit{
		{partition, `int(acks.Copies) >= metadata.WriteQuorum(len(l.rec.Replicas), l.rec.MinISR)`, `false`},
	}},
	{"countNotAdmitted", "a write is appended although too few replicas are alive for its count", []Edit{
		{partition, `countIn(l.rec.Replicas, counts) >= int(acks.Copies)`, `true`},
	}},
	{"fullCanCopy", "a follower with a full disk is counted on for a copy", []Edit{
		{partition, `m.diskFull && m.off < l.lastEnd`, `false`},
	}},
	{"silentCanCopy", "a follower that does not fetch is counted on for a copy", []Edit{
		{partition, `return !silent && !lagging`, `_ = silent; return !lagging`},
	}},
	{"laggingCanCopy", "a follower that does not catch up is counted on for a copy", []Edit{
		{partition, `return !silent && !lagging`, `_ = lagging; return !silent`},
	}},
	{"promiseNoUnclean", "a promise ignores unclean elections", []Edit{
		{promise, `t.UncleanElection && t.holders() < t.Replicas`, `false`},
	}},
	{"promiseTrustsCount", "a promise says that an uncommitted record is lost only with all its holders", []Edit{
		{promise, `case inEveryMajority:`, `case inEveryMajority || copies > 1:`},
	}},
	{"promiseTooWeak", "a promise names a failure that loses nothing", []Edit{
		{promise, `return max(commit, t.acksAllCopies())`, `return commit`},
	}},
}

package mutant

// Repairs is Cordwood with one check of the repair of damaged ranges dropped. The simulation's scenarios of bit rot
// (scenario_disks_test.go, scenario_repair_test.go) find each.
var Repairs = []Mutant{
	{"readUnverified", "a read returns batches without verifying them", []Edit{
		{logstore, `!missing && l.isFresh(q.offset)`, `!missing`},
	}},
	{"cutAtRange", "recovery cuts a log at damage that intact batches follow", []Edit{
		{logstore, `if !f.hosted || end < f.end {`, `if f.hosted || end < f.end {`},
	}},
	{"truncateRange", "a truncation into a damaged range removes the whole range", []Edit{
		{logstore, `case errors.Is(err, record.ErrDamagedRange): case errors.Is(err, io.EOF),`,
			`case errors.Is(err, record.ErrDamagedRange): return i, pos, err.(DamagedRange).From, nil; case errors.Is(err, io.EOF),`},
	}},
	{"lossBySilence", "a range is given up although a replica has not responded", []Edit{
		{replica, `case !round.ProvesLoss(a.rec, a.p.me, brokers) || inGrace:`, `case inGrace && round == nil:`},
	}},
	{"lossOfWholeRange", "a whole range is given up although a replica has its end", []Edit{
		{partition, `end = min(end, response.Next)`, ``},
	}},
	{"damageCounts", "a damaged batch counts towards its commit", []Edit{
		{partition, `return min(position, damaged)`, `return max(position, min(position, damaged))`},
	}},
	{"ackGivenUp", "the empty batch that replaces a lost one acknowledges it", []Edit{
		{replica, `a.p.failUncommittedAcks(d)`, ``},
	}},
	{"mixAnyCompaction", "a repair takes batches of a replica that is compacted too differently", []Edit{
		{partition, `return hasNewerValues && keysStayDeleted`, `return hasNewerValues || keysStayDeleted || r != nil`},
	}},
	{"mixLosesTombstone", "a repair takes an empty batch in place of a tombstone that the log has not applied", []Edit{
		{partition, `keysStayDeleted := !losesTombstone && !revivesValue`, `keysStayDeleted := !revivesValue || losesTombstone && r == nil`},
	}},
	{"mixForgetsApplied", "a repair from an uncompacted copy makes the log forget which tombstones it has applied", []Edit{
		{partition, `max(own.Cleaned, own.Gone, own.Applied)`, `max(own.Cleaned, own.Gone)`},
	}},
	{"mixStaysApplied", "a log counts tombstones as applied after a repair has brought back their values", []Edit{
		{logstore, `s.applied = min(max(s.applied, s.cleaned), max(donor.Cleaned, donor.Gone, p.from))`, `s.applied = max(s.applied, s.cleaned)`},
	}},
	{"mixStaysCleaned", "a log counts as cleaned after a repair has brought back older values", []Edit{
		{logstore, `s.cleaned = min(s.cleaned, max(donor.Cleaned, p.from))`, ``},
	}},
}

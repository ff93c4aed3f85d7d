package mutant

// FollowerReads is Cordwood with one check of follower reads (KIP-392) dropped. The simulation's scenarios of follower reads
// (scenario_follower_reads_test.go) find each.
var FollowerReads = []Mutant{
	{"readToLogEnd", "a follower serves records above its high watermark", []Edit{
		{replica, `hw := p.log.HighWatermark() *a = partition.FetchPartitionResult{`,
			`hw := p.log.EndOffset(); *a = partition.FetchPartitionResult{`},
	}},
	{"readOpenTxn", "a follower serves open transactions to read_committed consumers", []Edit{
		{replica, `min(p.log.LastStableOffset(), hw), LogStartOffset: p.logStart()`, `hw, LogStartOffset: p.logStart()`},
	}},
	{"readOutOfSync", "a follower outside the ISR serves consumers", []Edit{
		{partition, `running && slices.Contains(rec.ISR, id) &&`, `running && (slices.Contains(rec.ISR, id) || rec != nil) &&`},
	}},
	{"readUncertified", "a follower that may have lost records serves consumers", []Edit{
		{partition, `&& metadata.Trusted(rec, id, brokers.Broker)`, ``},
	}},
	{"readUnconfirmed", "a follower serves consumers while it truncates", []Edit{
		{partition, `case action != ActAppend: return nil`, ``},
	}},
	{"readAnyEpoch", "a follower serves a consumer of another leader epoch", []Edit{
		{partition, `epoch >= 0 && epoch != rec.LeaderEpoch`, `epoch < -1`},
	}},
	{"readAnyOffset", "a follower keeps a consumer whose offset is outside its log", []Edit{
		{partition, `&& continuesLog(r.Partition, f)`, ``},
	}},
	{"readCutOff", "a follower that does not hear from its leader keeps its consumers", []Edit{
		{partition, `now.Sub(r.LastResponse) > tolerance`, `false`},
	}},
	{"readLagging", "a lagging follower keeps its consumers", []Edit{
		{partition, `f.EndOffset() < s.target && now.Sub(s.since) > tolerance`, `false`},
	}},
	{"readRejected", "a follower whose fetches are rejected keeps its consumers", []Edit{
		{replica, `p.fetch.retries++ p.setFollower(nil)`, `p.fetch.retries++`},
	}},
	{"readNoSession", "a follower without a broker session keeps its consumers", []Edit{
		{replica, `p.fetch.unreadable || p.node.sessionExpired()`, `p.fetch.unreadable`},
	}},
	{"readAcrossEpochs", "a follower returns what it read while its log may have been truncated", []Edit{
		{replica, `return current && err == nil`, `return err == nil`},
	}},
	{"redirectToAny", "a leader redirects consumers to a follower that has not offered to serve them", []Edit{
		{partition, `m.servesConsumers = q.ServesConsumers`, `m.servesConsumers = true`},
	}},
	{"redirectAnyOffset", "a leader redirects a consumer to a follower that lacks its offset", []Edit{
		{partition, `q.FetchOffset < m.logStart || q.FetchOffset > m.fetched`, `false`},
	}},
}

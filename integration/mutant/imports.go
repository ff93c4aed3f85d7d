package mutant

// Imports is Cordwood with one rule of imported topics dropped. The simulation's profile import or a directed test finds each.
var Imports = []Mutant{
	// Fencing.
	{"importWritable", "a client writes to a topic that is not promoted yet", []Edit{
		{metadata, `case importEpoch == NoImport && p.Importing():`, `case false:`},
	}},
	{"importOldEpoch", "an importer continues after another has claimed the topic", []Edit{
		{metadata, `case importEpoch < p.ImportEpoch:`, `case false:`},
	}},
	{"importNewEpoch", "a leader accepts an importer that its metadata does not know yet", []Edit{
		{metadata, `case importEpoch > p.ImportEpoch:`, `case false:`},
	}},
	{"importPromoted", "an importer continues after promotion", []Edit{
		{metadata, `case !p.Importing():`, `case false:`},
	}},
	{"importStalePromotes", "a fenced importer promotes the topic", []Edit{
		{metadata, `case ref.Epoch != t.Partitions[0].ImportEpoch:`, `case false:`},
	}},
	{"importSameEpoch", "promotion starts no leader epoch, so imported and local batches share one", []Edit{
		{metadata, `r.next.raiseEpoch(old) r.next.PromotionEpoch = r.next.LeaderEpoch`, `r.next.PromotionEpoch = max(1, r.next.LeaderEpoch)`},
	}},
	{"importAnyDelete", "any writer deletes the records of a read-only topic", []Edit{
		{replica, `if err := p.rec.CheckWriter(importEpoch); err != nil {`, `if err := error(nil); err != nil {`},
	}},
	{"importAnyConfig", "a fenced importer changes the topic's configs", []Edit{
		{metadata, `err := t.Partitions[0].CheckWriter(c.ImportEpoch); err != nil`, `err := error(nil); err != nil`},
	}},
	{"importEpochReused", "the importer of a deleted topic changes a new one of the same name", []Edit{
		{metadata, `s.head.deletedImportEpoch+1`, `1`},
	}},

	// Offsets.
	{"importAnyOffset", "a repeated import is appended again, at other offsets", []Edit{
		{replica, `if b.Import.End != base {`, `if false {`},
		{logstore, `|| h.BaseOffset != offset:`, `:`},
		{logstore, `offset, batches = h.EndOffset(), batches[h.Size():]`,
			`offset, batches = offset+int64(h.LastOffsetDelta)+1, batches[h.Size():]`},
	}},
	{"importAckedEarly", "an empty import is acknowledged before the log is committed", []Edit{
		{replica, `Base: base, Last: end - 1, End: end, AppendTime: record.NoTimestamp`,
			`Base: base, Last: min(end-1, int64(len(b.Records))-1), End: end, AppendTime: record.NoTimestamp`},
	}},
	{"importQuorum", "a read-only topic uses the quorum rule, whose epoch markers take offsets", []Edit{
		{metadata, `template.Rule = RuleISR template.ImportEpoch =`, `template.ImportEpoch =`},
	}},
	{"importRuleChange", "the commit rule of a read-only topic can be changed", []Edit{
		{metadata, `t.Importing() && (setsRule || c.Rule != "")`, `setsRule && false`},
	}},
	{"importShowsFillers", "consumers get the empty batches of an import", []Edit{
		{logstore, `below > 0 && l.EpochAt(offset) < below`, `below < 0`},
		{logstore, `s.hasEmpty || h.Count == 0`, `false`}, // either check alone hides them
	}},

	// Producer state.
	{"importKeepsProducers", "imported producer state deduplicates and fences local producers", []Edit{
		{logstore, `l.dir.wall().UnixMilli(), l.config.Load().ImportedBelow); aborted {`, `l.dir.wall().UnixMilli(), 0); aborted {`},
	}},
	{"importRecoversProducers", "recovery brings imported producer state back", []Edit{
		{logstore, `r.state.applyBatch(h, marker, r.now, r.importedBelow)`, `r.state.applyBatch(h, marker, r.now, min(r.importedBelow, 0))`},
	}},
	{"importKeepsDeleted", "an imported transaction stays open after its batches were deleted", []Edit{
		{logstore, `p.batches[len(p.batches)-1].lastOffset < start`, `false`},
	}},
	{"importContinued", "a local producer continues the imported transaction that had its id", []Edit{
		{logstore, `s.forget(h.ProducerID)`, ``},
	}},
	{"importAbortsOnce", "only the first leader after promotion aborts imported transactions", []Edit{
		{replica, `if rec.PromotionEpoch > 0 {`, `if rec.PromotionEpoch > 0 && rec.PromotionEpoch == rec.LeaderEpoch {`},
	}},
	{"importResolved", "a leader asks its own coordinator about an imported transaction", []Edit{
		{replica, `if err == nil && p.rec.Importing() {`, `if false {`},
	}},
}

package partition

import "cordwood/logstore/record"

// Replicas of a compacted topic clean their logs on their own, so their bytes differ. The invariant is that all replicas that have caught
// up agree on the latest committed value of every key, and on the outcome of every transaction. Removing a superseded value keeps that,
// as long as the newer one is committed and flushed first (logstore/clean_pass.go). Removing a tombstone or a transaction marker does
// not, because it may be the only record from which another replica can learn what to discard.
//
// Removing tombstones by age alone would resurrect keys. All replicas have k=v at offset 3 when C goes offline. A tombstone for k follows
// at offset 8, and after delete.retention.ms A and B have removed both records. C returns, fetches from offset 4, never sees the
// tombstone, and serves k=v once it leads. In the same way it would miss a marker and keep a transaction open forever. Three rules
// prevent this and its variants:
//
//   - A tombstone or marker is removed only below the safe point, where every replica, online or not, has compacted its own log and so
//     has already applied it: SafePoint.
//   - A replica can still fall back below that point, for example with a restored disk. If its log ends below tombstones that the leader
//     has removed, it empties the log and fetches it again: StartsOver.
//   - A follower that copies a compacted log is incomplete half way. If k=w at offset 8 has replaced k=v at offset 3, a copy that ends at
//     6 has no value for k, although k had one at that offset. So the follower first persists the offset that it has to reach (Inherits).
//     Until then it reports its log as partial, and an unsafe election prefers any other.

// SafePoint returns the offset below which every replica has compacted its log, as reported in this leader epoch. Offline replicas
// count with their last report, or 0, so that their values cannot outlive a tombstone. It decreases when a replica is added, or reports
// less than before because it has lost or emptied its log.
func (l *Leader) SafePoint(f Facts) int64 {
	safe := f.Compacted().Cleaned
	for i := range l.match {
		if m := &l.match[i]; m.id != l.me {
			safe = min(safe, m.cleaned)
		}
	}
	return safe
}

// StartsOver reports whether a follower with the log [start, end) must empty it, because the leader removed tombstones or transaction
// markers that the follower has not fetched. Its fetch offset is then ignored. This happens only after a lost or restored disk, or a
// leader change during the initial catch-up.
func StartsOver(start, end, tombstonesRemovedBelow, leaderRemovedBelow int64) bool {
	empty := end <= start
	alreadyRemoved := tombstonesRemovedBelow >= leaderRemovedBelow // by its own compaction, or before it copied the log
	return end < leaderRemovedBelow && !empty && !alreadyRemoved
}

// Inherits returns the compaction state that a follower must persist before appending the response: the offset at which its log becomes
// complete and, for an empty log, the offset below which tombstones may be missing. ok is false if nothing changed.
func (a FollowerResponse) Inherits(f Facts) (c record.Compacted, ok bool) {
	own, end := f.Compacted(), f.EndOffset()
	c = own
	if end < a.Whole {
		c.Whole = max(own.Whole, a.Whole)
	}
	if end == f.StartOffset() {
		c.Gone = a.Gone
	}
	return c, c != own
}

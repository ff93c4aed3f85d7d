// Package rejoin decides what happens when a data directory is older or newer than its cluster expects: whether the node may vote, where
// two histories have forked, and which records may be discarded. It is pure. cluster/controller and cluster/replica carry its decisions
// out, and integration/sim runs them under faults.
//
// # The node
//
// Raft and replication both assume that a disk keeps what it has acknowledged. A restored copy or a rolled-back snapshot has not. If that
// happens to a minority, the others still have everything: the node gives up its vote and rejoins as a new one. If it happens to a
// majority, they begin a second history of the metadata, a fork. A node that still has the first, the lost history, rejoins them.
//
//	start ─▶ Decide ─┬─ current ──────────────────────────────────────────▶ votes; its logs are trusted
//	           ▲     ├─ stale, and the others have a leader ──────────────▶ rejoins; its logs need certification
//	           │     ├─ stale, and adopted by an operator ────────────────▶ votes; its logs need certification
//	           ├─────┼─ stale otherwise: waits
//	           │     ├─ another history has the majority ─▶ ForkOf ───────▶ rejoins; its logs are held
//	           │     └─ banned, or a clone ───────────────────────────────▶ exits
//	           └── a running node whose history is lost (HistoryLost)
//
// # The log
//
// A held log may have the only copy of committed records. There are two reasons for a hold. A fork says that the log's leader epochs
// after a common one may stand for other records in the cluster. A quarantine says that a leader lacks records which the log knows to be
// committed. A log can have both, and the file cordwood-fork stores either.
//
//	             its history is lost, or                     a leader lacks its committed
//	             one of another is elected                   records; no loss is reported
//	not held ───────────────────────────────▶ forked ────────────────────────────────────▶ quarantined
//	  ▲  │                                      │                                            ▲    │
//	  │  └──────────────────────────────────────┼── a leader lacks its committed records ────┘    │
//	  └─────────────────────────────────────────┴─────────────────────────────────────────────────┘
//	     it leads, or it matches a leader's log after the rest has gone to a stray directory
//
// # Why it is right
//
// Replicas that count as matching have equal bytes. Replication takes equal offsets and leader epochs for equal records, which holds
// within one history, because an epoch has one leader. Nodes of two histories never talk raft (History.ForkedFrom), so a log crosses over
// only through a rejoin, which gives it a fork first. A forked follower compares only its common epochs, and acknowledges nothing until
// the rest is gone (partition.JudgeForked). If a forked log is elected instead, the election marks the later epochs as disputed, which
// gives the other logs a fork (partition.ForkAfterElection). A rejoining log forgets the unsafe elections of the lost history, or it
// would take the cluster's next ones for applied.
//
// A committed record of a lost history stays on a disk that has it. Every removal asks Discard. Retention and compaction skip a held log,
// and whatever else leaves it is copied to a stray directory first. `cordwood cluster recover` needs no fork: it skips leader epochs, so
// all logs stay comparable, and the gap shows which of them are older than the recovery.
//
// A reported first lost offset is not too high for any log that takes part. A quarantine reports where the logs part. An unsafe election
// with a forked log reports no more than both histories are known to share (metadata.ElectionFork).
//
// The argument needs the rollback to be detected, and the lost side to return.
// docs/develop/specification/recovery.md lists what escapes it.
//
// # Kept directories
//
//   - A stray directory (<topic>-<partition>.<id>-stray) has records that left a log, or a whole log. Only an operator deletes it.
//   - Set-aside segments (cordwood-aside-*) are what the repair of a damaged log has cut off. The node deletes them.
//   - The lost metadata (raft.before-fork, raft.before-recovery) is the raft state of a history that was given up. A reset leaves
//     raft.before-reset.N.
package rejoin

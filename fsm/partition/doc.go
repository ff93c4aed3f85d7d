// Package partition decides for one replica of a partition: what is committed, which replicas are in sync, and where a follower has to
// truncate its log. cluster/replica runs it.
//
// # One record, from append to acknowledgement
//
// The leader of an epoch is a Leader, made by NewLeader. A record takes this path:
//
//   - Leader.Admit accepts or rejects the produce, by its acks and the partition's settings.
//   - The caller appends the batch to its log and calls Leader.OnAppend.
//   - Followers fetch the batch. The next fetch offset becomes the follower's position (Raft's match index) in Leader.OnFetch.
//     Leader.OnAck updates it between fetches, after an fsync.
//   - After each of these calls Leader.advance (commit.go) computes the high watermark by the partition's commit rule. Records commit
//     there and nowhere else.
//   - Effects.Advanced notifies the caller, which completes the acknowledgements in Waits.
//
// # The other files
//
//   - follower.go: Decide compares two metadata records and returns the replica's new role. Judge decides what a follower does with a
//     fetch response: append, truncate, reset, or quarantine.
//   - follower_reads.go: which follower may serve a consumer (KIP-392).
//   - isr.go: ISR shrink and expansion. A proposal joins the maximal ISR at once; only a newer partition record clears it.
//   - epoch_marker.go: how a new leader commits the records of older epochs.
//   - certify.go: when a replica that may have lost records can vote again.
//   - observers.go: when a replica that a reassignment adds can begin to vote without delaying commits.
//   - compaction.go: when replicas of a compacted topic may remove tombstones.
//   - change.go: changes of commit rule, durability and replicas, and when they are complete.
//   - transfer.go: how a leader prepares for a planned change of leader, so that no acknowledged write is lost.
//   - quota.go: whether throttled replicas have to wait.
//   - effects.go: what the caller provides (Facts, Brokers, Options) and what it has to do (Effects).
//   - requests.go and errors.go: the requests, responses and errors that transport/api and cluster/replica share.
//
// # Invariants
//
//   - No I/O, clock, lock or goroutine. The caller passes the current time and what it knows of the log, and carries out the Effects.
//     So the simulation (integration/sim) runs this code as it ships.
//   - No follower progress survives a leader epoch: a new epoch makes a new Leader.
//   - Never move the high watermark because of a response from the controller. Only applied metadata records count.
//
// docs/develop/ack-paths.md lists every check with the test that fails without it.
package partition

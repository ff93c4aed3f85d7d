// Package group is the state machine of the group coordinator: membership, assignments and committed offsets. cluster/coordinator runs it
// and writes its records to __consumer_offsets. The package is pure: time, random ids and cluster metadata are arguments.
//
// # Request path
//
// A Shard holds the groups of one partition of that topic.
//
//   - Shard.Handle (shard.go) dispatches to join.go, sync.go, heartbeat.go, leave.go, commit.go, fetch.go, describe.go, delete.go or
//     consumer_heartbeat.go. Handlers use Kafka's messages (kmsg) and errors (kerr) directly, since the protocol defines the behaviour.
//   - The handler updates the membership in memory and emits records for whatever must survive a failover (record.go).
//   - Shard.Take returns the records, responses and events. The caller appends the records and passes them to Shard.Apply, which shares
//     its code with log replay. Offsets change only there.
//   - The caller sends each response once all records written before it are committed.
//
// JoinGroup (rebalance.go) and SyncGroup (sync.go) responses are deferred; a Ticket matches them to their requests. All timers share one
// heap (timer.go): the caller calls Tick at the time that Next returns.
//
// State is never rolled back. If the append of a membership change fails, the caller discards the Shard and replays the log. Only requests
// that cannot change membership (OffsetCommit, Heartbeat, and those that Idle reports) may be batched; the others must see all earlier
// records applied. Reads and writes of share state may be batched too: like membership, it changes before the append. oversized.go keeps
// membership records within the size that the log accepts.
//
// # Transactions
//
// The records of TxnOffsetCommit (txn_commit.go) go into a transactional batch. Their offsets stay pending (txn_offsets.go) until the
// caller has appended the producer's marker and calls Shard.EndTransaction.
//
// # Group types
//
// In a classic group (group.go), the group leader assigns the partitions. In a consumer group (KIP-848) the coordinator does, and
// Group.consumers is set:
//
//   - consumer.go holds the state, and consumer_heartbeat.go handles the members' requests.
//   - target.go computes the target assignment with fsm/assign. reconcile.go moves each member towards it, and never assigns a partition
//     before its previous owner has released it.
//   - consumer_classic.go serves classic members of such a group, and migrate.go converts between the two types.
//   - pattern.go resolves regex subscriptions, and intervals.go sets the heartbeat and assignment intervals.
//
// A share group (KIP-932) is a consumer group without revocation and committed offsets, and never converts to another type:
//
//   - share_heartbeat.go and share_describe.go handle its membership, with the code of consumer groups.
//   - share_state.go stores the delivery state for the partition leaders, and fences their writes. share_protocol.go has their messages.
//   - share_offsets.go lets operators read, reset and delete that state. share_record.go has the records.
//
// history.go records rebalances for operators, and rejoin.go infers why a classic member rejoined.
package group

// Package shard is the coordinator runtime. It runs one state machine (Machine) for each partition of an internal topic that this node
// leads, and provides what every coordinator needs: loading, batching, commit tracking and fencing. It does not interpret requests or
// records.
//
// # Request path
//
// Runtime.Do (runtime.go) finds the shard and queues the request (shard.go). Shard.Step passes queued requests to the machine (step.go) and
// appends the resulting records (write.go). A response is held until everything written before it is committed (responses.go), even if the
// request only read, so a client never sees state that a failover could undo. Work outside the shard, such as writing transaction
// markers, waits for the same commit and reports back through Shard.Notify (actions.go).
//
// A read of one key is exempt while all writes of that key are committed (keys.go).
//
// # Atomicity
//
// Several requests may share a record batch, but the records of one request are split only if they exceed the segment size and the machine
// allows it. State is never rolled back in place: when it may differ from the log, the shard discards the machine and reloads (load.go).
//
// # Fencing
//
// Appends are fenced by the leader epoch, reads by the leader lease (lease.go). A loading shard responds with COORDINATOR_LOAD_IN_PROGRESS.
// A shard that loses leadership fails every outstanding request with NOT_COORDINATOR.
//
// # Concurrency
//
// Each shard has one goroutine, the only one that calls its machine. The simulation calls Step itself instead. Shard.mu is a leaf lock and
// is never held during I/O.
package shard

// Package controller runs raft on every node, and the active controller on the raft leader.
//
// It owns the raft store, transport and membership, this node's replicated metadata (Controller.Image), and the active controller's
// soft state. fsm/control makes the decisions, and fsm/metadata validates every command again when it is applied. This package
// supplies the clock, connections, proposals, logs and metrics.
//
// Nodes also send each other probes on the raft port (probe.go): a single request, outside raft, that returns the peer's state.
//
// Node lifecycle:
//
//   - Start validates and opens the raft store (internal/raftstore, raft.go) and the raft port (stream.go, auth.go).
//   - A node without raft state bootstraps a cluster or waits to be added (bootstrap.go, bootstrap_decision.go).
//   - A node stops if its data belongs to a different cluster than the nodes in cluster.join (foreign.go).
//   - A node with raft state first checks whether its peers have seen a later state than its disk holds (restore_check.go,
//     fsm/rejoin). With a stale copy it rejoins as a new node, or waits.
//   - Nodes compare the terms that they have seen (history_store.go). If a rolled-back majority has begun another history,
//     the nodes of the lost one rejoin it (restore_fork.go).
//   - A directory that a recovery has banned never votes again (recover.go, bans.go).
//   - A node that is decommissioned hands over its vote, and stops once its directory is retired (decommission.go).
//   - On becoming raft leader, watchLeadership starts a term (leadership.go, term.go). The term waits until all committed entries are
//     applied, then serves until leadership is lost. None of its state outlives it.
//   - A leader that cannot read what a follower needs sends it a snapshot, a new one if necessary (catch_up.go).
//   - If the leader's process dies, the other voters start an election immediately (failover.go). If it is only unresponsive, raft's
//     election timeout applies.
//   - If there is no leader for longer than an election takes, each node probes the voters and logs the missing ones (majority.go).
//
// From a heartbeat to a metadata change:
//
//   - A broker heartbeat (heartbeat.go) renews the session (sessions.go) and passes its reports to the reconciler (reconciler.go).
//   - The reconciler gets a plan from fsm/control and proposes its commands.
//   - Propose replicates a command (propose.go, futures.go). Every node applies it and publishes a new image (machine.go); followers
//     do so when they learn the commit index (commit_notify.go).
//   - publish passes the delta to the term, which reconciles again if needed.
//
// A balance or decommission is planned on request (operation_requests.go), and advanced by a loop of the term (operation_manager.go).
//
// Never hold a lock across a proposal or a dial. Never block in publish: it runs on raft's FSM goroutine. Change metadata only
// through commands.
package controller

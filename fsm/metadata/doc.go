// Package metadata is the replicated metadata of a cluster: its nodes, topics and partitions, and the commands that change them. Raft
// puts the commands in one order; every node applies them here and gets the same result.
//
// # One command, from proposal to image
//
//   - A handler or the controller makes a Command (command.go), with every time and random id in it, and proposes it to raft.
//     NeedsLevel and Image.CheckLevel reject what older nodes of the cluster could not read.
//   - The adapter in package fsm decodes the committed command (codec.go) and calls State.Step (apply.go), which checks it again and
//     changes the State. A command or an item that is no longer valid changes nothing; its Result has the reason.
//   - State.Publish returns a Delta: an immutable Image, the one before it, and what changed between them. The replicas, the request
//     handlers and the controller read only images.
//   - Encode and DecodeState (encode.go) write and read snapshots of the State.
//
// # Partition records
//
// Partition (types.go) is the record of one partition: its replicas, leader, ISR and epochs. State.commit (transition.go) stores every
// change of one, so that the ELR and the epochs follow the same rules everywhere. Leader eligibility is decided in election.go (ISR
// rule), quorum*.go (quorum rule) and safety.go (unsafe elections). change.go, finish.go and reassign.go change the
// commit rule, durability and replicas, in several records. operation*.go hold the plan of a balance or decommission, and start its
// reassignments.
//
// # Invariants
//
//   - No I/O, clock, randomness, lock or goroutine, and no result that depends on the order of a map. Otherwise the nodes would no
//     longer have the same metadata.
//   - Never change the effect of a command that may be in a log already. Add a field or a command, under a new metadata level (level.go).
//   - Never write to anything that an Image holds.
package metadata

package txn

import (
	"slices"

	"cordwood/fsm/partition"
)

// A coordinator stops sending a transaction marker once it is committed. If an unsafe election then loses the marker, or the coordinator
// loses its own state, the transaction stays open in that partition and holds back the last stable offset forever. The partition's leader
// has to end it.
//
// The invariant is that records are committed only by the decision for their own transaction, and that an abort which may discard
// committed records is reported as data loss. The leader rejects the producer's batches and markers while it has an orphan
// (cluster/replica/txn_append.go), so nothing else can extend or end it. It commits only if Status.Committed names the orphan's producer
// id and epoch. The coordinator sets that only for a transaction that was alone in its epoch, so the pair identifies it. With no recorded
// outcome, the leader first has the producer fenced, so that it cannot commit the rest of the transaction elsewhere, and then aborts
// (MayLoseData).
//
// Taking the outcome from the coordinator's current state, or from its next marker, would commit aborted records. Under transaction
// version 1, a producer aborts T1 and partition P loses the ABORT marker. The producer then commits T2 in the same epoch: the state is
// CompleteCommit, and a COMMIT marker in P would cover T1's records. Always aborting is wrong too: if T1 committed in P and Q, and P lost
// the marker, consumers would see only Q's half, even where the coordinator can prove the commit.

// Resolution is a partition leader's next step for an orphaned or overdue transaction.
type Resolution uint8

// The resolutions.
const (
	ResolveWait   Resolution = iota // the coordinator's marker will end it
	ResolveFence                    // call Shard.Fence with the transaction's producer epoch, and resolve again with the result
	ResolveAbort                    // write an ABORT marker
	ResolveCommit                   // write a COMMIT marker
)

// Resolve decides how a leader ends an open transaction. status must be committed state that was read after open; an unknown producer
// requires a response from every shard. fenced means that status is the result of fencing the producer.
func Resolve(open partition.OpenTxn, status Status, fenced bool) Resolution {
	switch {
	case !status.Known:
		return ResolveAbort
	case status.Committed == ProducerOf(open):
		return ResolveCommit
	case status.Aborted == ProducerOf(open):
		return ResolveAbort
	case !open.Orphaned && markerPending(open, status): // an orphan rejects that marker, so waiting would deadlock
		return ResolveWait
	case !fenced && Running(open, status):
		return ResolveWait
	case !fenced:
		return ResolveFence
	}
	return ResolveAbort
}

// MayLoseData reports whether aborting open may discard records whose commit was acknowledged.
func MayLoseData(open partition.OpenTxn, status Status) bool {
	return !status.Known || status.Aborted != ProducerOf(open)
}

// ProducerOf returns the producer id and epoch of a transaction's records.
func ProducerOf(open partition.OpenTxn) Producer {
	return Producer{ID: open.ProducerID, Epoch: open.ProducerEpoch}
}

// Running reports whether the coordinator has open as an ongoing transaction, which it will end at the latest after the timeout that it
// granted. That timeout may exceed the maximum that the partition's leader is configured with.
func Running(open partition.OpenTxn, status Status) bool {
	ongoing := status.Known && status.State == Ongoing && status.Producer == ProducerOf(open)
	return !open.Orphaned && ongoing && includes(status, open)
}

func markerPending(open partition.OpenTxn, status Status) bool {
	return (status.State == PrepareCommit || status.State == PrepareAbort) && includes(status, open)
}

func includes(status Status, open partition.OpenTxn) bool {
	return slices.ContainsFunc(status.Partitions, func(p Partition) bool { return p.ID == open.Partition })
}

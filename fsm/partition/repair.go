package partition

import (
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// A replica repairs a damaged range of its log with batches from the other replicas, whatever their role. Two logs that have the same
// leader epoch at an offset have the same batch there, so a repair needs neither a leader nor the controller, and never depends on whether
// the batch is committed. The damaged replica keeps its log end offset and its vote: it knows which records it is missing, which is all that
// an election asks of it.
//
// Only the leader gives up a range, because its log is the partition's history. A follower's range is either intact on the leader, which
// then supplies it, or not part of the leader's log and truncated, or damaged on the leader too, which finds that out when it is asked.

// RepairRequest asks a replica for its batches of the offsets [From, End), which are all of one leader epoch.
type RepairRequest struct {
	ID        record.PartitionID
	From, End int64
	Epoch     int32
	MaxBytes  int32 // the first batch may exceed it
}

// CopyStatus is what a replica has of the first offset of a RepairRequest. The values are sent between nodes.
type CopyStatus uint8

const (
	// CopyUnknown proves nothing: there was no response, the log is not open, or its disk has returned an error.
	CopyUnknown CopyStatus = iota
	// CopyIntact comes with verified batches.
	CopyIntact
	// CopyDamaged means that the replica's copy is damaged too.
	CopyDamaged
	// CopyAbsent means that the replica's log does not have the offset in that leader epoch.
	CopyAbsent
	// CopyUnsupported means that the node's version supplies batches only while it leads.
	CopyUnsupported
)

// RepairResponse is a replica's response to a RepairRequest.
type RepairResponse struct {
	Status CopyStatus
	// Batches are whole and contiguous, and the first one holds the offset From. Only with CopyIntact.
	Batches []byte
	// Compacted is the compaction state of the replica's log, read after the batches. Only with CopyIntact.
	Compacted record.Compacted
	// Next is the end of the offsets from From on of which the replica has no intact copy. Only with CopyDamaged and CopyAbsent.
	Next int64
}

// CanMix reports whether a log may take batches from a donor that was compacted differently.
//
// Compacted replicas agree on the latest value of every key, but a part of one log means something else inside the other. Let k=v be at
// offset 3 and its tombstone at 8. If this log has removed both and the donor has compacted neither, the donor's batch brings k back for
// good. If the donor has removed both and this log neither, the donor's empty batch at 8 takes the tombstone away, with the same result. So
// each side must be free of the values whose tombstones the other has removed.
func CanMix(own, donor record.Compacted) bool {
	return max(own.Cleaned, own.Gone) >= donor.Gone && max(donor.Cleaned, donor.Gone) >= own.Gone
}

// RepairRound is a request that no replica could serve, with their responses.
type RepairRound struct {
	Request   RepairRequest
	Responses map[int32]RepairResponse // by node; without the node that asked
}

// LostEnd returns the end of the offsets from Request.From on that have no intact copy. ok is false unless every other replica has said so
// or, under the proactive recovery policy, every unfenced one. The manual policy leaves the decision to an operator.
func (r *RepairRound) LostEnd(rec *metadata.Partition, me int32, brokers Brokers) (end int64, ok bool) {
	if rec.Recovery == metadata.RecoverManual {
		return 0, false
	}
	end = r.Request.End
	for _, m := range rec.Members {
		response := r.Responses[m.ID]
		switch {
		case m.ID == me:
		case response.Status == CopyDamaged || response.Status == CopyAbsent:
			end = min(end, response.Next)
		case response.Status == CopyUnknown && rec.Recovery == metadata.RecoverProactive && !brokers.Broker(m.ID).Alive():
		default:
			return 0, false
		}
	}
	return end, end > r.Request.From
}

// Successor returns an in-sync replica that would serve the partition better than a leader that has failed this round: one that has the
// batches, may have them, or never had them. In the last case they are uncommitted, and its log does without them.
func (r *RepairRound) Successor(rec *metadata.Partition, me int32, brokers Brokers) (id int32, ok bool) {
	for _, status := range []CopyStatus{CopyIntact, CopyUnsupported, CopyAbsent} {
		i := slices.IndexFunc(rec.ISR, func(id int32) bool {
			return id != me && r.Responses[id].Status == status && brokers.Broker(id).Alive()
		})
		if i >= 0 {
			return rec.ISR[i], true
		}
	}
	return metadata.NoNode, false
}

// RepairBlocker is why a damaged range is not repaired yet.
type RepairBlocker string

const (
	// RepairPending means that no attempt has ended yet.
	RepairPending RepairBlocker = "pending"
	// RepairAwaitsReplicas means that a replica, or the object store, may have an intact copy but has not supplied it.
	RepairAwaitsReplicas RepairBlocker = "replicas"
	// RepairAwaitsUpgrade means that another node's version, or the metadata level, is in the way.
	RepairAwaitsUpgrade RepairBlocker = "upgrade"
	// RepairAwaitsDisk means that there is an intact copy, but this node's disk is full or does not return what was written.
	RepairAwaitsDisk RepairBlocker = "disk"
	// RepairAwaitsOperator means that no replica has an intact copy, and that only an operator may give up the range.
	RepairAwaitsOperator RepairBlocker = "operator"
)

// DamagedRange is a range of offsets [From, End) that a replica cannot serve until it is repaired.
type DamagedRange struct {
	From, End  int64
	Unreadable bool // the disk has returned an error instead of wrong bytes
	Blocker    RepairBlocker
	Detail     string // explains Blocker to an operator
}

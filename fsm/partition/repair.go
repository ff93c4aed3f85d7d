package partition

import (
	"maps"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// A replica repairs a damaged range of its log with batches from the other replicas, whatever their role. Two logs that have the same
// leader epoch at an offset have the same batch there, so a repair needs neither a leader nor the controller, and never depends on whether
// the batch is committed. The damaged replica keeps its log end offset and its vote: it knows which records it is missing, which is all
// that an election asks of it.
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
	// Compacted is the compaction state of the replica's log. Only with CopyIntact.
	Compacted record.Compacted
	// WholeEpoch is the leader epoch of the record before Compacted.Whole; NoEpoch if the replica's log does not reach it.
	WholeEpoch int32
	// Next is the end of the offsets from From on of which the replica has no intact copy. Only with CopyDamaged and CopyAbsent.
	Next int64
}

// FitsRange reports whether a log may take the batches for the offsets [from, end), although the donor may be compacted differently.
//
// Compacted replicas agree on the latest value of every key, but a part of one log means something else inside the other. Let k=v be at
// offset 3 and its tombstone at 8. If this log has removed both and the donor has compacted neither, the donor's batch brings k back
// permanently. If the donor has removed both and this log neither, the donor's empty batch at 8 takes the tombstone away, with the same
// result. So each side must be free of the values whose tombstones the other has removed.
//
// The log takes only the donor's batches of the range, so only a tombstone that the donor has removed there can go missing. Asking for more
// would block a repair forever: a log cannot compact past its damage.
//
// The log must also have the newer values for which the donor has removed older ones. It does if both logs match up to the donor's Whole.
func (r *RepairResponse) FitsRange(from, end int64, f Facts) bool {
	own, donor := f.Compacted(), r.Compacted
	if from >= max(own.Whole, donor.Whole) {
		return true
	}
	hasNewerValues := donor.Whole <= own.Whole || donor.Whole <= f.EndOffset() && EpochBefore(donor.Whole, f) == r.WholeEpoch
	losesTombstone := from < donor.Gone && max(own.Cleaned, own.Gone, own.Applied) < min(end, donor.Gone)
	revivesValue := max(donor.Cleaned, donor.Gone) < own.Gone
	keysStayDeleted := !losesTombstone && !revivesValue
	return hasNewerValues && keysStayDeleted
}

// ObjectStore stands for the remote log among the donors of a repair.
const ObjectStore int32 = -2

// Donors lists the replicas in the order in which to request batches: this one, the live in-sync ones, and the others.
func Donors(rec *metadata.Partition, me int32, brokers Brokers) []int32 {
	var inSync, others []int32
	for _, m := range rec.Members {
		switch {
		case m.ID == me:
		case slices.Contains(rec.ISR, m.ID) && brokers.Broker(m.ID).Alive():
			inSync = append(inSync, m.ID)
		default:
			others = append(others, m.ID)
		}
	}
	return slices.Concat([]int32{me}, inSync, others)
}

// MayHaveOtherRecords reports whether a donor's batches of a leader epoch may be those of another history. After a log of a lost history
// has been elected, a replica that has not applied that election still offers its own records of the disputed epochs. One that has joined
// the ISR since has applied it.
func MayHaveOtherRecords(rec *metadata.Partition, me, donor, epoch int32) bool {
	return rec.Disputed.Contains(epoch) && donor != me && donor != ObjectStore && !slices.Contains(rec.ISR, donor)
}

// GivenUpUntil returns the end of the offsets from q.From on that the metadata has as lost.
func GivenUpUntil(rec *metadata.Partition, q RepairRequest) (end int64, lost bool) {
	for _, r := range rec.Lost {
		if r.Epoch == q.Epoch && r.From <= q.From && q.From < r.End {
			return min(r.End, q.End), true
		}
	}
	return 0, false
}

// damageFacts is implemented by Facts that can have damaged ranges.
type damageFacts interface {
	FirstDamaged(from int64) (offset int64, found bool)
}

// IntactPosition is the Position that counts towards a commit: it ends at a damaged range that is not known to be committed.
func IntactPosition(rec *metadata.Partition, f Facts) int64 {
	position := Position(rec, f)
	if log, ok := f.(damageFacts); ok {
		if damaged, found := log.FirstDamaged(f.HighWatermark()); found {
			return min(position, damaged)
		}
	}
	return position
}

// RepairRound is a request that no replica could serve, with their responses.
type RepairRound struct {
	Request   RepairRequest
	Responses map[int32]RepairResponse // of all Donors, and of the ObjectStore if it should have the offset
}

func (r *RepairRound) donors() []int32 { return slices.Sorted(maps.Keys(r.Responses)) }

// Has reports whether some donor has responded with a status.
func (r *RepairRound) Has(status CopyStatus) bool {
	return slices.ContainsFunc(r.donors(), func(id int32) bool { return r.Responses[id].Status == status })
}

func (r RepairResponse) lacksCopy() bool { return r.Status == CopyDamaged || r.Status == CopyAbsent }

// Silent lists the other donors that have not stated that they lack an intact copy.
func (r *RepairRound) Silent(me int32) []int32 {
	return slices.DeleteFunc(r.donors(), func(id int32) bool { return id == me || r.Responses[id].lacksCopy() })
}

// ProvesLoss reports whether every other donor lacks an intact copy or, under the proactive recovery policy, every one but fenced nodes.
func (r *RepairRound) ProvesLoss(rec *metadata.Partition, me int32, brokers Brokers) bool {
	return !slices.ContainsFunc(r.Silent(me), func(id int32) bool {
		return rec.Recovery != metadata.RecoverProactive || id == ObjectStore || brokers.Broker(id).Alive()
	})
}

// MissingEnd returns the first offset after Request.From of which a donor that has responded may have an intact copy.
func (r *RepairRound) MissingEnd() int64 {
	end := r.Request.End
	for _, id := range r.donors() {
		if response := r.Responses[id]; response.lacksCopy() && response.Next > r.Request.From {
			end = min(end, response.Next)
		}
	}
	return end
}

// IsUncommitted reports whether a leader's damaged batches are known not to be committed, and the other replicas can safely elect one of
// them that does without. That costs no more than a failover.
func (r *RepairRound) IsUncommitted(rec *metadata.Partition, me int32, brokers Brokers, f Facts) bool {
	others := slices.DeleteFunc(slices.Clone(rec.Replicas), func(id int32) bool { return id == me })
	for _, id := range others {
		if r.Responses[id].Status != CopyAbsent || !brokers.Broker(id).Alive() || !metadata.Trusted(rec, id, brokers.Broker) {
			return false
		}
	}
	electable := len(rec.ISR)+len(rec.ELR) > 1
	if rec.Rule.ElectBy() == metadata.RuleQuorum {
		electable = len(others) > len(rec.Replicas)/2
	}
	// A commit would have reached one of them, and a trusted replica has lost nothing.
	return electable && rec.Change() == metadata.NoChange && r.Request.From >= f.HighWatermark()
}

// Successor returns an in-sync replica that would serve the partition better than a leader that has failed this round: one that has the
// batches, or may have them.
func (r *RepairRound) Successor(rec *metadata.Partition, me int32, brokers Brokers) (id int32, ok bool) {
	for _, status := range []CopyStatus{CopyIntact, CopyUnsupported} {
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

package replica

import (
	"errors"

	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// SupplyBatches serves the repair of a damaged range, in any role and condition of this replica.
func (m *Manager) SupplyBatches(q partition.RepairRequest) partition.RepairResponse {
	p := m.find(q.ID)
	if p == nil || p.disputes(q.Epoch) {
		return partition.RepairResponse{Status: partition.CopyUnknown}
	}
	before := p.log.Compacted()
	batches, err := p.log.Supply(logstore.BatchQuery{From: q.From, End: q.End, Epoch: q.Epoch, MaxBytes: q.MaxBytes})
	start := p.log.StartOffset()
	damage, damaged := errors.AsType[logstore.DamagedRange](err)
	// A range that begins earlier may hide the batch, until its own repair has got that far.
	provenDamaged := damaged && !damage.Unreadable && max(damage.From, start) == q.From
	switch {
	case err == nil:
		return intactResponse(p.log, batches, before)
	case provenDamaged:
		return noCopyResponse(p.log, q, partition.CopyDamaged, damage.End)
	case errors.Is(err, record.ErrOffsetOutOfRange) && q.From < start:
		return m.supplyBelowStart(p.log, q, start)
	case errors.Is(err, record.ErrOffsetOutOfRange) && q.From >= p.log.HighWatermark():
		// Below it the offset is committed in another epoch. The epochs of the damaged log may be wrong then, so that proves no loss.
		return noCopyResponse(p.log, q, partition.CopyAbsent, q.End)
	}
	return partition.RepairResponse{Status: partition.CopyUnknown}
}

// noCopyResponse states that the log has no intact batch below end. That holds only up to the next one in its set-aside files.
func noCopyResponse(log *logstore.Log, q partition.RepairRequest, status partition.CopyStatus, end int64) partition.RepairResponse {
	next, err := log.NextSetAside(logstore.BatchQuery{From: q.From, End: end, Epoch: q.Epoch})
	if err != nil || next <= q.From {
		return partition.RepairResponse{Status: partition.CopyUnknown}
	}
	return partition.RepairResponse{Status: status, Next: next}
}

// supplyBelowStart serves a request for deleted offsets. The batch that holds the log start offset may hold some of them too, and giving
// up only its front would leave no place for the rest.
func (m *Manager) supplyBelowStart(log *logstore.Log, q partition.RepairRequest, start int64) partition.RepairResponse {
	absent := noCopyResponse(log, q, partition.CopyAbsent, start)
	if start >= q.End || absent.Next < start {
		return absent
	}
	rest := q
	rest.From = start
	r := m.SupplyBatches(rest)
	if first, err := record.ParseHeader(r.Batches); err == nil {
		absent.Next = first.BaseOffset
	}
	if r.Status == partition.CopyUnknown || absent.Next <= q.From {
		return r
	}
	return absent
}

// intactResponse adds a compaction state that is true of the batches even if a pass ran during the read: they are cleaned at least as
// far as before it, and lack at most what is removed after it.
func intactResponse(log *logstore.Log, batches []byte, before record.Compacted) partition.RepairResponse {
	after := log.Compacted()
	if after.Gone != before.Gone || after.Whole < before.Whole {
		return partition.RepairResponse{Status: partition.CopyUnknown}
	}
	after.Cleaned = min(before.Cleaned, after.Cleaned)
	r := partition.RepairResponse{Status: partition.CopyIntact, Batches: batches, Compacted: after, WholeEpoch: record.NoEpoch}
	if after.Whole <= log.EndOffset() {
		r.WholeEpoch = partition.EpochBefore(after.Whole, log)
	}
	return r
}

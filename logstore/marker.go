package logstore

import (
	"fmt"

	"cordwood/logstore/record"
)

// AppendMarker writes an epoch marker. It skips the disk space check: without the marker nothing in the log can be committed.
//
// Errors: record.ErrDirFull, ErrDirOffline, ErrDamaged, ErrClosed. After any of them the log is unchanged.
func (l *Log) AppendMarker(epoch int32) (AppendInfo, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appendControl(record.NewEpochMarker(l.dir.opt.NodeID), epoch)
}

// AppendTxnMarker writes a transaction marker, and records epochBumped and sequence for ProducerTxn. It skips the disk space check:
// an open transaction blocks consumers and compaction.
//
// Errors: those of AppendMarker, record.ErrProducerEpoch and ErrCoordinatorEpoch.
func (l *Log) AppendTxnMarker(m record.EndMarker, epoch int32, epochBumped bool, sequence int64) (AppendInfo, error) {
	if m.ProducerID < 0 || m.ProducerEpoch < 0 || m.CoordinatorEpoch == promotionMarker {
		return AppendInfo{}, fmt.Errorf("%w: marker of producer %d epoch %d", record.ErrInvalidRecord, m.ProducerID, m.ProducerEpoch)
	}
	l.mu.Lock()
	before := l.EndOffset()
	info, err := l.appendControl(record.NewEndMarker(m), epoch)
	if end := l.EndOffset(); end > before { // even if the transaction index could not be written
		p := l.producers.byID[m.ProducerID]
		p.markerSequence = max(p.markerSequence, sequence)
		if !epochBumped {
			p.markerEnd = end
		}
	}
	l.mu.Unlock()
	if err != nil {
		return info, err
	}
	return info, l.flushDue(l.config.Load())
}

// appendControl writes a control batch. The caller holds mu.
func (l *Log) appendControl(batch []byte, epoch int32) (AppendInfo, error) {
	if err := l.writable(); err != nil {
		return AppendInfo{}, err
	}
	if l.damaged.Load() != nil {
		return AppendInfo{}, record.ErrDamaged
	}
	h, err := record.ParseHeader(batch)
	if err != nil {
		return AppendInfo{}, l.wrapErr("append a marker to", err)
	}
	return l.appendOne(l.config.Load(), batch, &h, epoch, false)
}

// txnMarker is a decoded transaction marker.
type txnMarker struct {
	commit           bool
	coordinatorEpoch int32
}

// markerBytesMax bounds how much is read of a control batch: its header and one small record.
const markerBytesMax = record.HeaderSize + 256

// parseTxnMarker reads the one record of a control batch; b holds all of it. ok is false for an emptied batch and for
// control records that do not end a transaction.
func parseTxnMarker(h *record.Header, b []byte) (m txnMarker, ok bool) {
	if !h.IsControl() || h.Count == 0 || h.Size() > markerBytesMax {
		return txnMarker{}, false
	}
	var r record.RecordReader
	if r.Reset(h, b) != nil || !r.Next() {
		return txnMarker{}, false
	}
	t, err := record.ParseControlKey(r.Record.Key)
	if err != nil || t != record.ControlAbort && t != record.ControlCommit {
		return txnMarker{}, false
	}
	m.commit = t == record.ControlCommit
	m.coordinatorEpoch, err = record.ParseEndMarker(r.Record.Value)
	return m, err == nil
}

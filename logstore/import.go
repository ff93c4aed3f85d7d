package logstore

import (
	"fmt"
	"math"
	"slices"

	"cordwood/logstore/record"
)

// The batches of leader epochs below LogConfig.ImportedBelow were copied from another cluster, whose producer ids mean nothing here: a
// local producer may have the same id. So an imported producer has state only while its transaction is open, and the first leader after
// promotion aborts those. Appends and recovery share this rule, and snapshots need not record where the import ended.

// promotionMarker is the coordinator epoch of a marker that aborts an imported transaction. No coordinator has it. It also marks the
// state of an imported producer, in memory and in snapshots.
const promotionMarker int32 = math.MinInt32

// maxImportSpan bounds the offsets of one AppendImport, because every 2^31 of them need a segment.
const maxImportSpan = 1 << 36

// AppendImport writes batches that passed record.ValidateImport, as the leader of epoch. They keep their offsets, and must continue the
// log without a gap. It stamps the epoch into them. Like a follower, an empty log accepts a first batch that begins below its start offset:
// an unclean election can choose a replica that has just restarted there.
//
// Errors: record.ErrInvalidRecord, ErrDirFull, ErrDirOffline, ErrDamaged, ErrClosed. After the first the log is unchanged; after the
// others it may hold some of the batches.
func (l *Log) AppendImport(batches []byte, epoch int32) error {
	if err := l.MayAppend(); err != nil {
		return err
	}
	cfg := l.config.Load()
	l.mu.Lock()
	v := l.view.Load()
	from := v.end
	if first, err := record.ParseHeader(batches); err == nil && v.startsInside(&first) {
		from = first.BaseOffset
	}
	err := stampImport(batches, from, epoch)
	if err == nil {
		err = l.appendAll(cfg, batches, epoch)
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.flushDue(cfg)
}

// stampImport checks that batches are contiguous from offset on, and sets their leader epoch.
func stampImport(batches []byte, offset int64, epoch int32) error {
	for first := offset; len(batches) > 0; {
		h, err := record.ParseHeader(batches)
		switch {
		case err != nil || h.Size() > int64(len(batches)) || h.BaseOffset != offset:
			return fmt.Errorf("%w: the import has no batch at offset %d", record.ErrInvalidRecord, offset)
		case h.EndOffset()-first > maxImportSpan:
			return fmt.Errorf("%w: one import may span at most %d offsets", record.ErrInvalidRecord, int64(maxImportSpan))
		}
		record.SetOffset(batches, offset, epoch)
		offset, batches = h.EndOffset(), batches[h.Size():]
	}
	return nil
}

// AbortImported aborts the imported transactions that are still open, as the leader of an epoch after promotion.
//
// Errors: those of AppendMarker.
func (l *Log) AbortImported(epoch int32) error {
	if err := l.CheckProducerState(); err != nil {
		return err
	}
	for _, t := range l.OpenTxns() {
		if t.CoordinatorEpoch != promotionMarker {
			continue
		}
		marker := record.NewEndMarker(record.EndMarker{
			ProducerID: t.ProducerID, ProducerEpoch: t.Epoch, CoordinatorEpoch: promotionMarker, Timestamp: l.dir.wall().UnixMilli(),
		})
		l.mu.Lock()
		_, err := l.appendControl(marker, epoch)
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// imported reports whether the batches of a leader epoch were imported.
func (l *Log) imported(epoch int32) bool { return epoch >= 0 && epoch < l.config.Load().ImportedBelow }

// mayHaveFillers reports whether a read at offset can meet empty batches.
func (l *Log) mayHaveFillers(offset int64) bool {
	below := l.config.Load().ImportedBelow
	return offset < l.state.Load().completeAt || below > 0 && l.EpochAt(offset) < below
}

// imported reports whether the state is that of an imported producer, which then has an open transaction.
func (p *producer) imported() bool { return p.coordinatorEpoch == promotionMarker }

// applyBatch is apply for a log whose batches below a leader epoch were imported.
func (s *producers) applyBatch(h *record.Header, m *txnMarker, appendedAt int64, importedBelow int32) (aborted AbortedTxn, isAborted bool) {
	imported := importedBelow > 0 && h.LeaderEpoch < importedBelow
	abortsImported := m != nil && m.coordinatorEpoch == promotionMarker
	if !imported && !abortsImported {
		// The leader wrote no abort marker, because its log start offset had passed the transaction. This replica's is about to.
		if importedBelow > 0 && s.byID[h.ProducerID] != nil && s.byID[h.ProducerID].imported() {
			s.forget(h.ProducerID)
		}
		return s.apply(h, m, appendedAt)
	}
	if !h.IsTransactional() && !h.IsControl() {
		return AbortedTxn{}, false
	}
	aborted, isAborted = s.apply(h, m, appendedAt)
	if p := s.byID[h.ProducerID]; p.txnFirst >= 0 {
		p.coordinatorEpoch = promotionMarker
	} else {
		delete(s.byID, h.ProducerID)
	}
	return aborted, isAborted
}

// forgetDeleted drops the imported transactions whose batches are all below the log start offset. Their markers may never come: the
// source can delete them before they are copied. A transaction that does continue begins again with its next batch.
func (s *producers) forgetDeleted(start int64) {
	for _, o := range slices.Clone(s.open) {
		if p := s.byID[o.pid]; p.imported() && len(p.batches) > 0 && p.batches[len(p.batches)-1].lastOffset < start {
			s.forget(o.pid)
		}
	}
}

// forget drops a producer and its open transaction, without an outcome.
func (s *producers) forget(id int64) {
	delete(s.byID, id)
	s.open = slices.DeleteFunc(s.open, func(o openTxn) bool { return o.pid == id })
	s.changes++
}

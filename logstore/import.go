package logstore

import (
	"fmt"
	"math"

	"cordwood/logstore/record"
)

// The batches of leader epochs below LogConfig.ImportedBelow were copied from another cluster, whose producer ids mean nothing here: a
// local producer may have the same id. So an imported producer has state only while its transaction is open, and the first leader after
// promotion aborts those. Appends and recovery share this rule, and snapshots need not record where the import ended.

// promotionMarker is the coordinator epoch of a marker that aborts an imported transaction. No coordinator has it.
const promotionMarker int32 = math.MinInt32

// maxImportSpan bounds the offsets of one AppendImport, because every 2^31 of them need a segment.
const maxImportSpan = 1 << 36

// AppendImport writes batches that passed record.ValidateImport, as the leader of epoch. They keep their offsets, and must continue the
// log without a gap. It stamps the epoch into them.
//
// Errors: record.ErrInvalidRecord, ErrDirFull, ErrDirOffline, ErrDamaged, ErrClosed. After the first the log is unchanged; after the
// others it may hold some of the batches.
func (l *Log) AppendImport(batches []byte, epoch int32) error {
	if err := l.MayAppend(); err != nil {
		return err
	}
	cfg := l.config.Load()
	l.mu.Lock()
	err := stampImport(batches, l.EndOffset(), epoch)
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
	for _, t := range l.OpenTxns() {
		if !l.imported(t.LeaderEpoch) {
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

// forgetImported runs after apply. It drops the batch's producer if that is an imported one without an open transaction.
func (s *producers) forgetImported(h *record.Header, m *txnMarker, importedBelow int32) {
	imported := importedBelow > 0 && h.LeaderEpoch < importedBelow || m != nil && m.coordinatorEpoch == promotionMarker
	if imported && s.byID[h.ProducerID].txnFirst < 0 {
		delete(s.byID, h.ProducerID)
	}
}

package logstore

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// importWorld imports in leader epoch 0. After promotion, the methods of compactWorld append local batches in epoch 1.
type importWorld struct{ *compactWorld }

func newImportWorld(t *testing.T) importWorld {
	w := importWorld{newCompactWorld(t, 1)}
	w.cfg.ImportedBelow = math.MaxInt32
	w.log.SetConfig(w.cfg)
	return w
}

// imports appends and commits a batch at the log end, and returns its offset.
func (w importWorld) imports(batch []byte) int64 {
	w.t.Helper()
	base := w.log.EndOffset()
	record.SetOffset(batch, base, 99)
	require.NoError(w.t, record.ValidateImport(batch, nil))
	require.NoError(w.t, w.log.AppendImport(batch, 0))
	w.log.SetHighWatermark(w.log.EndOffset())
	return base
}

// importRecord imports one record, or a tombstone for an empty value. With a producer it is transactional.
func (w importWorld) importRecord(producer int64, key, value string) int64 {
	w.t.Helper()
	r := record.NewRecord{Key: []byte(key), Timestamp: w.now.UnixMilli()}
	if value != "" {
		r.Value = []byte(value)
	}
	b := record.NewBatch(0, r)
	if producer < 0 {
		return w.imports(b)
	}
	h, err := record.ParseHeader(b)
	require.NoError(w.t, err)
	h.Attributes, h.ProducerID, h.ProducerEpoch, h.BaseSequence = record.AttrTransactional, producer, 0, 0
	return w.imports(record.AppendBatch(nil, h, b[record.HeaderSize:]))
}

func (w importWorld) importMarker(producer int64, commit bool) int64 {
	return w.imports(record.NewEndMarker(record.EndMarker{ProducerID: producer, Commit: commit, Timestamp: w.now.UnixMilli()}))
}

// importGap imports a filler, and returns the offset after it.
func (w importWorld) importGap(offsets int64) int64 {
	return w.imports(record.NewFiller(0, offsets-1, 0)) + offsets
}

func (w importWorld) promote() {
	w.cfg.ImportedBelow = 1
	w.log.SetConfig(w.cfg)
	require.NoError(w.t, w.log.AbortImported(1))
}

// eachReload runs a test once for each way in which a log gets its producer state.
func eachReload(t *testing.T, test func(t *testing.T, w importWorld, reload func())) {
	for name, reload := range map[string]func(w importWorld){
		"none":          func(importWorld) {},
		"clean restart": func(w importWorld) { w.restartClean() },
		"crash":         func(w importWorld) { w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0] },
		"truncation": func(w importWorld) {
			end := w.set("truncated", "x")
			require.NoError(w.t, w.log.Truncate(end))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newImportWorld(t)
			test(t, w, func() {
				reload(w)
				w.log.SetHighWatermark(w.log.EndOffset())
			})
		})
	}
}

// The source has deleted the marker before it was copied.
func TestDeletedImportedTransactionReleasesLastStableOffset(t *testing.T) {
	eachReload(t, func(t *testing.T, w importWorld, reload func()) {
		w.importRecord(7, "a", "deleted")
		w.seal() // a snapshot holds this transaction
		w.importRecord(8, "b", "deleted")
		start := w.importGap(10)
		w.importRecord(-1, "k", "committed")
		require.NoError(t, w.log.RaiseStart(start))
		reload()
		require.Empty(t, w.log.Producers())
		w.requireOnly("k", "committed")
	})
}

func TestImportedTransactionContinuesAboveLogStart(t *testing.T) {
	eachReload(t, func(t *testing.T, w importWorld, reload func()) {
		w.importRecord(7, "a", "deleted")
		w.importRecord(8, "b", "deleted")
		start := w.importRecord(7, "c", "aborted")
		require.NoError(t, w.log.RaiseStart(start))
		w.importRecord(8, "d", "aborted")
		w.importRecord(-1, "k", "committed")
		reload()
		require.Equal(t, start, w.log.LastStableOffset())
		w.importMarker(7, false)
		w.importMarker(8, false)
		w.requireOnly("k", "committed")
	})
}

// A follower appends before it raises its log start offset, and recovery replays deleted batches of the first segment.
func TestLocalProducerDoesNotContinueDeletedImportedTransaction(t *testing.T) {
	eachReload(t, func(t *testing.T, w importWorld, reload func()) {
		w.importRecord(7, "a", "deleted")
		start := w.importGap(10)
		require.NoError(t, w.log.RaiseStart(start-1))
		w.promote()
		require.Equal(t, start, w.log.EndOffset(), "there is nothing to abort")
		first := w.txn(7, "k", "committed")
		reload()
		w.promote() // as every later leader does
		require.Equal(t, first, w.log.ProducerTxn(7).FirstOffset)
		w.ends(7, true)
		w.requireOnly("k", "committed")
	})
}

func TestLocalTransactionBelowLogStartStaysOpen(t *testing.T) {
	eachReload(t, func(t *testing.T, w importWorld, reload func()) {
		w.importRecord(7, "a", "aborted")
		w.promote()
		first := w.txn(7, "b", "open")
		start := w.set("k", "v")
		w.log.SetHighWatermark(start)
		require.NoError(t, w.log.RaiseStart(start))
		reload()
		w.promote()
		require.Equal(t, first, w.log.ProducerTxn(7).FirstOffset)
	})
}

package logstore

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

func (w *compactWorld) restartClean() {
	w.t.Helper()
	require.NoError(w.t, w.CloseClean(w.t.Context()))
	w.log = w.reopen(vfs.CrashKeep, 1, Clean, w.cfg)[0]
}

// requireOnly commits the log, and checks that a read_committed consumer reaches its end and is left with one key.
func (w *compactWorld) requireOnly(key, value string) {
	w.t.Helper()
	w.log.SetHighWatermark(w.log.EndOffset())
	require.Equal(w.t, w.log.EndOffset(), w.log.LastStableOffset())
	require.Equal(w.t, map[string]string{key: value}, readCompacted(w.t, w.log))
}

// replica returns a new log that has replicated this one.
func (w *compactWorld) replica() *compactWorld {
	r := newCompactWorld(w.t, 1)
	require.NoError(w.t, r.log.Reset(w.log.Start()))
	require.NoError(w.t, r.log.Inherit(w.log.Compacted()))
	require.NoError(w.t, w.log.Replay(w.log.EndOffset(), func(_ *record.Header, b []byte) error {
		_, err := r.log.AppendReplica(b, 1)
		return err
	}))
	return r
}

// A producer snapshot does not record which markers are uncommitted (the rule is from KAFKA-5121).
func TestUncommittedMarkerHoldsLastStableOffsetAfterReload(t *testing.T) {
	for name, reload := range map[string]func(w *compactWorld){
		"clean restart": (*compactWorld).restartClean,
		"truncation":    func(w *compactWorld) { require.NoError(w.t, w.log.Truncate(w.log.EndOffset()-1)) },
		"crash": func(w *compactWorld) {
			_, err := w.log.Flush()
			require.NoError(w.t, err)
			require.NoError(w.t, w.Checkpoint())
			w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactWorld(t, 1)
			w.set("k", "old")
			first := w.txn(7, "k", "new")
			w.seal()
			marker := w.ends(7, true)
			w.log.SetHighWatermark(marker)
			w.seal()
			w.set("k", "new")
			reload(w)
			require.Equal(t, marker, w.log.HighWatermark())
			require.Equal(t, first, w.log.LastStableOffset())
			w.requireOnly("k", "new")
		})
	}
}

// noIndexSpaceFS cannot append to a transaction index.
type noIndexSpaceFS struct{ vfs.FS }

func (f noIndexSpaceFS) OpenReadWrite(name string) (vfs.File, error) {
	if strings.HasSuffix(name, txnSuffix) {
		return nil, syscall.ENOSPC
	}
	return f.FS.OpenReadWrite(name)
}

func TestFullDiskLosesNoAbortedTransaction(t *testing.T) {
	for name, then := range map[string]func(w *compactWorld){
		"roll":          (*compactWorld).seal,
		"clean restart": (*compactWorld).restartClean,
		"truncation":    func(w *compactWorld) { require.NoError(w.t, w.log.Truncate(w.log.EndOffset()-1)) },
	} {
		for earlier := range 2 {
			t.Run(fmt.Sprintf("%s, %d earlier entries", name, earlier), func(t *testing.T) {
				w := newCompactWorld(t, 1)
				w.set("k", "committed")
				for range earlier {
					w.txn(7, "k", "aborted")
					w.ends(7, false)
				}
				w.txn(7, "k", "aborted")
				fsys := w.Dir.fs
				w.Dir.fs = noIndexSpaceFS{fsys}
				_, markerErr := w.log.AppendTxnMarker(record.EndMarker{ProducerID: 7}, 1, false, 0)
				w.Dir.fs = fsys
				_, err := w.log.AppendMarker(1)
				require.NoError(t, err)
				_, err = w.log.Flush()
				require.NoError(t, err)
				then(w)
				w.requireOnly("k", "committed")
				require.NoError(t, markerErr, "the marker is in the log, so its writer must apply it")
			})
		}
	}
}

func TestIndexDamagedWhileOpenIsNotUsed(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("k", "committed")
	w.txn(7, "k", "aborted")
	w.log.SetHighWatermark(w.ends(7, false) + 1)
	w.seal()
	for range 2 { // sealed by this process, then loaded
		require.NoError(t, replaceFile(w.mem, segmentPath(w.log.path, 0, txnSuffix), nil, true))
		_, err := w.log.Aborted(0, 3)
		require.ErrorIs(t, err, record.ErrDamagedRange)
		cleaned, err := w.log.Clean(w.now, free)
		require.NoError(t, err)
		require.Zero(t, cleaned)
		_, err = w.log.RebuildState()
		require.NoError(t, err)
		w.requireOnly("k", "committed")
		w.restartClean()
		w.requireOnly("k", "committed")
	}
}

// A crash during a truncation can leave the index of a removed segment.
func TestNewSegmentDoesNotInheritLeftoverIndex(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.txn(7, "k", "committed")
	require.NoError(t, w.log.replaceTxnIndex(segmentPath(w.log.path, 1, ""), []AbortedTxn{{7, 0, 1, 2}}))
	w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
	w.seal()
	w.ends(7, true)
	w.restartClean()
	w.requireOnly("k", "committed")
}

// Each case is the scenario of a public bug report, and must leave k=committed.
func TestTransactionBugsOfOtherBrokers(t *testing.T) {
	for name, scenario := range map[string]func(t *testing.T, w *compactWorld){
		"KAFKA-8351 transaction spans cleaned segments": func(_ *testing.T, w *compactWorld) {
			for range 20 {
				w.txn(7, "k", "committed")
			}
			w.seal()
			w.ends(7, true)
		},
		"KAFKA-13727 pass ends between records and marker": func(_ *testing.T, w *compactWorld) {
			w.txn(7, "a", "aborted")
			w.seal()
			w.txn(8, "k", "committed")
			w.txn(7, "k", "aborted")
			w.ends(7, false)
			w.seal()
			w.clean()
			w.ends(8, true)
		},
		"Redpanda 15672 two aborts after a one-batch segment": func(_ *testing.T, w *compactWorld) {
			w.set("k", "committed")
			w.seal()
			w.txn(7, "a", "aborted")
			w.seal()
			w.ends(7, false)
			w.txn(7, "b", "aborted")
			w.ends(7, false)
		},
		"Redpanda 7143 compaction right after a restart": func(_ *testing.T, w *compactWorld) {
			w.set("k", "committed")
			w.txn(7, "k", "aborted")
			w.seal()
			w.restartClean()
			w.clean()
			w.ends(7, false)
		},
		"Redpanda 7081 commit after a compacted abort": func(_ *testing.T, w *compactWorld) {
			w.txn(7, "a", "aborted")
			w.ends(7, false)
			w.seal()
			w.clean()
			w.txn(7, "k", "committed")
			w.ends(7, true)
		},
		"KAFKA-12153 truncation removes the first unstable offset": func(t *testing.T, w *compactWorld) {
			w.txn(7, "a", "truncated")
			require.NoError(t, w.log.Reset(10, 1))
			w.set("k", "committed")
			first := w.txn(8, "b", "truncated")
			w.seal()
			require.NoError(t, w.log.Truncate(first))
		},
		"KAFKA-5435 truncation removes a marker and the snapshot": func(t *testing.T, w *compactWorld) {
			w.txn(7, "k", "committed")
			marker := w.ends(7, false)
			w.seal()
			require.NoError(t, w.log.Truncate(marker))
			w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
			require.Len(t, w.log.OpenTxns(), 1)
			w.ends(7, true)
		},
		"KAFKA-7190 retention and producer expiry pass an open transaction": func(t *testing.T, w *compactWorld) {
			w.cfg.CleanupDelete, w.cfg.RetentionMS = true, time.Hour.Milliseconds()
			w.log.SetConfig(w.cfg)
			w.txn(7, "a", "aborted")
			w.seal()
			w.now = w.now.Add(30 * 24 * time.Hour)
			start := w.set("k", "committed")
			w.log.SetHighWatermark(start + 1)
			require.NoError(t, w.log.applyRetention(w.now))
			w.log.expireProducers(&w.cfg, w.now, w.now)
			w.restartClean()
			require.Equal(t, []int64{start, start}, []int64{w.log.StartOffset(), w.log.LastStableOffset()})
			w.txn(7, "k", "aborted")
			w.ends(7, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompactWorld(t, 1)
			scenario(t, w)
			w.seal()
			for range 4 { // until the markers are removed
				w.requireOnly("k", "committed")
				w.replica().requireOnly("k", "committed")
				w.now = w.now.Add(time.Minute)
				w.clean()
				w.restartClean()
			}
			w.requireOnly("k", "committed")
		})
	}
}

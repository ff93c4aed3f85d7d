package logstore

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// follower returns a new log that has replicated this one from its log start offset.
func (w importWorld) follower() importWorld {
	f := importWorld{newCompactWorld(w.t, 1)}
	f.cfg, f.now = w.cfg, w.now
	f.log.SetConfig(f.cfg)
	require.NoError(w.t, f.log.Reset(w.log.Start()))
	require.NoError(w.t, f.log.Inherit(w.log.Compacted()))
	for end := w.log.EndOffset(); f.log.EndOffset() < end; {
		info, err := w.log.ReadReplica(f.log.EndOffset(), 1000, end)
		require.NoError(w.t, err)
		var batches []byte
		for _, s := range info.Spans {
			b := make([]byte, s.Len)
			require.NoError(w.t, readFull(s.Src, b, s.Off))
			s.Release()
			batches = append(batches, b...)
		}
		_, err = f.log.AppendReplica(batches, 1)
		require.NoError(w.t, err)
	}
	f.log.SetHighWatermark(f.log.EndOffset())
	return f
}

func (w importWorld) crash() {
	w.log = w.reopen(vfs.CrashKeep, 1, ProcessCrash, w.cfg)[0]
	w.log.SetHighWatermark(w.log.EndOffset())
}

// Each case is the scenario of a public report about replication at exact offsets, and must leave k=committed: on the leader, on a new
// replica, after a crash and after compaction.
func TestImportBugsOfOtherBrokers(t *testing.T) {
	for name, scenario := range map[string]func(t *testing.T, w importWorld){
		"Redpanda 2316 gap of more than 2^31 offsets": func(_ *testing.T, w importWorld) {
			w.importRecord(7, "k", "aborted")
			w.importGap(math.MaxInt32)
			w.importGap(math.MaxInt32)
			w.importMarker(7, false)
			w.importRecord(-1, "k", "committed")
			w.importGap(math.MaxInt32)
		},
		"Redpanda 25913 filler with the largest offset delta": func(_ *testing.T, w importWorld) {
			w.importGap(math.MaxInt32 + 1)
			w.importRecord(-1, "k", "old")
			w.importGap(math.MaxInt32)
			w.importRecord(-1, "k", "committed")
		},
		"Redpanda 2338 gap of one offset": func(_ *testing.T, w importWorld) {
			w.importGap(1)
			w.importRecord(-1, "k", "committed")
			w.importGap(1)
		},
		"Redpanda 31357 batch ends after its last record": func(t *testing.T, w importWorld) {
			b := record.NewBatch(0, record.NewRecord{Key: []byte("k"), Value: []byte("old")})
			h, err := record.ParseHeader(b)
			require.NoError(t, err)
			h.LastOffsetDelta = 9
			w.imports(record.AppendBatch(nil, h, b[record.HeaderSize:]))
			require.EqualValues(t, 10, w.importRecord(-1, "k", "committed"))
		},
		"Redpanda 31659 local producer has an imported id, epoch and sequence": func(t *testing.T, w importWorld) {
			w.importRecord(7, "k", "old")
			w.importMarker(7, true)
			w.importRecord(7, "k", "aborted")
			w.promote()
			end := w.log.EndOffset()
			require.Equal(t, end, w.txn(7, "k", "committed"))
			w.ends(7, true)
		},
		"Redpanda 30785 log start inside a batch, below the resumed position": func(t *testing.T, w importWorld) {
			w.importGap(100)
			w.imports(record.NewBatch(0, record.NewRecord{Key: []byte("a"), Value: []byte("deleted")},
				record.NewRecord{Key: []byte("k"), Value: []byte("committed")}))
			w.importGap(100)
			w.restartClean()
			require.NoError(t, w.log.RaiseStart(101))
			w.crash()
			require.EqualValues(t, 101, w.log.StartOffset())
		},
		"Redpanda 30996 log start moves inside a gap, then to the log end": func(t *testing.T, w importWorld) {
			w.importRecord(-1, "a", "deleted")
			end := w.importGap(math.MaxInt32)
			require.NoError(t, w.log.RaiseStart(end/2))
			require.Equal(t, end, w.follower().log.EndOffset())
			require.NoError(t, w.log.RaiseStart(end))
			w.crash()
			require.Equal(t, end, w.importRecord(-1, "k", "committed"))
		},
		"Redpanda 29861 and KAFKA-16310 timestamp lookups between gaps": func(t *testing.T, w importWorld) {
			w.importGap(math.MaxInt32)
			at := w.importRecord(-1, "k", "committed")
			end := w.importGap(math.MaxInt32)
			found := func(offset, _ int64, _ int32, _ bool, err error) int64 {
				require.NoError(t, err)
				return offset
			}
			require.Equal(t, at, found(w.log.OffsetForTime(0, end)))
			require.Equal(t, at, found(w.log.MaxTime(end)))
			require.Equal(t, record.NoOffset, found(w.log.OffsetForTime(w.now.UnixMilli()+1, end)))
		},
		"Redpanda 30261 last stable offset after a restart": func(t *testing.T, w importWorld) {
			first := w.importRecord(7, "k", "committed")
			w.seal()
			w.log.SetHighWatermark(w.importMarker(7, true))
			w.restartClean()
			require.Equal(t, first, w.log.LastStableOffset(), "the marker is not committed")
		},
		"Redpanda docs 1429 retention counts from the source's timestamps": func(t *testing.T, w importWorld) {
			w.importGap(10)
			w.imports(record.NewBatch(0, record.NewRecord{Key: []byte("a"), Value: []byte("old"), Timestamp: w.now.AddDate(0, 0, -1).UnixMilli()}))
			w.seal()
			w.importRecord(-1, "k", "committed")
			w.cfg.CleanupDelete, w.cfg.RetentionMS = true, time.Hour.Milliseconds()
			w.promote()
			require.NoError(t, w.log.applyRetention(w.now))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newImportWorld(t)
			scenario(t, w)
			for range 2 {
				w.requireOnly("k", "committed")
				w.follower().requireOnly("k", "committed")
				w.crash()
				w.requireOnly("k", "committed")
				if w.log.view.Load().size > 0 {
					w.seal()
				}
				w.clean()
			}
			w.requireOnly("k", "committed")
			contiguous(t, w.log)
		})
	}
}

func TestRecordsAfterAnImportedGapAreCountedExactly(t *testing.T) {
	w := newImportWorld(t)
	w.importGap(math.MaxInt32 + 1)
	w.promote()
	w.set("k", "v")
	info, err := w.log.ReadVisible(0, 1000, w.log.EndOffset(), true)
	require.NoError(t, err)
	defer info.Spans[0].Release()
	require.EqualValues(t, 1, w.log.RecordsInRead(0, info))
}

// importStep imports a gap, a record or the end of a transaction, with the producer ids that compactWorld.step uses.
func (w importWorld) importStep() {
	producer := []int64{-1, 2, 3}[w.r.IntN(3)]
	switch n := w.r.IntN(12); {
	case n == 0:
		w.importGap([]int64{1, 7, math.MaxInt32}[w.r.IntN(3)])
	case n < 4 && producer > 0:
		commit := w.r.IntN(2) == 0
		if w.importMarker(producer, commit); commit {
			w.wrote = append(w.wrote, w.open[producer]...)
			slices.SortFunc(w.wrote, func(a, b written) int { return int(a.offset - b.offset) })
		}
		delete(w.open, producer)
	default:
		x := written{key: fmt.Sprint("k", w.r.IntN(6)), value: fmt.Sprint("v", w.log.EndOffset())}
		if w.r.IntN(4) == 0 {
			x.value = ""
		}
		if x.offset = w.importRecord(producer, x.key, x.value); producer > 0 {
			w.open[producer] = append(w.open[producer], x)
		} else {
			w.wrote = append(w.wrote, x)
		}
	}
}

// Compaction and crashes happen before and after promotion, and local producers use the ids of imported ones.
func TestCompactionOfAnImportedLog(t *testing.T) {
	skipIfShort(t)
	for seed := range uint64(12) {
		w := newImportWorld(t)
		w.r = rand.New(rand.NewPCG(seed, 4))
		for i := range 150 {
			switch {
			case i < 100:
				w.importStep()
			case i == 100:
				w.promote()
				clear(w.open)
			default:
				w.step()
			}
			if w.r.IntN(10) > 0 {
				continue
			}
			if w.r.IntN(3) == 0 {
				w.crash()
			}
			w.clean()
			want := newest(w.wrote, w.log.LastStableOffset())
			require.Equal(t, want, readCompacted(t, w.log), "seed %d, step %d", seed, i)
			require.Equal(t, want, readCompacted(t, w.follower().log), "a new replica; seed %d, step %d", seed, i)
			require.Len(t, w.log.OpenTxns(), len(w.open), "seed %d, step %d", seed, i)
		}
	}
}

package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// set appends a record of a key; an empty value is a tombstone.
func (w *compactWorld) set(key, value string) int64 {
	w.t.Helper()
	r := record.NewRecord{Key: []byte(key), Value: []byte(value), Timestamp: w.now.UnixMilli()}
	if value == "" {
		r.Value = nil
	}
	at := w.append(record.NewBatch(0, r))
	w.wrote = append(w.wrote, written{at, key, value})
	return at
}

// txn appends a record of a transaction.
func (w *compactWorld) txn(pid int64, key, value string) int64 {
	w.t.Helper()
	records := []record.NewRecord{{Key: []byte(key), Value: []byte(value), Timestamp: w.now.UnixMilli()}}
	h := record.NewHeader(0, records)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = pid, 0, w.seq[pid]
	h.Attributes |= record.AttrTransactional
	w.seq[pid]++
	return w.append(record.AppendBatch(nil, h, record.AppendRecord(nil, &records[0], 0, h.BaseTimestamp)))
}

func (w *compactWorld) ends(pid int64, commit bool) int64 {
	w.t.Helper()
	return w.append(record.NewEndMarker(record.EndMarker{ProducerID: pid, Commit: commit, Timestamp: w.now.UnixMilli()}))
}

// seal makes everything so far part of sealed segments.
func (w *compactWorld) seal() {
	w.t.Helper()
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	if err := w.log.roll(w.log.view.Load().end); err != nil {
		w.t.Fatal(err)
	}
}

func free(int) error { return nil }

func TestDeletedSegmentsLeaveNothingToCompact(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "1")
	w.set("a", "")
	w.seal()
	w.set("b", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	w.log.SetSafePoint(w.log.Compacted().Cleaned)
	if err := w.log.RaiseStart(2); err != nil { // by retention, or by DeleteRecords
		t.Fatal(err)
	}
	w.log.SetSafePoint(w.log.Compacted().Cleaned)
	for range 3 {
		w.now = w.now.Add(time.Hour)
		if l := w.CleanNext(nil, free); l != nil {
			t.Fatalf("a pass is due without a sealed segment: %+v", *l.state.Load())
		}
	}
}

func TestPassDecidesByWhatItsViewKnows(t *testing.T) {
	w := newCompactWorld(t, 1)
	first := w.txn(2, "a", "aborted")
	w.seal()
	w.set("b", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	v := w.log.view.Load()
	w.ends(2, false) // in the same moment
	w.log.SetHighWatermark(w.log.EndOffset())
	if end := w.log.cleanable(v, w.log.HighWatermark(), &w.cfg, w.now); end > first {
		t.Fatalf("a pass would go to %d, and not know that the transaction at %d was aborted", end, first)
	}
}

// TestInterruptedEmptyingIsFinished: the newer value is cut away, and compaction has removed the older one. What is left of the log must
// not pass for a part of the leader's.
func TestInterruptedEmptyingIsFinished(t *testing.T) {
	w := newCompactWorld(t, 1)
	hook := &hookFS{FS: w.mem, before: func() {}}
	if err := w.Dir.Close(); err != nil {
		t.Fatal(err)
	}
	w.fs = hook
	w.log = w.reopenLog()
	for i := range 4 {
		w.set("a", "old")
		w.set(fmt.Sprint("b", i), strings.Repeat("x", 400))
		w.seal()
	}
	cut := w.log.EndOffset()
	w.set("a", "new")
	w.seal()
	w.set("c", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	before := w.log.EndOffset()
	var crashed []*vfs.Mem
	var classes []RestartClass
	hook.before = func() {
		for _, mode := range []vfs.CrashMode{vfs.CrashKeep, vfs.CrashLose, vfs.CrashTear} {
			crashed = append(crashed, w.mem.Crash(mode, uint64(len(crashed))))
			classes = append(classes, map[bool]RestartClass{true: ProcessCrash, false: LossyPower}[mode == vfs.CrashKeep])
		}
	}
	if err := w.log.SetLoss(2, 0); err != nil {
		t.Fatal(err)
	}
	if err := w.log.Truncate(cut); err != nil {
		t.Fatal(err)
	}
	hook.before = func() {}
	if w.log.EndOffset() != 0 {
		t.Fatalf("ends at %d", w.log.EndOffset())
	}
	for i, mem := range crashed {
		again := &testDir{t: t, now: w.now, mem: mem}
		again.open()
		l := again.openAll(classes[i], w.cfg)[0]
		if end := l.EndOffset(); end != 0 && end != before {
			t.Errorf("crash %d of %d (%s): the log ends at %d without the older value, %+v", i, len(crashed), classes[i], end, l.Compacted())
		}
	}
}

func TestReadersOfCommittedDataGoOnDuringASwap(t *testing.T) {
	w := newCompactWorld(t, 1)
	hook := &hookFS{FS: w.mem, before: func() {}}
	if err := w.Dir.Close(); err != nil {
		t.Fatal(err)
	}
	w.fs = hook
	w.log = w.reopenLog()
	for i := range int64(3) { // every segment has an aborted transaction
		w.txn(i, "a", "aborted")
		w.ends(i, false)
		w.set("b", fmt.Sprint(i))
		w.seal()
	}
	w.set("c", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	w.cfg.SegmentBytes = 1 << 20 // all become one
	w.log.SetConfig(w.cfg)
	want, reads := newest(w.wrote, w.log.EndOffset()), 0
	hook.before = func() {
		if !w.log.mu.TryLock() {
			return // a reader would wait for the end of the swap
		}
		w.log.mu.Unlock()
		if reads++; !maps.Equal(readCompacted(t, w.log), want) {
			t.Fatal("a consumer sees something else")
		}
	}
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	if hook.before = func() {}; reads == 0 || w.log.Segments() != 2 {
		t.Fatalf("%d reads, %d segments", reads, w.log.Segments())
	}
}

// TestFullDiskHoldsUpCompactionOnly fails each call of a pass in turn for lack of room.
func TestFullDiskHoldsUpCompactionOnly(t *testing.T) {
	calls := map[vfs.Op]string{vfs.OpCreate: "", vfs.OpWrite: "", vfs.OpRename: "*" + tmpSuffix, vfs.OpSync: "", vfs.OpSyncDir: ""}
	for op, path := range calls {
		for skip, done := 0, false; !done; skip++ {
			w := newCompactWorld(t, 1)
			fault := vfs.NewFault(w.mem, vfs.FaultOptions{})
			if err := w.Dir.Close(); err != nil {
				t.Fatal(err)
			}
			w.fs = fault
			w.log = w.reopenLog()
			for i := range int64(3) {
				w.set("a", fmt.Sprint(i))
				w.txn(i, "a", "aborted")
				w.ends(i, false)
				w.seal()
			}
			w.set("b", "1")
			w.log.SetHighWatermark(w.log.EndOffset())
			if _, err := w.log.Flush(); err != nil {
				t.Fatal(err)
			}
			if err := fault.SetRules(vfs.Rule{Op: op, Path: path, Skip: skip, Error: "ENOSPC", Short: 10}); err != nil {
				t.Fatal(err)
			}
			_, err := w.log.Clean(w.now, free)
			if done = err == nil; !done && (op == vfs.OpSync || op == vfs.OpSyncDir) {
				if !errors.Is(err, record.ErrDirOffline) {
					t.Errorf("%s %d: a failed fsync is not the end: %v", op, skip, err)
				}
				continue
			}
			if !done && !errors.Is(err, record.ErrDirFull) {
				t.Errorf("%s %d: %v", op, skip, err)
			}
			if err := fault.SetRules(); err != nil {
				t.Fatal(err)
			}
			if _, _, offline, _ := w.State(); offline {
				t.Errorf("%s %d: a full disk takes the directory offline: %v", op, skip, err)
				continue
			}
			want := newest(w.wrote, w.log.EndOffset())
			for range 2 {
				if got := readCompacted(t, w.log); !maps.Equal(got, want) {
					t.Fatalf("%s %d: %v, want %v", op, skip, got, want)
				}
				if _, err := w.log.Clean(w.now, free); err != nil {
					t.Fatalf("%s %d: the next pass: %v", op, skip, err)
				}
				contiguous(t, w.log)
			}
			w.mem = w.mem.Crash(vfs.CrashKeep, 1)
			w.fs = nil
			w.log = w.reopenLog()
			w.log.SetHighWatermark(w.log.EndOffset())
			if got := readCompacted(t, w.log); !maps.Equal(got, want) {
				t.Fatalf("%s %d: after a restart %v, want %v", op, skip, got, want)
			}
		}
	}
}

func TestRetentionDoesNotWaitForEmptiedSegments(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.CleanupDelete, w.cfg.RetentionMS, w.cfg.FileDeleteDelayMS = true, 7*24*3600*1000, 0
	w.log.SetConfig(w.cfg)
	w.set("a", strings.Repeat("x", 500))
	w.seal()
	w.set("b", strings.Repeat("x", 500))
	w.seal()
	w.now = w.now.Add(6 * 24 * time.Hour)
	w.set("a", "1")
	w.seal()
	w.set("c", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	w.now = w.now.Add(2 * 24 * time.Hour)
	w.Tick(w.now)
	if start := w.log.StartOffset(); start != 2 {
		t.Fatalf("the log starts at %d, records below 2 are older than retention.ms", start)
	}
}

func TestTombstoneStaysIfTheSafePointFallsDuringAPass(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "1")
	w.set("a", "")
	w.seal()
	w.set("b", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	for range 2 {
		w.log.SetSafePoint(w.log.Compacted().Cleaned)
		if _, err := w.log.Clean(w.now, free); err != nil {
			t.Fatal(err)
		}
	}
	w.now = w.now.Add(time.Hour) // it may go now
	if _, err := w.log.Clean(w.now, func(int) error {
		w.log.SetSafePoint(0) // another leader: a replica may have come back with an older disk
		return nil
	}); err != nil && !errors.Is(err, errLogChanged) {
		t.Fatal(err)
	}
	if gone := w.log.Compacted().Gone; gone != 0 {
		t.Fatalf("tombstones below %d are gone", gone)
	}
}

func TestMaxCompactionLagCountsFromTheFirstRecord(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.MinDirtyRatio, w.cfg.MaxCompactionLagMS = 1, 3600*1000
	w.log.SetConfig(w.cfg)
	if _, err := w.log.AppendMarker(1); err != nil { // it has no time
		t.Fatal(err)
	}
	w.set("a", "1")
	w.seal()
	w.set("a", "2")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, due := w.log.dirtyRatio(w.now.Add(time.Minute)); due {
		t.Fatal("due at once")
	}
	if _, due := w.log.dirtyRatio(w.now.Add(2 * time.Hour)); !due {
		t.Fatal("a record is older than max.compaction.lag.ms, and no pass is due")
	}
}

// TestDeletedTopicEndsItsCompactionQuietly: its directory goes while the pass writes there.
func TestDeletedTopicEndsItsCompactionQuietly(t *testing.T) {
	w := newCompactWorld(t, 1)
	hook := &hookFS{FS: w.mem, before: func() {}}
	if err := w.Dir.Close(); err != nil {
		t.Fatal(err)
	}
	w.fs = hook
	w.log = w.reopenLog()
	var said bytes.Buffer
	w.logger = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))
	w.set("a", "1")
	w.set("a", "2")
	w.seal()
	w.set("a", "3")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Flush(); err != nil {
		t.Fatal(err)
	}
	deleted := false
	hook.before = func() {
		if names, err := w.mem.ReadDir("data/t-0"); !deleted && err == nil && slices.ContainsFunc(names, func(e fs.DirEntry) bool {
			return strings.HasSuffix(e.Name(), cleanedSuffix)
		}) {
			deleted = true
			if err := w.Delete(w.log); err != nil {
				t.Error(err)
			}
		}
	}
	w.CleanNext(nil, free)
	if !deleted || said.Len() > 0 {
		t.Fatalf("deleted %v: %s", deleted, &said)
	}
}

// TestCompactionLeavesCapacityToOthers: the metadata's log may share the disk.
func TestCompactionLeavesCapacityToOthers(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "1")
	w.set("a", "2")
	w.seal()
	w.set("a", "3")
	w.log.SetHighWatermark(w.log.EndOffset())
	free0, total, err := w.mem.Usage("")
	if err != nil {
		t.Fatal(err)
	}
	w.mem.SetCapacity(total - free0 + fullMargin)
	if _, err := w.log.Clean(w.now, free); !errors.Is(err, record.ErrDirFull) {
		t.Fatalf("a pass takes the last bytes: %v", err)
	}
	w.mem.SetCapacity(total - free0 + 2*fullMargin)
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
}

// TestConsumerFindsDamageOfACompactedLog: a wrong length in the header of the batch that it reads.
func TestConsumerFindsDamageOfACompactedLog(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "1")
	w.seal()
	w.set("b", "1")
	size := w.log.view.Load().size
	at := w.set("b", "2")
	w.set("b", "3")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	f, err := w.mem.OpenReadWrite(w.log.view.Load().active().file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte{0x7f}, size+8); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the batch is fresh, so only the retry verifies it
		_, err = w.log.ReadVisible(at, 1<<20, w.log.EndOffset(), true)
		require.ErrorIs(t, err, record.ErrDamagedRange)
	}
	require.Equal(t, [][2]int64{{at, at + 1}}, rangeOffsets(w.log))
}

// TestTombstonesCanStayForever: delete.retention.ms may be the greatest number there is.
func TestTombstonesCanStayForever(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.DeleteRetentionMS = math.MaxInt64
	w.log.SetConfig(w.cfg)
	w.set("a", "1")
	w.set("a", "")
	w.seal()
	w.set("b", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	for range 3 {
		w.log.SetSafePoint(w.log.Compacted().Cleaned)
		w.now = w.now.Add(time.Hour)
		if _, err := w.log.Clean(w.now, free); err != nil {
			t.Fatal(err)
		}
	}
	if w.log.Compacted().Gone != 0 {
		t.Fatal("the tombstone is gone")
	}
	if w.CleanNext(nil, free) != nil {
		t.Fatal("another pass is due, and would be forever")
	}
	contiguous(t, w.log)
}

// TestNoSnapshotBringsATransactionBack: its marker is gone, and an older snapshot of the producers knows it as open.
func TestNoSnapshotBringsATransactionBack(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.txn(2, "a", strings.Repeat("x", 500))
	w.seal()
	w.ends(2, true)
	w.set("b", strings.Repeat("x", 500))
	w.seal()
	w.set("c", "1")
	for range 3 {
		w.log.SetHighWatermark(w.log.EndOffset())
		w.log.SetSafePoint(w.log.Compacted().Cleaned)
		w.now = w.now.Add(time.Hour)
		if _, err := w.log.Clean(w.now, free); err != nil {
			t.Fatal(err)
		}
	}
	if w.log.Compacted().Gone == 0 {
		t.Fatal("the marker is there")
	}
	if err := w.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	offsets, err := w.log.snapshots()
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range offsets {
		if o > 1 { // the last ones were not synced
			rewrite(t, w.mem, segmentPath("data/t-0", o, snapshotSuffix), nil)
		}
	}
	w.mem = w.mem.Crash(vfs.CrashKeep, 1)
	w.log = w.reopenLog()
	w.log.SetHighWatermark(w.log.EndOffset())
	if stable, end := w.log.LastStableOffset(), w.log.EndOffset(); stable != end {
		t.Fatalf("the last stable offset stays at %d of %d", stable, end)
	}
}

func TestPassEndsWhenItsTopicIsNoLongerCompacted(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.set("a", "1")
	w.set("a", "2")
	w.seal()
	w.set("a", "3")
	w.log.SetHighWatermark(w.log.EndOffset())
	size := w.log.Size()
	if w.CleanNext(nil, func(int) error {
		w.cfg.Compact = false
		w.log.SetConfig(w.cfg)
		return nil
	}) == nil {
		t.Fatal("no pass")
	}
	if w.log.Size() != size || w.log.Uncleanable() != "" {
		t.Fatalf("the pass went on: %d bytes of %d, %s", w.log.Size(), size, w.log.Uncleanable())
	}
}

// TestNothingStaysOfAProducerWhoseEpochEnded: its marker has a new epoch, in which the producer has no sequence yet.
func TestNothingStaysOfAProducerWhoseEpochEnded(t *testing.T) {
	w := newCompactWorld(t, 1)
	for range 3 {
		w.txn(2, "a", "1")
	}
	w.append(record.NewEndMarker(record.EndMarker{ProducerID: 2, ProducerEpoch: 1, Commit: true, Timestamp: w.now.UnixMilli()}))
	w.set("a", "2")
	w.seal()
	w.set("b", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	if err := w.log.Replay(math.MaxInt64, func(h *record.Header, _ []byte) error {
		if h.Count == 0 && h.HasProducer() {
			return fmt.Errorf("an emptied batch stays at %d", h.BaseOffset)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// TestCompactionBesideEverythingElse compacts a log again and again while others append, read, look for times, flush and delete.
func TestCompactionBesideEverythingElse(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := newCompactWorld(t, seed)
	w.handles.max = 3
	done := make(chan struct{})
	var wg sync.WaitGroup
	loop := func(step func(r *rand.Rand) error) {
		r := rand.New(rand.NewPCG(seed, w.r.Uint64()))
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if err := step(r); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	l, wall := w.log, w.now
	loop(func(*rand.Rand) error {
		l.SetSafePoint(l.Compacted().Cleaned)
		wall = wall.Add(400 * time.Millisecond)
		if _, err := l.Clean(wall, free); !errors.Is(err, errLogChanged) {
			return err
		}
		return nil // segments were deleted under the pass
	})
	for range 2 {
		loop(func(r *rand.Rand) error {
			at, end := l.StartOffset(), l.LastStableOffset()
			if end > at {
				at += r.Int64N(end - at)
			}
			info, err := l.ReadVisible(at, 300, end, true)
			for _, s := range info.Spans {
				b := make([]byte, s.Len)
				if err == nil {
					err = readFull(s.Src, b, s.Off)
				}
				s.Release()
			}
			if err == nil {
				_, err = l.Aborted(at, end)
			}
			if err == nil {
				_, _, _, _, err = l.OffsetForTime(w.openedAt.UnixMilli()+r.Int64N(1000), end)
			}
			if errors.Is(err, record.ErrOffsetOutOfRange) {
				return nil // deleted meanwhile
			}
			return err
		})
	}
	loop(func(*rand.Rand) error { _, err := l.Flush(); return err })
	loop(func(*rand.Rand) error { return w.Checkpoint() })
	for i := range 800 {
		w.step()
		l.SetHighWatermark(l.EndOffset())
		if i == 400 {
			if err := l.RaiseStart(l.LastStableOffset() / 2); err != nil {
				t.Error(err)
			}
		}
	}
	close(done)
	wg.Wait()
	contiguous(t, l)
	start := l.StartOffset()
	var left []written
	for _, x := range w.wrote {
		if x.offset >= start {
			left = append(left, x)
		}
	}
	if got, want := readCompacted(t, l), newest(left, l.LastStableOffset()); !maps.Equal(got, want) {
		t.Fatalf("a consumer sees %v, want %v", got, want)
	}
	if reason, damaged := l.Damaged(); damaged {
		t.Fatal(reason)
	}
}

// TestTombstonesDoNotWaitForMoreRecords: a few new ones wait to be compacted, too few for a pass.
func TestTombstonesDoNotWaitForMoreRecords(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.MinDirtyRatio = 0.5
	w.log.SetConfig(w.cfg)
	w.set("a", "1")
	w.set("a", "")
	for i := range 20 {
		w.set(fmt.Sprint("b", i), "1")
	}
	w.seal()
	w.set("c", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if w.CleanNext(nil, free) == nil {
		t.Fatal("no pass")
	}
	w.seal()
	w.set("d", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	w.log.SetSafePoint(w.log.Compacted().Cleaned)
	if w.CleanNext(nil, free) != nil {
		t.Fatal("a pass for a tombstone alone, although there may soon be another reason")
	}
	for range 3 {
		w.now = w.now.Add(2 * time.Second)
		w.CleanNext(nil, free)
	}
	if w.log.Compacted().Gone == 0 {
		t.Fatal("the tombstone stays")
	}
}

// TestTombstonesBehindThePassAreNotForgotten: after a restart the high watermark comes back later than the log, and a pass may cover less
// than one before.
func TestTombstonesBehindThePassAreNotForgotten(t *testing.T) {
	w := newCompactWorld(t, 1)
	for _, name := range []string{"a", "b"} {
		key := strings.Repeat(name, int(w.cfg.SegmentBytes)/2) // so that each tombstone is in a segment of its own
		w.set(key, "1")
		w.set(key, "")
	}
	w.seal()
	w.set("c", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	for range 2 { // the second pass sets the time from which they may go
		w.CleanNext(nil, free)
		w.log.SetSafePoint(w.log.Compacted().Cleaned)
	}
	w.mem = w.mem.Crash(vfs.CrashKeep, 1)
	w.log = w.reopenLog()
	w.cfg.MaxCompactionLagMS = (24 * time.Hour).Milliseconds() // or the first tombstone would stay as the last committed record
	w.log.SetConfig(w.cfg)
	w.log.SetSafePoint(w.log.Compacted().Cleaned)
	w.log.SetHighWatermark(w.log.view.Load().segs[0].end)
	w.now = w.now.Add(time.Hour)
	if w.CleanNext(nil, free); w.log.Compacted().Gone != 2 {
		t.Fatalf("only the first tombstone should be gone: %+v", w.log.Compacted())
	}
	w.log.SetHighWatermark(w.log.EndOffset())
	for range 5 {
		w.now = w.now.Add(time.Hour)
		w.CleanNext(nil, free)
	}
	if gone := w.log.Compacted().Gone; gone != 4 {
		t.Fatalf("tombstones are gone below %d, not 4", gone)
	}
}

// TestConsumersOfScatteredRecordsTakeLittleMemory: what compaction left lies in many pieces, and a consumer asks for as much as it can.
func TestConsumersOfScatteredRecordsTakeLittleMemory(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.cfg.SegmentBytes = 16 << 20
	w.log.SetConfig(w.cfg)
	for i := range 3000 {
		w.set("a", strings.Repeat("x", 100))
		w.set(fmt.Sprint("b", i), strings.Repeat("x", 1000))
	}
	w.seal()
	w.set("a", "1")
	w.log.SetHighWatermark(w.log.EndOffset())
	if _, err := w.log.Clean(w.now, free); err != nil {
		t.Fatal(err)
	}
	for at, reads := int64(0), 0; at < 6000; reads++ {
		info, err := w.log.ReadVisible(at, math.MaxInt32, w.log.EndOffset(), true)
		if err != nil {
			t.Fatal(err)
		}
		var last record.Header
		for _, s := range info.Spans {
			if _, file := s.Src.(vfs.File); !file && s.Len > copyMax {
				t.Fatalf("%d bytes are copied", s.Len)
			}
			sc := record.Scan(s.Src, s.Off, s.Off+s.Len)
			for sc.Next() {
				last = sc.Header
			}
			if sc.Err() != nil {
				t.Fatal(sc.Err())
			}
			s.Release()
		}
		if at = last.EndOffset(); reads > 10 {
			t.Fatalf("%d reads to %d", reads, at)
		}
	}
}

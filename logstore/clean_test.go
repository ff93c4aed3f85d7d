package logstore

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// written is what a test has appended to a log: every record that readers of committed data may see, in order.
type written struct {
	offset     int64
	key, value string // value "": a tombstone
}

// newest is the last value of each key.
func newest(l []written, below int64) map[string]string {
	m := map[string]string{}
	for _, w := range l {
		if w.offset >= below {
			break
		}
		if m[w.key] = w.value; w.value == "" {
			delete(m, w.key)
		}
	}
	return m
}

// compactWorld appends keyed records of several producers, some in transactions.
type compactWorld struct {
	*testDir
	log   *Log
	r     *rand.Rand
	wrote []written
	seq   map[int64]int32
	open  map[int64][]written
	cfg   LogConfig
}

func newCompactWorld(t testing.TB, seed uint64) *compactWorld {
	w := &compactWorld{testDir: newTestDir(t), r: rand.New(rand.NewPCG(seed, 3)), seq: map[int64]int32{}, open: map[int64][]written{}}
	w.cfg = testConfig()
	w.cfg.Compact, w.cfg.CleanupDelete, w.cfg.DeleteRetentionMS, w.cfg.SegmentBytes = true, false, 1000, 600
	w.log = w.create(0, w.cfg)
	return w
}

func (w *compactWorld) append(b []byte) int64 {
	w.t.Helper()
	h, err := record.ParseHeader(b)
	if err != nil {
		w.t.Fatal(err)
	}
	info, err := w.log.Append(b, &h, 1, false)
	if err != nil {
		w.t.Fatal(err)
	}
	return info.Base
}

// step appends a batch: plain, of an idempotent producer (1), or in a transaction (2 and 3); or the end of a transaction.
func (w *compactWorld) step() {
	w.t.Helper()
	pid := int64(w.r.IntN(6)) - 2
	if pid >= 2 && len(w.open[pid]) > 0 && w.r.IntN(3) == 0 {
		commit := w.r.IntN(2) == 0
		w.append(record.NewEndMarker(record.EndMarker{ProducerID: pid, Commit: commit, Timestamp: w.now.UnixMilli()}))
		if commit {
			w.wrote = append(w.wrote, w.open[pid]...)
			slices.SortFunc(w.wrote, func(a, b written) int { return int(a.offset - b.offset) })
		}
		delete(w.open, pid)
		return
	}
	records := make([]record.NewRecord, 1+w.r.IntN(3))
	var said []written
	for i := range records {
		x := written{key: fmt.Sprint("k", w.r.IntN(6)), value: fmt.Sprint("v", len(w.wrote), i)}
		records[i] = record.NewRecord{Key: []byte(x.key), Value: []byte(x.value), Timestamp: w.now.UnixMilli()}
		if w.r.IntN(4) == 0 {
			x.value, records[i].Value = "", nil
		}
		said = append(said, x)
	}
	h := record.NewHeader(0, records)
	h.Attributes = int16(w.r.IntN(5))
	if pid > 0 {
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = pid, 0, w.seq[pid]
		w.seq[pid] += int32(len(records))
		if pid >= 2 {
			h.Attributes |= record.AttrTransactional
		}
	}
	var body []byte
	for i := range records {
		body = record.AppendRecord(body, &records[i], int32(i), h.BaseTimestamp)
	}
	packed, err := record.Compress(nil, h.Codec(), body)
	if err != nil {
		w.t.Fatal(err)
	}
	base := w.append(record.AppendBatch(nil, h, packed))
	for i := range said {
		said[i].offset = base + int64(i)
	}
	if pid >= 2 {
		w.open[pid] = append(w.open[pid], said...)
	} else {
		w.wrote = append(w.wrote, said...)
	}
}

// clean commits everything, lets time go by and runs a pass.
func (w *compactWorld) clean() {
	w.t.Helper()
	w.log.SetHighWatermark(w.log.EndOffset())
	w.log.SetSafePoint(w.log.Compacted().Cleaned)
	w.now = w.now.Add(time.Duration(w.r.IntN(2000)) * time.Millisecond)
	if _, err := w.log.Clean(w.now, func(int) error { return nil }); err != nil {
		w.t.Fatal(err)
	}
}

// readCompacted returns what a consumer of committed data keeps after it has read everything up to the last stable offset, and checks
// that it gets there and never meets an empty batch.
func readCompacted(t testing.TB, l *Log) map[string]string {
	t.Helper()
	seen, aborted := map[string]string{}, map[int64]bool{}
	end := l.LastStableOffset()
	for at := l.StartOffset(); at < end; {
		info, err := l.ReadVisible(at, 200, end, true)
		if err != nil {
			t.Fatalf("read at %d of %d: %v", at, end, err)
		}
		txns, err := l.Aborted(at, end)
		if err != nil {
			t.Fatal(err)
		}
		from := at
		for _, s := range info.Spans {
			b := make([]byte, s.Len)
			if err := readFull(s.Src, b, s.Off); err != nil {
				t.Fatal(err)
			}
			s.Release()
			var r record.RecordReader
			for len(b) >= record.HeaderSize {
				h, err := record.ParseHeader(b)
				if err != nil {
					t.Fatal(err)
				}
				if h.Size() > int64(len(b)) {
					break
				}
				if err := record.Verify(&h, b); err != nil {
					t.Fatal(err)
				}
				if h.Count == 0 {
					t.Fatalf("a consumer got an empty batch, %d to %d of %d", h.BaseOffset, h.LastOffset(), end)
				}
				for _, x := range txns {
					if x.FirstOffset <= h.LastOffset() && x.LastOffset >= h.BaseOffset {
						aborted[x.ProducerID] = true
					}
				}
				if err := r.Reset(&h, b); err != nil {
					t.Fatal(err)
				}
				for !h.IsControl() && r.Next() {
					if r.Record.Offset < at || h.IsTransactional() && aborted[h.ProducerID] {
						continue
					}
					if seen[string(r.Record.Key)] = string(r.Record.Value); r.Record.Value == nil {
						delete(seen, string(r.Record.Key))
					}
				}
				if h.IsControl() {
					delete(aborted, h.ProducerID)
				}
				at = h.EndOffset()
				b = b[h.Size():]
			}
		}
		if at == from {
			t.Fatalf("no progress at %d of %d", at, end)
		}
	}
	return seen
}

// contiguous checks that a log has no hole, as recovery and followers need it.
func contiguous(t testing.TB, l *Log) {
	t.Helper()
	next := int64(-1)
	if err := l.Replay(math.MaxInt64, func(h *record.Header, _ []byte) error {
		if next >= 0 && h.BaseOffset != next {
			t.Fatalf("batch at %d after %d", h.BaseOffset, next)
		}
		next = h.EndOffset()
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if next >= 0 && next != l.EndOffset() {
		t.Fatalf("batches end at %d, the log at %d", next, l.EndOffset())
	}
}

func TestCompactionKeepsTheNewestValueOfEveryKey(t *testing.T) {
	skipIfShort(t)
	for seed := range slowSeeds(200) {
		w := newCompactWorld(t, seed)
		for range 150 {
			w.step()
			if w.r.IntN(12) == 0 {
				w.clean()
				if got, want := readCompacted(t, w.log), newest(w.wrote, w.log.LastStableOffset()); !maps.Equal(got, want) {
					t.Fatalf("seed %d: a consumer sees %v, want %v", seed, got, want)
				}
				contiguous(t, w.log)
			}
		}
		// In the end everything is decided, and nothing but the newest values may be left.
		for pid := range w.open {
			w.append(record.NewEndMarker(record.EndMarker{ProducerID: pid, Timestamp: w.now.UnixMilli()}))
		}
		w.append(record.NewBatch(0, record.NewRecord{Key: make([]byte, 600-61-30), Value: []byte("x")}))
		w.append(record.NewBatch(0, record.NewRecord{Key: []byte("end"), Value: []byte("x")}))
		for range 5 {
			w.now = w.now.Add(time.Second)
			w.clean()
		}
		seen := map[string]int{}
		if err := w.log.Replay(w.log.Compacted().Cleaned, func(h *record.Header, b []byte) error {
			var r record.RecordReader
			if err := r.Reset(h, b); err != nil {
				return err
			}
			for r.Next() {
				if seen[string(r.Record.Key)]++; seen[string(r.Record.Key)] > 1 || r.Record.Value == nil || h.IsControl() || h.IsTransactional() {
					return fmt.Errorf("seed %d: offset %d, key %q, value %q, attributes %x", seed, r.Record.Offset, r.Record.Key,
						r.Record.Value, h.Attributes)
				}
			}
			return r.Err()
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// hookFS calls before ahead of every change of a directory.
type hookFS struct {
	vfs.FS
	before func()
}

func (f *hookFS) Rename(from, to string) error { f.before(); return f.FS.Rename(from, to) }
func (f *hookFS) Remove(name string) error     { f.before(); return f.FS.Remove(name) }
func (f *hookFS) SyncDir(name string) error    { f.before(); return f.FS.SyncDir(name) }

func TestInterruptedCompactionLosesNothing(t *testing.T) {
	skipIfShort(t)
	for seed := range slowSeeds(10) {
		w := newCompactWorld(t, seed)
		hook := &hookFS{FS: w.mem, before: func() {}}
		if err := w.Dir.Close(); err != nil {
			t.Fatal(err)
		}
		w.fs = hook
		w.log = w.reopenLog()
		for range 60 {
			w.step()
		}
		for range 3 {
			w.log.SetHighWatermark(w.log.EndOffset())
			if _, err := w.log.Flush(); err != nil {
				t.Fatal(err)
			}
			want := newest(w.wrote, w.log.LastStableOffset())
			var crashed []*vfs.Mem
			var classes []RestartClass
			hook.before = func() {
				for _, mode := range []vfs.CrashMode{vfs.CrashKeep, vfs.CrashLose, vfs.CrashTear} {
					crashed = append(crashed, w.mem.Crash(mode, seed+uint64(len(crashed))))
					classes = append(classes, map[bool]RestartClass{true: ProcessCrash, false: LossyPower}[mode == vfs.CrashKeep])
				}
			}
			w.clean()
			hook.before = func() {}
			for i, mem := range crashed {
				again := &testDir{t: t, now: w.now, mem: mem}
				again.open()
				l := again.openAll(classes[i], w.cfg)[0]
				l.SetHighWatermark(l.EndOffset())
				contiguous(t, l)
				if got := readCompacted(t, l); !maps.Equal(got, want) {
					t.Fatalf("seed %d, crash %d: %v, want %v", seed, i, got, want)
				}
			}
			for range 20 {
				w.step()
			}
		}
	}
}

// reopenLog opens the directory again, as after the end of a process.
func (w *compactWorld) reopenLog() *Log {
	w.testDir.open()
	return w.openAll(ProcessCrash, w.cfg)[0]
}

// TestCompactedLogIsSearchedByTime compares with a look at every record, also after a restart.
func TestCompactedLogIsSearchedByTime(t *testing.T) {
	for seed := range uint64(20) {
		w := newCompactWorld(t, seed)
		began := w.now
		for range 120 {
			w.now = began.Add(time.Duration(w.r.IntN(1000)) * time.Millisecond) // as producers' clocks differ
			w.step()
		}
		w.now = began.Add(time.Hour)
		w.clean()
		w.clean()
		for _, l := range []*Log{w.log, w.reopen(vfs.CrashKeep, seed, ProcessCrash, w.cfg)[0]} {
			type found struct{ offset, time int64 }
			var all []found
			newest := found{-1, -1}
			if err := l.Replay(math.MaxInt64, func(h *record.Header, b []byte) error {
				var r record.RecordReader
				err := r.Reset(h, b)
				for err == nil && r.Next() {
					x := found{r.Record.Offset, r.Record.Timestamp}
					if all = append(all, x); x.time > newest.time {
						newest = x
					}
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
			for ms := int64(-1); ms < 1010; ms += 7 {
				ts := began.UnixMilli() + ms
				want := found{-1, -1}
				if i := slices.IndexFunc(all, func(x found) bool { return x.time >= ts }); i >= 0 {
					want = all[i]
				}
				offset, at, _, _, err := l.OffsetForTime(ts, l.EndOffset())
				if err != nil || offset != want.offset || at != want.time {
					t.Fatalf("seed %d: the first record from %d ms on is at %d (%d), want %+v: %v", seed, ms, offset, at, want, err)
				}
			}
			if offset, at, _, _, err := l.MaxTime(l.EndOffset()); err != nil || (found{offset, at}) != newest {
				t.Fatalf("seed %d: the newest record is at %d (%d), want %+v: %v", seed, offset, at, newest, err)
			}
		}
	}
}

func TestEmptyValueIsNoTombstone(t *testing.T) {
	w := newCompactWorld(t, 1)
	w.append(record.NewBatch(0, record.NewRecord{Key: []byte{}, Value: []byte{}, Timestamp: 1}))
	w.append(record.NewBatch(0, record.NewRecord{Value: []byte("x"), Timestamp: 1})) // written before the topic was compacted
	w.append(record.NewBatch(0, record.NewRecord{Key: []byte("k"), Value: make([]byte, 600-61-10), Timestamp: 1}))
	w.append(record.NewBatch(0, record.NewRecord{Key: []byte("l"), Value: []byte{}, Timestamp: 1}))
	for range 4 {
		w.now = w.now.Add(time.Hour)
		w.clean()
	}
	var left []int64
	if err := w.log.Replay(math.MaxInt64, func(h *record.Header, _ []byte) error {
		if h.Count > 0 {
			left = append(left, h.BaseOffset)
		}
		return nil
	}); err != nil || !slices.Equal(left, []int64{0, 2, 3}) {
		t.Fatalf("records at %v are left, %v", left, err)
	}
}

// TestCompactionGoesOnAfterCrashes ends the process or the power in the middle of one pass after another, and writes on each time.
func TestCompactionGoesOnAfterCrashes(t *testing.T) {
	skipIfShort(t)
	for seed := range slowSeeds(30) {
		w := newCompactWorld(t, seed)
		for range 25 {
			for range w.r.IntN(15) {
				w.step()
			}
			w.log.SetHighWatermark(w.log.EndOffset())
			if _, err := w.log.Flush(); err != nil {
				t.Fatal(err)
			}
			if err := w.Checkpoint(); err != nil {
				t.Fatal(err)
			}
			if err := w.Dir.Close(); err != nil {
				t.Fatal(err)
			}
			hook := &hookFS{FS: w.mem, before: func() {}}
			w.fs, w.log = hook, w.reopenLog()
			mode := vfs.CrashMode(w.r.IntN(3))
			var crashed *vfs.Mem
			left := w.r.IntN(60)
			hook.before = func() {
				if left--; left == 0 {
					crashed = w.mem.Crash(mode, w.r.Uint64())
				}
			}
			for range 1 + w.r.IntN(3) {
				w.clean()
			}
			if hook.before = func() {}; crashed == nil {
				crashed = w.mem.Crash(mode, w.r.Uint64())
			}
			w.mem, w.fs = crashed, nil
			w.testDir.open()
			w.log = w.openAll(map[bool]RestartClass{true: ProcessCrash, false: LossyPower}[mode == vfs.CrashKeep], w.cfg)[0]
			w.log.SetHighWatermark(w.log.EndOffset())
			stable := w.log.EndOffset()
			for _, open := range w.open {
				stable = min(stable, open[0].offset)
			}
			contiguous(t, w.log)
			if got, want := readCompacted(t, w.log), newest(w.wrote, stable); !maps.Equal(got, want) || w.log.LastStableOffset() != stable {
				t.Fatalf("seed %d: %v below %d, want %v below %d", seed, got, w.log.LastStableOffset(), want, stable)
			}
		}
	}
}

package logstore

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

var (
	walSeeds = flag.Uint64("wal-seeds", 4, "number of random histories for the write-ahead log")
	walFrom  = flag.Uint64("wal-from", 1, "seed of the first")
)

// crashPointFS calls a function before every call that changes the disk or makes it durable.
type crashPointFS struct {
	vfs.FS
	before func()
}

type crashPointFile struct {
	vfs.File
	before func()
}

func (c crashPointFS) wrap(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return crashPointFile{f, c.before}, nil
}

func (c crashPointFS) Create(name string) (vfs.File, error) {
	c.before()
	return c.wrap(c.FS.Create, name)
}
func (c crashPointFS) Open(name string) (vfs.File, error) { return c.wrap(c.FS.Open, name) }
func (c crashPointFS) OpenReadWrite(name string) (vfs.File, error) {
	return c.wrap(c.FS.OpenReadWrite, name)
}
func (c crashPointFS) OpenExisting(name string) (vfs.File, error) {
	return c.wrap(c.FS.OpenExisting, name)
}
func (c crashPointFS) Rename(from, to string) error { c.before(); return c.FS.Rename(from, to) }
func (c crashPointFS) Remove(name string) error     { c.before(); return c.FS.Remove(name) }
func (c crashPointFS) RemoveAll(name string) error  { c.before(); return c.FS.RemoveAll(name) }
func (c crashPointFS) SyncDir(name string) error    { c.before(); return c.FS.SyncDir(name) }

func (f crashPointFile) WriteAt(b []byte, off int64) (int, error) {
	f.before()
	return f.File.WriteAt(b, off)
}
func (f crashPointFile) Truncate(size int64) error { f.before(); return f.File.Truncate(size) }
func (f crashPointFile) Sync() error               { f.before(); return f.File.Sync() }

// expectedBatch is a batch of one record, or a transaction marker.
type expectedBatch struct {
	offset    int64
	epoch     int32
	key       string
	bytes     []byte
	inTxn     bool
	abort     bool
	marker    bool
	compacted bool // a completed pass has removed it
}

// expectedLog is what a crash may leave of a log: a prefix of batches that reaches the acknowledged offset.
type expectedLog struct {
	log          *Log
	id           record.PartitionID
	cfg          LogConfig
	batches      []expectedBatch
	start        int64 // the log starts no lower
	acknowledged int64
	epoch        int32
	changing     bool // it is being created or deleted, and may be missing
	pending      []PendingFlush
}

func (e *expectedLog) end() int64 {
	if n := len(e.batches); n > 0 {
		return e.batches[n-1].offset + 1
	}
	return e.start
}

func (e *expectedLog) cut(end int64) {
	e.batches = slices.DeleteFunc(e.batches, func(b expectedBatch) bool { return b.offset >= end })
}

// walHistory is a random life of a directory whose logs share a small WAL.
type walHistory struct {
	t      *testing.T
	rng    *rand.Rand
	mem    *vfs.Mem
	dir    *Dir
	boot   int
	now    time.Time
	logs   map[int32]*expectedLog
	steps  []string
	checks int
}

const compactedPartition = 0

func walConfig(partition int32) LogConfig {
	cfg := testConfig()
	cfg.Disk, cfg.SegmentBytes = true, 2500
	if partition == compactedPartition {
		cfg.Compact, cfg.CleanupDelete = true, false
	}
	return cfg
}

func walOptions(boot int, now func() time.Time) DirOptions {
	return DirOptions{NodeID: 1, BootID: fmt.Sprint("boot", boot), Now: now, RecordEnds: true, WAL: WALOptions{Bytes: 64 << 10, Always: true}}
}

func (h *walHistory) clock() time.Time { return h.now }

func (h *walHistory) ok(err error) {
	if err != nil {
		h.t.Helper()
		h.failf("%v", err)
	}
}

func (h *walHistory) failf(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s\nafter %q", fmt.Sprintf(format, args...), h.steps)
}

func (h *walHistory) powerLoss() vfs.CrashMode {
	return []vfs.CrashMode{vfs.CrashLose, vfs.CrashTear, vfs.CrashTear}[h.rng.IntN(3)]
}

// crashPoint checks what a crash would leave now. Sometimes the power also fails at every step of that recovery.
func (h *walHistory) crashPoint() {
	if h.t.Failed() {
		return
	}
	var check sync.WaitGroup // a failure ends only this goroutine, not the disk call in progress
	check.Go(h.checkCrash)
	check.Wait()
}

func (h *walHistory) checkCrash() {
	mode, boot, class := h.powerLoss(), h.boot+1, LossyPower
	if h.rng.IntN(4) == 0 {
		mode, boot, class = vfs.CrashKeep, h.boot, ProcessCrash
	}
	mem := h.mem.Crash(mode, h.rng.Uint64())
	var disk vfs.FS = mem
	if h.rng.IntN(150) == 0 {
		disk = crashPointFS{mem, func() { h.recoverAndCompare(mem.Crash(h.powerLoss(), h.rng.Uint64()), boot+1, LossyPower) }}
	}
	h.recoverAndCompare(disk, boot, class)
}

func (h *walHistory) recoverAndCompare(disk vfs.FS, boot int, class RestartClass) (*Dir, map[int32]*Log) {
	h.checks++
	dir, err := OpenDir(disk, "data", walOptions(boot, h.clock))
	h.ok(err)
	in, err := dir.Inspect(h.t.Context(), 1, nil)
	h.ok(err)
	if dir.Session().Older || dir.wal.earlier.unapplied {
		h.failf("a crash is taken for damage")
	}
	if in.Clean {
		class = Clean
	}
	for _, id := range in.MissingHosted { // a deleted replica; the loop at the end finds any other
		dir.Unhost(id)
	}
	opened := map[int32]*Log{}
	for _, f := range in.Logs {
		want := h.logs[f.ID.Partition]
		if want == nil || want.id != f.ID {
			h.failf("%s is back after its deletion", f.ID)
		}
		plan := f.PlanRecovery(class, true)
		if plan.Damaged {
			h.failf("%s is damaged after %s: %s", f.ID, class, plan.Reason)
		}
		l, err := f.Open(want.cfg, plan)
		h.ok(err)
		opened[f.ID.Partition] = l
		h.compare(l, want)
	}
	for partition, want := range h.logs {
		if opened[partition] == nil && !want.changing {
			h.failf("partition %d is missing", partition)
		}
	}
	return dir, opened
}

// storedBatches returns the batches with records by their offsets.
func (h *walHistory) storedBatches(l *Log) map[int64][]byte {
	stored := map[int64][]byte{}
	h.ok(l.Replay(l.EndOffset(), func(header *record.Header, batch []byte) error {
		if header.Count > 0 {
			stored[header.BaseOffset] = bytes.Clone(batch)
		}
		return nil
	}))
	return stored
}

func (h *walHistory) compare(l *Log, want *expectedLog) {
	start, end := l.StartOffset(), l.EndOffset()
	if start < want.start || end < want.acknowledged || end > max(start, want.end()) {
		h.failf("%s has %d to %d; want from %d to between %d and %d", l.id, start, end, want.start, want.acknowledged, want.end())
	}
	stored := h.storedBatches(l)
	var wantAborts, aborts []int64
	for i, b := range want.batches {
		if b.offset < start || b.offset >= end {
			continue
		}
		if got := l.EpochAt(b.offset); got != b.epoch {
			h.failf("%s has epoch %d at %d, want %d", l.id, got, b.offset, b.epoch)
		}
		replaces := func(newer expectedBatch) bool { return newer.key == b.key && newer.offset < end }
		superseded := want.cfg.Compact && slices.ContainsFunc(want.batches[i+1:], replaces)
		got, present := stored[b.offset]
		switch {
		case present && b.compacted:
			h.failf("%s has offset %d again, which compaction has removed", l.id, b.offset)
		case present && !bytes.Equal(got, b.bytes), !present && !superseded:
			h.failf("%s has another batch at %d, or none", l.id, b.offset)
		}
		if b.abort && i > 0 && want.batches[i-1].offset >= start {
			wantAborts = append(wantAborts, b.offset)
		}
	}
	txns, err := l.Aborted(start, end)
	h.ok(err)
	for _, txn := range txns {
		if txn.LastOffset > start {
			aborts = append(aborts, txn.LastOffset)
		}
	}
	if !slices.Equal(aborts, wantAborts) {
		h.failf("%s has aborted transactions at %v, want %v", l.id, aborts, wantAborts)
	}
}

func (h *walHistory) start(class RestartClass) {
	quiet := true
	disk := crashPointFS{h.mem, func() {
		if !quiet {
			h.crashPoint()
		}
	}}
	dir, opened := h.recoverAndCompare(disk, h.boot, class)
	h.dir = dir
	for partition, l := range opened {
		e := h.logs[partition]
		e.log, e.pending = l, nil
		e.cut(l.EndOffset())
		e.acknowledged = l.FlushedOffset()
	}
	h.ok(dir.Registered())
	quiet = false
	dir.AllowWAL()
	h.ok(dir.CheckpointWAL())
	h.ok(dir.CheckpointWAL())
}

func (h *walHistory) create(partition int32, topic record.TopicID) {
	e := &expectedLog{id: record.PartitionID{Topic: topic, Partition: partition}, cfg: walConfig(partition), changing: true, epoch: 1}
	h.logs[partition] = e
	var err error
	e.log, err = h.dir.Create("t", e.id, e.cfg)
	h.ok(err)
	e.changing = false
}

func (h *walHistory) append(e *expectedLog) {
	b := expectedBatch{offset: e.end(), epoch: e.epoch, key: fmt.Sprint("k", h.rng.IntN(3))}
	value := fmt.Appendf(make([]byte, h.rng.IntN(500)), "%d", h.rng.Uint64())
	records := []record.NewRecord{{Key: []byte(b.key), Value: value, Timestamp: h.now.UnixMilli()}}
	header := record.NewHeader(0, records)
	n := len(e.batches)
	switch {
	case n > 0 && e.batches[n-1].inTxn:
		b.marker, b.abort = true, h.rng.IntN(2) == 0
		b.bytes = record.NewEndMarker(record.EndMarker{ProducerID: b.offset - 1, Commit: !b.abort, Timestamp: h.now.UnixMilli()})
	case !e.cfg.Compact && h.rng.IntN(4) == 0:
		b.inTxn = true
		header.ProducerID, header.ProducerEpoch, header.BaseSequence = b.offset, 0, 0
		header.Attributes |= record.AttrTransactional
		fallthrough
	default:
		b.bytes = record.AppendBatch(nil, header, record.AppendRecord(nil, &records[0], 0, header.BaseTimestamp))
	}
	record.SetOffset(b.bytes, b.offset, b.epoch)
	e.batches = append(e.batches, b)
	_, err := e.log.AppendReplica(b.bytes, b.epoch)
	h.ok(err)
}

func (h *walHistory) beginFlush(e *expectedLog) {
	if pending, ok := e.log.BeginFlush(); ok {
		e.pending = append(e.pending, pending)
		return
	}
	_, err := e.log.Flush()
	h.ok(err)
	h.acknowledge(e)
}

func (h *walHistory) endFlushes(e *expectedLog) {
	for _, pending := range e.pending {
		pending.Wait()
		h.acknowledge(e)
	}
	e.pending = nil
}

func (h *walHistory) acknowledge(e *expectedLog) {
	if e.acknowledged = e.log.FlushedOffset(); e.acknowledged > e.end() {
		h.failf("%s is flushed to %d, but ends at %d", e.id, e.acknowledged, e.end())
	}
}

func (h *walHistory) truncate(e *expectedLog) {
	lowest := max(e.start, e.log.Compacted().Whole, e.end()-3)
	end := lowest + h.rng.Int64N(e.end()-lowest+1)
	e.acknowledged = min(e.acknowledged, end)
	h.ok(e.log.Truncate(end))
	e.cut(end)
	e.epoch++
}

func (h *walHistory) compact(e *expectedLog) {
	e.log.SetHighWatermark(e.end())
	_, err := e.log.Clean(h.now, func(int) error { return nil })
	h.ok(err)
	stored := h.storedBatches(e.log)
	for i, b := range e.batches {
		e.batches[i].compacted = stored[b.offset] == nil
	}
}

func (h *walHistory) step() {
	h.now = h.now.Add(time.Second)
	partitions := slices.Sorted(maps.Keys(h.logs))
	partition := partitions[h.rng.IntN(len(partitions))]
	e := h.logs[partition]
	actions := []struct {
		name   string
		weight int
		do     func()
	}{
		{"append", 10, func() { h.append(e) }},
		{"append and begin a flush", 20, func() { h.append(e); h.beginFlush(e) }},
		{"commit", 40, func() { h.append(e); h.beginFlush(e); h.endFlushes(e) }},
		{"end flushes", 8, func() { h.endFlushes(e) }},
		{"follow a new leader", 4, func() { e.epoch++ }},
		{"lead", 3, func() { e.epoch++; h.ok(e.log.BecomeLeader(e.epoch)) }},
		{"lead and resign", 2, func() { h.ok(e.log.BecomeLeader(e.epoch + 5)); h.ok(e.log.Truncate(e.end())) }},
		{"truncate", 6, func() { h.truncate(e) }},
		{"compact", 4, func() { h.compact(h.logs[compactedPartition]) }},
		{"delete records", 2, func() {
			start := e.start + h.rng.Int64N(e.end()-e.start+1)
			h.ok(e.log.RaiseStart(start))
			e.start = start
		}},
		{"reset", 1, func() {
			start := e.end() + h.rng.Int64N(2)
			h.ok(e.log.Reset(start, e.epoch))
			e.batches, e.start, e.acknowledged = nil, start, start
		}},
		{"recreate", 3, func() {
			e.changing = true
			h.ok(h.dir.Delete(e.log))
			delete(h.logs, partition)
			topic := e.id.Topic // the replica moves away and back, or the topic is a new one
			topic[0] += byte(h.rng.IntN(2))
			h.create(partition, topic)
		}},
		{"sync", 3, func() { h.ok(e.log.sync()) }},
		{"checkpoint", 4, func() { e.log.SetHighWatermark(e.log.FlushedOffset()); h.ok(h.dir.Checkpoint()) }},
		{"checkpoint the WAL", 3, func() { h.ok(h.dir.CheckpointWAL()) }},
		{"grow the WAL", 8, func() { h.ok(h.dir.provideWAL()) }},
		{"kill", 1, func() { h.mem = h.mem.Crash(vfs.CrashKeep, 0); h.start(ProcessCrash) }},
		{"power loss", 1, func() { h.mem = h.mem.Crash(h.powerLoss(), h.rng.Uint64()); h.boot++; h.start(LossyPower) }},
		{"stop", 1, func() {
			h.ok(h.dir.CloseClean(h.t.Context()))
			h.mem = h.mem.Crash(vfs.CrashLose, 0)
			h.boot++
			h.start(Clean)
		}},
	}
	total := 0
	for _, a := range actions {
		total += a.weight
	}
	choice := h.rng.IntN(total)
	for _, a := range actions {
		if choice -= a.weight; choice < 0 {
			h.steps = append(h.steps, fmt.Sprint(a.name, " ", partition))
			a.do()
			h.crashPoint()
			return
		}
	}
}

// Every disk call of a random history is a crash point, and so is every call of some of those recoveries. make wal-crashes runs more seeds.
func TestWAL_NoCrashLosesOrRevivesRecords(t *testing.T) {
	skipIfShort(t)
	for seed := *walFrom; seed < *walFrom+*walSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h := &walHistory{t: t, rng: rand.New(rand.NewPCG(seed, 70)), now: time.UnixMilli(1_700_000_000_000), logs: map[int32]*expectedLog{}}
			h.mem = vfs.NewMem(h.clock)
			h.start(LossyMedia)
			for partition := range int32(3) {
				h.create(partition, testTopic)
			}
			for range 120 {
				h.step()
				if t.Failed() {
					return
				}
			}
			require.Greater(t, h.checks, 500)
		})
	}
}

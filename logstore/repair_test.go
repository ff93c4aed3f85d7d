package logstore

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// editFile changes a file in place, behind the log's back.
func editFile(t testing.TB, fsys vfs.FS, name string, edit func(b []byte) []byte) {
	t.Helper()
	b, err := readFile(fsys, name, smallFileMax)
	require.NoError(t, err)
	b = edit(b)
	f, err := fsys.OpenExisting(name)
	require.NoError(t, err)
	_, err = f.WriteAt(b, 0)
	require.NoError(t, errors.Join(err, f.Truncate(int64(len(b))), f.Sync(), f.Close()))
}

// flipBatch changes the last byte of the batch that holds an offset.
func (d *testDir) flipBatch(l *Log, offset int64) {
	info, err := l.Read(offset, 1, l.EndOffset(), true)
	require.NoError(d.t, err)
	span, v := info.Spans[0], l.view.Load()
	span.Release()
	editFile(d.t, d.mem, v.segs[v.find(offset)].file, func(b []byte) []byte { b[span.Off+span.Len-1] ^= 1; return b })
}

func scrub(t testing.TB, l *Log) ScrubResult {
	t.Helper()
	result, err := l.Scrub(ScrubOptions{Throttle: free})
	require.NoError(t, err)
	return result
}

func rangeOffsets(l *Log) (offsets [][2]int64) {
	for _, d := range l.DamagedRanges() {
		offsets = append(offsets, [2]int64{d.From, d.End})
	}
	return offsets
}

// repairFront repairs the front of a range from donor.
func repairFront(t testing.TB, l, donor *Log, d DamagedRange, maxBytes int32) error {
	t.Helper()
	var batches []byte
	if from := max(d.From, l.StartOffset()); from < d.End {
		var err error
		batches, err = donor.Supply(BatchQuery{From: from, End: d.End, Epoch: l.EpochAt(from), MaxBytes: maxBytes})
		require.NoError(t, err)
	}
	_, err := l.Repair(d, batches, donor.Compacted())
	return err
}

// damagedPair is a log with transactions and several leader epochs, and a replica of it that gets damaged.
type damagedPair struct {
	*testDir
	rng        *rand.Rand
	log, donor *Log
	fault      *vfs.Fault
}

func newDamagedPair(t *testing.T, seed uint64) *damagedPair {
	p := &damagedPair{testDir: newTestDir(t), rng: rand.New(rand.NewPCG(seed, 0)), donor: newTestDir(t).create(0, testConfig())}
	var epoch int32
	var sequences [3]int32
	for range 40 {
		epoch += int32(p.rng.IntN(10) / 9)
		id := p.rng.IntN(len(sequences))
		b, h := batchOf(1+p.rng.IntN(3), 10+p.rng.IntN(60), p.now.UnixMilli()+p.rng.Int64N(100))
		if p.rng.IntN(4) == 0 {
			b = record.NewEndMarker(record.EndMarker{ProducerID: int64(id), Commit: p.rng.IntN(2) == 0, Timestamp: h.MaxTimestamp})
		} else {
			h.ProducerID, h.ProducerEpoch, h.BaseSequence = int64(id), 0, sequences[id]
			h.Attributes |= record.AttrTransactional
			sequences[id] += h.Count
			b = record.AppendBatch(nil, h, b[record.HeaderSize:])
		}
		h, err := record.ParseHeader(b)
		require.NoError(t, err)
		_, err = p.donor.Append(b, &h, epoch, false)
		require.NoError(t, err)
	}
	end := p.donor.EndOffset()
	p.restart(vfs.CrashKeep, ProcessCrash)
	p.log = p.create(0, testConfig())
	_, err := p.log.AppendReplica(readAll(t, p.donor, 0, end, 1<<20), epoch)
	require.NoError(t, err)
	p.donor.SetHighWatermark(end)
	p.log.SetHighWatermark(end)
	p.now = p.now.Add(freshFor)
	return p
}

func (p *damagedPair) restart(mode vfs.CrashMode, class RestartClass) {
	p.mem = p.mem.Crash(mode, p.rng.Uint64())
	p.fault = vfs.NewFault(p.mem, vfs.FaultOptions{})
	require.NoError(p.t, p.fault.SetRules(vfs.Rule{Path: "*.log", BadSectors: true}))
	p.fs = p.fault
	p.open()
	for _, l := range p.openAll(class, testConfig()) {
		p.log = l
	}
}

// damage applies a random fault to a segment file.
func (p *damagedPair) damage(name string, kinds int) {
	info, err := p.mem.Stat(name)
	if err != nil || info.Size() == 0 {
		return
	}
	at := p.rng.Int64N(info.Size())
	to := min(info.Size(), at+1+p.rng.Int64N(400))
	kind := p.rng.IntN(kinds)
	p.t.Logf("fault %d in %s from byte %d to %d", kind, name, at, to)
	switch kind {
	case 0:
		editFile(p.t, p.mem, name, func(b []byte) []byte { b[at] ^= 1 << p.rng.IntN(8); return b })
	case 1:
		editFile(p.t, p.mem, name, func(b []byte) []byte { clear(b[at:to]); return b })
	case 2:
		all := readAll(p.t, p.donor, 0, p.donor.EndOffset(), 1<<20)
		editFile(p.t, p.mem, name, func(b []byte) []byte { copy(b[at:to], all[p.rng.IntN(len(all)):]); return b })
	case 3:
		f, err := p.mem.OpenExisting(name)
		require.NoError(p.t, err)
		require.NoError(p.t, errors.Join(vfs.MarkBadSectors(f, at, to), f.Sync(), f.Close()))
	case 4:
		editFile(p.t, p.mem, name, func(b []byte) []byte { return b[:at] })
	case 5:
		require.NoError(p.t, errors.Join(p.mem.Remove(name), p.mem.SyncDir(p.log.path)))
	}
}

// compareReads requires that every read gives the donor's result, or else the error of a damaged range. It counts those.
func (p *damagedPair) compareReads() (failed int) {
	end := p.donor.EndOffset()
	require.Equal(p.t, end, p.log.EndOffset())
	compare := func(read func(l *Log) (any, error)) {
		got, err := read(p.log)
		if errors.Is(err, record.ErrDamagedRange) {
			failed++
			return
		}
		want, donorErr := read(p.donor)
		require.NoError(p.t, errors.Join(err, donorErr))
		require.Equal(p.t, want, got)
	}
	for offset := range end {
		compare(func(l *Log) (any, error) {
			info, err := l.Read(offset, 1, end, true)
			if err != nil {
				return nil, err
			}
			defer info.Spans[0].Release()
			b := make([]byte, info.Bytes)
			return b, readFull(info.Spans[0].Src, b, info.Spans[0].Off)
		})
		compare(func(l *Log) (any, error) {
			found, _, _, _, err := l.OffsetForTime(p.donor.dir.now().UnixMilli()+100-offset, end)
			return found, err
		})
	}
	compare(func(l *Log) (any, error) { return l.Aborted(0, end) })
	compare(func(l *Log) (any, error) { return l.Producers(), l.CheckProducerState() })
	return failed
}

func TestRandomDamageIsNeverReadAndIsRepairedExactly(t *testing.T) {
	skipIfShort(t)
	for seed := range slowSeeds(600) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			p := newDamagedPair(t, seed)
			const running, killed, stopped = 0, 1, 2
			state, segs := seed%3, p.log.view.Load().segs
			synced := state == stopped || p.rng.IntN(2) == 0
			if synced {
				_, err := p.log.Flush()
				require.NoError(t, errors.Join(err, p.Checkpoint()))
			}
			if state == stopped {
				require.NoError(t, p.CloseClean(context.Background()))
			}
			inActive := state != killed && p.rng.IntN(3) == 0 // a crash would lose the log end
			if inActive {
				p.damage(segs[len(segs)-1].file, 4)
			} else {
				for range 1 + p.rng.IntN(4) {
					p.damage(segs[p.rng.IntN(len(segs)-1)].file, 6)
				}
			}
			if state != running {
				p.restart(vfs.CrashKeep, map[uint64]RestartClass{killed: ProcessCrash, stopped: Clean}[state])
			}
			p.compareReads()
			for step := 0; scrub(t, p.log).Ranges > 0; step++ {
				require.Less(t, step, 200)
				p.repairStep(synced, inActive)
			}
			_, err := p.log.RebuildState()
			require.NoError(t, errors.Join(err, p.log.StoreDamage()))
			require.Empty(t, p.LogsToRepair())
			require.Zero(t, p.compareReads())
			p.restart(vfs.CrashKeep, ProcessCrash)
			require.Zero(t, p.compareReads())
			require.Equal(t, ScrubResult{}, scrub(t, p.log))
		})
	}
}

// repairStep repairs one piece. Sometimes the disk fails meanwhile, and the process or the power with it.
func (p *damagedPair) repairStep(synced, inActive bool) {
	require.NoError(p.t, p.log.StoreDamage())
	ranges := p.log.DamagedRanges()
	crashes := !inActive && p.rng.IntN(4) == 0
	if crashes {
		op := []vfs.Op{vfs.OpWrite, vfs.OpSync, vfs.OpRename, vfs.OpSyncDir}[p.rng.IntN(4)]
		require.NoError(p.t, p.fault.SetRules(vfs.Rule{Op: op, Skip: p.rng.IntN(3), Error: "EIO"}))
	}
	err := repairFront(p.t, p.log, p.donor, ranges[p.rng.IntN(len(ranges))], p.rng.Int32N(600))
	switch {
	case !crashes:
		require.NoError(p.t, err)
	case synced:
		p.restart(vfs.CrashTear, LossyPower)
	default:
		p.restart(vfs.CrashKeep, ProcessCrash)
	}
}

func TestBatchInsideAValueIsNotTakenForTheNextOne(t *testing.T) {
	for name, edit := range map[string]func(b []byte) []byte{
		"zeroed header": func(b []byte) []byte { clear(b[:record.HeaderSize]); return b },
		"torn write":    func(b []byte) []byte { return b[:len(b)-1] },
	} {
		d := newTestDir(t)
		l := d.create(0, testConfig())
		inner, _ := batchOf(1, 5, 0)
		record.SetOffset(inner, 1, 0)
		outer := record.NewBatch(0, record.NewRecord{Value: inner})
		record.SetOffset(outer, 0, 0)
		_, err := l.AppendReplica(outer, 0)
		require.NoError(t, err)
		editFile(t, d.mem, l.view.Load().active().file, edit)
		require.Zero(t, d.reopen(vfs.CrashKeep, 0, LossyMedia, testConfig())[0].EndOffset(), name)
		require.Empty(t, d.LogsWithSetAside(), "%s: nothing intact was cut", name)
	}
}

func TestBatchBetweenTwoDamagedHeadersIsFoundByTheLengthBeforeIt(t *testing.T) {
	const lengthPos, lengthEnd = 8, 12
	for damagedByte := range int64(record.HeaderSize) {
		d := newTestDir(t)
		cfg := testConfig()
		cfg.IndexIntervalBytes = 1 << 20 // no index entry ties a batch to its position
		l := d.create(0, cfg)
		appendN(t, l, 0, 4)
		between := readAll(t, l, 2, 4, 1<<20)
		batchSize := int64(len(between))
		editFile(t, d.mem, l.view.Load().active().file, func(b []byte) []byte {
			b[damagedByte] ^= 1
			b[2*batchSize+magicPos] ^= 1
			return b
		})
		d.now = d.now.Add(time.Minute)
		scrub(t, l)
		if lengthPos <= damagedByte && damagedByte < lengthEnd {
			require.Equal(t, [][2]int64{{0, 6}}, rangeOffsets(l), "byte %d: nothing tells the batch from the content of a value", damagedByte)
			continue
		}
		require.Equal(t, [][2]int64{{0, 2}, {4, 6}}, rangeOffsets(l), "byte %d", damagedByte)
		require.NoError(t, l.GiveUp(l.DamagedRanges()[0], 2))
		require.NoError(t, l.GiveUp(l.DamagedRanges()[0], 6))
		require.Equal(t, slices.Concat(record.NewFiller(0, 1, 0), between, record.NewFiller(4, 5, 0)), readAll(t, l, 0, 6, 1<<20))
	}
}

func TestRecoveryRejectsAnotherLogsBatchesOfAnotherEpoch(t *testing.T) {
	for _, class := range []RestartClass{Clean, ProcessCrash} {
		d, other := newTestDir(t), newTestDir(t).create(0, testConfig())
		l := d.create(0, testConfig())
		appendN(t, l, 2, 5)
		appendN(t, other, 0, 2)
		block := append(readAll(t, other, 0, 4, 1<<20), make([]byte, 30)...)
		want := [][2]int64{{0, 6}}
		if class == Clean {
			require.NoError(t, d.CloseClean(context.Background()))
			block = append(block, make([]byte, l.Size())...) // a damaged tail makes it scan
			want = [][2]int64{{0, 10}}
		}
		editFile(t, d.mem, segmentPath(l.path, 0, logSuffix), func(b []byte) []byte { copy(b, block); return b })
		l = d.reopen(vfs.CrashKeep, 0, class, testConfig())[0]
		require.Equal(t, want, rangeOffsets(l), class)
		require.Equal(t, epochs{{2, 0}}, *l.epochs.Load(), class)
	}
}

func TestEpochChecksumExposesAForeignBatchThatFitsExactly(t *testing.T) {
	for _, foreignEpoch := range []int32{0, 5} {
		d, other := newTestDir(t), newTestDir(t).create(0, testConfig())
		l := d.create(0, testConfig())
		appendN(t, l, 2, 5)
		appendN(t, other, foreignEpoch, 2)
		editFile(t, d.mem, segmentPath(l.path, 0, logSuffix), func(b []byte) []byte { copy(b, readAll(t, other, 0, 4, 1<<20)); return b })
		l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
		require.Equal(t, [][2]int64{{0, 4}}, rangeOffsets(l), foreignEpoch)
		require.Equal(t, epochs{{2, 0}}, *l.epochs.Load(), foreignEpoch)
	}
}

func TestGivingUpCostsOnlyTheDamagedBatch(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 0, 20)
	damaged, rest := readAll(t, l, 4, 6, 1<<20), readAll(t, l, 6, 40, 1<<20)
	damaged[len(damaged)-1] ^= 1
	d.flipBatch(l, 4)
	l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
	require.Equal(t, [][2]int64{{4, 6}}, rangeOffsets(l))
	require.ErrorIs(t, l.MayAppend(), record.ErrDamagedRange)

	require.NoError(t, l.GiveUp(l.DamagedRanges()[0], 6))
	rebuilt, err := l.RebuildState()
	require.NoError(t, errors.Join(err, l.MayAppend()))
	require.True(t, rebuilt)
	require.Equal(t, slices.Concat(record.NewFiller(4, 5, 0), rest), readAll(t, l, 4, 40, 1<<20))
	visible, err := l.ReadVisible(4, 1, 40, true)
	require.NoError(t, err)
	visible.Spans[0].Release()
	require.EqualValues(t, 8, visible.End)
	require.Zero(t, l.Compacted().Whole)

	require.NoError(t, l.ExpireSetAside())
	require.Equal(t, map[string][]byte{segmentName(4) + logSuffix: damaged}, d.segmentBytes(l.file(lostDir.name)))
	d.now = d.now.Add(time.Duration(testConfig().RetentionMS+1) * time.Millisecond)
	require.NoError(t, l.ExpireSetAside())
	require.Empty(t, d.LogsWithSetAside())
}

func TestTruncationIntoARangeKeepsTheOffsetsBelow(t *testing.T) {
	d, donor := newTestDir(t), newTestDir(t).create(0, testConfig())
	l := d.create(0, testConfig())
	appendN(t, l, 0, 5)
	appendN(t, donor, 0, 5)
	d.flipBatch(l, 2)
	d.flipBatch(l, 4)
	require.NoError(t, l.Truncate(4))
	l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
	require.Equal(t, [][2]int64{{2, 4}}, rangeOffsets(l))
	require.NoError(t, repairFront(t, l, donor, l.DamagedRanges()[0], 1<<20))
	require.Equal(t, readAll(t, donor, 0, 4, 1<<20), readAll(t, l, 0, l.EndOffset(), 1<<20))
}

func TestRepairsAroundTheLogStartOffset(t *testing.T) {
	for name, damage := range map[string]func(d *testDir, l *Log){
		"below it":        func(d *testDir, l *Log) { d.flipBatch(l, 0) },
		"across it":       func(d *testDir, l *Log) { d.flipBatch(l, 2); d.flipBatch(l, 4) },
		"missing segment": func(d *testDir, l *Log) { require.NoError(t, d.mem.Remove(segmentPath(l.path, 0, logSuffix))) },
	} {
		d, donor := newTestDir(t), newTestDir(t).create(0, testConfig())
		l := d.create(0, testConfig())
		appendN(t, l, 3, 12)
		appendN(t, donor, 3, 12)
		damage(d, l)
		require.NoError(t, errors.Join(l.RaiseStart(5), donor.RaiseStart(5)))
		l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
		require.NoError(t, repairFront(t, l, donor, l.DamagedRanges()[0], 1<<20), name)
		l = d.reopen(vfs.CrashKeep, 0, ProcessCrash, testConfig())[0]
		require.Zero(t, scrub(t, l).Ranges, name)
		require.Equal(t, readAll(t, donor, 5, 24, 1<<20), readAll(t, l, 5, 24, 1<<20), name)
	}
}

func TestRepairRejectsWrongBatches(t *testing.T) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 1, 4)
	right := readAll(t, l, 2, 4, 1<<20)
	d.flipBatch(l, 2)
	scrub(t, l)
	for name, change := range map[string]func(b []byte){
		"checksum": func(b []byte) { b[len(b)-1] ^= 1 },
		"epoch":    func(b []byte) { record.SetOffset(b, 2, 0) },
		"earlier":  func(b []byte) { record.SetOffset(b, 1, 1) },
		"later":    func(b []byte) { record.SetOffset(b, 3, 1) },
	} {
		wrong := slices.Clone(right)
		change(wrong)
		_, err := l.Repair(l.DamagedRanges()[0], wrong, record.Compacted{})
		require.True(t, errors.Is(err, record.ErrCorruptBatch) || errors.Is(err, record.ErrNotContiguous), "%s: %v", name, err)
		require.Equal(t, [][2]int64{{2, 4}}, rangeOffsets(l))
	}
}

func TestScrubRebuildsDerivedFiles(t *testing.T) {
	p := newDamagedPair(t, 1)
	require.NoError(t, p.log.SetLoss(1, p.log.EndOffset()))
	segs := p.log.view.Load().segs
	s := segs[slices.IndexFunc(segs, func(s *segment) bool { return s.aborted > 0 && s.base > 0 })]
	for _, name := range []string{
		s.sibling(indexSuffix), s.sibling(timeSuffix), s.sibling(txnSuffix), s.sibling(snapshotSuffix),
		p.log.file(stateFile), p.log.file(epochFile), p.log.file(partitionFile),
	} {
		editFile(t, p.mem, name, func(b []byte) []byte { b[len(b)-2] ^= 1; return b })
		require.Equal(t, ScrubResult{Rebuilt: 1}, scrub(t, p.log), name)
		_, err := p.log.RebuildState()
		require.NoError(t, err)
		require.Equal(t, ScrubResult{}, scrub(t, p.log), name)
		require.Zero(t, p.compareReads(), name)
	}
}

func TestScrubResumesAfterARestart(t *testing.T) {
	p := newDamagedPair(t, 1)
	began, first := p.now.UnixMilli(), p.log.view.Load().segs[0].size
	var read int64
	_, err := p.log.Scrub(ScrubOptions{Resume: true, Throttle: func(n int) error {
		if read += int64(n); read > first {
			return context.Canceled
		}
		return nil
	}})
	require.ErrorIs(t, err, context.Canceled)
	p.now = p.now.Add(time.Hour)
	p.restart(vfs.CrashKeep, ProcessCrash)
	require.Zero(t, p.log.ScrubState().Completed)
	read = 0
	_, err = p.log.Scrub(ScrubOptions{Resume: true, Throttle: func(n int) error { read += int64(n); return nil }})
	require.NoError(t, err)
	require.Equal(t, p.log.Size()-first, read)
	require.Equal(t, began, p.log.ScrubState().Completed)
}

func FuzzDecodeDamage(f *testing.F) {
	f.Add(encodeDamage(storedDamage{segments: []int64{0, 70}, staleFrom: 70}))
	f.Add([]byte("version: 0\nrebuild_from: 1\nsegments: \n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if d, err := decodeDamage(b); err == nil {
			again, err := decodeDamage(encodeDamage(d))
			require.NoError(t, err)
			require.Equal(t, d, again)
		}
	})
}

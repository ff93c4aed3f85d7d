package logstore

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// newSettledNode has the batches of a largeLog, and a durable point shortly before their end.
func newSettledNode(t *testing.T, cfg LogConfig, batches int64) *meteredNode {
	n := newMeteredNode(t, cfg)
	n.d.durablePointBytes = resumeBytes
	n.growTo(batches, 0)
	n.settle()
	require.True(t, n.hasFile(durablePointFile))
	return n
}

func (n *meteredNode) growTo(end int64, epoch int32) { growLarge(n.d, n.Log, end, epoch) }

func (n *meteredNode) hasFile(name string) bool {
	_, err := n.d.mem.Stat(n.file(name))
	if err != nil {
		require.ErrorIs(n.t, err, fs.ErrNotExist)
	}
	return err == nil
}

// requireStateOfItsBatches compares the log with one that got the same batches by appends alone.
func (n *meteredNode) requireStateOfItsBatches() {
	n.t.Helper()
	want := newLargeLog(n.t, 0)
	_, err := want.AppendReplica(readAll(n.t, n.Log, 0, n.EndOffset(), 1<<20), n.LastEpoch())
	require.NoError(n.t, err)
	(&largeLog{Log: n.Log, d: n.d}).requireSameState(want)
	require.Equal(n.t, string(encodeEpochs(*want.epochs.Load())), string(encodeEpochs(n.epochs.Load().between(0, n.EndOffset()))))
	want.SetHighWatermark(n.HighWatermark())
	require.Equal(n.t, want.LastStableOffset(), n.LastStableOffset())
}

func TestStartAfterAPowerLossUnderLoadReadsOnlyTheNewestBatches(t *testing.T) {
	for name, powerLoss := range map[string]func(n *meteredNode) *vfs.Mem{
		"only what was synced": func(n *meteredNode) *vfs.Mem { return n.d.mem.Crash(vfs.CrashLose, 0) },
		"the batches, but not the newest small writes": func(n *meteredNode) *vfs.Mem {
			mem := n.d.mem.Crash(vfs.CrashKeep, 0)
			editFile(t, mem, n.file(resumeFile), func([]byte) []byte { return nil })
			editFile(t, mem, segmentPath(n.path, 0, txnCRCSuffix), func(b []byte) []byte { return b[:len(b)-1] })
			return mem
		},
	} {
		n := newMeteredNode(t, DefaultLogConfig())
		for n.Size() < 2*defaultDurablePointBytes+resumeBytes {
			n.growTo(n.EndOffset()+500, 0)
			require.NoError(t, n.d.Checkpoint())
		}
		n.settle()
		n.growTo(n.EndOffset()+300, 0)
		require.NoError(t, n.d.Checkpoint())
		require.Less(t, n.startOn(powerLoss(n), LossyPower), int64(5<<20), "of %d bytes, if the disk has %s", n.Size(), name)
		n.requireStateOfItsBatches()
	}
}

// A log with memory durability rolls without an fsync, so the disk may get the new segment before the end of the full one. That counts as
// damage, which voids the durable point. docs/operate/sizing.md states the cost.
func TestStartAfterAPowerLossThatToreASealedSegmentReadsNoOlderOne(t *testing.T) {
	const segmentBytes, lostBytes = 8 << 20, 1 << 20
	cfg := DefaultLogConfig()
	cfg.SegmentBytes = segmentBytes
	n := newMeteredNode(t, cfg)
	for n.Size() < 6*segmentBytes-2*lostBytes {
		n.growTo(n.EndOffset()+100, 0)
	}
	n.settle()
	synced, tornBase := n.EndOffset(), n.view.Load().active().base
	checksumBelow := func(end int64) [sha256.Size]byte { return sha256.Sum256(readAll(t, n.Log, 0, end, 1<<20)) }
	syncedSum := checksumBelow(synced)
	for n.view.Load().active().base == tornBase {
		n.growTo(n.EndOffset()+100, 0)
	}
	n.d.mem = n.d.mem.Crash(vfs.CrashKeep, 0)
	editFile(t, n.d.mem, n.file(resumeFile), func([]byte) []byte { return nil })
	editFile(t, n.d.mem, segmentPath(n.path, tornBase, logSuffix), func(b []byte) []byte {
		clear(b[len(b)-lostBytes:])
		return b
	})
	n.d.boots++
	n.openDir()

	inspection, err := n.d.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	found := inspection.Logs[0]
	n.Log, err = found.Open(cfg, found.PlanRecovery(LossyPower, cfg.Disk))
	require.NoError(t, err)

	require.Less(t, n.disk.read.Load(), int64(4*segmentBytes))
	require.GreaterOrEqual(t, n.EndOffset(), synced)
	require.Equal(t, tornBase, n.view.Load().active().base)
	require.Len(t, n.asideDirs(), 1)
	require.Equal(t, syncedSum, checksumBelow(synced))
}

// The point that waits for the sync is long gone from the log's list by then.
func TestBusyLogGetsADurablePointWithEverySync(t *testing.T) {
	n := newMeteredNode(t, DefaultLogConfig())
	n.d.durablePointBytes = resumeBytes
	work := func() {
		for range 3 {
			n.growTo(n.EndOffset()+300, 0)
			require.NoError(t, n.d.Checkpoint())
		}
	}
	work()
	for range 2 {
		before := n.durablePoint.pos
		require.NoError(t, n.SyncInBackground())
		work()
		require.Greater(t, n.durablePoint.pos, before)
	}
}

func TestStartAfterAPowerLossDoesNotReadTheLogForItsEpochs(t *testing.T) {
	for name, change := range map[string]func(n *meteredNode){
		"a new epoch": func(n *meteredNode) {
			require.Zero(t, cost(&n.disk.syncs, func() { n.growTo(2010, 1) }), "a failover waits for no fsync")
		},
		"a synced epoch":  func(n *meteredNode) { n.growTo(2010, 1); n.settle() },
		"deleted records": func(n *meteredNode) { require.NoError(t, n.RaiseStart(10)) },
		"a kill": func(n *meteredNode) {
			n.growTo(2010, 1)
			n.restart(ProcessCrash)
			require.EqualValues(t, 1, n.EpochAt(2000))
		},
		"an unused epoch in the file": func(n *meteredNode) {
			require.NoError(t, n.BecomeLeader(1))
			n.restart(Clean)
			n.growTo(2010, 2)
		},
		"a truncated epoch": func(n *meteredNode) {
			n.growTo(2010, 1)
			require.NoError(t, n.Truncate(2000))
			n.settle()
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSettledNode(t, DefaultLogConfig(), 2000)
			change(n)
			require.NoError(t, n.d.mem.SyncDir(n.path)) // XFS keeps a rename without the file's content
			require.Less(t, n.restart(LossyPower), int64(3<<20), "of %d bytes", n.Size())
			require.EqualValues(t, 0, n.EpochAt(1999))
		})
	}
}

func TestCrashDoesNotReviveAnEpochThatAPowerLossHasTaken(t *testing.T) {
	n := newSettledNode(t, DefaultLogConfig(), 600)
	n.growTo(610, 1)
	require.NoError(t, n.syncNamed(n.file(epochSumFile))) // as the kernel does after a while
	n.restart(LossyPower)
	require.EqualValues(t, 600, n.EndOffset())
	n.growTo(620, 0)
	n.restart(ProcessCrash)
	require.EqualValues(t, 620, n.EndOffset())
	require.Equal(t, epochs{{0, 0}}, *n.epochs.Load())
}

func TestCrashDoesNotReviveATruncatedEpochIfNoDescriptorWasFree(t *testing.T) {
	n := newMeteredNode(t, DefaultLogConfig())
	fault := vfs.NewFault(n.d.mem, vfs.FaultOptions{})
	n.disk.FS = fault
	n.growTo(10, 0)
	n.growTo(20, 1)
	require.NoError(t, fault.SetRules(vfs.Rule{Op: vfs.OpChange, Path: epochSumFile, Error: "EMFILE", Times: 1}))
	require.NoError(t, n.Truncate(10))
	n.growTo(20, 0)
	n.restart(ProcessCrash)
	require.EqualValues(t, 20, n.EndOffset())
	require.Equal(t, epochs{{0, 0}}, *n.epochs.Load())
}

func TestDurablePointDoesNotConfirmAnotherEpochFile(t *testing.T) {
	n := newMeteredNode(t, DefaultLogConfig())
	n.d.durablePointBytes = resumeBytes
	n.growTo(100, 0)
	n.growTo(600, 1)
	n.settle()
	require.NoError(t, replaceFile(n.d.mem, n.file(epochFile), encodeEpochs(epochs{{0, 0}, {1, 90}}), true))
	n.restart(LossyPower)
	require.Equal(t, epochs{{0, 0}, {1, 100}}, *n.epochs.Load())
}

func TestDurablePointIsVoidAfterEveryChangeButADeletionOfRecords(t *testing.T) {
	for name, change := range map[string]func(n *meteredNode){
		"truncation": func(n *meteredNode) { require.NoError(t, n.Truncate(599)) },
		"reset":      func(n *meteredNode) { require.NoError(t, n.Reset(700, 0)) },
		"repair": func(n *meteredNode) {
			n.d.flipBatch(n.Log, 10)
			require.Equal(t, 1, scrub(t, n.Log).Ranges)
			require.NoError(t, repairFront(t, n.Log, newLargeLog(t, 20).Log, n.DamagedRanges()[0], 1<<20))
		},
		"rebuild of the producer state": func(n *meteredNode) {
			n.markStale(0)
			_, err := n.RebuildState()
			require.NoError(t, err)
		},
		"compaction": func(n *meteredNode) {
			for pid := range int64(3) {
				require.NoError(t, endTransaction(n.Log, pid, 0, true, 0))
			}
			require.NoError(t, n.roll(n.EndOffset()))
			n.SetHighWatermark(n.EndOffset())
			n.cfg.Compact = true
			n.SetConfig(n.cfg)
			_, err := n.Clean(n.d.now, free)
			require.NoError(t, err)
		},
		"restore": func(n *meteredNode) { n.startOn(n.d.mem.Copy(), ProcessCrash) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newSettledNode(t, DefaultLogConfig(), 600)
			change(n)
			n.d.mem = n.d.mem.Crash(vfs.CrashLose, 0)
			require.False(t, n.hasFile(durablePointFile))
		})
	}
	n := newSettledNode(t, DefaultLogConfig(), 600)
	require.NoError(t, n.RaiseStart(300))
	require.True(t, n.hasFile(durablePointFile))
	require.True(t, strings.HasSuffix(durablePointFile, tmpSuffix), "earlier releases remove such files when they open a log")
}

func TestChangeWhileADurablePointIsBeingStoredVoidsIt(t *testing.T) {
	for name, change := range map[string]func(n *meteredNode){
		"truncation":      func(n *meteredNode) { require.NoError(t, n.Truncate(599)) },
		"deletion":        func(n *meteredNode) { require.NoError(t, n.d.Delete(n.Log)) },
		"a missing index": func(n *meteredNode) { require.NoError(t, n.d.mem.Remove(segmentPath(n.path, 0, timeSuffix))) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newMeteredNode(t, DefaultLogConfig())
			n.growTo(600, 0)
			n.settle()
			n.d.durablePointBytes = resumeBytes
			disk := &observedDisk{FS: n.d.mem}
			n.disk.FS = crashPointFS{disk, func() {
				if disk.beforeSync == nil && n.maintenanceMu.TryLock() { // the first call after the choice
					n.maintenanceMu.Unlock()
					disk.beforeSync = func() {}
					change(n)
				}
			}}
			require.NoError(t, n.checkpointDurablePoint())
			require.NotNil(t, disk.beforeSync)
			require.False(t, n.hasFile(durablePointFile))
			require.NoError(t, n.d.checkOnline())
		})
	}
}

func TestStartScansTheSegmentIfAFileContradictsTheDurablePoint(t *testing.T) {
	stem := segmentName(0)
	for _, name := range []string{durablePointFile, stem + indexSuffix, stem + timeSuffix, stem + txnSuffix, stem + txnCRCSuffix} {
		for how, spoil := range map[string]func(b []byte) []byte{
			"a hole":  func(b []byte) []byte { clear(b[len(b)/4 : len(b)/2]); return b },
			"nothing": func([]byte) []byte { return nil },
		} {
			n := newSettledNode(t, DefaultLogConfig(), 600)
			mem := n.d.mem.Crash(vfs.CrashLose, 0)
			editFile(t, mem, n.file(name), spoil)
			require.Greater(t, n.startOn(mem, LossyPower), 2*n.Size(), "%s in %s", how, name)
			n.requireStateOfItsBatches()
		}
	}
}

// Every disk call of a log with memory durability is a crash point, while it changes leaders and stores and voids durable points.
func TestNoCrashLeavesAWrongStateOfALogWithMemoryDurability(t *testing.T) {
	skipIfShort(t)
	cfg := DefaultLogConfig()
	cfg.SegmentBytes = 100 << 10 // for a resume point after every six batches
	n := newMeteredNode(t, cfg)
	n.d.durablePointBytes = 1
	var seed uint64
	var synced int64
	n.disk.FS = crashPointFS{n.d.mem, func() {
		for _, mode := range []vfs.CrashMode{vfs.CrashKeep, vfs.CrashLose, vfs.CrashTear} {
			seed++
			class := LossyPower
			if mode == vfs.CrashKeep {
				class = ProcessCrash
			}
			crashed := &meteredNode{t: t, d: &testDir{t: t, now: n.d.now}, cfg: cfg}
			crashed.startOn(n.d.mem.Crash(mode, seed), class)
			require.GreaterOrEqual(t, crashed.EndOffset(), synced, fmt.Sprint("seed ", seed))
			crashed.requireStateOfItsBatches()
		}
	}}
	abort := func(pid int64) {
		marker := record.NewEndMarker(record.EndMarker{ProducerID: pid, Timestamp: n.d.now.UnixMilli()})
		record.SetOffset(marker, n.EndOffset(), n.LastEpoch())
		_, err := n.AppendReplica(marker, n.LastEpoch())
		require.NoError(t, err)
	}
	n.growTo(4, 0)
	abort(0)
	n.growTo(9, 1)
	n.settle()
	synced = 9
	require.True(t, n.hasFile(durablePointFile))
	abort(1)
	n.growTo(12, 2)
	require.NoError(t, n.Truncate(10))
	n.growTo(16, 1)
	abort(2)
	n.growTo(18, 3)
	n.settle()
	require.True(t, n.hasFile(durablePointFile))
	require.Greater(t, seed, uint64(200))
}

package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// endsNode is a directory with RecordEnds and one log, which ends at 6 and has no checkpoint.
type endsNode struct {
	t   *testing.T
	mem *vfs.Mem
	opt DirOptions
	dir *Dir
	log *Log
}

func newEndsNode(t *testing.T) *endsNode {
	n := &endsNode{t: t, mem: vfs.NewMem(nil), opt: DirOptions{NodeID: 1, BootID: "boot", RecordEnds: true}}
	n.restart()
	require.NoError(t, n.dir.Registered())
	n.create()
	appendN(t, n.log, 0, 3)
	return n
}

func (n *endsNode) create() {
	var err error
	n.log, err = n.dir.Create("t", testID(0), DefaultLogConfig())
	require.NoError(n.t, err)
}

// restart kills the process, and starts one that has not opened its logs yet.
func (n *endsNode) restart() {
	n.mem = n.mem.Crash(vfs.CrashKeep, 0)
	var err error
	n.dir, err = OpenDir(n.mem, "/data", n.opt)
	require.NoError(n.t, err)
}

func (n *endsNode) recover(class RestartClass) RecoveryPlan {
	n.restart()
	in, err := n.dir.Inspect(n.t.Context(), 1, nil)
	require.NoError(n.t, err)
	plan := in.Logs[0].PlanRecovery(class, false)
	n.log, err = in.Logs[0].Open(DefaultLogConfig(), plan)
	require.NoError(n.t, err)
	require.NoError(n.t, n.dir.Registered())
	return plan
}

func (n *endsNode) cut(name string, size int64) {
	f, err := n.mem.OpenExisting(name)
	require.NoError(n.t, err)
	require.NoError(n.t, f.Truncate(size))
	require.NoError(n.t, f.Close())
}

func TestDetectsLossAboveCheckpoint(t *testing.T) {
	const segment = "/data/t-0/00000000000000000000.log"
	for name, damage := range map[string]func(*endsNode){
		"a byte":      func(n *endsNode) { n.cut(segment, n.log.Size()-1) },
		"a batch":     func(n *endsNode) { n.cut(segment, n.log.Size()/3*2) },
		"the segment": func(n *endsNode) { require.NoError(n.t, n.mem.Remove(segment)) },
		"a replicated batch": func(n *endsNode) {
			size := n.log.Size()
			b, _ := batchOf(1, 1, 1)
			record.SetOffset(b, 6, 0)
			_, err := n.log.AppendReplica(b, 0)
			require.NoError(n.t, err)
			n.cut(segment, size)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newEndsNode(t)
			damage(n)
			n.restart() // a start that fails keeps the evidence
			require.True(t, n.recover(ProcessCrash).Damaged)
			require.False(t, n.recover(ProcessCrash).Damaged, "a loss is reported once")
		})
	}
}

func TestExplainedShorteningIsNoDamage(t *testing.T) {
	for name, shorten := range map[string]func(*endsNode){
		"truncated": func(n *endsNode) { require.NoError(n.t, n.log.Truncate(3)) },
		"emptied":   func(n *endsNode) { require.NoError(n.t, n.log.Truncate(0)) },
		"reset":     func(n *endsNode) { require.NoError(n.t, n.log.Reset(2, 0)) },
		"created again": func(n *endsNode) {
			require.NoError(n.t, n.dir.Delete(n.log))
			n.create()
			appendN(n.t, n.log, 0, 1)
			require.EqualValues(n.t, 2, n.dir.ends.count, "the slot is reused")
		},
		"by an older version": func(n *endsNode) {
			n.opt.RecordEnds = false
			n.recover(ProcessCrash)
			require.NoError(n.t, n.log.Truncate(2))
			n.opt.RecordEnds = true
			n.restart()
		},
		"by a power loss": func(n *endsNode) {
			n.mem = n.mem.Crash(vfs.CrashLose, 0)
			n.opt.BootID = "next"
			n.restart()
			require.False(n.t, n.dir.Session().Older)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newEndsNode(t)
			shorten(n)
			plan := n.recover(ProcessCrash)
			require.False(t, plan.Damaged, plan.Reason)
			require.Less(t, plan.End, int64(6))
			require.False(t, n.dir.Session().Older)
		})
	}
}

func TestLostEndsDistrustDirectoryUntilRegistered(t *testing.T) {
	for _, size := range []int64{0, endEntrySize, 2*endEntrySize - 1} {
		n := newEndsNode(t)
		n.cut(n.dir.file(endsFile), size)
		n.restart()
		n.recover(LossyMedia)
		require.True(t, n.dir.Session().Older, size)
		n.restart()
		require.False(t, n.dir.Session().Older, size)
		require.EqualValues(t, 6, n.dir.ends.get(testID(0)))
	}
}

func TestAppendDoesNotWaitForTheAllocationOfAnotherSlot(t *testing.T) {
	n := newEndsNode(t)
	n.dir.ends.mu.Lock() // as during a slow write for another partition
	defer n.dir.ends.mu.Unlock()
	appendN(t, n.log, 0, 1)
	require.EqualValues(t, 8, n.dir.ends.get(testID(0)))
}

func FuzzDecodeEnds(f *testing.F) {
	f.Add(append(encodeEnd(nil, record.PartitionID{}, 2), encodeEnd(nil, testID(1), 7)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if table, err := decodeEnds(b); err == nil {
			require.LessOrEqual(t, table.count*endEntrySize, int64(len(b)))
		}
	})
}

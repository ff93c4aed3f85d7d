package logstore

import (
	"context"
	"io/fs"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// segmentBytes returns the content of the segment files in a directory, by name.
func (d *testDir) segmentBytes(dir string) map[string][]byte {
	entries, err := d.mem.ReadDir(dir)
	require.NoError(d.t, err)
	files := map[string][]byte{}
	for _, e := range entries {
		if path.Ext(e.Name()) == logSuffix {
			files[e.Name()], err = readFile(d.mem, path.Join(dir, e.Name()), smallFileMax)
			require.NoError(d.t, err)
		}
	}
	return files
}

// crashWithDamage kills the process and damages the second batch of a log of several segments. It returns the files as they are then.
func crashWithDamage(t *testing.T) (*testDir, *Found, map[string][]byte) {
	d := newTestDir(t)
	l := d.create(0, testConfig())
	appendN(t, l, 0, 20)
	batch, _ := batchOf(2, 50, 0)
	f, err := d.mem.OpenExisting(segmentPath(l.path, 0, logSuffix))
	require.NoError(t, err)
	_, err = f.WriteAt([]byte{0xff}, int64(len(batch))+100)
	require.NoError(t, err)
	_, err = l.Flush()
	require.NoError(t, err)
	d.mem = d.mem.Crash(vfs.CrashKeep, 1)
	d.open()
	in, err := d.Inspect(context.Background(), 1, nil)
	require.NoError(t, err)
	return d, in.Logs[0], d.segmentBytes(l.path)
}

func TestRecoverySetsAsideWhatItCuts(t *testing.T) {
	d, found, before := crashWithDamage(t)
	l, err := found.Open(testConfig(), found.PlanRecovery(LossyPower, false))
	require.NoError(t, err)
	require.EqualValues(t, 2, l.EndOffset())

	l = d.reopen(vfs.CrashLose, 1, LossyPower, testConfig())[0]
	require.Equal(t, []*Log{l}, d.LogsWithSetAside())
	require.NoError(t, l.DeleteSetAside(l.SetAsideIn(1)))
	require.Equal(t, before, d.segmentBytes(l.file("cordwood-aside-0-1")))

	batches, err := l.Supply(BatchQuery{From: 10, End: 20, MaxBytes: 1 << 20})
	require.NoError(t, err)
	require.Equal(t, before[segmentName(10)+logSuffix], batches, "they still supply repairs")
	for epoch, want := range []int64{4, 20} {
		next, err := l.NextSetAside(BatchQuery{From: 2, End: 20, Epoch: int32(epoch)})
		require.NoError(t, err)
		require.Equal(t, want, next, "the first intact batch of epoch %d after the damaged one", epoch)
	}

	prefix := d.segmentBytes(l.path)
	require.NoError(t, l.Salvage(0))
	require.Equal(t, before, d.segmentBytes(l.file("cordwood-aside-0-1")), "a second repair has its own directory")
	require.Equal(t, prefix, d.segmentBytes(l.file("cordwood-aside-0-2")))
	require.NoError(t, l.DeleteSetAside(l.SetAsideIn(0)))
	require.Empty(t, d.LogsWithSetAside())
	for _, name := range []string{"cordwood-aside-0-1", "cordwood-aside-0-2"} {
		_, err := d.mem.Stat(l.file(name))
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}

func TestPostponedRecoveryStaysLossyAfterAKill(t *testing.T) {
	d, found, _ := crashWithDamage(t)
	plan := found.PlanRecovery(LossyPower, false)
	require.NoError(t, found.Postpone(plan))
	require.NoError(t, d.Close())
	d.open()
	in, err := d.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	require.Equal(t, plan, in.Logs[0].PlanRecovery(ProcessCrash, false))

	l, err := in.Logs[0].Open(testConfig(), plan)
	require.NoError(t, err)
	_, err = d.mem.Stat(l.file(lossyFile))
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestRecoveryWithoutSpaceCutsNothingAndCanBeRetried(t *testing.T) {
	d, found, before := crashWithDamage(t)
	plan := found.PlanRecovery(LossyPower, false)
	fault := vfs.NewFault(d.mem, vfs.FaultOptions{})
	d.Dir.fs = fault
	require.NoError(t, fault.SetRules(vfs.Rule{Op: vfs.OpWrite, Path: asidePrefix + "*/*", Error: "ENOSPC"}))
	_, err := found.Open(testConfig(), plan)
	require.ErrorIs(t, err, record.ErrDirFull)
	require.Equal(t, before, d.segmentBytes(found.path))

	require.NoError(t, fault.SetRules())
	l, err := found.Open(testConfig(), plan)
	require.NoError(t, err)
	require.Equal(t, before, d.segmentBytes(l.file("cordwood-aside-0-1")))
}

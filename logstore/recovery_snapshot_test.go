package logstore

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/vfs"
)

// Once the log has grown past it again, such a snapshot would describe batches that it no longer has, and hide the producers of others.
func TestSnapshotOfALostTailStaysRemovedAfterAnotherPowerLoss(t *testing.T) {
	d, cfg := newTestDir(t), testConfig()
	cfg.Disk = false
	l := d.create(0, cfg)
	batch, header := batchOf(2, 10, 0)
	_, err := l.Append(batch, &header, 1, false)
	require.NoError(t, err)
	snapshot := segmentPath(l.path, 2, snapshotSuffix)
	require.NoError(t, l.storeSnapshot(2, encodeFullSnapshot(&l.producers)), "it reaches the disk, and the batch does not")

	d.mem = d.mem.Crash(vfs.CrashLose, 1)
	d.open()
	inspection, err := d.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	found := inspection.Logs[0]
	l, err = found.Open(cfg, found.PlanRecovery(LossyPower, cfg.Disk))
	require.NoError(t, err)
	require.Zero(t, l.EndOffset())

	_, err = d.mem.Crash(vfs.CrashLose, 1).Stat(snapshot)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

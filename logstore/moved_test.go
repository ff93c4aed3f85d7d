package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/vfs"
)

// A replica moved away and came back before the next checkpoint: what that claims of the old log says nothing about the new one.
func TestReplicaThatCameBackIsNoDamageAfterACrash(t *testing.T) {
	for name, use := range map[string]func(*Log) error{
		"new":              func(*Log) error { return nil },
		"with a state":     func(l *Log) error { return l.RaiseStart(1) },
		"after a loss":     func(l *Log) error { return l.SetLoss(1, 1) },
		"begun by another": func(l *Log) error { return l.Reset(20, 1) },
	} {
		d := newTestDir(t)
		l := d.create(0, testConfig())
		appendN(t, l, 1, 20)
		l.SetHighWatermark(40)
		require.NoError(t, l.RaiseStart(2))
		require.NoError(t, l.SetLoss(1, 30))
		require.NoError(t, d.Registered())
		require.NoError(t, d.Checkpoint())
		require.NoError(t, d.Delete(l))
		l = d.create(0, testConfig())
		appendN(t, l, 1, 2)
		require.NoError(t, use(l), name)
		u := usedDir{last: d.Session().Incarnation}
		r := u.start(t, d.mem.Crash(vfs.CrashKeep, 1))
		require.NoError(t, r.err, name)
		require.Equal(t, ProcessCrash, r.class, name)
		require.Empty(t, r.damaged, name)
	}
}

// snapping keeps what a crash would leave at every change of a name.
type snapping struct {
	*vfs.Mem
	killed, unpowered []*vfs.Mem // after the end of the process, and of the machine
}

func (s *snapping) snap() {
	s.killed = append(s.killed, s.Crash(vfs.CrashKeep, 1))
	s.unpowered = append(s.unpowered, s.Crash(vfs.CrashLose, 1))
}

func (s *snapping) Create(name string) (vfs.File, error) {
	s.snap()
	return s.Mem.Create(name)
}

func (s *snapping) Rename(from, to string) error {
	s.snap()
	return s.Mem.Rename(from, to)
}

func (s *snapping) Remove(name string) error {
	s.snap()
	return s.Mem.Remove(name)
}

func (s *snapping) SyncDir(name string) error {
	s.snap()
	return s.Mem.SyncDir(name)
}

// TestNoMomentOfACrashLooksLikeDamage ends the process, or cuts the power, wherever a healthy log changes its files.
func TestNoMomentOfACrashLooksLikeDamage(t *testing.T) {
	skipIfShort(t)
	d, cfg := newTestDir(t), testConfig()
	cfg.Disk = true
	l := d.create(0, cfg)
	require.NoError(t, d.Registered())
	u := usedDir{last: d.Session().Incarnation}
	disk := &snapping{Mem: d.mem}
	d.fs, d.Dir.fs = disk, disk
	do := func(err error) {
		t.Helper()
		require.NoError(t, err)
		disk.snap()
	}
	for epoch := range int32(3) {
		do(l.BecomeLeader(epoch + 1))
		appendN(t, l, epoch+1, 20)
		l.SetHighWatermark(30)
		do(d.Checkpoint())
		do(l.RaiseStart(5))
		do(l.SetLoss(epoch+1, 20))
		do(d.Checkpoint())
		do(l.Truncate(10))
		appendN(t, l, epoch+1, 20)
		l.SetHighWatermark(40)
		do(d.Checkpoint())
		do(l.Reset(7, epoch))
		do(d.Checkpoint())
		do(d.Delete(l))
		l = d.create(0, cfg)
		disk.snap()
	}
	require.Greater(t, len(disk.killed), 100)
	for i, mem := range disk.killed {
		r := u.start(t, mem)
		require.NoError(t, r.err, i)
		require.Equal(t, ProcessCrash, r.class, i)
		require.Empty(t, r.damaged, i)
	}
	for _, mem := range disk.unpowered {
		r := &testDir{t: t, mem: mem, now: d.now}
		r.open()
		r.openAll(LossyPower, cfg)
	}
}

package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/vfs"
)

// stoppedCleanly returns a directory with two logs, opened after a clean shutdown, and its inspection.
func stoppedCleanly(t *testing.T) (*testDir, Inspection) {
	d := newTestDir(t)
	appendN(t, d.create(0, testConfig()), 1, 3)
	appendN(t, d.create(1, testConfig()), 1, 3)
	require.NoError(t, d.Registered())
	require.NoError(t, d.CloseClean(t.Context()))
	return d, d.inspectAfterPowerLoss(t)
}

func (d *testDir) inspectAfterPowerLoss(t *testing.T) Inspection {
	d.mem = d.mem.Crash(vfs.CrashLose, 1)
	d.open()
	in, err := d.Inspect(t.Context(), 1, nil)
	require.NoError(t, err)
	return in
}

func TestDir_StartThatOpensNoLogStaysClean(t *testing.T) {
	d, _ := stoppedCleanly(t)
	for earlier := 2; earlier <= 4; earlier++ {
		previous := d.Session().Incarnation
		in := d.inspectAfterPowerLoss(t)
		require.True(t, d.Session().CleanFlag)
		require.True(t, in.Clean)
		require.Len(t, d.Session().Earlier, earlier)
		require.Equal(t, previous, d.Session().Earlier[0].ID)
	}
}

func TestDir_FirstChangeClearsTheCleanFlagDurably(t *testing.T) {
	for name, change := range map[string]func(*testDir, *Found) error{
		"open": func(_ *testDir, f *Found) error {
			_, err := f.Open(testConfig(), f.PlanRecovery(Clean, false))
			return err
		},
		"create": func(d *testDir, _ *Found) error {
			_, err := d.Create("t", testID(2), testConfig())
			return err
		},
		"host":       func(d *testDir, _ *Found) error { return d.Host("t", testID(2)) },
		"delete":     func(_ *testDir, f *Found) error { return f.Delete() },
		"park":       func(_ *testDir, f *Found) error { return f.Park() },
		"registered": func(d *testDir, _ *Found) error { return d.Registered() },
	} {
		d, in := stoppedCleanly(t)
		require.NoError(t, change(d, in.Logs[0]), name)
		d.inspectAfterPowerLoss(t)
		require.False(t, d.Session().CleanFlag, name)
	}
}

package logstore

import (
	"errors"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/vfs"
)

// logWithBadSector returns a log of several segments, whose second one begins with a bad sector. No rule applies yet.
func logWithBadSector(t *testing.T) (*Log, *vfs.Fault) {
	d := newTestDir(t)
	require.NoError(t, d.Close())
	fault := vfs.NewFault(d.mem, vfs.FaultOptions{})
	d.fs = fault
	d.open()
	l := d.create(0, testConfig())
	for len(l.view.Load().segs) < 4 {
		appendN(t, l, 1, 1)
	}
	f, err := d.mem.OpenExisting(l.view.Load().segs[1].file)
	require.NoError(t, err)
	require.NoError(t, errors.Join(vfs.MarkBadSectors(f, 0, 1), f.Close()))
	return l, fault
}

var unthrottled = ScrubOptions{Resume: true, Throttle: func(int) error { return nil }}

func TestScrubTakesTheErrorsOfDirectReadsForDamage(t *testing.T) {
	for _, name := range []string{"ENODATA", "EILSEQ", "EIO"} {
		l, fault := logWithBadSector(t)
		require.NoError(t, fault.SetRules(vfs.Rule{BadSectors: true, Error: name}))
		result, err := l.Scrub(unthrottled)
		require.NoError(t, err, name)
		require.Equal(t, 1, result.Ranges, name)
		require.True(t, l.knownRanges()[0].Unreadable, name)
	}
}

func TestScrubGoesOnAfterASegmentThatItCannotRead(t *testing.T) {
	l, fault := logWithBadSector(t)
	first := path.Base(l.view.Load().segs[0].file)
	require.NoError(t, fault.SetRules(vfs.Rule{Op: vfs.OpRead, Path: first, Error: "ETIMEDOUT"}))
	for range 2 {
		result, err := l.Scrub(unthrottled)
		require.ErrorIs(t, err, syscall.ETIMEDOUT)
		require.ErrorIs(t, l.ScrubFailure(), syscall.ETIMEDOUT)
		require.Equal(t, 1, result.Ranges, "the second segment's; a timeout is no damage")
		require.Zero(t, l.ScrubState().Completed)
	}
	require.NoError(t, fault.SetRules())
	_, err := l.Scrub(unthrottled)
	require.NoError(t, err)
	require.NoError(t, l.ScrubFailure())
	require.NotZero(t, l.ScrubState().Completed)
}

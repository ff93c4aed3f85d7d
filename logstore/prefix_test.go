package logstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

func TestPrefixSurvivesACrashAtEveryStep(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpRename, vfs.OpSync} {
		for skip, done := 0, false; !done; skip++ {
			d := newTestDir(t)
			fault := vfs.NewFault(d.mem, vfs.FaultOptions{})
			d.Dir.fs = fault
			l := d.create(0, tieredConfig())
			batches := func() (all [][]byte) {
				for offset := range l.EndOffset() {
					b, err := l.Supply(BatchQuery{From: offset, End: offset + 1})
					require.NoError(t, err, "%s %d", op, skip)
					all = append(all, b)
				}
				return all
			}
			for id := range int64(5) {
				appendFrom(t, l, id)
			}
			want := batches()
			_, err := l.Flush()
			require.NoError(t, err)
			require.NoError(t, l.RaiseStart(3))
			extend := func() error {
				p := l.NewPrefix(0, record.NoEpoch)
				if err := p.Fill(func(offset int64) ([]byte, error) { return want[offset], nil }); err != nil {
					return err
				}
				return p.Install()
			}
			require.NoError(t, fault.SetRules(vfs.Rule{Op: op, Skip: skip, Error: "EIO"}))
			done = extend() == nil

			l = d.reopen(vfs.CrashLose, 1, LossyPower, tieredConfig())[0]
			if !done && l.StartOffset() == 3 {
				require.NoError(t, extend())
			}
			require.Equal(t, want, batches())
			require.Empty(t, l.DamagedRanges())
		}
	}
}

func TestRebuiltObjectMayEndInsideTheActiveSegment(t *testing.T) {
	cfg := tieredConfig()
	cfg.SegmentBytes = 1 << 20
	l := newTestDir(t).create(0, cfg)
	for id := range int64(5) {
		appendFrom(t, l, id)
	}
	l.SetHighWatermark(5)
	o, err := l.RebuildObject(ObjectSpec{Base: 1}, 3)
	require.NoError(t, err)
	require.Equal(t, []int64{1, 3}, []int64{o.Footer.Base, o.Footer.End})
	position, size := o.Footer.SnapshotRange()
	snapshot := make([]byte, size)
	require.NoError(t, readFull(o, snapshot, position))
	state, err := decodeSnapshot(snapshot, 3, 0)
	require.NoError(t, err)
	require.Len(t, state.byID, 3)
	require.Empty(t, l.DamagedRanges())
}

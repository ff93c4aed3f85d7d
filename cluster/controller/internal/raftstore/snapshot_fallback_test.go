package raftstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestOnlyALogWithItsLastEntryReplacesTheNewestSnapshot(t *testing.T) {
	s := newSnapshots(t)
	log := raft.NewInmemStore()
	require.NoError(t, s.CheckNewest(log), "no snapshot")

	older := createSnapshot(t, s, 9)
	newest := createSnapshot(t, s, 10)
	replaceInMeta(t, s, older, `"Suffrage":1`, `"Suffrage":0`)
	for _, other := range []string{"2-11-1700000000000.tmp", "lost+found"} {
		require.NoError(t, os.Mkdir(filepath.Join(s.dir, other), 0o700))
	}
	require.NoError(t, s.CheckNewest(log), "the newest snapshot is intact")

	require.NoError(t, os.Remove(filepath.Join(s.dir, newest, "meta.json")))
	require.ErrorIs(t, s.CheckNewest(log), ErrDamaged, "the log is empty")
	require.NoError(t, log.StoreLog(&raft.Log{Index: 9, Term: 1}))
	require.ErrorIs(t, s.CheckNewest(log), ErrDamaged, "the log ends before the snapshot")
	require.NoError(t, log.StoreLog(&raft.Log{Index: 10, Term: 1}))
	require.ErrorIs(t, s.CheckNewest(log), ErrDamaged, "the log has diverged")
	require.NoError(t, log.StoreLog(&raft.Log{Index: 10, Term: 2}))
	require.NoError(t, s.CheckNewest(log))
}

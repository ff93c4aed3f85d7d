package raftstore

import (
	"errors"
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"
)

func TestHeadroomFollowsGrowth(t *testing.T) {
	const bytes = 1 << 20
	path := filepath.Join(t.TempDir(), File)
	bolt, err := raftboltdb.NewBoltStore(path)
	require.NoError(t, err)
	if errors.Is(allocate(path, 1), errors.ErrUnsupported) {
		t.Skip("SKIPPED: the file system cannot allocate in advance")
	}
	s := New(bolt, func(err error) { t.Error(err) }, nil)
	s.KeepHeadroom(path, bytes, slog.New(slog.DiscardHandler))
	for i := range uint64(5) {
		var st syscall.Stat_t
		require.NoError(t, syscall.Stat(path, &st))
		require.GreaterOrEqual(t, st.Blocks*512, st.Size+bytes, "after %d entries", i)
		require.NoError(t, s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, bytes/4)}))
	}
	require.NoError(t, bolt.Close())
}

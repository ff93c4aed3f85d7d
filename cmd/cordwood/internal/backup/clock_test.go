package backup

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/store"
)

const month = 30 * 24 * time.Hour

// earlierStore is a store as a machine sees it whose clock is a month ahead.
type earlierStore struct{ store.Store }

func (s earlierStore) List(ctx context.Context, dir string) ([]store.Entry, error) {
	entries, err := s.Store.List(ctx, dir)
	for i := range entries {
		entries[i].Modified = entries[i].Modified.Add(-month)
	}
	return entries, err
}

func TestPruneWithAClockAheadKeepsARunningBackup(t *testing.T) {
	w := newWorld(t)
	running := newID(time.Now())
	require.NoError(t, w.disk.Put(t.Context(), running+"/data/"+running+"/0", []byte("records")))
	w.Store = earlierStore{w.disk}
	r, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1, IncompleteAfter: time.Hour})
	require.NoError(t, err)
	require.Equal(t, []string{running}, r.Incomplete)
	require.NoFileExists(t, w.path(clockProbeKey))
}

func TestPruneKeepsTheNewestBackupWhateverTheClocksShowed(t *testing.T) {
	w := newWorld(t)
	w.produce("t", "a")
	w.rewrite(w.create(true), func(m *manifest) { m.Started = m.Started.Add(month) })
	w.produce("t", "b")
	newest := w.create(true)
	require.Len(t, newest.Warnings, 1)
	_, err := w.Prune(t.Context(), PruneOptions{KeepFull: 1})
	require.NoError(t, err)
	require.Equal(t, []string{newest.ID}, w.listed())
}

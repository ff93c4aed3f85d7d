package raftstore

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

var twoServers = raft.Configuration{Servers: []raft.Server{
	{Suffrage: raft.Voter, ID: "1.a", Address: "one:9093/a"},
	{Suffrage: raft.Nonvoter, ID: "2.b", Address: "two:9093/b"},
}}

func newSnapshots(t *testing.T) Snapshots {
	s, err := OpenSnapshots(t.TempDir(), hclog.NewNullLogger(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	return s
}

func createSnapshot(t *testing.T, store raft.SnapshotStore, index uint64) (id string) {
	_, transport := raft.NewInmemTransport("")
	sink, err := store.Create(raft.SnapshotVersionMax, index, 2, twoServers, 5, transport)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	return sink.ID()
}

func listedIDs(t *testing.T, store raft.SnapshotStore) (ids []string) {
	listed, err := store.List()
	require.NoError(t, err)
	for _, meta := range listed {
		ids = append(ids, meta.ID)
	}
	return ids
}

func replaceInMeta(t *testing.T, s Snapshots, id, old, replacement string) {
	name := filepath.Join(s.dir, id, "meta.json")
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Contains(t, string(text), old)
	require.NoError(t, os.WriteFile(name, bytes.Replace(text, []byte(old), []byte(replacement), 1), 0o600))
}

func TestNoFlippedBitChangesTheConfigurationOfASnapshot(t *testing.T) {
	s := newSnapshots(t)
	name := filepath.Join(s.dir, createSnapshot(t, s, 7), "meta.json")
	intact, err := os.ReadFile(name)
	require.NoError(t, err)
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	require.NoError(t, err)
	for bit := range 8 * len(intact) {
		text := bytes.Clone(intact)
		text[bit/8] ^= 1 << (bit % 8)
		_, err := f.WriteAt(text, 0)
		require.NoError(t, err)

		listed, err := s.List()
		require.NoError(t, err)
		for _, meta := range listed {
			numbers := []uint64{uint64(meta.Version), meta.Index, meta.Term, meta.ConfigurationIndex}
			require.Equal(t, []uint64{1, 7, 2, 5}, numbers, "%s", text)
			require.Equal(t, twoServers, meta.Configuration, "%s", text)
		}
	}
	require.NoError(t, f.Close())
}

func TestSnapshotWithADamagedConfigurationIsSkippedAndReported(t *testing.T) {
	s := newSnapshots(t)
	older := createSnapshot(t, s, 7)
	newer := createSnapshot(t, s, 9)
	require.Equal(t, []string{newer, older}, listedIDs(t, s))

	replaceInMeta(t, s, newer, `"Suffrage":1`, `"Suffrage":0`)
	require.Equal(t, []string{older}, listedIDs(t, s))
	_, _, err := s.Open(newer)
	require.ErrorIs(t, err, ErrDamaged)
	damaged, err := s.Scrub()
	require.NoError(t, err)
	require.Len(t, damaged, 1)
	require.ErrorIs(t, damaged[newer], ErrDamaged)

	replaceInMeta(t, s, newer, `"Peers"`, `"Peerr"`)
	require.Equal(t, []string{older}, listedIDs(t, s), "losing the checksum too must not hide the damage")
}

// Releases up to 0.6.0 write and read with the library's store.
func TestSnapshotsAreCompatibleWithOlderReleases(t *testing.T) {
	s := newSnapshots(t)
	released := createSnapshot(t, s.FileSnapshotStore, 7)
	current := createSnapshot(t, s, 9)
	for _, store := range []raft.SnapshotStore{s, s.FileSnapshotStore} {
		require.Equal(t, []string{current, released}, listedIDs(t, store))
		for _, id := range []string{current, released} {
			meta, state, err := store.Open(id)
			require.NoError(t, err)
			require.Equal(t, twoServers, meta.Configuration)
			require.NoError(t, state.Close())
		}
	}
	damaged, err := s.Scrub()
	require.NoError(t, err)
	require.Empty(t, damaged)

	replaceInMeta(t, s, released, `"Version":1`, `"Version":0`)
	require.Equal(t, []string{current}, listedIDs(t, s))
}

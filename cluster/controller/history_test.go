package controller

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/rejoin"
)

// entriesOf returns a log with entries of these terms. The first of each term is a no-op, appended at that time.
func entriesOf(appendedMS int64, terms ...uint64) (entries []*raft.Log) {
	for i, term := range terms {
		entry := &raft.Log{Index: uint64(i + 1), Term: term, AppendedAt: time.UnixMilli(appendedMS)}
		if i == 0 || terms[i-1] != term {
			entry.Type = raft.LogNoop
		}
		entries = append(entries, entry)
	}
	return entries
}

// historyOf returns the history of a node that has stored the entries, and applied the first of them.
func historyOf(entries []*raft.Log, committed int) rejoin.History {
	var t historyTracker
	t.stored(entries...)
	t.applied(slices.DeleteFunc(slices.Clone(entries[:committed]), func(e *raft.Log) bool { return e.Type == raft.LogNoop }))
	return t.get()
}

func TestHistoriesThatContradictEachOtherHaveForked(t *testing.T) {
	lost := historyOf(entriesOf(7, 2, 2, 2, 2, 4, 4, 4), 7)
	const unknown = 0
	for name, tc := range map[string]struct {
		other  rejoin.History
		forked bool
		common uint64
	}{
		"empty":                       {other: nil},
		"behind":                      {other: historyOf(entriesOf(7, 2, 2, 2), 3)},
		"ahead":                       {other: historyOf(entriesOf(7, 2, 2, 2, 2, 4, 4, 4, 5, 5), 9)},
		"uncommitted entries":         {other: historyOf(entriesOf(7, 2, 2, 2, 3, 3, 3), 3)},
		"the same term elsewhere":     {historyOf(entriesOf(7, 2, 2, 4), 2), true, 2},
		"the same term at other time": {historyOf(slices.Concat(entriesOf(7, 2), entriesOf(8, 2, 2, 2, 2, 4)[1:]), 4), true, 4},
		"an earlier term":             {historyOf(entriesOf(7, 2, 2, 2, 2, 3, 3), 6), true, 4},
		"a later term":                {historyOf(entriesOf(7, 2, 2, 5, 5), 4), true, 2},
		"after idle terms":            {historyOf(entriesOf(7, 2, 2, 3, 5, 5), 5), true, 2},
		"seen from a snapshot on":     {rejoin.History{{Term: 2, First: 2, Last: 2}, {Term: 5, First: 4, Last: 9}}, true, unknown},
		"without the common terms":    {rejoin.History{{Term: 5, Start: 3, First: 4, Last: 9}}, true, unknown},
	} {
		require.Equal(t, tc.forked, lost.ForkedFrom(tc.other), name)
		require.Equal(t, tc.forked, tc.other.ForkedFrom(lost), name)
		if tc.forked {
			common, ok := lost.ForkIndex([]rejoin.Report{{History: tc.other}})
			require.Equal(t, tc.common, common, name)
			require.Equal(t, tc.common != unknown, ok, name)
		}
	}
}

// A false fork would split a healthy cluster. This models raft's elections, partial replication, truncations and snapshots.
func TestNodesOfOneHistoryNeverSeeAFork(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	type server struct {
		log     []*raft.Log
		applied int
		history historyTracker
	}
	lastTerm := func(s *server) uint64 { return s.log[len(s.log)-1].Term }
	servers := make([]*server, 5)
	for i := range servers {
		servers[i] = &server{log: []*raft.Log{{Index: 1, Term: 1}}}
	}
	commits := 0
	for term := uint64(2); term < 600; term++ {
		rng.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
		leader := servers[0]
		denies := func(voter *server) bool {
			return lastTerm(voter) > lastTerm(leader) || lastTerm(voter) == lastTerm(leader) && len(voter.log) > len(leader.log)
		}
		if slices.ContainsFunc(servers[1:3], denies) {
			continue
		}
		noop := &raft.Log{Index: uint64(len(leader.log) + 1), Term: term, Type: raft.LogNoop, AppendedAt: time.UnixMilli(rng.Int64N(9))}
		leader.log = append(slices.Clone(leader.log), noop)
		for range rng.IntN(4) {
			leader.log = append(leader.log, &raft.Log{Index: uint64(len(leader.log) + 1), Term: term})
		}
		reached := servers[:1+rng.IntN(len(servers))]
		for _, s := range reached {
			s.log = leader.log
			if s != leader && rng.IntN(10) == 0 { // a snapshot of what the leader has applied
				s.applied = max(s.applied, leader.applied)
			}
			s.history.stored(s.log[s.applied:]...)
		}
		if len(reached) >= 3 {
			commits++
			for _, s := range reached[:rng.IntN(len(reached)+1)] {
				s.history.applied(slices.DeleteFunc(slices.Clone(s.log[s.applied:]), func(e *raft.Log) bool { return e.Type == raft.LogNoop }))
				s.applied = len(s.log)
			}
		}
		for _, s := range servers[1:] {
			require.False(t, leader.history.get().ForkedFrom(s.history.get()), "term %d: %v and %v", term, leader.history.get(), s.history.get())
			require.LessOrEqual(t, len(s.history.get()), rejoin.TermsMax)
		}
	}
	require.Positive(t, commits)
}

func TestStoredHistoryCountsOnlyWithItsLog(t *testing.T) {
	entries := entriesOf(7, 2, 2, 2, 4, 4, 5)
	file, err := encodeHistory(historyOf(entries[:5], 5))
	require.NoError(t, err)
	for name, tc := range map[string]struct {
		file    []byte
		log     []*raft.Log
		want    rejoin.History
		wantErr string
	}{
		"with later entries": {file, entries, historyOf(entries, 5), ""},
		"compacted":          {file, entries[5:], historyOf(entries, 5), ""},
		"no file":            {nil, entries, historyOf(entries, 0), ""},
		"damaged":            {slices.Concat(file[:30], []byte("9"), file[31:]), entries, historyOf(entries, 0), historyFile},
		"a shorter log":      {file, entries[:3], historyOf(entries[:3], 0), "which the log lacks"},
		"another log":        {file, entriesOf(7, 2, 2, 3, 3, 3), historyOf(entriesOf(7, 2, 2, 3), 0), "which the log lacks"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(raftFiles(dir), 0o700))
		if tc.file != nil {
			require.NoError(t, os.WriteFile(filepath.Join(raftFiles(dir), historyFile), tc.file, 0o600))
		}
		store := raft.NewInmemStore()
		require.NoError(t, store.StoreLogs(tc.log))
		var tracker historyTracker
		if err := tracker.load(dir, store); tc.wantErr == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, tc.wantErr, name)
		}
		require.Equal(t, tc.want, tracker.get(), name)
	}
}

func TestLeaderCannotTruncateCommittedEntries(t *testing.T) {
	var refused []uint64
	log := trackedLog{raft.NewInmemStore(), &historyTracker{}, func(first uint64) { refused = append(refused, first) }}
	entries := entriesOf(7, 2, 2, 2, 2, 2)
	require.NoError(t, log.StoreLogs(entries))
	log.history.applied(entries[:3])
	require.ErrorIs(t, log.DeleteRange(3, 5), errOverwrite)
	require.NoError(t, log.DeleteRange(4, 5), "uncommitted")
	require.NoError(t, log.DeleteRange(1, 2), "compaction")
	require.Equal(t, []uint64{3}, refused)
}

func FuzzHistory(f *testing.F) {
	known := historyOf(entriesOf(7, 2, 2, 4, 4, 5), 4)
	seed, err := encodeHistory(known)
	require.NoError(f, err)
	f.Add(seed)
	f.Add([]byte(`{"version":1,"terms":[{"term":3,"start":2,"first":3,"last":9}],"sum":"short"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHistory(b)
		if err != nil {
			return
		}
		require.Equal(t, known.ForkedFrom(h), h.ForkedFrom(known))
		encoded, err := encodeHistory(h)
		require.NoError(t, err)
		again, err := decodeHistory(encoded)
		require.NoError(t, err)
		require.Equal(t, h, again)
	})
}

func TestEachLeaderOfATermIsComparedForAFork(t *testing.T) {
	last := comparedLeader{id: "a", term: 7}
	require.True(t, last.stillLeads("a", 7))
	require.False(t, last.stillLeads("b", 7), "the other history has its own leader in this term")
	require.False(t, last.stillLeads("a", 8))
	require.False(t, last.stillLeads("", 7))
	require.False(t, last.stillLeads("a", 7), "the leader was away, and may have been rolled back")
}

package controller

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestOnlyDifferentStartsOfOneTermProveAFork(t *testing.T) {
	// The entries are given by their terms; 0 is one that was compacted.
	starts := func(appendedMS int64, terms ...uint64) []termStart {
		store := raft.NewInmemStore()
		for i, term := range terms {
			if term != 0 {
				require.NoError(t, store.StoreLog(&raft.Log{Index: uint64(i + 1), Term: term, AppendedAt: time.UnixMilli(appendedMS)}))
			}
		}
		found, err := readTermStarts(store)
		require.NoError(t, err)
		return found
	}
	leader := probeResponse{TermStarts: starts(7, 1, 2, 2, 4, 4, 4, 5)}
	require.Equal(t, []termStart{{5, 7, 7}, {4, 4, 7}, {2, 2, 7}}, leader.TermStarts)
	for name, tc := range map[string]struct {
		own    []termStart
		forked uint64
	}{
		"empty":                {starts(7), 0},
		"behind":               {starts(7, 1, 2, 2, 4), 0},
		"uncommitted entries":  {starts(7, 1, 2, 2, 2, 3, 3), 0},
		"compacted in a term":  {starts(7, 0, 0, 0, 0, 4, 4, 5), 0},
		"gap after a snapshot": {starts(7, 1, 2, 0, 0, 4, 4, 5), 0},
		"another index":        {starts(7, 1, 2, 2, 2, 4), 4},
		"another time":         {starts(8, 0, 0, 2, 4), 4},
	} {
		state := restoreState{TermStarts: tc.own, Responses: []probeResponse{leader}}
		require.Equal(t, tc.forked, state.forkedTerm(), name)
	}
}

package controller

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	berrors "go.etcd.io/bbolt/errors"
)

// failingWrites is a controller that has not started, and whose raft store can be told to fail.
type failingWrites struct {
	*Controller
	countdown atomic.Int32 // the write that takes this to zero fails, and all later ones
}

func newFailingWrites(t *testing.T, n *testNode) *failingWrites {
	f := &failingWrites{}
	opt := n.options()
	opt.BeforeWrite = func() {
		if f.countdown.Add(-1) == 0 {
			assert.NoError(t, f.node.bolt.Close())
		}
	}
	var err error
	f.Controller, err = New(opt)
	require.NoError(t, err)
	return f
}

// stoppedSoleVoter returns a node whose next start writes the term twice: as raft starts, and for the election.
func stoppedSoleVoter(t *testing.T) *testNode {
	tc := newTestCluster(t, 1, nil)
	n := tc.nodes[1]
	n.start()
	tc.awaitController()
	n.stop()
	return n
}

func TestStartFailsIfRaftCannotStoreItsTerm(t *testing.T) {
	t.Parallel()
	c := newFailingWrites(t, stoppedSoleVoter(t))
	c.countdown.Store(1)
	require.ErrorIs(t, c.Start(t.Context()), berrors.ErrDatabaseNotOpen)
}

func TestCandidateThatCannotStoreItsTermStopsWithoutAPanic(t *testing.T) {
	t.Parallel()
	n := stoppedSoleVoter(t)
	c := newFailingWrites(t, n)
	c.countdown.Store(2)
	require.NoError(t, c.Start(t.Context()))
	require.ErrorContains(t, <-n.fatal, "raft store: store value")
	require.NoError(t, c.Close())
}

func TestFollowerThatCannotStoreTheNextTermStopsWithoutAPanic(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3, nil)
	for _, n := range tc.nodes {
		n.start()
	}
	tc.awaitVoters(1, 2, 3)
	leader := tc.awaitController()
	follower := tc.nodes[leader.id%3+1]
	follower.stop()
	c := newFailingWrites(t, follower)
	require.NoError(t, c.Start(t.Context()))
	eventually(t, "the follower has applied the whole log", func() bool {
		return c.node.raft.AppliedIndex() == leader.ctl.node.raft.LastIndex()
	})
	term := c.node.raft.CurrentTerm()

	c.countdown.Store(1)
	leader.ctl.HandOver()
	require.ErrorContains(t, <-follower.fatal, "raft store: store value")
	require.NoError(t, c.Close())
	require.Equal(t, term, c.node.raft.CurrentTerm(), "raft never acts in a term that it has not stored")
	tc.awaitController()
}

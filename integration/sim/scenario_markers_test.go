package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// These schedules are about the records that a new leader inherits under the quorum rule, and when they need an epoch marker.

// requireNoMarker checks that every offset of a node's log has a record, and that all are committed.
func requireNoMarker(t *testing.T, w *World, id int32, batches ...*sent) {
	t.Helper()
	require.Equal(t, namesOf(batches...), reads(t, w, id))
	require.EqualValues(t, len(batches), w.end(id))
	require.EqualValues(t, len(batches), w.hw(id))
}

// reelect ends the leader's epoch without fencing anybody, and elects a node.
func reelect(t *testing.T, w *World, id int32, voters ...int32) {
	t.Helper()
	require.NoError(t, w.depose())
	require.NoError(t, w.vote(id, voters...))
}

func TestS85_RecordsOfThePreviousEpochCommitWithoutMarker(t *testing.T) {
	byDurability(t, quorum, func(t *testing.T, w *World) {
		x := append(committed(t, w, 1), w.put(A, all))
		w.round(B)
		w.flushes(B)
		w.kill(A)
		failover(t, w, B, B, C)
		require.EqualValues(t, 1, w.hw(B))
		w.sync(C)
		w.pass(2 * time.Second)
		requireNoMarker(t, w, B, x...)
	})
}

func TestS86_OlderRecordsCommitWithoutMarkerOnceEveryMemberHasThem(t *testing.T) {
	inherit := func(t *testing.T, w *World) *sent {
		x := w.put(A, all)
		reelect(t, w, A, A, B)
		reelect(t, w, A, A, B)
		w.sync(B)
		require.EqualValues(t, 0, w.hw(A), "C may have a log of the epoch in between")
		require.EqualValues(t, 1, w.end(A))
		return x
	}
	requireMarker := func(t *testing.T, w *World, x *sent) {
		w.sync(B)
		require.Equal(t, namesOf(x), reads(t, w, A))
		require.EqualValues(t, 2, w.hw(A))
	}
	t.Run("the last member replicates them", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			x := inherit(t, w)
			w.sync(C)
			w.pass(2 * time.Second)
			requireNoMarker(t, w, A, x)
		})
	})
	t.Run("a producer writes first", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			x := inherit(t, w)
			y := w.put(A, all)
			w.pass(2 * time.Second)
			w.sync(B)
			requireNoMarker(t, w, A, x, y)
		})
	})
	t.Run("the last member hangs", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			x := inherit(t, w)
			w.pass(time.Second)
			requireMarker(t, w, x)
		})
	})
	t.Run("the last member is fenced", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			x := inherit(t, w)
			w.out(C)
			w.learn()
			w.pass(0)
			requireMarker(t, w, x)
		})
	})
}

// TestS87_InheritedRecordsDoNotCommitWhileALaterLogCanWin copies x to a majority, and then lets a log without x win.
func TestS87_InheritedRecordsDoNotCommitWhileALaterLogCanWin(t *testing.T) {
	loseToB := func(t *testing.T, w *World) {
		w.fetchOneBatch(C)
		w.fetchLosingResponse(C)
		require.EqualValues(t, 1, w.end(C))
		require.EqualValues(t, 0, w.hw(A))
		w.kill(A)
		w.in(B)
		failover(t, w, B, B, C)
	}
	t.Run("only a part of them is on a majority", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			w.put(A, all)
			reelect(t, w, B, B, C)
			w.put(B, all)
			reelect(t, w, A, A, C)
			w.put(A, all)
			reelect(t, w, A, A, C)
			loseToB(t, w)
		})
	})
	t.Run("the leader led the previous epoch without writing", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			w.put(A, all)
			reelect(t, w, B, B, C)
			w.put(B, all)
			reelect(t, w, A, A, C)
			reelect(t, w, A, A, C)
			loseToB(t, w)
		})
	})
	t.Run("another replica led the previous epoch without writing", func(t *testing.T) {
		play(t, quorum, func(t *testing.T, w *World) {
			w.put(A, all)
			reelect(t, w, B, B, C)
			w.cut(B, controller) // so it does not follow A, and keeps its epoch
			reelect(t, w, A, A, C)
			w.fetchOneBatch(C)
			w.fetchLosingResponse(C)
			require.EqualValues(t, 0, w.hw(A))
			w.kill(A)
			w.out(A)
			w.join(B)
			require.NoError(t, w.vote(B, B, C))
		})
	})
	t.Run("the later log is on a replica that is being added", func(t *testing.T) {
		play(t, Setup{Nodes: 4, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
			w.put(A, all)
			require.NoError(t, w.move(A, C, D))
			reelect(t, w, B, B, C)
			w.put(B, all)
			w.sync(D)
			w.node(B).sendSessionUpdates()
			w.deliverAll()
			require.True(t, w.trusted(D))
			reelect(t, w, A, A, C)
			w.sync(B, C)
			require.EqualValues(t, 0, w.hw(A))
			joint := metadata.JointEntry{Partition: w.id, PartitionEpoch: w.head().PartitionEpoch}
			require.NoError(t, w.commit(&metadata.EnterJoint{Items: []metadata.JointEntry{joint}}))
			w.kill(A)
			failover(t, w, D, B, C, D)
		})
	})
}

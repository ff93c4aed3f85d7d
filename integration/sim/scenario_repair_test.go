package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// attemptRepairs lets nodes repair, without fetching.
func (w *World) attemptRepairs(ids ...int32) {
	for range 4 {
		w.now = w.now.Add(time.Second)
		for _, id := range ids {
			w.node(id).repair()
		}
		w.learn()
	}
}

func TestS33b_DisjointDamageOnAllKilledReplicasLosesNothing(t *testing.T) {
	byBoth(t, Setup{}, func(t *testing.T, w *World) {
		x := committed(t, w, 4)
		w.kill(A, B, C)
		for i, id := range []int32{A, B, C} {
			w.flip(id, int64(i))
		}
		w.boot(A, B, C)
		w.runQuietly()
		require.Zero(t, w.Counts["damage reported"])
		require.Equal(t, namesOf(x...), reads(t, w, w.head().Leader))
		noLoss(t, w)
	})
}

func TestS33c_SilenceIsNoProofOfLoss(t *testing.T) {
	byRule(t, Setup{}, func(t *testing.T, w *World) {
		x := committed(t, w, 4)
		w.kill(C)
		w.out(C)
		w.flip(A, 1)
		w.flip(B, 1)
		w.scrub(A)
		for range 30 {
			w.attemptRepairs(A, B)
		}
		require.Equal(t, partition.RepairAwaitsReplicas, w.node(A).m.DamagedRanges(w.log(A))[0].Blocker)
		w.boot(C)
		w.runQuietly()
		require.Equal(t, namesOf(x...), reads(t, w, w.head().Leader))
	})
}

func TestS33d_GivesUpOnlyWhatNoReplicaHas(t *testing.T) {
	byRule(t, Setup{}, func(t *testing.T, w *World) {
		x := committed(t, w, 4)
		w.flip(A, 2)
		for _, id := range []int32{A, B, C} {
			w.flip(id, 1)
		}
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runQuietly()
		require.Equal(t, []metadata.LostRange{{From: 1, End: 2}}, w.head().Lost)
		want := slices.Delete(namesOf(x...), 1, 2)
		for _, id := range []int32{A, B, C} {
			require.Equal(t, want, w.names(id))
		}
	})
}

func TestS33e_DamagedBatchDoesNotCountTowardsACommit(t *testing.T) {
	for _, damaged := range []int32{A, B} {
		play(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
			committed(t, w, 2)
			x := w.put(A, partition.AcksAll)
			w.round(B)
			w.flip(damaged, 2)
			w.scrub(damaged)
			w.sync(B)
			require.False(t, x.done, "node %d is damaged", damaged)
			w.attemptRepairs(damaged)
			w.sync(B)
			require.True(t, x.acked())
		})
	}
}

// TestS33f_BatchThatWasGivenUpIsNotAcknowledged: the empty batch in its place does commit.
func TestS33f_BatchThatWasGivenUpIsNotAcknowledged(t *testing.T) {
	byRule(t, Setup{}, func(t *testing.T, w *World) {
		committed(t, w, 2)
		x := w.put(A, partition.AcksAll)
		w.round(B)
		w.flip(B, 2)
		w.flip(A, 2)
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runQuietly()
		require.Len(t, w.head().Lost, 1)
		require.EqualValues(t, 3, w.hw(A))
		require.True(t, x.refused())
	})
}

func TestS33g_LeaderWithTheOnlyCopyOfAnUncommittedBatchStepsDown(t *testing.T) {
	byRule(t, Setup{}, func(t *testing.T, w *World) {
		x := committed(t, w, 2)
		uncommitted := w.put(A, partition.AcksAll)
		w.flip(A, 2)
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runQuietly()
		require.True(t, uncommitted.refused())
		require.Empty(t, w.head().Lost)
		require.Equal(t, namesOf(x...), w.names(A))
		noLoss(t, w)
	})
}

func TestS33h_TruncationIntoARangeKeepsCommittedOffsets(t *testing.T) {
	play(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		x := committed(t, w, 2)
		w.write(A, 2)
		w.flip(A, 2)
		w.flip(A, 1)
		w.out(A)
		w.in(A)
		w.learn()
		w.sync(A)
		require.EqualValues(t, 2, w.end(A))
		w.runQuietly()
		require.Equal(t, namesOf(x...), w.names(A))
	})
}

// TestS33i_ValueFromALessCleanedReplicaDoesNotOutliveItsTombstone: the repair brings it back below A's cleaned offset.
func TestS33i_ValueFromALessCleanedReplicaDoesNotOutliveItsTombstone(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.deletes(A, keyA)
		w.sync(B, C)
		w.roll()
		w.cleans(A)
		w.flip(A, 0)
		w.node(A).scrub()
		w.attemptRepairs(A)
		w.forgets()
		require.Positive(t, w.log(A).Compacted().Gone)
		require.Zero(t, w.value(A, keyA))
	})
}

func TestS33j_RepairWaitsForTheValuesThatReplaceTheDamagedOne(t *testing.T) {
	compacted(t, func(t *testing.T, w *World) {
		w.set(A, keyA)
		w.set(A, keyB)
		w.sync(B, C)
		w.kill(C)
		w.out(C)
		w.set(A, keyA)
		w.sync(B)
		w.roll()
		w.cleans(A, B)
		w.boot(C)
		w.flip(C, 0)
		w.node(C).scrub()
		w.node(C).repair()
		require.Len(t, w.log(C).DamagedRanges(), 1, "with the empty batch of A or B, its log would lack the key")
		w.wipe(C) // the checks of a compacted topic cannot read past damage
	})
}

package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// attemptRepairs lets nodes repair, without fetching.
func (w *World) attemptRepairs(ids ...int32) {
	for range 4 {
		w.now = w.now.Add(time.Second)
		for _, id := range ids {
			w.node(id).repair()
		}
		w.applyMetadata()
	}
}

func TestS33b_DisjointDamageOnAllKilledReplicasLosesNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 4)
		w.kill(A, B, C)
		for i, id := range []int32{A, B, C} {
			w.flipBit(id, int64(i))
		}
		w.startNodes(A, B, C)
		w.runWithoutFaults()
		require.Zero(t, w.Counts["damage reported"])
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
		requireNoUnsafeElection(t, w)
	})
}

func TestS33c_SilenceIsNoProofOfLoss(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 4)
		w.kill(C)
		w.fenceNodes(C)
		w.flipBit(A, 1)
		w.flipBit(B, 1)
		w.scrub(A)
		for range 30 {
			w.attemptRepairs(A, B)
		}
		require.Equal(t, partition.RepairAwaitsReplicas, w.node(A).replicas.DamagedRanges(w.log(A))[0].Blocker)
		w.startNodes(C)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
	})
}

func TestS33d_GivesUpOnlyWhatNoReplicaHas(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 4)
		w.flipBit(A, 2)
		for _, id := range []int32{A, B, C} {
			w.flipBit(id, 1)
		}
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runWithoutFaults()
		require.Equal(t, []metadata.LostRange{{From: 1, End: 2}}, w.partitionState().Lost)
		want := slices.Delete(recordIDsOf(x...), 1, 2)
		for _, id := range []int32{A, B, C} {
			require.Equal(t, want, w.recordIDs(id))
		}
	})
}

func TestS33e_DamagedBatchDoesNotCountTowardsACommit(t *testing.T) {
	for _, damaged := range []int32{A, B} {
		runScenario(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 2)
			x := w.produceOne(A, partition.AcksAll)
			w.fetchOnce(B)
			w.flipBit(damaged, 2)
			w.scrub(damaged)
			w.replicateTo(B)
			require.False(t, x.done, "node %d is damaged", damaged)
			w.attemptRepairs(damaged)
			w.replicateTo(B)
			require.True(t, x.acked())
		})
	}
}

// TestS33f_BatchThatWasGivenUpIsNotAcknowledged: the empty batch in its place does commit.
func TestS33f_BatchThatWasGivenUpIsNotAcknowledged(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		x := w.produceOne(A, partition.AcksAll)
		w.fetchOnce(B)
		w.flipBit(B, 2)
		w.flipBit(A, 2)
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runWithoutFaults()
		require.Len(t, w.partitionState().Lost, 1)
		require.EqualValues(t, 3, w.highWatermark(A))
		require.True(t, x.rejected())
	})
}

func TestS33g_LeaderWithTheOnlyCopyOfAnUncommittedBatchStepsDown(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		uncommitted := w.produceOne(A, partition.AcksAll)
		w.flipBit(A, 2)
		w.scrub(A)
		w.attemptRepairs(A, B, C)
		w.runWithoutFaults()
		require.True(t, uncommitted.rejected())
		require.Empty(t, w.partitionState().Lost)
		require.Equal(t, recordIDsOf(x...), w.recordIDs(A))
		requireNoUnsafeElection(t, w)
	})
}

func TestS33h_TruncationIntoARangeKeepsCommittedOffsets(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.produceAcksAll(A, 2)
		w.flipBit(A, 2)
		w.flipBit(A, 1)
		w.fenceNodes(A)
		w.unfenceNodes(A)
		w.applyMetadata()
		w.replicateTo(A)
		require.EqualValues(t, 2, w.logEnd(A))
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x...), w.recordIDs(A))
	})
}

// TestS33i_ValueFromALessCleanedReplicaDoesNotOutliveItsTombstone: the repair brings it back below A's cleaned offset.
func TestS33i_ValueFromALessCleanedReplicaDoesNotOutliveItsTombstone(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceTombstone(A, keyA)
		w.replicateTo(B, C)
		w.roll()
		w.compactNodes(A)
		w.flipBit(A, 0)
		w.node(A).scrub()
		w.attemptRepairs(A)
		w.compactAwayTombstones()
		require.Positive(t, w.log(A).Compacted().Gone)
		require.Zero(t, w.value(A, keyA))
	})
}

func TestS33j_RepairWaitsForTheValuesThatReplaceTheDamagedOne(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		w.produceValue(A, keyA)
		w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.kill(C)
		w.fenceNodes(C)
		w.produceValue(A, keyA)
		w.replicateTo(B)
		w.roll()
		w.compactNodes(A, B)
		w.startNodes(C)
		w.flipBit(C, 0)
		w.node(C).scrub()
		w.node(C).repair()
		require.Len(t, w.log(C).DamagedRanges(), 1, "with the empty batch of A or B, its log would lack the key")
		w.wipe(C) // the checks of a compacted topic cannot read past damage
	})
}

// copyWhileOneIsAhead leaves C with an uncompacted copy of A's log. Between two values of other keys, keyA is written and deleted twice.
// All replicas have removed the tombstone at offset 2. Of A and B, only the one that is ahead has removed the tombstone at offset 4. It
// returns the value of every key.
func copyWhileOneIsAhead(w *World, ahead int32) (values [keyCount]int) {
	const firstKey = 2
	values[firstKey] = w.produceValue(A, firstKey)
	w.produceValue(A, keyA)
	w.produceTombstone(A, keyA)
	w.replicateTo(B, C)
	w.roll()
	w.compactAwayTombstones()
	w.produceValue(A, keyA)
	w.produceTombstone(A, keyA)
	values[keyB] = w.produceValue(A, keyB)
	w.replicateTo(B, C)
	w.roll()
	w.compactNodes(A, B, C)
	w.runWithoutFaults()
	w.compactNodes(ahead)
	w.advanceTime(deleteRetention)
	w.runWithoutFaults()
	w.compactNodes(ahead)
	w.wipe(C)
	w.runWithoutFaults()
	return values
}

// copyBehindB leaves B as the only replica that has removed the tombstone at offset 4.
func copyBehindB(t *testing.T, w *World) (values [keyCount]int) {
	values = copyWhileOneIsAhead(w, B)
	require.EqualValues(t, 3, w.log(A).Compacted().Gone)
	require.EqualValues(t, 5, w.log(B).Compacted().Gone)
	require.Equal(t, record.Compacted{Whole: 6, Gone: 3}, w.log(C).Compacted())
	return values
}

func requireValuesOnAllReplicas(t *testing.T, w *World, values [keyCount]int) {
	for _, id := range []int32{A, B, C} {
		for key, want := range values {
			require.Equal(t, want, w.value(id, key), "key %d on node %d", key, id)
		}
	}
}

// damageAndRepair reports whether one attempt repairs a batch.
func damageAndRepair(t *testing.T, w *World, id int32, offset int64) bool {
	w.flipBit(id, offset)
	w.node(id).scrub()
	require.Len(t, w.log(id).DamagedRanges(), 1)
	w.node(id).repair()
	return len(w.log(id).DamagedRanges()) == 0
}

// TestS33k_OnlyRemovedTombstonesOfTheRangeHoldUpARepair: C cannot compact past its damage, so it would wait forever.
func TestS33k_OnlyRemovedTombstonesOfTheRangeHoldUpARepair(t *testing.T) {
	for name, c := range map[string]struct {
		offset   int64
		repaired bool
	}{
		"below what C has applied": {0, true},
		"a tombstone that B lacks": {4, false},
		"above what B has removed": {5, true},
	} {
		t.Run(name, func(t *testing.T) {
			runCompacted(t, func(t *testing.T, w *World) {
				values := copyBehindB(t, w)
				w.kill(A)
				require.Equal(t, c.repaired, damageAndRepair(t, w, C, c.offset))
				w.startNodes(A)
				if !c.repaired {
					w.wipe(C) // the manual's remedy
				}
				w.runWithoutFaults()
				requireValuesOnAllReplicas(t, w, values)
			})
		})
	}
}

// TestS33l_RepairAboveRemovedTombstonesLeavesADonor: A takes a batch from B, and still has the tombstone that C needs.
func TestS33l_RepairAboveRemovedTombstonesLeavesADonor(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		values := copyBehindB(t, w)
		require.True(t, damageAndRepair(t, w, A, 5))
		require.True(t, damageAndRepair(t, w, C, 4))
		requireValuesOnAllReplicas(t, w, values)
	})
}

// TestS33m_RepairFromAnUncompactedCopyBlocksNoLaterOne: the first repair makes B compact again from offset 0, which its second damaged
// range prevents. B must still know that it has applied the tombstone of that range.
func TestS33m_RepairFromAnUncompactedCopyBlocksNoLaterOne(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		values := copyWhileOneIsAhead(w, A)
		require.Equal(t, record.Compacted{Cleaned: 6, Whole: 6, Gone: 3}, w.log(B).Compacted())
		require.Equal(t, record.Compacted{Whole: 6, Gone: 5}, w.log(C).Compacted())
		w.kill(A)
		require.True(t, damageAndRepair(t, w, B, 0))
		require.Equal(t, record.Compacted{Whole: 6, Gone: 3, Applied: 5}, w.log(B).Compacted())
		w.kill(B)
		w.startNodes(B)
		require.True(t, damageAndRepair(t, w, B, 4))
		w.startNodes(A)
		w.runWithoutFaults()
		requireValuesOnAllReplicas(t, w, values)
	})
}

// TestS33n_ValueFromARestoredDiskKeepsItsTombstone: B had applied the tombstone, but the first repair brings the value back.
func TestS33n_ValueFromARestoredDiskKeepsItsTombstone(t *testing.T) {
	runCompacted(t, func(t *testing.T, w *World) {
		var values [keyCount]int
		w.produceValue(A, keyA)
		w.produceTombstone(A, keyA)
		values[keyB] = w.produceValue(A, keyB)
		w.replicateTo(B, C)
		w.roll()
		w.node(C).replica().Flush()
		w.node(C).copyDisk()
		w.compactNodes(A, B, C)
		w.runWithoutFaults()
		w.compactNodes(A)
		w.advanceTime(deleteRetention)
		w.runWithoutFaults()
		w.compactNodes(A)
		require.EqualValues(t, 2, w.log(A).Compacted().Gone)
		w.kill(A)
		w.node(C).restoreDisk()
		w.startNodes(C)
		require.True(t, damageAndRepair(t, w, B, 0))
		w.kill(C)
		w.startNodes(A)
		require.False(t, damageAndRepair(t, w, B, 1), "A has only an empty batch in place of the tombstone")
		w.startNodes(C)
		w.attemptRepairs(B)
		require.Empty(t, w.log(B).DamagedRanges())
		w.runWithoutFaults()
		requireValuesOnAllReplicas(t, w, values)
	})
}

// The cluster may have used the same leader epoch for other records.
func TestS265_ForkedLogSuppliesNoDisputedBatch(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		log := w.log(C)
		request := partition.RepairRequest{ID: w.id, End: log.EndOffset(), Epoch: log.LastEpoch(), MaxBytes: 1 << 20}
		require.Equal(t, partition.CopyIntact, w.node(C).replicas.SupplyBatches(request).Status)
		require.NoError(t, log.MarkForked(record.Fork{CommonEpoch: log.LastEpoch() - 1}))
		require.Equal(t, partition.CopyUnknown, w.node(C).replicas.SupplyBatches(request).Status)
	})
}

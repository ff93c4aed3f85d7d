package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// deleteAcknowledged has the leader delete the records below end, and runs until it acknowledges that.
func deleteAcknowledged(t *testing.T, w *World, end int64) {
	t.Helper()
	require.NoError(t, w.deleteRecords(w.node(w.partitionState().Leader), end))
	for range 3 {
		w.runWithoutFaults()
		w.checkDeletions()
	}
	require.Equal(t, end, w.deletions.acked)
}

func TestS260_DeletionOnAllReplicasLeavesTheMetadataAlone(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 4)
		deleteAcknowledged(t, w, 3)
		require.Nil(t, w.partitionState().Deleted)
	})
}

func TestS261_ElectedReplicaAppliesTheDeletionThatItMissed(t *testing.T) {
	forEachDurability(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 4)
		w.kill(C)
		w.fenceNodes(C)
		deleteAcknowledged(t, w, 3)
		w.kill(A)
		w.startNodes(C)
		require.NoError(t, w.beginElection())
		w.applyMetadata()
		require.NoError(t, w.electByQuorum(C, B, C))
		w.runWithoutFaults()
		require.Equal(t, C, w.partitionState().Leader)
		require.EqualValues(t, 3, w.node(C).replica().LogStart())
		require.Equal(t, recordIDsOf(x[3]), w.recordIDs(C))
		requireNoUnsafeElection(t, w)
	})
}

func TestS262_DeletionSparesTheRecordsThatReuseItsOffsets(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.kill(C)
		w.fenceNodes(C)
		w.runWithoutFaults()
		produceCommitted(t, w, 8)
		deleteAcknowledged(t, w, 9)
		electUncleanly(t, w, C)
		require.EqualValues(t, 2, w.log(C).StartOffset(), "it had only deleted records")

		w.startNodes(A, B)
		w.runWithoutFaults()
		x := produceCommitted(t, w, 10)
		former := w.partitionState().Leader
		w.kill(former)
		w.fenceNodes(former)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x...), w.recordIDs(w.partitionState().Leader))

		deleteAcknowledged(t, w, 5)
		require.EqualValues(t, 5, w.partitionState().Deleted.End, "the earlier deletion does not cover these records")
	})
}

// deleteInTwoHistories deletes below offset 8 while B and C are down. C is elected with two records and writes others up to offset 10.
// The leader then deletes below 6 while B, which has all ten records of the first history, is still down.
func deleteInTwoHistories(t *testing.T, w *World) (first, second []*produceCall) {
	t.Helper()
	first = produceCommitted(t, w, 2)
	w.kill(C)
	w.fenceNodes(C)
	w.runWithoutFaults()
	first = append(first, produceCommitted(t, w, 8)...)
	w.kill(B)
	w.fenceNodes(B)
	w.runWithoutFaults()
	deleteAcknowledged(t, w, 8)

	electUncleanly(t, w, C)
	w.startNodes(A)
	w.runWithoutFaults()
	second = produceCommitted(t, w, 8)
	deleteAcknowledged(t, w, 6)
	return first, second
}

func TestS263_LowerDeletionKeepsTheOneOfAnEarlierHistory(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		first, _ := deleteInTwoHistories(t, w)
		electUncleanly(t, w, B)
		w.runWithoutFaults()
		w.checkDeletions()
		require.EqualValues(t, 8, w.node(B).replica().LogStart())
		require.Equal(t, recordIDsOf(first[8:]...), w.recordIDs(B))
	})
}

func TestS264_DeletionOfAnEarlierHistorySparesTheLaterOne(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		deleteInTwoHistories(t, w)
		former := w.partitionState().Leader
		want := w.recordIDs(former)
		require.GreaterOrEqual(t, len(want), 4)
		w.kill(former)
		w.fenceNodes(former)
		w.startNodes(former)
		w.runWithoutFaults()
		leader := w.partitionState().Leader
		require.EqualValues(t, 6, w.node(leader).replica().LogStart())
		require.Equal(t, want, w.recordIDs(leader))
	})
}

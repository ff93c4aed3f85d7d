package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
)

// These schedules are about conditional batches. conditions.go has their invariants.

func withConditions(s Setup) Setup {
	s.conditions = true
	return s
}

// writeIf makes a writer send a new record that expects an offset.
func writeIf(w *World, writer int, id int32, expected int64) *produceCall {
	w.clients.lastRecordID++
	w.beginConditional(writer, expected, []int{w.clients.lastRecordID})
	return retryIf(w, writer, id)
}

// retryIf makes a writer send its batch again. With acks=1, only the condition makes the response wait for a commit.
func retryIf(w *World, writer int, id int32) *produceCall {
	s := w.sendConditional(writer, w.node(id), 1)
	w.check()
	return s
}

func requireConflict(t *testing.T, s *produceCall) {
	t.Helper()
	require.True(t, s.done)
	require.ErrorIs(t, s.result.Err, partition.ErrAppendCondition)
}

func TestS300_OneOfTwoWritersWinsAndBothWaitForTheCommit(t *testing.T) {
	for name, setup := range map[string]Setup{"isr": {}, "quorum": quorumSetup} {
		t.Run(name, func(t *testing.T) {
			forEachDurability(t, withConditions(setup), func(t *testing.T, w *World) {
				x := writeIf(w, 0, A, 0)
				y := writeIf(w, 1, A, 0)
				require.EqualValues(t, 1, w.logEnd(A))
				require.False(t, x.done || y.done)
				w.runWithoutFaults()
				require.True(t, x.acked())
				requireConflict(t, y)

				z := writeIf(w, 1, A, 1)
				w.runWithoutFaults()
				require.Equal(t, recordIDsOf(x, z), consumeAll(t, w, A))
			})
		})
	}
}

// TestS301_TheCauseOfAConflictCanLoseToAnEarlierAttempt is why a conflict waits for the commit of the log end that caused it.
func TestS301_TheCauseOfAConflictCanLoseToAnEarlierAttempt(t *testing.T) {
	runScenario(t, withConditions(quorumSetup), func(t *testing.T, w *World) {
		writeIf(w, 0, A, 0)
		w.kill(A)
		failover(t, w, B, B, C)
		writeIf(w, 1, B, 0)
		require.False(t, retryIf(w, 0, B).done, "A still has the first attempt")

		w.kill(B)
		w.startNodes(A)
		failover(t, w, A, A, C)
		x := retryIf(w, 0, A)
		w.runWithoutFaults()
		require.True(t, x.acked())
		require.Equal(t, recordIDsOf(x), consumeAll(t, w, A))
		requireConflict(t, retryIf(w, 1, A))
	})
}

func TestS302_ARetryAfterAFailoverIsADuplicate(t *testing.T) {
	runScenario(t, withConditions(quorumSetup), func(t *testing.T, w *World) {
		writeIf(w, 0, A, 0)
		w.fetchOnce(B)
		w.kill(A)
		failover(t, w, B, B, C)
		w.runWithoutFaults()
		y := writeIf(w, 1, B, w.highWatermark(B))
		w.runWithoutFaults()
		require.True(t, y.acked())

		x := retryIf(w, 0, B)
		require.True(t, x.acked())
		require.Zero(t, x.result.BaseOffset)
		require.Equal(t, recordIDsOf(x, y), consumeAll(t, w, B))
	})
}

func TestS303_AnEpochMarkerCausesNoConflict(t *testing.T) {
	runScenario(t, withConditions(quorumSetup), func(t *testing.T, w *World) {
		writeIf(w, 0, A, 0)
		reelect(t, w, A, A, B)
		reelect(t, w, A, A, B)
		w.advanceTime(time.Second)
		w.replicateTo(B)
		require.EqualValues(t, 2, w.highWatermark(A), "a record and a marker")

		requireConflict(t, writeIf(w, 1, A, 0))
		y := writeIf(w, 1, A, 1)
		w.replicateTo(B)
		require.True(t, y.acked())
		require.EqualValues(t, 2, y.result.BaseOffset)
	})
}

func TestS304_ADeposedLeaderReportsNoConflict(t *testing.T) {
	runScenario(t, withConditions(Setup{}), func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.fenceNodes(A)
		require.NotNil(t, w.node(A).leader(), "A has not applied the metadata")
		x := writeIf(w, 0, A, 2)
		require.True(t, x.done)
		require.ErrorIs(t, x.result.Err, partition.ErrTimedOut)
	})
}

package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// These schedules are about planned changes of leaders: what operators ask for, and controllers that end in the middle.

// beginTransferToB lets an operator elect B while A has a record that B lacks. A pauses.
func beginTransferToB(t *testing.T, w *World) []*produceCall {
	t.Helper()
	x := append(produceCommitted(t, w, 2), w.produceOne(A, acksAll))
	w.requestElection(B)
	w.runController()
	require.Equal(t, A, w.partitionState().Leader)
	require.True(t, w.node(A).replica().Paused(), "B does not have everything yet")
	return x
}

func TestPlannedLeadershipTransferKeepsEveryRecord(t *testing.T) {
	setup := Setup{Rule: metadata.RuleQuorum, KeepLeaders: true}
	t.Run("the successor catches up", func(t *testing.T) {
		runScenario(t, setup, func(t *testing.T, w *World) {
			x := beginTransferToB(t, w)
			w.replicateTo(B)
			w.runController()
			require.Equal(t, B, w.partitionState().Leader)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, B))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("the successor dies", func(t *testing.T) {
		runScenario(t, setup, func(t *testing.T, w *World) {
			x := beginTransferToB(t, w)
			w.kill(B)
			w.advanceTime(transferPause)
			require.False(t, w.node(A).replica().Paused(), "the leader waits no longer than it may")
			x = append(x, w.produceOne(A, acksAll))
			w.fenceNodes(B)
			w.runWithoutFaults()
			require.Contains(t, []int32{A, C}, w.partitionState().Leader)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("the controller ends during the pause", func(t *testing.T) {
		runScenario(t, setup, func(t *testing.T, w *World) {
			x := beginTransferToB(t, w)
			w.newTerm()
			w.replicateTo(B)
			w.runController()
			require.Equal(t, A, w.partitionState().Leader, "nobody wants B any longer")
			w.advanceTime(transferPause)
			x = append(x, w.produceOne(A, acksAll))
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("the controller ends while nobody leads", func(t *testing.T) {
		runScenario(t, setup, func(t *testing.T, w *World) {
			x := beginTransferToB(t, w)
			w.replicateTo(B)
			w.deliverAll()
			w.reconcile()
			begun := w.takeMessages("begin moves of leadership")
			require.Len(t, begun, 1)
			w.arrive(begun[0])
			require.Equal(t, metadata.NoNode, w.partitionState().Leader)
			w.newTerm()
			w.runController()
			require.NotEqual(t, metadata.NoNode, w.partitionState().Leader, "the next controller asks again and elects")
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			requireNoUnsafeElection(t, w)
		})
	})
}

func TestLeaderThatAnOperatorNamedStaysUntilTheControllerChanges(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.requestElection(B)
		for range 5 { // longer than it takes to move leaders back
			w.runWithoutFaults()
			require.Equal(t, B, w.partitionState().Leader)
		}
		w.newTerm()
		for range 5 {
			w.runWithoutFaults()
		}
		require.Equal(t, A, w.partitionState().Leader, "the preferred replica leads again")
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
		requireNoUnsafeElection(t, w)
	})
}

func TestOperatorMayGiveUpRecordsForALeader(t *testing.T) {
	forEachRule(t, Setup{MinISR: 1, KeepLeaders: true}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.disconnect(A, B)
		w.disconnect(A, C)
		w.produceOne(A, 1)
		w.advanceTime(11 * time.Second)
		w.deliverAll()
		if w.partitionState().Rule == metadata.RuleISR {
			require.Equal(t, []int32{A}, w.partitionState().ISR)
		}
		w.kill(A, B)
		w.fenceNodes(A, B)
		w.runWithoutFaults()
		requireOffline(t, w)
		w.requestUncleanElection(C)
		w.runWithoutFaults()
		require.Equal(t, C, w.partitionState().Leader)
		require.Equal(t, 1, w.shadow.unsafeElections)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, C))
	})
}

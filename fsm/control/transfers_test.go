package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// transfer carries out moves under the ISR rule at once.
func (w *planWorld) transfer(starts []Start) {
	for _, p := range w.duties.Begin(starts, w.now) {
		w.apply(p.Command)
	}
}

// reconcile runs one pass as the controller does, and returns the transfers that the leader is then sent.
func (w *planWorld) reconcile() []metadata.LeaderTransfer {
	plan := w.duties.Next(w.state.Image(), w.now)
	for _, p := range plan.Proposals {
		w.apply(p.Command)
	}
	w.duties.HandOver(plan.Successors, w.state.Image(), w.now)
	return w.duties.Asked(w.brokerEpoch(w.partition().Leader))
}

func (w *planWorld) brokerEpoch(id int32) metadata.BrokerEpoch {
	return metadata.BrokerEpoch{ID: id, Epoch: w.epoch[id]}
}

func TestReadyReportHoldsOnlyInItsPartitionEpoch(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.duties.NoteDrained(w.brokerEpoch(1), true)
	sent := w.reconcile()
	require.Len(t, sent, 1)
	sent[0].PartitionEpoch = new(w.partition().PartitionEpoch)
	w.isr(1, 2)
	w.duties.Ready(w.brokerEpoch(1), sent)
	w.reconcile()
	require.EqualValues(t, 1, w.partition().Leader)

	sent[0].PartitionEpoch = new(w.partition().PartitionEpoch)
	w.duties.Ready(w.brokerEpoch(1), sent)
	w.reconcile()
	require.EqualValues(t, 2, w.partition().Leader)
}

func TestLeaderOfAnEarlierReleaseIsReadyWithoutPartitionEpoch(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.duties.NoteDrained(w.brokerEpoch(1), true)
	w.duties.Ready(w.brokerEpoch(1), w.reconcile())
	w.reconcile()
	require.EqualValues(t, 2, w.partition().Leader)
}

func TestTransfereeThatDoesNotCatchUp(t *testing.T) {
	// attempts counts the pauses until the leader changes.
	attempts := func(w *planWorld) (n int) {
		for w.partition().Leader == 1 {
			n += len(w.reconcile())
			require.LessOrEqual(t, n, reliefAttempts)
			w.after(TransferTimeout)
		}
		return n
	}
	t.Run("is elected after one attempt if the leader's disk is full", func(t *testing.T) {
		w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
		w.full(1)
		require.Equal(t, 1, attempts(w))
	})
	t.Run("gets more attempts if the leader is drained", func(t *testing.T) {
		w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
		w.duties.NoteDrained(w.brokerEpoch(1), true)
		require.Equal(t, reliefAttempts, attempts(w))
	})
	t.Run("is replaced once it is fenced", func(t *testing.T) {
		w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
		w.duties.NoteDrained(w.brokerEpoch(1), true)
		require.EqualValues(t, 2, w.reconcile()[0].To)
		w.fence(2)
		require.EqualValues(t, 3, w.reconcile()[0].To)
	})
	t.Run("is not elected once the drain is cancelled", func(t *testing.T) {
		w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
		w.duties.NoteDrained(w.brokerEpoch(1), true)
		require.Len(t, w.reconcile(), 1)
		w.duties.NoteDrained(w.brokerEpoch(1), false)
		for range reliefAttempts + 1 {
			w.after(TransferTimeout)
			require.Empty(t, w.reconcile())
		}
		require.EqualValues(t, 1, w.partition().Leader)
	})
}

func TestTransferTimesOutOnlyAfterItsRequestWasSent(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.duties.opt.HeartbeatInterval = 10 * time.Second
	h := w.duties.HandOver(AskMove(w.state.Image(), []record.PartitionID{w.id}, 2).Moves, w.state.Image(), w.now)[0]
	w.after(10 * time.Second)
	require.False(t, h.Due(w.now))
	require.Len(t, w.duties.TransfersFor(w.brokerEpoch(1), w.now), 1)
	require.False(t, h.Due(w.now.Add(TransferTimeout-1)))
	require.True(t, h.Due(w.now.Add(TransferTimeout)))
}

func TestElectsTheSuccessorThatTheLeaderReports(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.duties.NoteDrained(w.brokerEpoch(1), true)
	sent := w.reconcile()
	require.Equal(t, &metadata.TransferTerms{Alternatives: []int32{3}, Leaving: true}, sent[0].Terms)
	sent[0].To = 3
	w.duties.Ready(w.brokerEpoch(1), sent)
	w.reconcile()
	require.EqualValues(t, 3, w.partition().Leader)
}

func TestLeaderOfAnEarlierReleaseIsOfferedEachSuccessorInTurn(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.duties.NoteDrained(w.brokerEpoch(1), true)
	require.EqualValues(t, 2, w.reconcile()[0].To)
	w.after(TransferTimeout)
	require.EqualValues(t, 3, w.reconcile()[0].To)
}

func TestQuorumLeaderThatReportsNobodyIsReplacedOnlyForItsDisk(t *testing.T) {
	timeOut := func(w *planWorld) int32 {
		require.Len(t, w.reconcile(), 1)
		w.after(TransferTimeout)
		w.reconcile()
		return w.partition().Leader
	}
	t.Run("drained", func(t *testing.T) {
		w := newQuorumWorld(t, 1, 2, 3)
		w.duties.NoteDrained(w.brokerEpoch(1), true)
		require.EqualValues(t, 1, timeOut(w))
	})
	t.Run("full, without another majority", func(t *testing.T) {
		w := newQuorumWorld(t, 1, 2, 3)
		w.fence(3)
		w.full(1)
		require.EqualValues(t, 1, timeOut(w))
	})
	t.Run("full, with the most complete log", func(t *testing.T) {
		w := newQuorumWorld(t, 1, 2, 3)
		w.full(1)
		require.Equal(t, metadata.NoNode, timeOut(w))
		w.report(1, 0, 9)
		w.report(2, 0, 5)
		w.quiet(w.plan())
		w.report(3, 0, 7)
		require.EqualValues(t, 3, w.reported(w.plan(), KindReported).Leader)
	})
}

func TestTransfersPrecedeOnlyCommandsThatDeposeAnAddedReplica(t *testing.T) {
	w := newPlanWorld(t, metadata.RecoverWaitAll, 1, 2, 3)
	w.epoch[4], w.epoch[5] = w.alive(4), w.alive(5)
	w.reassign(1, 4, 5)
	w.isr(1, 2, 3, 4)
	transfers := func(target ...int32) int {
		return len(TransfersBefore(&metadata.Reassign{Items: []metadata.Reassignment{{Partition: w.id, Target: target}}}, w.state.Image()))
	}
	require.Zero(t, transfers(), "an original replica leads")
	w.transfer(AskMove(w.state.Image(), []record.PartitionID{w.id}, 4).Moves)
	require.Equal(t, 1, transfers())
	require.Equal(t, 1, transfers(1, 2, 5))
	require.Zero(t, transfers(1, 2, 4), "it stays in the target")
	require.Zero(t, transfers(1, 4, 5), "the target is the same")
}

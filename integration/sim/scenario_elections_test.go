package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

var quorumSetup = Setup{Rule: metadata.RuleQuorum}

// TestS01_ElectionNeedsReportsOfMajority, and committed records can be read without another write.
func TestS01_ElectionNeedsReportsOfMajority(t *testing.T) {
	t.Run("the rest", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x := w.produceOne(A, acksAll)
			w.fetchOnce(B)
			w.fetchLosingResponse(B) // and does not learn that this is enough
			require.True(t, x.acked())
			w.kill(A)
			w.disconnect(C, controller)
			w.fenceNodes(A)
			w.runController()
			requireOffline(t, w)
			w.reconnect(C)
			w.runController()
			require.Equal(t, B, w.partitionState().Leader, "C has not got x")
			require.Empty(t, consumeAll(t, w, B), "nobody else has told yet")
			w.replicateTo(C)
			require.Equal(t, recordIDsOf(x), consumeAll(t, w, B))
		})
	})
	t.Run("the last leader", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x := w.produceOne(A, acksAll)
			w.replicateTo(B)
			w.kill(A)
			w.disconnect(B, controller)
			w.disconnect(C, controller)
			w.fenceNodes(A)
			w.runController()
			requireOffline(t, w)
			w.startNodes(A)
			w.runController()
			require.Equal(t, A, w.partitionState().Leader, "its own report is enough")
			w.reconnect(B)
			w.reconnect(C)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x), consumeAll(t, w, A))
		})
	})
	t.Run("a report of an earlier epoch promises nothing", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			produceCommitted(t, w, 1)
			require.NoError(t, w.beginElection())
			w.applyMetadata()
			w.deliverAll() // the controller hears all three
			w.takeMessages("report")
			require.NoError(t, w.commitMetadata(w.quorumElectionCommand(A, A, B, C)))
			w.applyMetadata()
			w.replicateTo(B, C)
			w.disconnect(A, controller)
			w.disconnect(C, controller) // C does not learn that A no longer leads
			w.disconnect(A, B)
			w.fenceNodes(A)
			w.runController()
			requireOffline(t, w)
			y := w.produceOne(A, acksAll)
			w.replicateTo(C)
			require.True(t, y.acked())
			w.reconnect(C)
			w.runController()
			require.Equal(t, C, w.partitionState().Leader)
			w.replicateTo(B)
			require.Subset(t, consumeAll(t, w, C), recordIDsOf(y))
			w.reconnect(A)
		})
	})
}

// TestS02_OnlyMarkerCommitsRecordsOfOlderEpochs is figure 8 of the Raft paper.
func TestS02_OnlyMarkerCommitsRecordsOfOlderEpochs(t *testing.T) {
	figure := func(t *testing.T, w *World) (x, y *produceCall) {
		x = w.produceOne(A, acksAll)
		failover(t, w, B, B, C)
		y = w.produceOne(B, acksAll)
		w.unfenceNodes(A)
		w.fenceNodes(B)
		w.applyMetadata()
		require.NoError(t, w.electByQuorum(A, A, C))
		w.fetchOneBatch(C) // x, and not the marker
		require.EqualValues(t, 1, w.logEnd(C))
		require.EqualValues(t, 2, w.logEnd(A))
		w.fetchLosingResponse(C)
		require.EqualValues(t, 0, w.highWatermark(A), "two of three have x, of an older epoch")
		require.Empty(t, consumeAll(t, w, A))
		_, err := w.latestOffset(A)
		require.ErrorIs(t, err, partition.ErrOffsetNotAvailable)
		return x, y
	}
	t.Run("the marker is on no majority", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x, y := figure(t, w)
			w.kill(A)
			w.unfenceNodes(B)
			failover(t, w, B, B, C)
			w.replicateTo(C)
			require.False(t, x.acked())
			require.Equal(t, recordIDsOf(y), consumeAll(t, w, B), "y has won")
			require.Equal(t, w.recordIDs(B), w.recordIDs(C))
			w.startNodes(A)
			w.replicateTo(A)
			require.Equal(t, w.recordIDs(B), w.recordIDs(A))
		})
	})
	t.Run("the marker is on a majority", func(t *testing.T) {
		runScenario(t, quorumSetup, func(t *testing.T, w *World) {
			x, _ := figure(t, w)
			w.replicateTo(C)
			require.Equal(t, recordIDsOf(x), consumeAll(t, w, A))
			w.kill(A)
			w.unfenceNodes(B)
			w.fenceNodes(A)
			require.ErrorIs(t, w.commitMetadata(w.quorumElectionCommand(B, B, C)), metadata.ErrNotEligible)
			w.runController()
			require.Equal(t, C, w.partitionState().Leader)
			w.replicateTo(B)
			require.Equal(t, recordIDsOf(x), consumeAll(t, w, C))
		})
	})
}

func TestS03_ReplicaThatLostPowerDoesNotVote(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		x := loseAckedRecordOnB(t, w)
		w.isolate(A)
		w.fenceNodes(A)
		require.ErrorIs(t, w.commitMetadata(w.quorumElectionCommand(B, B, C)), metadata.ErrNotEligible)
		require.ErrorIs(t, w.commitMetadata(w.quorumElectionCommand(C, B, C)), metadata.ErrNotEligible)
		w.runWithoutFaults()
		requireOffline(t, w)
		w.reconnect(A)
		w.unfenceNodes(A)
		w.runController()
		require.Equal(t, A, w.partitionState().Leader)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x), consumeAll(t, w, A))
		requireNoUnsafeElection(t, w)
	})
}

// loseAckedRecordOnB lets A and B hold an acknowledged record that C lacks, then B loses power and the record.
func loseAckedRecordOnB(t *testing.T, w *World) *produceCall {
	t.Helper()
	w.disconnect(A, C)
	x := w.produceOne(A, acksAll)
	w.replicateTo(B)
	require.True(t, x.acked())
	w.cutPower(B)
	w.startNodes(B)
	require.False(t, w.trusted(B))
	require.EqualValues(t, 0, w.logEnd(B))
	w.reconnect(A, C)
	return x
}

func TestS04_CertifiedReplicaVotesAgain(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		x := loseAckedRecordOnB(t, w)
		w.disconnect(A, C)
		w.disconnect(C, controller)
		w.fenceNodes(A)
		w.applyMetadata()
		w.unfenceNodes(A)
		w.runController()
		require.Equal(t, A, w.partitionState().Leader, "on its own report")
		w.produceAcksAll(A, 2)
		w.fetchLosingResponse(B) // it has nothing
		w.deliverAll()
		require.False(t, w.trusted(B), "it has not reached what A had then")
		w.fetchOneBatch(B)
		w.fetchLosingResponse(B)
		w.deliverAll()
		require.EqualValues(t, w.highWatermark(A), w.logEnd(B))
		require.False(t, w.trusted(B), "it has what is known to be committed, and more may be")
		w.replicateTo(B)
		w.deliverAll()
		require.True(t, w.trusted(B))
		w.kill(A)
		w.reconnect(C)
		w.fenceNodes(A)
		w.runController()
		require.Equal(t, B, w.partitionState().Leader)
		w.replicateTo(C)
		require.Subset(t, consumeAll(t, w, B), recordIDsOf(x))
		requireNoUnsafeElection(t, w)
	})
}

func TestS06_ElectsProcessNotNode(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		x := w.produceOne(A, acksAll)
		w.replicateTo(B)
		w.fenceNodes(A)
		w.applyMetadata()
		ballot := w.quorumElectionCommand(B, B, C)
		w.disconnect(B, controller)
		require.NoError(t, w.commitMetadata(ballot))
		require.Equal(t, B, w.partitionState().Leader)
		grant := w.partitionState()
		epoch := w.partitionState().LeaderEpoch
		w.cutPower(B)
		w.reconnect(B)
		w.startNodes(B)
		require.Nil(t, w.node(B).leader())
		by := func(brokerEpoch int64) partition.Role {
			return partition.Decide(nil, grant, B, brokerEpoch, w.log(B)).Role
		}
		require.Equal(t, partition.RoleLead, by(grant.LeaderBrokerEpoch))
		require.Equal(t, partition.RoleIdle, by(w.node(B).brokerEpoch), "the grant is the dead process's")
		require.Equal(t, epoch+1, w.partitionState().LeaderEpoch)
		w.unfenceNodes(A)
		w.runController()
		require.Equal(t, A, w.partitionState().Leader)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x), consumeAll(t, w, A))
		requireNoUnsafeElection(t, w)
	})
}

// TestS07_ProcessTouchesNoDataBeforeItsRegistration: it would fetch from the old leader after it has reported its log for an election.
func TestS07_ProcessTouchesNoDataBeforeItsRegistration(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.disconnect(A, controller)
		w.disconnect(A, C)
		stale := w.images[w.node(B).applied]
		w.fenceNodes(A)
		w.applyMetadata(B, C) // B enters the new epoch, and stops fetching from A
		w.kill(B)
		x := w.produceOne(A, acksAll)
		s := w.node(B).registerProcess()
		m, err := w.node(B).finishStartWith(s, stale)
		require.Error(t, err, "the image is older than the registration")
		require.Empty(t, m.Leaders())
		require.Nil(t, m.Ask(A))
		require.Empty(t, m.Reports([]partitionID{w.id}))
		w.node(B).finishStart(s)
		require.False(t, w.fetchOnce(B), "it follows nobody")
		require.False(t, x.done)
		require.EqualValues(t, 1, w.highWatermark(A))
		w.unfenceNodes(B)
		require.NoError(t, w.electByQuorum(B, B, C))
		w.reconnect(A)
		w.applyMetadata()
		w.checkProduceResponses()
		require.True(t, x.rejected())
	})
}

func TestS08_FetchInFlightMayStillCommit(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		first := produceCommitted(t, w, 9)
		w.disconnect(A, C)
		x := w.produceOne(A, acksAll)
		w.fetchOnce(B)
		f := w.nextFetch(B)
		w.disconnect(A, controller)
		w.fenceNodes(A)
		w.applyMetadata(B, C) // they enter the new epoch, and stop fetching from A
		require.True(t, w.serveFetch(f))
		require.EqualValues(t, 10, w.highWatermark(A))
		require.True(t, x.acked())
		require.ErrorIs(t, w.commitMetadata(w.quorumElectionCommand(C, B, C)), metadata.ErrNotEligible)
		require.NoError(t, w.electByQuorum(B, B, C))
		w.replicateTo(C)
		require.Equal(t, recordIDsOf(append(first, x)...), consumeAll(t, w, B))
	})
}

func TestS09_PausedLeaderAcknowledgesNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		first := produceCommitted(t, w, 2)
		w.disconnect(A, controller)
		failover(t, w, B, B, C)
		y := w.produceOne(B, acksAll)
		w.replicateTo(C)
		require.True(t, y.acked())
		z, weak := w.produceOne(A, acksAll), w.produceOne(A, 1)
		w.fetchOnce(B)
		w.fetchOnce(C)
		require.False(t, z.done)
		require.True(t, weak.acked(), "one copy was all it asked for")
		require.EqualValues(t, 2, w.highWatermark(A))
		require.Equal(t, recordIDsOf(first...), consumeAll(t, w, A))
		w.reconnect(A)
		w.applyMetadata(A)
		w.checkProduceResponses()
		require.ErrorIs(t, z.result.Err, partition.ErrNotLeader)
		require.Nil(t, w.node(A).leader())
		w.replicateTo(A)
		require.Equal(t, w.recordIDs(B), w.recordIDs(A))
		require.Equal(t, recordIDsOf(append(first, y)...), consumeAll(t, w, B))
	})
}

// TestS12_OneLeaderPerEpochAcrossControllers: controllers die after each command, and commands arrive twice.
func TestS12_OneLeaderPerEpochAcrossControllers(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		p := w.partitionState()
		begin := &metadata.BeginElection{Elections: []metadata.ElectionStart{{Partition: w.id, LeaderEpoch: p.LeaderEpoch, Leader: A}}}
		require.NoError(t, w.commitMetadata(begin))
		w.newTerm() // another controller
		require.ErrorIs(t, w.commitMetadata(begin), metadata.ErrFencedLeaderEpoch)
		w.applyMetadata()
		ballot := w.quorumElectionCommand(B, A, B, C)
		require.NoError(t, w.commitMetadata(ballot))
		w.newTerm()
		other := w.partitionState().LeaderEpoch
		require.ErrorIs(t, w.commitMetadata(ballot), metadata.ErrElectionNotNeeded)
		require.ErrorIs(t, w.commitMetadata(begin), metadata.ErrFencedLeaderEpoch)
		w.runController()
		require.Equal(t, B, w.partitionState().Leader)
		require.Equal(t, other, w.partitionState().LeaderEpoch)
	})
}

// withoutController cuts all nodes from the controller, writes for a minute and kills C.
func withoutController(t *testing.T, w *World) {
	t.Helper()
	for _, id := range w.ids() {
		w.disconnect(id, controller)
	}
	for range 6 {
		x := w.produceOne(A, acksAll)
		w.replicateTo(B, C)
		w.advanceTime(10 * time.Second)
		require.True(t, x.acked())
	}
	w.kill(C)
}

// TestS13_AcknowledgesWithoutController, with a majority.
func TestS13_AcknowledgesWithoutController(t *testing.T) {
	runScenario(t, quorumSetup, func(t *testing.T, w *World) {
		withoutController(t, w)
		for range 3 {
			x := w.produceOne(A, acksAll)
			w.replicateTo(B)
			w.advanceTime(10 * time.Second)
			require.True(t, x.acked())
		}
		recordIDs := consumeAll(t, w, A)
		w.kill(A)
		require.Nil(t, w.node(B).leader(), "unavailable")
		require.False(t, w.fetchOnce(B))
		w.reconnect(A)
		w.reconnect(B)
		w.reconnect(C)
		w.startNodes(A, C)
		w.runWithoutFaults()
		require.Equal(t, recordIDs, consumeAll(t, w, w.partitionState().Leader))
		requireNoUnsafeElection(t, w)
	})
}

// TestS14_ISRDoesNotShrinkWithoutController: acknowledgements stop when one of them dies.
func TestS14_ISRDoesNotShrinkWithoutController(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		withoutController(t, w)
		x, hw := w.produceOne(A, acksAll), w.highWatermark(A)
		for range 5 {
			w.replicateTo(B)
			w.advanceTime(10 * time.Second)
		}
		require.False(t, x.done)
		require.Equal(t, hw, w.highWatermark(A))
		w.takeMessages("alter") // gets lost
		w.reconnect(A)
		w.reconnect(B)
		w.fenceNodes(C)
		w.runWithoutFaults()
		require.True(t, x.acked())
		requireNoUnsafeElection(t, w)
	})
}

// TestS23_TwoOfFiveLosePower, and a third is away.
func TestS23_TwoOfFiveLosePower(t *testing.T) {
	five := Setup{Rule: metadata.RuleQuorum, Replicas: 5, MinISR: 3}
	begin := func(t *testing.T, w *World) []*produceCall {
		x := produceCommitted(t, w, 3)
		w.cutPower(D, E)
		w.startNodes(D, E)
		require.False(t, w.trusted(D))
		require.False(t, w.trusted(E))
		return x
	}
	t.Run("a follower is cut off", func(t *testing.T) {
		runScenario(t, five, func(t *testing.T, w *World) {
			begin(t, w)
			w.isolate(B)
			w.fenceNodes(B)
			w.applyMetadata()
			x := w.produceOne(A, acksAll)
			w.replicateTo(C, D, E)
			require.True(t, x.acked(), "the leader counts those that recover")
			w.deliverAll()
			require.True(t, w.trusted(D))
			require.True(t, w.trusted(E))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("the leader is cut off", func(t *testing.T) {
		runScenario(t, five, func(t *testing.T, w *World) {
			x := begin(t, w)
			w.isolate(A)
			w.fenceNodes(A)
			w.runWithoutFaults()
			requireOffline(t, w)
			why := w.term.reconciler.WaitingWhy(w.id)
			require.Contains(t, why, "away: [1]")
			require.Contains(t, why, "may have lost records: [4 5]")
			w.reconnect(A)
			w.unfenceNodes(A)
			w.runWithoutFaults()
			require.Equal(t, A, w.partitionState().Leader)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("the leader is fenced by mistake", func(t *testing.T) {
		runScenario(t, five, func(t *testing.T, w *World) {
			x := begin(t, w)
			w.disconnect(B, controller)
			w.fenceNodes(A)
			w.applyMetadata()
			w.unfenceNodes(A)
			w.runController()
			require.Equal(t, A, w.partitionState().Leader, "the last leader, on its own report")
			w.reconnect(B)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
}

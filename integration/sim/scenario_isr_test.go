package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

func TestS15_LeaderCountsMemberUntilRecordRemovesIt(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.disconnect(C, A)
		x := w.produceOne(A, acksAll)
		for range 4 {
			w.replicateTo(B)
			w.advanceTime(3 * time.Second)
		}
		shrink := w.takeMessages("alter")
		require.NotEmpty(t, shrink)
		w.disconnect(A, controller)
		require.NoError(t, w.commitMetadata(shrink[0].cmd))
		require.ElementsMatch(t, []int32{A, B}, w.partitionState().ISR)
		w.replicateTo(B)
		require.False(t, x.done, "the record has not come")
		require.EqualValues(t, 2, w.highWatermark(A))
		require.ElementsMatch(t, []int32{A, B, C}, w.node(A).leader().MaximalISR())
		w.reconnect(A, controller)
		w.applyMetadata(A)
		w.checkProduceResponses()
		require.True(t, x.acked())
	})
}

// proposalToReaddC removes C from the ISR, lets it catch up, and returns the proposal that would add it again.
func proposalToReaddC(t *testing.T, w *World) *message {
	t.Helper()
	w.fenceNodes(C)
	w.applyMetadata()
	w.unfenceNodes(C)
	w.applyMetadata()
	w.replicateTo(B, C)
	expand := w.takeMessages("alter")
	require.NotEmpty(t, expand)
	require.ElementsMatch(t, []int32{A, B}, w.partitionState().ISR)
	return expand[0]
}

func TestS16_RejectsISRProposalOfOldLeader(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		expand := proposalToReaddC(t, w)
		w.fenceNodes(A)
		require.Equal(t, B, w.partitionState().Leader)
		require.ErrorIs(t, w.commitMetadata(expand.cmd), metadata.ErrFencedLeaderEpoch)
		require.ErrorIs(t, w.electFromISR(C), metadata.ErrNotEligible)
		w.fenceNodes(B)
		require.ErrorIs(t, w.electFromISR(C), metadata.ErrNotEligible)
		require.Equal(t, metadata.NoNode, w.partitionState().Leader)
		w.applyMetadata()
		w.unfenceNodes(B)
		w.runWithoutFaults()
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
		requireNoUnsafeElection(t, w)
	})
}

func TestS17_ISRProposalNamesProcesses(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		expand := proposalToReaddC(t, w)
		w.cutPower(C)
		w.node(C).start()
		w.unfenceNodes(C) // unfenced, and empty
		require.ErrorIs(t, w.commitMetadata(expand.cmd), metadata.ErrIneligibleReplica)
		require.ElementsMatch(t, []int32{A, B}, w.partitionState().ISR)
	})
}

// TestS18_PositionCountsForOneProcess: a fetch of C's old process arrives after the new one has registered.
func TestS18_PositionCountsForOneProcess(t *testing.T) {
	for _, aware := range []bool{false, true} {
		t.Run(map[bool]string{false: "the leader does not know", true: "the leader knows"}[aware], func(t *testing.T) {
			runScenario(t, Setup{}, func(t *testing.T, w *World) {
				produceCommitted(t, w, 2)
				w.fenceNodes(C)
				w.applyMetadata()
				w.unfenceNodes(C)
				w.applyMetadata()
				w.fetchOnce(C)
				w.takeMessages("alter")
				old := w.nextFetch(C)
				w.cutPower(C)
				w.node(C).start()
				w.unfenceNodes(C)
				if aware {
					w.applyMetadata(A)
				}
				w.advanceTime(time.Second)
				w.takeMessages("alter")
				served := w.serveFetch(old)
				require.Equal(t, !aware, served)
				w.advanceTime(time.Second)
				for _, m := range w.takeMessages("alter") {
					for _, member := range m.cmd.(*metadata.AlterPartitions).Changes[0].ISR {
						if member.ID == C {
							require.False(t, aware)
							require.ErrorIs(t, w.commitMetadata(m.cmd), metadata.ErrIneligibleReplica)
						}
					}
				}
				require.ElementsMatch(t, []int32{A, B}, w.partitionState().ISR)
			})
		})
	}
}

// TestS19_ReplicaJoinsISRAboveEpochStart: its high watermark may be behind the true one.
func TestS19_ReplicaJoinsISRAboveEpochStart(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.fenceNodes(C)
		w.applyMetadata()
		x := w.produceAcksAll(A, 2)
		w.fetchOnce(B)
		w.fetchLosingResponse(B) // A commits, B does not learn of it
		require.True(t, x[1].acked())
		require.EqualValues(t, 4, w.highWatermark(A))
		require.EqualValues(t, 2, w.highWatermark(B))
		w.kill(A)
		w.fenceNodes(A)
		w.unfenceNodes(C)
		w.applyMetadata()
		require.Equal(t, B, w.partitionState().Leader)
		w.fetchLosingResponse(C) // at 2
		require.EqualValues(t, 2, w.highWatermark(B))
		require.Empty(t, w.takeMessages("alter"), "2 is B's high watermark, and not the true one")
		w.fetchOneBatch(C) // 3
		require.Empty(t, w.takeMessages("alter"))
		w.replicateTo(C)
		require.NotEmpty(t, w.takeMessages("alter"))
		w.advanceTime(time.Second)
		w.deliverAll()
		require.ElementsMatch(t, []int32{B, C}, w.partitionState().ISR)
	})
}

// TestS19b_MemberWithoutMemoryStartsAgain: it was in sync when the leadership began.
func TestS19b_MemberWithoutMemoryStartsAgain(t *testing.T) {
	runScenario(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 2)
		w.produceOne(A, acksAll)
		w.fetchOnce(B)
		w.fetchOnce(C)
		w.node(C).replica().Flush() // three records
		x := w.produceOne(A, acksAll)
		w.fetchOnce(B)
		w.fetchOnce(C)
		w.fetchLosingResponse(B)
		w.fetchLosingResponse(C)
		require.True(t, x.acked())
		require.EqualValues(t, 4, w.highWatermark(A))
		w.kill(A)
		w.fenceNodes(A)
		w.applyMetadata()
		require.Equal(t, B, w.partitionState().Leader)
		require.ElementsMatch(t, []int32{B, C}, w.partitionState().ISR)
		require.Less(t, w.highWatermark(B), int64(4))
		w.cutPower(C)
		w.startNodes(C)
		w.applyMetadata()
		require.EqualValues(t, 3, w.logEnd(C))
		require.GreaterOrEqual(t, w.logEnd(C), w.highWatermark(B))
		w.fetchLosingResponse(C)
		require.Empty(t, w.takeMessages("alter"), "3 of the 4 committed records")
		w.runWithoutFaults()
		require.ElementsMatch(t, []int32{B, C}, w.partitionState().ISR)
	})
}

func TestS20_ELRMemberLeadsWhenLastISRMemberLostMemory(t *testing.T) {
	t.Run("fenced one by one", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			w.fenceNodes(C)
			w.applyMetadata()
			y := w.produceOne(A, acksAll)
			w.replicateTo(B)
			require.True(t, y.acked())
			w.fenceNodes(B)
			w.applyMetadata()
			require.Equal(t, []int32{A}, w.partitionState().ISR)
			require.Equal(t, []int32{B}, w.partitionState().ELR)
			z := w.produceOne(A, acksAll)
			w.checkProduceResponses()
			require.ErrorIs(t, z.result.Err, partition.ErrNotEnoughReplicas)
			w.cutPower(A)
			w.startNodes(A)
			require.Equal(t, metadata.NoNode, w.partitionState().Leader)
			w.unfenceNodes(C)
			require.ErrorIs(t, w.electFromISR(C), metadata.ErrNotEligible)
			w.unfenceNodes(B)
			w.runController()
			require.Equal(t, B, w.partitionState().Leader)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(append(x, y)...), consumeAll(t, w, B))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("by one proposal", func(t *testing.T) {
		runScenario(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			w.disconnect(A, B)
			w.disconnect(A, C)
			w.produceOne(A, 1)
			w.advanceTime(11 * time.Second)
			w.deliverAll()
			require.Equal(t, []int32{A}, w.partitionState().ISR)
			require.ElementsMatch(t, []int32{B, C}, w.partitionState().ELR)
			w.cutPower(A)
			w.reconnect(A)
			w.startNodes(A)
			w.runWithoutFaults()
			require.Contains(t, []int32{B, C}, w.partitionState().Leader)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
			require.Equal(t, w.recordIDs(B), w.recordIDs(A))
			requireNoUnsafeElection(t, w)
		})
	})
}

func TestS21_KillingAllProcessesLosesNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 3)
		w.kill(A, B, C)
		w.startNodes(A, B, C)
		for _, id := range []int32{A, B, C} {
			require.Equal(t, metadata.RestartProcessCrash, w.image().Broker(id).Class)
			require.True(t, w.trusted(id))
		}
		w.runWithoutFaults()
		require.NotEqual(t, metadata.NoNode, w.partitionState().Leader)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
		requireNoUnsafeElection(t, w)
	})
}

func TestS22_MostCompleteLogLeadsAfterPowerLossOfAll(t *testing.T) {
	forEachRule(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		kept := allLosePower(t, w)
		w.startNodes(A, B)
		w.runWithoutFaults()
		require.Equal(t, metadata.NoNode, w.partitionState().Leader)
		requireNoUnsafeElection(t, w)
		require.Equal(t, w.partitionState().Rule == metadata.RuleQuorum, w.offlineUnsafe(),
			"by the ISR rule C may have everything, for all that is known")
		if w.offlineUnsafe() {
			require.Equal(t, "recovery.policy wait-all: no report from nodes 3", w.term.reconciler.WaitingWhy(w.id))
		}
		w.startNodes(C)
		w.runWithoutFaults()
		require.Equal(t, B, w.partitionState().Leader)
		require.Equal(t, 1, w.shadow.unsafeElections)
		require.Equal(t, w.partitionState().LossEpoch, w.partitionState().LeaderEpoch)
		require.Equal(t, kept, consumeAll(t, w, B))
		for _, id := range []int32{A, C} {
			require.Equal(t, kept, w.recordIDs(id))
		}
	})
}

// allLosePower leaves B with the three oldest of five committed records, the third of a newer epoch; A with six records of
// an older epoch, two of them committed; C with nothing but a checkpointed high watermark of five. It returns what B has kept.
func allLosePower(t *testing.T, w *World) []int {
	t.Helper()
	produceCommitted(t, w, 2)
	w.disconnect(A, B)
	w.disconnect(A, C)
	w.produceAcksAll(A, 4)
	w.node(A).replica().Flush()
	w.disconnect(A, controller)
	failover(t, w, B, B, C)
	w.produceOne(B, acksAll)
	w.node(B).replica().Flush()
	kept := w.recordIDs(B)
	for range 2 {
		w.produceOne(B, acksAll)
		w.replicateTo(C)
	}
	require.EqualValues(t, w.logEnd(B), w.highWatermark(C))
	for _, id := range []int32{A, B, C} {
		w.node(id).checkpoint()
	}
	w.cutPower(A, B, C)
	w.reconnect(A)
	w.fenceNodes(A, B, C)
	return kept
}

// TestS47_OnlyRecordsChangeWhomLeaderCounts, not the responses to its proposals.
func TestS47_OnlyRecordsChangeWhomLeaderCounts(t *testing.T) {
	counted := func(t *testing.T, w *World, first []*produceCall) {
		t.Helper()
		x := w.produceOne(A, acksAll)
		w.replicateTo(B)
		require.False(t, x.done)
		require.EqualValues(t, 2, w.highWatermark(A), "C counts")
		require.NoError(t, w.electFromISR(C))
		w.applyMetadata(B, C)
		w.replicateTo(B)
		require.Equal(t, recordIDsOf(first...), w.recordIDs(C))
		w.reconnect(A)
		w.applyMetadata()
		w.replicateTo(A, B)
		require.False(t, x.acked())
	}
	t.Run("accepted, and refused the second time", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			first := produceCommitted(t, w, 2)
			expand := proposalToReaddC(t, w)
			w.disconnect(A, C)
			require.NoError(t, w.commitMetadata(expand.cmd))
			require.ErrorIs(t, w.commitMetadata(expand.cmd), metadata.ErrInvalidUpdate)
			w.disconnect(A, controller)
			counted(t, w, first)
		})
	})
	t.Run("another record comes first", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			first := produceCommitted(t, w, 2)
			expand := proposalToReaddC(t, w)
			w.disconnect(A, C)
			w.produceOne(A, acksAll)
			for range 5 { // C lags, and A would remove it again
				w.replicateTo(B)
				w.advanceTime(3 * time.Second)
			}
			w.takeMessages("alter")
			epoch := w.partitionState().PartitionEpoch
			require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Recovery: metadata.RecoverManual}))
			require.Equal(t, epoch, w.partitionState().PartitionEpoch, "it says nothing about the proposal")
			w.applyMetadata(A)
			w.takeMessages("alter")
			w.disconnect(A, controller)
			require.NoError(t, w.commitMetadata(expand.cmd))
			counted(t, w, first)
		})
	})
	t.Run("refused, and accepted when it comes again", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			first := produceCommitted(t, w, 2)
			expand := proposalToReaddC(t, w)
			w.disconnect(A, C)
			w.disconnect(A, controller)
			w.fenceNodes(C)
			require.ErrorIs(t, w.commitMetadata(expand.cmd), metadata.ErrIneligibleReplica)
			w.unfenceNodes(C)
			require.NoError(t, w.commitMetadata(expand.cmd))
			require.Contains(t, w.partitionState().ISR, C)
			counted(t, w, first)
		})
	})
}

// TestS52_LowerMinISRClearsELR: the leader may commit without them from then on.
func TestS52_LowerMinISRClearsELR(t *testing.T) {
	lower := func(t *testing.T, w *World) {
		t.Helper()
		require.NoError(t, w.commitMetadata(&metadata.SetMinISR{Partition: w.id, PartitionEpoch: w.partitionState().PartitionEpoch, MinISR: 1}))
	}
	t.Run("a member of the ISR lives", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			first := produceCommitted(t, w, 2)
			w.fenceNodes(C, B)
			w.applyMetadata()
			require.Equal(t, []int32{A}, w.partitionState().ISR)
			require.Equal(t, []int32{B}, w.partitionState().ELR)
			lower(t, w)
			require.Empty(t, w.partitionState().ELR)
			w.applyMetadata()
			w.disconnect(A, B)
			w.disconnect(A, C)
			x := w.produceOne(A, acksAll)
			require.True(t, x.acked())
			w.kill(A)
			w.fenceNodes(A)
			w.unfenceNodes(B, C)
			require.ErrorIs(t, w.electFromISR(B), metadata.ErrNotEligible)
			w.runController()
			requireOffline(t, w)
			w.reconnect(A)
			w.startNodes(A)
			w.runWithoutFaults()
			require.Equal(t, recordIDsOf(append(first, x)...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("none of the ISR lives", func(t *testing.T) {
		runScenario(t, Setup{}, func(t *testing.T, w *World) {
			produceCommitted(t, w, 2)
			w.kill(A)
			w.fenceNodes(A, B, C)
			require.Empty(t, w.partitionState().ISR)
			require.ElementsMatch(t, []int32{B, C}, w.partitionState().ELR)
			lower(t, w)
			require.ElementsMatch(t, []int32{B, C}, w.partitionState().ELR)
			w.unfenceNodes(B)
			require.Equal(t, B, w.partitionState().Leader)
			require.Empty(t, w.partitionState().ELR)
			w.applyMetadata()
			w.disconnect(B, C)
			x := w.produceOne(B, acksAll)
			require.True(t, x.acked())
			w.fenceNodes(B)
			w.unfenceNodes(C)
			require.ErrorIs(t, w.electFromISR(C), metadata.ErrNotEligible)
			require.Equal(t, metadata.NoNode, w.partitionState().Leader)
			requireNoUnsafeElection(t, w)
		})
	})
}

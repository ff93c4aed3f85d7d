package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// TestS67_ReassignmentCompletesWithAReplicaDown moves {A, B, C} to {A, D, C} while C is down.
func TestS67_ReassignmentCompletesWithAReplicaDown(t *testing.T) {
	for name, registers := range map[string]bool{"C is dead": false, "C died again after it had registered": true} {
		t.Run(name, func(t *testing.T) {
			forEachRuleAndDurability(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
				x := produceCommitted(t, w, 2)
				w.kill(C)
				w.fenceNodes(C)
				if registers { // the leader still has a position of the previous process
					w.node(C).start()
					w.kill(C)
				}
				require.NoError(t, w.reassign(A, D, C))
				w.runWithoutFaults()
				require.Equal(t, []int32{A, D, C}, w.partitionState().Replicas)
				require.Equal(t, []int32{A, D}, w.partitionState().ISR)
				x = append(x, produceCommitted(t, w, 1)...)
				require.Equal(t, recordIDsOf(x...), w.recordIDs(D))
				requireNoUnsafeElection(t, w)
			})
		})
	}
}

// TestS68_ISRReassignmentWaitsForEachCondition moves {A, B, C} to {A, D, C} with exactly one condition unmet.
func TestS68_ISRReassignmentWaitsForEachCondition(t *testing.T) {
	for name, c := range map[string]struct {
		down    int32
		minISR  int32
		minAcks string
	}{
		"added replica":       {D, 2, "0"},
		"min.insync.replicas": {C, 3, "0"},
		"min.acks":            {C, 2, "3"},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, Setup{Nodes: 4, MinISR: c.minISR}, func(t *testing.T, w *World) {
				require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: map[string]string{metadata.SettingMinAcks: c.minAcks}}))
				produceCommitted(t, w, 2)
				w.kill(c.down)
				w.fenceNodes(c.down)
				require.NoError(t, w.reassign(A, D, C))
				w.runWithoutFaults()
				require.Equal(t, []int32{A, B, C}, w.partitionState().Replicas)
				require.Zero(t, w.Counts["command finish"], "the leader sends nothing that would be rejected")
				w.startNodes(c.down)
				w.runWithoutFaults()
				require.Equal(t, []int32{A, D, C}, w.partitionState().Replicas)
			})
		})
	}
	t.Run("open proposal", func(t *testing.T) {
		runScenario(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
			w.kill(C)
			w.fenceNodes(C)
			require.NoError(t, w.reassign(A, D, C))
			w.applyMetadata()
			w.replicateTo(B, D)
			w.deliverAll()
			w.applyMetadata()
			require.NotEmpty(t, w.takeMessages("finish"), "the first attempt is lost")
			w.produceOne(A, acksAll)
			w.replicateTo(B)
			w.advanceTime(time.Minute)
			require.NotEmpty(t, w.takeMessages("alter"), "D has stalled: A proposes an ISR without it")
			w.deliverAll()
			require.Equal(t, []int32{A, B, C}, w.partitionState().Replicas, "B is the only follower that keeps up")
		})
	})
}

// TestS69_RedirectObeysTheConditionsForCancelling: D is the only follower in the ISR, so it must not be dropped.
func TestS69_RedirectObeysTheConditionsForCancelling(t *testing.T) {
	runScenario(t, Setup{Nodes: 5}, func(t *testing.T, w *World) {
		w.kill(B, C, E)
		w.fenceNodes(B, C, E)
		require.NoError(t, w.reassign(A, D, E))
		w.runWithoutFaults()
		x := produceCommitted(t, w, 2)
		require.ErrorIs(t, w.reassign(A, B, E), metadata.ErrNotEligible)
		w.startNodes(B)
		w.runWithoutFaults()
		require.NoError(t, w.reassign(A, B, E))
		w.startNodes(E)
		w.runWithoutFaults()
		require.Equal(t, []int32{A, B, E}, w.partitionState().Replicas)
		require.Equal(t, recordIDsOf(x...), w.recordIDs(E))
		require.Nil(t, w.node(D).replica())
	})
}

// TestS70_RedirectLeavesTheJointPhase: the leader D becomes an observer again, and keeps its log.
func TestS70_RedirectLeavesTheJointPhase(t *testing.T) {
	runScenario(t, reassignSetup, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		require.NoError(t, w.commitMetadata(prepareJointPhase(t, w)))
		moveLeaderTo(t, w, D, B, C, D)
		x = append(x, produceCommitted(t, w, 1)...)
		late := w.takeMessages("finish")
		require.NotEmpty(t, late)
		require.NoError(t, w.reassign(A, B, D))
		require.ErrorIs(t, w.commitMetadata(late[len(late)-1].cmd), metadata.ErrFencedLeaderEpoch)
		w.applyMetadata()
		requireOffline(t, w)
		require.Equal(t, recordIDsOf(x...), w.recordIDs(D))
		w.runWithoutFaults()
		require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, w.partitionState().Leader))
	})
}

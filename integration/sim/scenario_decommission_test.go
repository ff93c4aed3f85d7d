package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
)

// TestS90_DecommissionOfTheLeaderLosesNothing changes the controller at every step, and writes in between.
func TestS90_DecommissionOfTheLeaderLosesNothing(t *testing.T) {
	forEachRuleAndDurability(t, Setup{Nodes: 4}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		usage := control.Usage{A: {Room: 1}, B: {Room: 1}, C: {Room: 1}, D: {Room: 1}}
		spec := metadata.OperationSpec{Kind: metadata.OperationDecommission, Node: A}
		proposed, err := control.PlanOperation(w.image(), spec, usage, 3)
		require.NoError(t, err)
		require.NoError(t, w.commitMetadata(&metadata.BeginOperation{Spec: spec, Plan: proposed.OperationPlan()}))
		require.ErrorIs(t, w.commitMetadata(&metadata.AdvanceOperation{ID: w.image().RunningOperation().ID, End: true}),
			metadata.ErrHoldsReplicas)
		for range 3 { // start the move, account for it, end
			w.newTerm()
			require.NoError(t, w.commitMetadata(control.NewBalancer(w.now).Next(w.image(), control.Observations{Usage: usage}, w.now)))
			w.runWithoutFaults()
			w.runWithoutFaults()
			x = append(x, produceCommitted(t, w, 1)...)
		}
		require.Equal(t, metadata.OperationDone, w.image().LatestOperation().State)
		require.Nil(t, w.image().Broker(A))
		require.ElementsMatch(t, []int32{B, C, D}, w.partitionState().ISR)
		require.Equal(t, recordIDsOf(x...), w.recordIDs(D))
		requireNoUnsafeElection(t, w)
	})
}

package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// These scenarios are about nodes that run and send heartbeats, but whose inter-broker port is blocked.

// runFor is runWithoutFaults for at least d.
func runFor(w *World, d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.runWithoutFaults()
	}
}

func TestS150_UnreachableLeaderIsReplacedAndReturns(t *testing.T) {
	forEachRuleAndDurability(t, Setup{}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.togglePort(w.node(A))
		stuck := w.produceOne(A, acksAll) // its log is now the longest
		w.runWithoutFaults()
		require.Equal(t, B, w.partitionState().Leader)
		require.True(t, stuck.rejected())
		x = append(x, produceCommitted(t, w, 1)...)
		epoch := w.partitionState().LeaderEpoch
		runFor(w, 30*time.Second)
		require.Equal(t, epoch, w.partitionState().LeaderEpoch, "the preferred replica does not lead while it is unreachable")
		require.Equal(t, []int32{A, B, C}, w.partitionState().ISR, "its own fetches work")

		for range 6 { // it flaps
			w.togglePort(w.node(A))
			runFor(w, 8*time.Second)
		}
		require.Equal(t, epoch, w.partitionState().LeaderEpoch)

		w.togglePort(w.node(A))
		runFor(w, 30*time.Second)
		require.Equal(t, A, w.partitionState().Leader)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
		requireNoUnsafeElection(t, w)
	})
}

func TestS150_UnreachableReplicaVotesForTheSuccessor(t *testing.T) {
	runScenario(t, Setup{Nodes: 5, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.togglePort(w.node(A))
		w.togglePort(w.node(B))
		w.produceOne(A, acksAll)
		w.runWithoutFaults()
		require.Equal(t, C, w.partitionState().Leader)
		x = append(x, produceCommitted(t, w, 1)...)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, C))
		requireNoUnsafeElection(t, w)
	})
}

func TestS151_UnreachableLeaderWithoutSafeSuccessorKeepsLeading(t *testing.T) {
	t.Run("isr", func(t *testing.T) {
		runScenario(t, Setup{MinISR: 1}, func(t *testing.T, w *World) {
			w.togglePort(w.node(A))
			x := w.produceAcksAll(A, 1)
			w.advanceTime(11 * time.Second) // before the controller has noticed
			w.deliverAll()
			w.applyMetadata()
			require.True(t, x[0].acked(), "on the leader alone")
			runFor(w, 10*time.Second)
			require.Equal(t, A, w.partitionState().Leader)
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
			requireNoUnsafeElection(t, w)
		})
	})
	t.Run("quorum", func(t *testing.T) {
		runScenario(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
			x := produceCommitted(t, w, 2)
			w.kill(C)
			w.fenceNodes(C)
			w.togglePort(w.node(A))
			w.produceOne(A, acksAll)
			epoch := w.partitionState().LeaderEpoch
			runFor(w, 10*time.Second)
			require.Equal(t, epoch, w.partitionState().LeaderEpoch, "an election that cannot replace it does not begin")
			require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))

			w.startNodes(C)
			w.runWithoutFaults()
			require.Equal(t, B, w.partitionState().Leader)
			requireNoUnsafeElection(t, w)
		})
	})
}

func TestS152_UnreachableLeaderIsElectedAgainIfReportsAreMissing(t *testing.T) {
	runScenario(t, Setup{Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 2)
		w.togglePort(w.node(A))
		w.produceOne(A, acksAll)
		w.runController()
		w.advanceTime(time.Second)
		w.reconcile()
		w.disconnect(C, controller) // after its probes have counted
		w.runWithoutFaults()
		requireOffline(t, w)
		runFor(w, failoverTimeout)
		require.Equal(t, A, w.partitionState().Leader)
		epoch := w.partitionState().LeaderEpoch
		runFor(w, 30*time.Second)
		require.Equal(t, epoch, w.partitionState().LeaderEpoch, "the next attempt waits")
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
	})
}

func TestS153_SilentLeaderIsLeftToItsSession(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.runController()
		w.togglePort(w.node(A))
		w.disconnect(A, controller)
		runFor(w, 8*time.Second)
		require.Equal(t, A, w.partitionState().Leader)
	})
}

func TestS154_NoLeaderMovesIfEveryPortIsBlocked(t *testing.T) {
	forEachRule(t, Setup{}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		for _, id := range w.ids() {
			w.togglePort(w.node(id))
		}
		epoch := w.partitionState().LeaderEpoch
		runFor(w, 8*time.Second)
		require.Equal(t, epoch, w.partitionState().LeaderEpoch)
	})
}

func TestS155_IdleLeaderShrinksISRInsteadOfRejectingForever(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 1)
		w.disconnect(A, B)
		w.disconnect(A, C)
		runFor(w, 11*time.Second)
		require.Equal(t, []int32{A, B, C}, w.partitionState().ISR, "no follower is behind")
		require.ErrorIs(t, w.produceOne(A, 1).result.Err, partition.ErrNotEnoughReplicas)
		w.node(A).sendSessionUpdates()
		w.runWithoutFaults()
		require.Equal(t, []int32{A}, w.partitionState().ISR)
		x = append(x, w.produceOne(A, 1))
		require.True(t, x[1].acked())

		w.reconnect(A)
		w.runWithoutFaults()
		require.Equal(t, []int32{A, B, C}, w.partitionState().ISR)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
	})
}

// idleLeaderB makes B lead an epoch in which nothing is written, with A in sync and C down.
func idleLeaderB(t *testing.T, w *World) {
	t.Helper()
	moveLeaderTo(t, w, B, B, C)
	w.runWithoutFaults()
	w.kill(C)
	w.fenceNodes(C)
	w.runWithoutFaults()
	require.Equal(t, []int32{A, B}, w.partitionState().ISR)
}

func TestS156_IdleLeaderVotesForAnIdenticalLog(t *testing.T) {
	for name, batches := range map[string]int{"empty": 0, "written": 2} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, Setup{Rule: metadata.RuleQuorum, KeepLeaders: true}, func(t *testing.T, w *World) {
				x := produceCommitted(t, w, batches)
				idleLeaderB(t, w)
				epoch := w.partitionState().LeaderEpoch
				w.requestElection(metadata.NoNode)
				w.runWithoutFaults()
				require.Equal(t, A, w.partitionState().Leader)
				require.Equal(t, epoch+1, w.partitionState().LeaderEpoch)
				x = append(x, produceCommitted(t, w, 1)...)
				require.Equal(t, recordIDsOf(x...), consumeAll(t, w, A))
				requireNoUnsafeElection(t, w)
			})
		})
	}
}

// A has a record that was never committed, at the offset of one that B and C committed. B then leads another epoch without writing.
func TestS157_IdleLeaderDoesNotVoteForAnotherLogOfEqualLength(t *testing.T) {
	runScenario(t, Setup{Rule: metadata.RuleQuorum, KeepLeaders: true}, func(t *testing.T, w *World) {
		x := produceCommitted(t, w, 1)
		w.disconnect(A, B)
		w.disconnect(A, C)
		w.produceOne(A, 1)
		moveLeaderTo(t, w, B, B, C)
		x = append(x, produceCommitted(t, w, 1)...)
		moveLeaderTo(t, w, B, B, C)
		w.kill(C)
		w.fenceNodes(C)
		require.Equal(t, w.logEnd(A), w.logEnd(B))
		require.NoError(t, w.beginElection())
		w.requestElection(A)
		w.runWithoutFaults()
		require.Equal(t, B, w.partitionState().Leader)
		require.Equal(t, recordIDsOf(x...), consumeAll(t, w, B))
	})
}

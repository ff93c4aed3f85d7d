package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// These schedules are about records written with acks=1 while a leader is replaced by plan.

var keepLeaders = Setup{KeepLeaders: true}

// readyButNotElected lets A report that B is ready, and returns the controller's election without applying it.
func readyButNotElected(t *testing.T, w *World) (x []*sent, election *message) {
	t.Helper()
	x = append(committed(t, w, 1), w.put(A, 1))
	w.elects(B)
	w.runController()
	require.Equal(t, A, w.head().Leader, "B lacks an acknowledged record")
	w.sync(B, C)
	w.node(A).sendSessionUpdates()
	w.deliverAll()
	w.control()
	require.Len(t, w.net, 1)
	election, w.net = w.net[0], nil
	require.True(t, election.prepared)
	return x, election
}

func TestS88_PlannedElectionLosesNoAcknowledgedRecord(t *testing.T) {
	t.Run("the election comes after the pause", func(t *testing.T) {
		byBoth(t, keepLeaders, func(t *testing.T, w *World) {
			x, election := readyButNotElected(t, w)
			w.cut(A, controller)
			w.pass(transferPause)
			y := w.put(A, 1)
			require.False(t, y.done, "B may lead by now")
			w.arrive(election)
			w.runQuietly()
			w.join(A)
			w.runQuietly()
			require.Equal(t, B, w.head().Leader)
			require.True(t, y.refused())
			require.Equal(t, namesOf(x...), reads(t, w, B))
		})
	})
	t.Run("the election comes after the cancellation", func(t *testing.T) {
		byBoth(t, keepLeaders, func(t *testing.T, w *World) {
			x, election := readyButNotElected(t, w)
			w.pass(transferPause)
			y := w.put(A, 1)
			w.deliverAll()
			require.False(t, y.done, "A has not seen that the transfer is cancelled")
			w.learn()
			w.check()
			require.True(t, y.acked())
			w.arrive(election)
			require.Equal(t, A, w.head().Leader)
			w.runQuietly()
			require.Equal(t, namesOf(append(x, y)...), reads(t, w, A))
		})
	})
	t.Run("the successor hangs", func(t *testing.T) {
		byBoth(t, keepLeaders, func(t *testing.T, w *World) {
			w.put(A, 1)
			w.elects(B)
			w.runController()
			require.True(t, w.node(A).replica().Paused())
			w.pass(transferPause)
			require.True(t, w.put(A, 1).acked(), "A has reported nothing, so it need not wait for the controller")
		})
	})
}

func TestS89_LeaderLeavesOnlyWithAllRecordsReplicated(t *testing.T) {
	t.Run("shutdown", func(t *testing.T) {
		byBoth(t, keepLeaders, func(t *testing.T, w *World) {
			x := append(committed(t, w, 1), w.put(A, 1))
			w.shutDown(w.node(A))
			require.True(t, w.node(A).up())
			w.pass(2 * transferPause)
			x = append(x, w.put(A, 1))
			require.False(t, x[2].done, "a shutdown is not cancelled")
			w.sync(C)
			if w.head().Rule == metadata.RuleISR {
				w.shutDown(w.node(A))
				require.True(t, w.node(A).up(), "B may be elected")
				w.sync(B)
			}
			w.shutDown(w.node(A))
			require.False(t, w.node(A).up())
			w.runQuietly()
			require.Equal(t, namesOf(x...), reads(t, w, w.head().Leader))
		})
	})
	t.Run("shutdown while the first follower hangs", func(t *testing.T) {
		play(t, keepLeaders, func(t *testing.T, w *World) {
			x := append(committed(t, w, 1), w.put(A, 1))
			w.cut(A, B)
			w.sync(C)
			w.shutDown(w.node(A))
			w.pass(transferPause / 2)
			w.shutDown(w.node(A))
			require.True(t, w.node(A).up(), "B may be elected until it has left the ISR")
			w.runController()
			w.shutDown(w.node(A))
			require.Equal(t, C, w.head().Leader)
			w.runQuietly()
			require.Equal(t, namesOf(x...), reads(t, w, C))
		})
	})
	t.Run("the successor is stopping too", func(t *testing.T) {
		play(t, keepLeaders, func(t *testing.T, w *World) {
			require.NoError(t, w.move(C, A, B))
			w.learn()
			x := append(committed(t, w, 1), w.put(A, 1))
			require.Zero(t, w.node(B).m.ShutdownStep(), "it leads nothing yet")
			w.cut(A, C)
			w.elects(B)
			for range 3 {
				w.runController()
				w.sync(B)
				w.pass(transferPause / 2)
			}
			require.Equal(t, B, w.head().Leader)
			require.NoError(t, w.commit(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{w.node(B).epoch()}, Draining: true}))
			w.node(B).stop()
			w.join(A)
			w.runQuietly()
			require.Equal(t, namesOf(x...), reads(t, w, w.head().Leader))
		})
	})
	t.Run("reassignment", func(t *testing.T) {
		byRule(t, Setup{Nodes: 4, KeepLeaders: true}, func(t *testing.T, w *World) {
			x := committed(t, w, 1)
			require.NoError(t, w.move(B, C, D))
			for range 20 {
				w.runController()
				if w.head().Leader != A {
					break
				}
				for _, id := range []int32{B, C, D} {
					if !w.node(A).replica().Paused() {
						x = append(x, w.put(A, 1))
					}
					w.round(id)
				}
				w.node(A).sendSessionUpdates()
			}
			require.Equal(t, []int32{B, C, D}, w.head().Replicas)
			w.runQuietly()
			require.Equal(t, namesOf(x...), reads(t, w, w.head().Leader))
		})
	})
}

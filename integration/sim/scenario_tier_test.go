package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// tieredSetup leaves the placement of leaders to the script. A segment holds two batches, and local retention keeps nothing.
var tieredSetup = Setup{tiered: true, KeepLeaders: true}

// uploads lets a leader upload its closed segments. Only the named nodes learn of the commit.
func uploads(t *testing.T, w *World, leader int32, informed ...int32) (remoteEnd int64) {
	t.Helper()
	before := w.remote().End
	w.upload(w.node(leader))
	w.deliverAll()
	w.learn(append(informed, leader)...)
	require.Greater(t, w.remote().End, before)
	return w.remote().End
}

// retains applies local retention at nodes.
func retains(w *World, ids ...int32) {
	for _, id := range ids {
		w.node(id).retain()
		w.check()
	}
}

// catchUp lets all nodes work, with the store.
func catchUp(w *World) {
	for range 3 {
		w.runQuietly()
		for _, n := range w.nodes {
			n.download()
		}
	}
}

// forceLeader kills the other nodes and lets an operator elect one that is not in sync.
func forceLeader(t *testing.T, w *World, id int32, others ...int32) {
	t.Helper()
	w.kill(others...)
	w.out(others...)
	w.join(id)
	w.in(id)
	w.forces(id)
	w.runController()
	require.Equal(t, id, w.head().Leader)
	require.Equal(t, 1, w.shadow.losses)
}

func TestS180_NewReplicaCopiesOnlyWhatIsNotUploadedAndDeduplicates(t *testing.T) {
	setup := tieredSetup
	setup.Nodes = 4
	byBoth(t, setup, func(t *testing.T, w *World) {
		first := w.putAgain(A)
		batch := w.clients.idem
		committed(t, w, 5)
		end := uploads(t, w, A, B, C, D)
		require.NoError(t, w.move(A, B, D))
		catchUp(w)
		require.Equal(t, []int32{A, B, D}, w.head().Replicas)
		require.Equal(t, end, w.log(D).StartOffset())
		require.Zero(t, w.log(A).StartOffset())

		w.kill(D)
		w.boot(D)
		w.kill(D) // the first recovery has pruned the snapshots
		w.boot(D)
		catchUp(w)
		committed(t, w, 1)
		moveTo(t, w, D, D, A, B)
		catchUp(w)
		w.clients.idem = batch // its response was lost
		again := w.putAgain(D)
		catchUp(w)
		require.True(t, again.acked())
		require.Equal(t, first.result.BaseOffset, again.result.BaseOffset)
		require.Zero(t, w.node(D).replica().LogStart())
	})
}

func TestS181_LaggingFollowerWaitsForMetadataAndStore(t *testing.T) {
	byRule(t, tieredSetup, func(t *testing.T, w *World) {
		committed(t, w, 1)
		w.isolate(C)
		w.out(C)
		w.learn()
		w.putAgain(A)
		committed(t, w, 5)
		end := uploads(t, w, A, B)
		retains(w, A)
		require.Equal(t, end, w.log(A).StartOffset())

		w.join(C, A)
		w.sync(C)
		state, _ := w.node(C).m.State(w.id)
		require.Equal(t, "the remote log ends below the leader's local start", state.AwaitsRemote)
		w.join(C)
		w.in(C)
		w.tier.down = true
		catchUp(w)
		state, _ = w.node(C).m.State(w.id)
		require.Contains(t, state.AwaitsRemote, errStoreDown.Error())
		require.Equal(t, int64(1), w.end(C))
		w.tier.down = false
		catchUp(w)
		require.Equal(t, end, w.log(C).StartOffset())
		require.Equal(t, w.log(A).Producers(), w.log(C).Producers())
	})
}

func TestS182_UncleanLeaderRestartsAtRemoteEnd(t *testing.T) {
	for name, ownRecords := range map[string]int{"short": 0, "divergent": 9} {
		t.Run(name, func(t *testing.T) {
			byRule(t, tieredSetup, func(t *testing.T, w *World) {
				committed(t, w, 1)
				w.isolate(A)
				w.write(A, ownRecords)
				failover(t, w, B, B, C)
				committed(t, w, 6)
				end := uploads(t, w, B, C)
				w.tier.down = true
				forceLeader(t, w, A, B, C)
				catchUp(w)
				require.Nil(t, w.node(A).leader(), "it waits for the store")
				w.tier.down = false
				catchUp(w)
				w.pass(10 * time.Second)
				require.Equal(t, end, w.log(A).StartOffset())
				require.Equal(t, end, w.node(A).leader().StartOffset())
			})
		})
	}
}

// A's records may be the only copy of what a lost history has committed.
func TestS182_ForkedLeaderKeepsTheLogThatItRestarts(t *testing.T) {
	byRule(t, tieredSetup, func(t *testing.T, w *World) {
		shared := namesOf(committed(t, w, 1)...)
		w.isolate(A)
		own := namesOf(w.write(A, 9)...)
		failover(t, w, B, B, C)
		committed(t, w, 6)
		end := uploads(t, w, B, C)
		require.NoError(t, w.log(A).MarkForked(record.Fork{CommonEpoch: w.log(A).LastEpoch()}))
		forceLeader(t, w, A, B, C)
		catchUp(w)
		w.pass(10 * time.Second)
		require.Equal(t, end, w.node(A).leader().StartOffset())
		require.Nil(t, w.log(A).Fork())
		require.Equal(t, append(shared, own...), strayNames(t, w, A))
	})
}

func TestS183_UncleanLeaderStartsAtLogStartWithoutStore(t *testing.T) {
	byRule(t, tieredSetup, func(t *testing.T, w *World) {
		w.isolate(C)
		w.out(C)
		w.learn()
		committed(t, w, 4)
		w.tier.deleted = 3
		require.NoError(t, w.node(A).replica().RaiseStart(3))
		w.runQuietly()
		require.Equal(t, []int64{3, 3}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset()})
		w.tier.down = true
		forceLeader(t, w, C, A, B)
		require.Equal(t, int64(3), w.node(C).leader().StartOffset())
	})
}

func TestS184_DeposedLeaderCannotCommitUpload(t *testing.T) {
	byRule(t, tieredSetup, func(t *testing.T, w *World) {
		w.isolate(C)
		w.out(C)
		w.learn()
		committed(t, w, 5)
		w.upload(w.node(A))
		late := w.held("remote log")
		require.Len(t, late, 1)
		retains(w, A)
		require.Zero(t, w.log(A).StartOffset())
		forceLeader(t, w, C, A, B)
		require.ErrorIs(t, w.commit(late[0].cmd), metadata.ErrFencedLeaderEpoch)
	})
}

func TestS185_UploadLosesToDeleteRecords(t *testing.T) {
	play(t, tieredSetup, func(t *testing.T, w *World) {
		committed(t, w, 5)
		w.upload(w.node(A))
		late := w.held("remote log")
		w.tier.deleted = 1
		require.NoError(t, w.node(A).replica().RaiseStart(1))
		w.node(A).sendSessionUpdates()
		w.deliverAll()
		require.ErrorIs(t, w.commit(late[0].cmd), metadata.ErrInvalidUpdate)
		w.learn()
		require.Equal(t, int64(4), uploads(t, w, A))
	})
}

func TestS186_DisablingKeepsWhatAnyReplicaHas(t *testing.T) {
	byRule(t, tieredSetup, func(t *testing.T, w *World) {
		committed(t, w, 3)
		first := uploads(t, w, A, B, C)
		retains(w, A, B, C)
		committed(t, w, 4)
		second := uploads(t, w, A, B, C)
		retains(w, A, C)
		require.Equal(t, []int64{second, first, second}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset(), w.log(C).StartOffset()})
		w.kill(C)
		w.out(C)
		require.NoError(t, w.alter(metadata.TopicConfigChange{Set: tieringConfigs(false)}))
		catchUp(w)
		retains(w, A, B)
		require.NotNil(t, w.remote(), "the start of C is unknown")
		w.boot(C)
		catchUp(w)
		catchUp(w)
		require.Nil(t, w.remote())
		require.Len(t, w.image().TierTombstones(), 1)
		for _, id := range w.ids() {
			require.Equal(t, first, w.log(id).StartOffset())
		}
	})
}

func TestS186_LateBackfillBringsNoDeletedRecordBack(t *testing.T) {
	play(t, tieredSetup, func(t *testing.T, w *World) {
		committed(t, w, 5)
		end := uploads(t, w, A, B, C)
		retains(w, C)
		require.NoError(t, w.alter(metadata.TopicConfigChange{Set: tieringConfigs(false)}))
		w.runQuietly()

		w.isolate(C)
		w.tier.deleted = end
		require.NoError(t, w.node(A).replica().RaiseStart(end))
		w.runQuietly()
		w.node(C).download()
		require.Zero(t, w.log(C).StartOffset(), "C does not know of the deletion yet")

		w.join(C)
		require.NoError(t, w.elect(C))
		w.learn()
		require.Equal(t, end, w.node(C).replica().LogStart())
		catchUp(w)
		require.Nil(t, w.remote())
		require.Equal(t, end, w.log(C).StartOffset())
	})
}

func TestS187_EnablingKeepsEarlierLogStart(t *testing.T) {
	setup := tieredSetup
	setup.tieredLater = true
	byRule(t, setup, func(t *testing.T, w *World) {
		committed(t, w, 7)
		w.tier.deleted = 3
		require.NoError(t, w.node(A).replica().RaiseStart(3))
		require.NoError(t, w.alter(metadata.TopicConfigChange{Set: tieringConfigs(true)}))
		w.learn()
		require.Equal(t, int64(3), w.node(A).replica().LogStart())
		catchUp(w)
		require.Equal(t, int64(3), w.remote().Start)
		uploads(t, w, A)
	})
}

func TestS188_PauseStopsLocalRetention(t *testing.T) {
	play(t, tieredSetup, func(t *testing.T, w *World) {
		committed(t, w, 3)
		require.NoError(t, w.commit(&metadata.PauseTierDeletion{Paused: true}))
		uploads(t, w, A, B, C)
		retains(w, A)
		require.Zero(t, w.log(A).StartOffset())
		require.NoError(t, w.commit(&metadata.PauseTierDeletion{}))
		w.node(B).m.SetTierStore("another")
		committed(t, w, 2)
		end := uploads(t, w, A, B, C)
		retains(w, A, B)
		require.Equal(t, []int64{end, 0}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset()})
	})
}

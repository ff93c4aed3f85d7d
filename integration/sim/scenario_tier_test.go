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

// uploadSegments lets a leader upload its closed segments. Only the named nodes learn of the commit.
func uploadSegments(t *testing.T, w *World, leader int32, informed ...int32) (remoteEnd int64) {
	t.Helper()
	before := w.remote().End
	w.upload(w.node(leader))
	w.deliverAll()
	w.applyMetadata(append(informed, leader)...)
	require.Greater(t, w.remote().End, before)
	return w.remote().End
}

// applyLocalRetention applies local retention at nodes.
func applyLocalRetention(w *World, ids ...int32) {
	for _, id := range ids {
		w.node(id).applyRetention()
		w.check()
	}
}

// catchUp lets all nodes work, with the store.
func catchUp(w *World) {
	for range 3 {
		w.runWithoutFaults()
		for _, n := range w.nodes {
			n.download()
		}
	}
}

// forceLeader kills the other nodes and lets an operator elect one that is not in sync.
func forceLeader(t *testing.T, w *World, id int32, others ...int32) {
	t.Helper()
	w.kill(others...)
	w.fenceNodes(others...)
	w.reconnect(id)
	w.unfenceNodes(id)
	w.requestUncleanElection(id)
	w.runController()
	require.Equal(t, id, w.partitionState().Leader)
	require.Equal(t, 1, w.shadow.unsafeElections)
}

func TestS180_NewReplicaCopiesOnlyWhatIsNotUploadedAndDeduplicates(t *testing.T) {
	setup := tieredSetup
	setup.Nodes = 4
	forEachRuleAndDurability(t, setup, func(t *testing.T, w *World) {
		first := w.produceIdempotent(A)
		batch := w.clients.idempotent
		produceCommitted(t, w, 5)
		end := uploadSegments(t, w, A, B, C, D)
		require.NoError(t, w.reassign(A, B, D))
		catchUp(w)
		require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
		require.Equal(t, end, w.log(D).StartOffset())
		require.Zero(t, w.log(A).StartOffset())

		w.kill(D)
		w.startNodes(D)
		w.kill(D) // the first recovery has pruned the snapshots
		w.startNodes(D)
		catchUp(w)
		produceCommitted(t, w, 1)
		moveLeaderTo(t, w, D, D, A, B)
		catchUp(w)
		w.clients.idempotent = batch // its response was lost
		again := w.produceIdempotent(D)
		catchUp(w)
		require.True(t, again.acked())
		require.Equal(t, first.result.BaseOffset, again.result.BaseOffset)
		require.Zero(t, w.node(D).replica().LogStart())
	})
}

func TestS181_LaggingFollowerWaitsForMetadataAndStore(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.isolate(C)
		w.fenceNodes(C)
		w.applyMetadata()
		w.produceIdempotent(A)
		produceCommitted(t, w, 5)
		end := uploadSegments(t, w, A, B)
		applyLocalRetention(w, A)
		require.Equal(t, end, w.log(A).StartOffset())

		w.reconnect(C, A)
		w.replicateTo(C)
		state, _ := w.node(C).replicas.State(w.id)
		require.Equal(t, "the remote log ends below the leader's local start", state.AwaitsRemote)
		w.reconnect(C)
		w.unfenceNodes(C)
		w.tier.down = true
		catchUp(w)
		state, _ = w.node(C).replicas.State(w.id)
		require.Contains(t, state.AwaitsRemote, errStoreDown.Error())
		require.Equal(t, int64(1), w.logEnd(C))
		w.tier.down = false
		catchUp(w)
		require.Equal(t, end, w.log(C).StartOffset())
		require.Equal(t, w.log(A).Producers(), w.log(C).Producers())
	})
}

func TestS182_UncleanLeaderRestartsAtRemoteEnd(t *testing.T) {
	for name, ownRecords := range map[string]int{"short": 0, "divergent": 9} {
		t.Run(name, func(t *testing.T) {
			forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
				produceCommitted(t, w, 1)
				w.isolate(A)
				w.produceAcksAll(A, ownRecords)
				failover(t, w, B, B, C)
				produceCommitted(t, w, 6)
				end := uploadSegments(t, w, B, C)
				w.tier.down = true
				forceLeader(t, w, A, B, C)
				catchUp(w)
				require.Nil(t, w.node(A).leader(), "it waits for the store")
				w.tier.down = false
				catchUp(w)
				w.advanceTime(10 * time.Second)
				require.Equal(t, end, w.log(A).StartOffset())
				require.Equal(t, end, w.node(A).leader().StartOffset())
			})
		})
	}
}

// A's records may be the only copy of what a lost history has committed.
func TestS182_ForkedLeaderKeepsTheLogThatItRestarts(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		shared := recordIDsOf(produceCommitted(t, w, 1)...)
		w.isolate(A)
		own := recordIDsOf(w.produceAcksAll(A, 9)...)
		failover(t, w, B, B, C)
		produceCommitted(t, w, 6)
		end := uploadSegments(t, w, B, C)
		require.NoError(t, w.log(A).MarkForked(record.Fork{CommonEpoch: w.log(A).LastEpoch()}))
		forceLeader(t, w, A, B, C)
		catchUp(w)
		w.advanceTime(10 * time.Second)
		require.Equal(t, end, w.node(A).leader().StartOffset())
		require.Nil(t, w.log(A).Fork())
		require.Equal(t, append(shared, own...), strayRecordIDs(t, w, A))
	})
}

// plantFork marks a node's log as forked. The scenario must end the fork before the cluster heals: the invariants know of no rollback,
// so they would reject the truncation that resolves the fork.
func plantFork(t *testing.T, w *World, id, commonEpoch int32) (end func()) {
	t.Helper()
	require.NoError(t, w.log(id).MarkForked(record.Fork{CommonEpoch: commonEpoch}))
	return func() { require.NoError(t, w.log(id).EndFork()) }
}

// C's log has the offsets and the leader epoch of the upload. That epoch is from after C's fork, so C's records may be other ones.
func TestS182_ForkedLogStandsForElectionWithoutTheEpochOfAnUpload(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		commonEpoch, commonEnd := w.log(C).LastEpoch(), w.log(C).EndOffset()
		failover(t, w, B, B, C)
		w.runWithoutFaults()
		produceCommitted(t, w, 6)
		uploadSegments(t, w, B, C)
		w.fenceNodes(A, C, B)
		w.applyMetadata()
		reportedEnd := func() int64 {
			report, ok := w.node(C).replica().Report()
			require.True(t, ok)
			return report.End
		}
		require.Equal(t, w.log(B).EndOffset(), reportedEnd())

		endFork := plantFork(t, w, C, commonEpoch)
		defer endFork()
		require.Equal(t, commonEnd, reportedEnd())
	})
}

// The records that the partition has deleted may be other ones than those that a forked log has at their offsets.
func TestS182_ForkedLogKeepsRecordsBelowTheLogStart(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 5)
		uploadSegments(t, w, A, B, C)
		endFork := plantFork(t, w, C, record.NoEpoch)
		defer endFork()
		w.tier.deleted = 3
		require.NoError(t, w.node(A).replica().RaiseStart(3))
		w.node(A).sendSessionUpdates()
		w.deliverAll()
		w.applyMetadata()
		require.Equal(t, []int64{3, 0}, []int64{w.log(B).StartOffset(), w.log(C).StartOffset()})
	})
}

func TestS183_UncleanLeaderStartsAtLogStartWithoutStore(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		w.isolate(C)
		w.fenceNodes(C)
		w.applyMetadata()
		produceCommitted(t, w, 4)
		w.tier.deleted = 3
		require.NoError(t, w.node(A).replica().RaiseStart(3))
		w.runWithoutFaults()
		require.Equal(t, []int64{3, 3}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset()})
		w.tier.down = true
		forceLeader(t, w, C, A, B)
		require.Equal(t, int64(3), w.node(C).leader().StartOffset())
	})
}

func TestS184_DeposedLeaderCannotCommitUpload(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		w.isolate(C)
		w.fenceNodes(C)
		w.applyMetadata()
		produceCommitted(t, w, 5)
		w.upload(w.node(A))
		late := w.takeMessages("remote log")
		require.Len(t, late, 1)
		applyLocalRetention(w, A)
		require.Zero(t, w.log(A).StartOffset())
		forceLeader(t, w, C, A, B)
		require.ErrorIs(t, w.commitMetadata(late[0].cmd), metadata.ErrFencedLeaderEpoch)
	})
}

func TestS185_UploadLosesToDeleteRecords(t *testing.T) {
	runScenario(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 5)
		w.upload(w.node(A))
		late := w.takeMessages("remote log")
		w.tier.deleted = 1
		require.NoError(t, w.node(A).replica().RaiseStart(1))
		w.node(A).sendSessionUpdates()
		w.deliverAll()
		require.ErrorIs(t, w.commitMetadata(late[0].cmd), metadata.ErrInvalidUpdate)
		w.applyMetadata()
		require.Equal(t, int64(4), uploadSegments(t, w, A))
	})
}

func TestS186_DisablingKeepsWhatAnyReplicaHas(t *testing.T) {
	forEachRule(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 3)
		first := uploadSegments(t, w, A, B, C)
		applyLocalRetention(w, A, B, C)
		produceCommitted(t, w, 4)
		second := uploadSegments(t, w, A, B, C)
		applyLocalRetention(w, A, C)
		require.Equal(t, []int64{second, first, second}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset(), w.log(C).StartOffset()})
		w.kill(C)
		w.fenceNodes(C)
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: tieringConfigs(false)}))
		catchUp(w)
		applyLocalRetention(w, A, B)
		require.NotNil(t, w.remote(), "the start of C is unknown")
		w.startNodes(C)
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
	runScenario(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 5)
		end := uploadSegments(t, w, A, B, C)
		applyLocalRetention(w, C)
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: tieringConfigs(false)}))
		w.runWithoutFaults()

		w.isolate(C)
		w.tier.deleted = end
		require.NoError(t, w.node(A).replica().RaiseStart(end))
		w.runWithoutFaults()
		w.node(C).download()
		require.Zero(t, w.log(C).StartOffset(), "C does not know of the deletion yet")

		w.reconnect(C)
		require.NoError(t, w.electFromISR(C))
		w.applyMetadata()
		require.Equal(t, end, w.node(C).replica().LogStart())
		catchUp(w)
		require.Nil(t, w.remote())
		require.Equal(t, end, w.log(C).StartOffset())
	})
}

func TestS187_EnablingKeepsEarlierLogStart(t *testing.T) {
	setup := tieredSetup
	setup.tieredLater = true
	forEachRule(t, setup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 7)
		w.tier.deleted = 3
		require.NoError(t, w.node(A).replica().RaiseStart(3))
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: tieringConfigs(true)}))
		w.applyMetadata()
		require.Equal(t, int64(3), w.node(A).replica().LogStart())
		catchUp(w)
		require.Equal(t, int64(3), w.remote().Start)
		uploadSegments(t, w, A)
	})
}

func TestS188_PauseStopsLocalRetention(t *testing.T) {
	runScenario(t, tieredSetup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 3)
		require.NoError(t, w.commitMetadata(&metadata.PauseTierDeletion{Paused: true}))
		uploadSegments(t, w, A, B, C)
		applyLocalRetention(w, A)
		require.Zero(t, w.log(A).StartOffset())
		require.NoError(t, w.commitMetadata(&metadata.PauseTierDeletion{}))
		w.node(B).replicas.SetTierStore("another")
		produceCommitted(t, w, 2)
		end := uploadSegments(t, w, A, B, C)
		applyLocalRetention(w, A, B)
		require.Equal(t, []int64{end, 0}, []int64{w.log(A).StartOffset(), w.log(B).StartOffset()})
	})
}

func TestS266_ReplicaThatMissedTheEndOfTieringCopiesThePrefixWhenAddedAgain(t *testing.T) {
	setup := tieredSetup
	setup.Nodes = 4
	forEachRule(t, setup, func(t *testing.T, w *World) {
		produceCommitted(t, w, 5)
		end := uploadSegments(t, w, A, B, C, D)
		require.NoError(t, w.reassign(A, B, D))
		w.applyMetadata()
		w.fetchOnce(D)
		w.node(D).download()
		w.fetchOnce(D)
		require.Equal(t, end, w.log(D).StartOffset())
		w.kill(D)
		require.NoError(t, w.reassign())
		require.NoError(t, w.alterTopic(metadata.TopicConfigChange{Set: tieringConfigs(false)}))
		catchUp(w)
		require.Nil(t, w.remote())

		require.NoError(t, w.reassign(A, B, D))
		w.startNodes(D)
		catchUp(w)
		require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
		require.Zero(t, w.log(D).StartOffset())
		require.Equal(t, w.logEnd(A), w.logEnd(D))
	})
}

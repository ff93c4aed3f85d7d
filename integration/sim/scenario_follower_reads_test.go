package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/vfs"
)

// The scenarios of follower reads (KIP-392). The consumer is in the rack of C.

var withRacks = Setup{KeepLeaders: true, followerReads: true}

// fetchFromRackOfC fetches from a node in the leader epoch of the newest metadata.
func (w *World) fetchFromRackOfC(id int32, offset int64) rackResult {
	return w.fetchFromRack(w.node(id), rackFetch{near: C, offset: offset, epoch: w.partitionState().LeaderEpoch})
}

// requireServedByC checks that the leader A redirects a consumer to C, which returns these records.
func requireServedByC(t *testing.T, w *World, offset int64, recordIDs []int) {
	t.Helper()
	require.Equal(t, rackResult{redirectTo: C}, w.fetchFromRackOfC(A, offset))
	require.Equal(t, rackResult{recordIDs: recordIDs, follower: true}, w.fetchFromRackOfC(C, offset))
}

// requireServedByA checks that C redirects a consumer to the leader A, which keeps it.
func requireServedByA(t *testing.T, w *World, offset int64, recordIDs []int) {
	t.Helper()
	require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRackOfC(C, offset))
	require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRackOfC(A, offset))
}

func TestS40c_FollowerServesUpToItsHighWatermark(t *testing.T) {
	forEachRuleAndDurability(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		w.produceAcksAll(A, 1)
		w.fetchOnce(C)
		require.EqualValues(t, 3, w.logEnd(C))
		requireServedByC(t, w, 0, recordIDs)
		require.Equal(t, rackResult{follower: true}, w.fetchFromRackOfC(C, 3), "above the high watermark the consumer waits")
		require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRack(w.node(A), rackFetch{near: A}), "the leader is in the rack")
		require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRack(w.node(A), rackFetch{near: E}), "no replica is in the rack")
		require.Equal(t, rackResult{recordIDs: recordIDs, follower: true}, w.fetchFromRack(w.node(B), rackFetch{near: C}),
			"B is in another rack")
		_, err := w.consume(C)
		require.ErrorIs(t, err, partition.ErrNotLeader, "a request that only the leader may serve")
	})
}

func TestS40d_FollowerHidesOpenAndAbortedTransactions(t *testing.T) {
	forEachRule(t, Setup{KeepLeaders: true, Compact: true, followerReads: true}, func(t *testing.T, w *World) {
		visible := func() []int {
			w.replicateTo(B, C)
			r := w.fetchFromRack(w.node(C), rackFetch{near: C, committed: true})
			require.True(t, r.follower)
			return r.recordIDs
		}
		first := w.produceValue(A, keyA)
		aborted, kept := w.txns.begin(firstPID, false), w.txns.begin(firstPID+1, true)
		w.produceInTxn(w.node(A), aborted, w.recordIDForKey(keyA, false))
		last := w.produceInTxn(w.node(A), kept, w.recordIDForKey(keyB, false)).recordIDs[0]
		require.Equal(t, []int{first}, visible())
		w.writeTxnMarker(w.node(A), aborted)
		w.writeTxnMarker(w.node(A), kept)
		require.Equal(t, []int{first, last}, visible())
	})
}

// TestS40e_OffsetOutsideAFollowersLogResetsNoConsumer: KAFKA-14255 at the end, and retention that runs first at the follower.
func TestS40e_OffsetOutsideAFollowersLogResetsNoConsumer(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true, followerReads: true, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 3)...)
		recordIDs = append(recordIDs, recordIDsOf(w.produceAcksAll(A, 2)...)...)
		w.replicateTo(B)
		requireServedByA(t, w, 4, recordIDs[4:])
		w.replicateTo(C)
		require.NoError(t, w.log(C).RaiseStart(2))
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRackOfC(C, 1))
		w.fetchOnce(C)
		requireServedByA(t, w, 1, recordIDs[1:])
		requireServedByC(t, w, 2, recordIDs[2:])
	})
}

func TestS40f_CutOffFollowerRedirectsToTheLeader(t *testing.T) {
	forEachRule(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		for range 3 { // an idle partition is in no request
			w.advanceTime(900 * time.Millisecond)
			w.replicateTo(B, C)
			requireServedByC(t, w, 0, recordIDs)
		}
		w.advanceTime(1500 * time.Millisecond)
		require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRackOfC(A, 0), "the leader gives up first, or the consumer would bounce")
		require.True(t, w.fetchFromRackOfC(C, 0).follower)
		w.advanceTime(time.Second)
		requireServedByA(t, w, 0, recordIDs)
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: -1}), "librdkafka 2.0 sends no epoch")
		require.ErrorIs(t, w.fetchFromRack(w.node(B), rackFetch{near: C, epoch: -1}).err, partition.ErrNotLeader, "no leader sent it to B")
		w.replicateTo(C)
		requireServedByC(t, w, 0, recordIDs)
	})
}

// TestS40g_LaggingFollowerRedirectsToTheLeader long before it leaves the ISR (KAFKA-14372).
func TestS40g_LaggingFollowerRedirectsToTheLeader(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true, followerReads: true, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		produceCommitted(t, w, 1)
		w.produceAcksAll(A, 5)
		w.replicateTo(B)
		for range 4 {
			w.advanceTime(900 * time.Millisecond)
			w.fetchOneBatch(C)
		}
		require.Contains(t, w.partitionState().ISR, C)
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRackOfC(C, 0))
		require.Zero(t, w.fetchFromRackOfC(A, 0).redirectTo)
		w.replicateTo(C)
		require.Equal(t, C, w.fetchFromRackOfC(A, 0).redirectTo)
		require.True(t, w.fetchFromRackOfC(C, 0).follower)
	})
}

func TestS40h_OnlyCertifiedInSyncFollowersServe(t *testing.T) {
	forEachRule(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		deliver := func(messages []*message) {
			require.NotEmpty(t, messages)
			for _, m := range messages {
				w.arrive(m)
			}
			w.applyMetadata()
			w.fetchOnce(C)
		}
		w.kill(C)
		w.startNodes(C)
		w.applyMetadata()
		w.replicateTo(C)
		require.True(t, w.trusted(C))
		require.NotContains(t, w.partitionState().ISR, C)
		requireServedByA(t, w, 0, recordIDs)
		deliver(w.takeMessages("alter"))
		requireServedByC(t, w, 0, recordIDs)

		w.cutPower(C)
		w.startNodes(C)
		w.applyMetadata()
		w.replicateTo(C)
		certify := w.takeMessages("certify")
		deliver(w.takeMessages("alter"))
		require.False(t, w.trusted(C))
		require.Contains(t, w.partitionState().ISR, C)
		requireServedByA(t, w, 0, recordIDs)
		deliver(certify)
		requireServedByC(t, w, 0, recordIDs)
	})
}

func TestS40i_FollowerServesOnlyOnceTheLeaderHasConfirmedItsLog(t *testing.T) {
	runScenario(t, Setup{KeepLeaders: true, followerReads: true}, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		w.produceAcksAll(A, 1)
		w.fetchOnce(C) // B lacks this record
		old := w.partitionState().LeaderEpoch
		moveLeaderTo(t, w, B)
		require.Equal(t, rackResult{redirectTo: B}, w.fetchFromRackOfC(C, 0))
		w.fetchOnce(C)
		require.EqualValues(t, 2, w.logEnd(C))
		require.Equal(t, rackResult{redirectTo: B}, w.fetchFromRackOfC(C, 0), "it has only truncated")
		w.fetchOnce(C)
		require.Equal(t, rackResult{recordIDs: recordIDs, follower: true}, w.fetchFromRackOfC(C, 0))
		require.ErrorIs(t, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: old}).err, partition.ErrFencedLeaderEpoch)
		require.ErrorIs(t, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: old + 9}).err, partition.ErrUnknownLeaderEpoch)
	})
}

// TestS40j_RemovedFollowerStopsServing before it has applied the reassignment (KAFKA-14379).
func TestS40j_RemovedFollowerStopsServing(t *testing.T) {
	forEachRule(t, Setup{Nodes: 4, KeepLeaders: true, followerReads: true}, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		old := rackFetch{near: C, epoch: w.partitionState().LeaderEpoch}
		w.disconnect(C, controller)
		require.NoError(t, w.reassign(A, B, D))
		for range 4 {
			w.runController()
			w.replicateTo(B, C, D)
		}
		require.Equal(t, []int32{A, B, D}, w.partitionState().Replicas)
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), old))
		require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRackOfC(A, 0))
		w.reconnect(C)
		w.applyMetadata()
		require.ErrorIs(t, w.fetchFromRack(w.node(C), old).err, partition.ErrNotLeader, "the consumer refreshes its metadata")
	})
}

func TestS40k_ReadThatOverlapsANewEpochIsDiscarded(t *testing.T) {
	runScenario(t, withRacks, func(t *testing.T, w *World) {
		produceCommitted(t, w, 3)
		w.node(C).onRead = func() {
			moveLeaderTo(t, w, B)
			w.replicateTo(C)
		}
		r := w.fetchFromRack(w.node(C), rackFetch{near: C, offset: 1, epoch: -1, oneBatch: true})
		require.Nil(t, w.node(C).onRead)
		require.Equal(t, rackResult{redirectTo: B}, r)
	})
}

func TestS40l_FollowerThatCannotReadWithdraws(t *testing.T) {
	runScenario(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 3)...)
		require.NoError(t, w.node(C).fault.SetRules(vfs.Rule{Op: vfs.OpRead, Error: "EMFILE"}))
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), rackFetch{near: C, offset: 1, oneBatch: true}))
		require.NoError(t, w.node(C).fault.SetRules())
		w.fetchOnce(C)
		requireServedByA(t, w, 1, recordIDs[1:])
	})
}

// TestS40m_FollowerWithoutFollowerReadsGetsNoConsumer. It fetches as the nodes of earlier releases do.
func TestS40m_FollowerWithoutFollowerReadsGetsNoConsumer(t *testing.T) {
	runScenario(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		w.kill(C)
		w.node(C).leaderReadsOnly = true
		w.startNodes(C)
		w.runWithoutFaults()
		w.replicateTo(B, C)
		require.Contains(t, w.partitionState().ISR, C)
		require.Equal(t, rackResult{recordIDs: recordIDs}, w.fetchFromRackOfC(A, 0))
	})
}

// TestS40n_NoFollowerReadsWithoutABrokerSession: A and C may be cut off together, while others have elected a new leader.
func TestS40n_NoFollowerReadsWithoutABrokerSession(t *testing.T) {
	runScenario(t, withRacks, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		expire := func(expired bool) {
			w.node(A).replicas.SetSessionExpired(expired)
			w.node(C).replicas.SetSessionExpired(expired)
		}
		expire(true)
		requireServedByA(t, w, 0, recordIDs)
		expire(false)
		requireServedByC(t, w, 0, recordIDs)
	})
}

// TestS40o_FormerLeaderServesAConsumerWithOldMetadata, which has neither a rack nor a leader epoch, while it keeps up with the new leader.
func TestS40o_FormerLeaderServesAConsumerWithOldMetadata(t *testing.T) {
	forEachRuleAndDurability(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		recordIDs := recordIDsOf(produceCommitted(t, w, 2)...)
		moveLeaderTo(t, w, B, A, B)
		w.runWithoutFaults()
		require.Contains(t, w.partitionState().ISR, A)
		fetch := func(offset int64) rackResult { return w.fetchFromRack(w.node(A), rackFetch{offset: offset, epoch: -1}) }
		require.Equal(t, rackResult{recordIDs: recordIDs, follower: true}, fetch(0))
		require.ErrorIs(t, fetch(w.logEnd(A)+1).err, partition.ErrNotLeader, "A is behind the consumer")
		w.advanceTime(3 * time.Second)
		require.ErrorIs(t, fetch(0).err, partition.ErrNotLeader, "A does not hear from B")
	})
}

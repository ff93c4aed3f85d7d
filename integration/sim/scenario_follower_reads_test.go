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

// nearC fetches from a node in the leader epoch of the newest metadata.
func (w *World) nearC(id int32, offset int64) rackResult {
	return w.fetchFromRack(w.node(id), rackFetch{near: C, offset: offset, epoch: w.head().LeaderEpoch})
}

// servedByC checks that the leader A redirects a consumer to C, which returns these records.
func servedByC(t *testing.T, w *World, offset int64, names []int) {
	t.Helper()
	require.Equal(t, rackResult{redirectTo: C}, w.nearC(A, offset))
	require.Equal(t, rackResult{names: names, follower: true}, w.nearC(C, offset))
}

// servedByA checks that C redirects a consumer to the leader A, which keeps it.
func servedByA(t *testing.T, w *World, offset int64, names []int) {
	t.Helper()
	require.Equal(t, rackResult{redirectTo: A}, w.nearC(C, offset))
	require.Equal(t, rackResult{names: names}, w.nearC(A, offset))
}

func TestS40c_FollowerServesUpToItsHighWatermark(t *testing.T) {
	byBoth(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		w.write(A, 1)
		w.round(C)
		require.EqualValues(t, 3, w.end(C))
		servedByC(t, w, 0, names)
		require.Equal(t, rackResult{follower: true}, w.nearC(C, 3), "above the high watermark the consumer waits")
		require.Equal(t, rackResult{names: names}, w.fetchFromRack(w.node(A), rackFetch{near: A}), "the leader is in the rack")
		require.Equal(t, rackResult{names: names}, w.fetchFromRack(w.node(A), rackFetch{near: E}), "no replica is in the rack")
		require.Equal(t, rackResult{names: names, follower: true}, w.fetchFromRack(w.node(B), rackFetch{near: C}), "B is in another rack")
		_, err := w.consume(C)
		require.ErrorIs(t, err, partition.ErrNotLeader, "a request that only the leader may serve")
	})
}

func TestS40d_FollowerHidesOpenAndAbortedTransactions(t *testing.T) {
	byRule(t, Setup{KeepLeaders: true, Compact: true, followerReads: true}, func(t *testing.T, w *World) {
		visible := func() []int {
			w.sync(B, C)
			r := w.fetchFromRack(w.node(C), rackFetch{near: C, committed: true})
			require.True(t, r.follower)
			return r.names
		}
		first := w.set(A, keyA)
		aborted, kept := w.txns.begin(firstPID, false), w.txns.begin(firstPID+1, true)
		w.extend(w.node(A), aborted, w.nameFor(keyA, false))
		last := w.extend(w.node(A), kept, w.nameFor(keyB, false)).names[0]
		require.Equal(t, []int{first}, visible())
		w.finish(w.node(A), aborted)
		w.finish(w.node(A), kept)
		require.Equal(t, []int{first, last}, visible())
	})
}

// TestS40e_OffsetOutsideAFollowersLogResetsNoConsumer: KAFKA-14255 at the end, and retention that runs first at the follower.
func TestS40e_OffsetOutsideAFollowersLogResetsNoConsumer(t *testing.T) {
	play(t, Setup{KeepLeaders: true, followerReads: true, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 3)...)
		names = append(names, namesOf(w.write(A, 2)...)...)
		w.sync(B)
		servedByA(t, w, 4, names[4:])
		w.sync(C)
		require.NoError(t, w.log(C).RaiseStart(2))
		require.Equal(t, rackResult{redirectTo: A}, w.nearC(C, 1))
		w.round(C)
		servedByA(t, w, 1, names[1:])
		servedByC(t, w, 2, names[2:])
	})
}

func TestS40f_CutOffFollowerRedirectsToTheLeader(t *testing.T) {
	byRule(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		for range 3 { // an idle partition is in no request
			w.pass(900 * time.Millisecond)
			w.sync(B, C)
			servedByC(t, w, 0, names)
		}
		w.pass(1500 * time.Millisecond)
		require.Equal(t, rackResult{names: names}, w.nearC(A, 0), "the leader gives up first, or the consumer would bounce")
		require.True(t, w.nearC(C, 0).follower)
		w.pass(time.Second)
		servedByA(t, w, 0, names)
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: -1}), "librdkafka 2.0 sends no epoch")
		require.ErrorIs(t, w.fetchFromRack(w.node(B), rackFetch{near: C, epoch: -1}).err, partition.ErrNotLeader, "no leader sent it to B")
		w.sync(C)
		servedByC(t, w, 0, names)
	})
}

// TestS40g_LaggingFollowerRedirectsToTheLeader long before it leaves the ISR (KAFKA-14372).
func TestS40g_LaggingFollowerRedirectsToTheLeader(t *testing.T) {
	play(t, Setup{KeepLeaders: true, followerReads: true, Rule: metadata.RuleQuorum}, func(t *testing.T, w *World) {
		committed(t, w, 1)
		w.write(A, 5)
		w.sync(B)
		for range 4 {
			w.pass(900 * time.Millisecond)
			w.fetchOneBatch(C)
		}
		require.Contains(t, w.head().ISR, C)
		require.Equal(t, rackResult{redirectTo: A}, w.nearC(C, 0))
		require.Zero(t, w.nearC(A, 0).redirectTo)
		w.sync(C)
		require.Equal(t, C, w.nearC(A, 0).redirectTo)
		require.True(t, w.nearC(C, 0).follower)
	})
}

func TestS40h_OnlyCertifiedInSyncFollowersServe(t *testing.T) {
	byRule(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		deliver := func(messages []*message) {
			require.NotEmpty(t, messages)
			for _, m := range messages {
				w.arrive(m)
			}
			w.learn()
			w.round(C)
		}
		w.kill(C)
		w.boot(C)
		w.learn()
		w.sync(C)
		require.True(t, w.trusted(C))
		require.NotContains(t, w.head().ISR, C)
		servedByA(t, w, 0, names)
		deliver(w.held("alter"))
		servedByC(t, w, 0, names)

		w.power(C)
		w.boot(C)
		w.learn()
		w.sync(C)
		certify := w.held("certify")
		deliver(w.held("alter"))
		require.False(t, w.trusted(C))
		require.Contains(t, w.head().ISR, C)
		servedByA(t, w, 0, names)
		deliver(certify)
		servedByC(t, w, 0, names)
	})
}

func TestS40i_FollowerServesOnlyOnceTheLeaderHasConfirmedItsLog(t *testing.T) {
	play(t, Setup{KeepLeaders: true, followerReads: true}, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		w.write(A, 1)
		w.round(C) // B lacks this record
		old := w.head().LeaderEpoch
		moveTo(t, w, B)
		require.Equal(t, rackResult{redirectTo: B}, w.nearC(C, 0))
		w.round(C)
		require.EqualValues(t, 2, w.end(C))
		require.Equal(t, rackResult{redirectTo: B}, w.nearC(C, 0), "it has only truncated")
		w.round(C)
		require.Equal(t, rackResult{names: names, follower: true}, w.nearC(C, 0))
		require.ErrorIs(t, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: old}).err, partition.ErrFencedLeaderEpoch)
		require.ErrorIs(t, w.fetchFromRack(w.node(C), rackFetch{near: C, epoch: old + 9}).err, partition.ErrUnknownLeaderEpoch)
	})
}

// TestS40j_RemovedFollowerStopsServing before it has applied the reassignment (KAFKA-14379).
func TestS40j_RemovedFollowerStopsServing(t *testing.T) {
	byRule(t, Setup{Nodes: 4, KeepLeaders: true, followerReads: true}, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		old := rackFetch{near: C, epoch: w.head().LeaderEpoch}
		w.cut(C, controller)
		require.NoError(t, w.move(A, B, D))
		for range 4 {
			w.runController()
			w.sync(B, C, D)
		}
		require.Equal(t, []int32{A, B, D}, w.head().Replicas)
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), old))
		require.Equal(t, rackResult{names: names}, w.nearC(A, 0))
		w.join(C)
		w.learn()
		require.ErrorIs(t, w.fetchFromRack(w.node(C), old).err, partition.ErrNotLeader, "the consumer refreshes its metadata")
	})
}

func TestS40k_ReadThatOverlapsANewEpochIsDiscarded(t *testing.T) {
	play(t, withRacks, func(t *testing.T, w *World) {
		committed(t, w, 3)
		w.node(C).onRead = func() {
			moveTo(t, w, B)
			w.sync(C)
		}
		r := w.fetchFromRack(w.node(C), rackFetch{near: C, offset: 1, epoch: -1, oneBatch: true})
		require.Nil(t, w.node(C).onRead)
		require.Equal(t, rackResult{redirectTo: B}, r)
	})
}

func TestS40l_FollowerThatCannotReadWithdraws(t *testing.T) {
	play(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 3)...)
		require.NoError(t, w.node(C).fault.SetRules(vfs.Rule{Op: vfs.OpRead, Error: "EMFILE"}))
		require.Equal(t, rackResult{redirectTo: A}, w.fetchFromRack(w.node(C), rackFetch{near: C, offset: 1, oneBatch: true}))
		require.NoError(t, w.node(C).fault.SetRules())
		w.round(C)
		servedByA(t, w, 1, names[1:])
	})
}

// TestS40m_FollowerWithoutFollowerReadsGetsNoConsumer. It fetches as the nodes of earlier releases do.
func TestS40m_FollowerWithoutFollowerReadsGetsNoConsumer(t *testing.T) {
	play(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		w.kill(C)
		w.node(C).leaderReadsOnly = true
		w.boot(C)
		w.runQuietly()
		w.sync(B, C)
		require.Contains(t, w.head().ISR, C)
		require.Equal(t, rackResult{names: names}, w.nearC(A, 0))
	})
}

// TestS40n_NoFollowerReadsWithoutABrokerSession: A and C may be cut off together, while others have elected a new leader.
func TestS40n_NoFollowerReadsWithoutABrokerSession(t *testing.T) {
	play(t, withRacks, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		expire := func(expired bool) {
			w.node(A).m.SetSessionExpired(expired)
			w.node(C).m.SetSessionExpired(expired)
		}
		expire(true)
		servedByA(t, w, 0, names)
		expire(false)
		servedByC(t, w, 0, names)
	})
}

// TestS40o_FormerLeaderServesAConsumerWithOldMetadata, which has neither a rack nor a leader epoch, while it keeps up with the new leader.
func TestS40o_FormerLeaderServesAConsumerWithOldMetadata(t *testing.T) {
	byBoth(t, Setup{KeepLeaders: true}, func(t *testing.T, w *World) {
		names := namesOf(committed(t, w, 2)...)
		moveTo(t, w, B, A, B)
		w.runQuietly()
		require.Contains(t, w.head().ISR, A)
		fetch := func(offset int64) rackResult { return w.fetchFromRack(w.node(A), rackFetch{offset: offset, epoch: -1}) }
		require.Equal(t, rackResult{names: names, follower: true}, fetch(0))
		require.ErrorIs(t, fetch(w.end(A)+1).err, partition.ErrNotLeader, "A is behind the consumer")
		w.pass(3 * time.Second)
		require.ErrorIs(t, fetch(0).err, partition.ErrNotLeader, "A does not hear from B")
	})
}

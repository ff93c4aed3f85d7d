package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// The scenarios of consumer groups. At the end every request has a response, and every replica's log holds the same group state.

// runWithGroups runs a scenario under both rules with three replicas of a partition of __consumer_offsets, led by A.
func runWithGroups(t *testing.T, scenario func(t *testing.T, w *World, c *consumer)) {
	forEachRule(t, Setup{Groups: true, KeepLeaders: true, Durability: metadata.DurabilityDisk}, func(t *testing.T, w *World) {
		w.runCoordinators()
		scenario(t, w, w.groups.consumers[0])
	})
}

// runCoordinators lets all replicas and coordinators work until nothing is left to do.
func (w *World) runCoordinators() {
	for range 4 {
		for _, n := range w.nodes {
			n.runCoordinator()
			w.check()
		}
		w.replicateTo(w.running()...)
	}
}

// requestSucceeds sends a client's request, and reports whether it succeeded, which is counted as the given class of event.
func (w *World) requestSucceeds(class string, ask func()) bool {
	before := w.Counts[class]
	ask()
	w.runCoordinators()
	return w.Counts[class] > before
}

func (w *World) tryCommitOffset(id int32, c *consumer) bool {
	return w.requestSucceeds("offset committed", func() { w.commitOffset(w.node(id), c) })
}

func (w *World) tryFetchOffset(id int32, c *consumer) bool {
	return w.requestSucceeds("offset fetched", func() { w.fetchOffset(w.node(id), c) })
}

// TestS64_CoordinatorThatLeadsAgainLoadsTheGroupsAgain: B has led meanwhile, and A's coordinator learns of both changes at once.
func TestS64_CoordinatorThatLeadsAgainLoadsTheGroupsAgain(t *testing.T) {
	runWithGroups(t, func(t *testing.T, w *World, c *consumer) {
		require.True(t, w.tryCommitOffset(A, c))
		w.node(A).lag = oldLeadership
		moveLeaderTo(t, w, B, B, C)
		w.runCoordinators()
		require.True(t, w.tryCommitOffset(B, c))
		moveLeaderTo(t, w, A, A, C)
		w.runCoordinators()
		w.node(A).lag = upToDate
		w.runCoordinators()
		require.True(t, w.tryFetchOffset(A, c), "of what B has committed")
	})
}

// TestS65_CoordinatorWritesOnlyInTheEpochThatItHasLoaded: A leads again, and its coordinator knows neither that nor who led between.
func TestS65_CoordinatorWritesOnlyInTheEpochThatItHasLoaded(t *testing.T) {
	runWithGroups(t, func(t *testing.T, w *World, c *consumer) {
		w.node(A).lag = oldLeadership
		moveLeaderTo(t, w, B, B, C)
		w.runCoordinators()
		moveLeaderTo(t, w, A, A, C)
		w.runCoordinators()
		require.False(t, w.tryCommitOffset(A, c), "the group may have got members")
		require.False(t, c.open.awaitsResponse(), "it was refused")
		require.False(t, w.tryFetchOffset(A, c))
		w.node(A).lag = upToDate
		w.runCoordinators()
		require.True(t, w.tryCommitOffset(A, c))
	})
}

// TestS66_GroupsAreLoadedWhenTheWholeLogIsCommitted: a handover makes A's coordinator load again, while its newest record is on A alone.
func TestS66_GroupsAreLoadedWhenTheWholeLogIsCommitted(t *testing.T) {
	runWithGroups(t, func(t *testing.T, w *World, c *consumer) {
		a := w.node(A)
		w.disconnect(A, B)
		w.disconnect(A, C)
		require.False(t, w.tryCommitOffset(A, c))
		a.replicas.HandOver([]metadata.LeaderTransfer{{Partition: w.id, LeaderEpoch: w.partitionState().LeaderEpoch, To: B, PauseMS: 1000}})
		other := w.groups.consumers[1]
		w.commitOffset(a, other)
		w.stepShard(a, a.groups.shard) // waits for the end of the pause, and gives up
		require.False(t, other.open.awaitsResponse())
		w.stepShard(a, a.groups.shard)
		w.fetchOffset(a, c)
		w.stepShard(a, a.groups.shard)
		require.Zero(t, w.Counts["offset fetched"], "it may still be lost")
		require.False(t, c.open.awaitsResponse())
	})
}

// TestS66b_SecondJoinGroupFailsTheFirst: a member repeats its JoinGroup while the rebalance waits for another member.
func TestS66b_SecondJoinGroupFailsTheFirst(t *testing.T) {
	runWithGroups(t, func(t *testing.T, w *World, _ *consumer) {
		var responses []*kmsg.JoinGroupResponse
		join := func(memberID string) {
			req := &kmsg.JoinGroupRequest{Version: 4, Group: "members", MemberID: memberID, ProtocolType: "consumer",
				SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
			w.sendToCoordinator(w.node(A), new(*groupRequest), req, req.Group, func(_ *groupRequest, resp kmsg.Response) {
				responses = append(responses, resp.(*kmsg.JoinGroupResponse))
			})
			w.runCoordinators()
		}
		join("")
		join("") // this member never uses its id
		require.Len(t, responses, 2)
		join(responses[0].MemberID)
		require.Len(t, responses, 2, "the rebalance waits")
		join(responses[0].MemberID)
		require.Len(t, responses, 3)
		require.Equal(t, kerr.RebalanceInProgress.Code, responses[2].ErrorCode)
	})
}

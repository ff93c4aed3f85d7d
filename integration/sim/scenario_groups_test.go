package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// The scenarios of consumer groups, S64 to S66. At the end every request has an answer, and the groups are the same by every log.

// grouped runs a scenario under both rules with three replicas of a partition of __consumer_offsets, led by A.
func grouped(t *testing.T, scenario func(t *testing.T, w *World, c *consumer)) {
	byRule(t, Setup{Groups: true, KeepLeaders: true, Durability: metadata.DurabilityDisk}, func(t *testing.T, w *World) {
		w.coordinates()
		scenario(t, w, w.groups.consumers[0])
	})
}

// coordinates lets all replicas and coordinators work until nothing is left to do.
func (w *World) coordinates() {
	for range 4 {
		for _, n := range w.nodes {
			n.work()
			w.check()
		}
		w.sync(w.running()...)
	}
}

// done lets a client ask a node, and returns whether it got what it wanted, by the class of event that tells so.
func (w *World) done(class string, ask func()) bool {
	before := w.Counts[class]
	ask()
	w.coordinates()
	return w.Counts[class] > before
}

func (w *World) commits(id int32, c *consumer) bool {
	return w.done("offset committed", func() { w.commitOffset(w.node(id), c) })
}

func (w *World) fetches(id int32, c *consumer) bool {
	return w.done("offset fetched", func() { w.fetchOffset(w.node(id), c) })
}

// TestS64_CoordinatorThatLeadsAgainLoadsTheGroupsAgain: B has led meanwhile, and A's coordinator learns of both changes at once.
func TestS64_CoordinatorThatLeadsAgainLoadsTheGroupsAgain(t *testing.T) {
	grouped(t, func(t *testing.T, w *World, c *consumer) {
		require.True(t, w.commits(A, c))
		w.node(A).lag = oldLeadership
		moveTo(t, w, B, B, C)
		w.coordinates()
		require.True(t, w.commits(B, c))
		moveTo(t, w, A, A, C)
		w.coordinates()
		w.node(A).lag = upToDate
		w.coordinates()
		require.True(t, w.fetches(A, c), "of what B has committed")
	})
}

// TestS65_CoordinatorWritesOnlyInTheEpochThatItHasLoaded: A leads again, and its coordinator knows neither that nor who led between.
func TestS65_CoordinatorWritesOnlyInTheEpochThatItHasLoaded(t *testing.T) {
	grouped(t, func(t *testing.T, w *World, c *consumer) {
		w.node(A).lag = oldLeadership
		moveTo(t, w, B, B, C)
		w.coordinates()
		moveTo(t, w, A, A, C)
		w.coordinates()
		require.False(t, w.commits(A, c), "the group may have got members")
		require.False(t, c.open.waits(), "it was refused")
		require.False(t, w.fetches(A, c))
		w.node(A).lag = upToDate
		w.coordinates()
		require.True(t, w.commits(A, c))
	})
}

// TestS66_GroupsAreLoadedWhenTheWholeLogIsCommitted: a handover makes A's coordinator load again, while its newest record is on A alone.
func TestS66_GroupsAreLoadedWhenTheWholeLogIsCommitted(t *testing.T) {
	grouped(t, func(t *testing.T, w *World, c *consumer) {
		a := w.node(A)
		w.cut(A, B)
		w.cut(A, C)
		require.False(t, w.commits(A, c))
		a.m.HandOver([]metadata.LeaderTransfer{{Partition: w.id, LeaderEpoch: w.head().LeaderEpoch, To: B, PauseMS: 1000}})
		other := w.groups.consumers[1]
		w.commitOffset(a, other)
		w.advance(a, a.groups.shard) // waits for the end of the pause, and gives up
		require.False(t, other.open.waits())
		w.advance(a, a.groups.shard)
		w.fetchOffset(a, c)
		w.advance(a, a.groups.shard)
		require.Zero(t, w.Counts["offset fetched"], "it may still be lost")
		require.False(t, c.open.waits())
	})
}

// TestS66b_SecondJoinGroupFailsTheFirst: a member repeats its JoinGroup while the rebalance waits for another member.
func TestS66b_SecondJoinGroupFailsTheFirst(t *testing.T) {
	grouped(t, func(t *testing.T, w *World, _ *consumer) {
		var responses []*kmsg.JoinGroupResponse
		join := func(memberID string) {
			req := &kmsg.JoinGroupRequest{Version: 4, Group: "members", MemberID: memberID, ProtocolType: "consumer",
				SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
			w.post(w.node(A), new(*request), req, req.Group, func(_ *request, resp kmsg.Response) {
				responses = append(responses, resp.(*kmsg.JoinGroupResponse))
			})
			w.coordinates()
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

package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// shareBeat sends a heartbeat to the share group g.
func (w *world) shareBeat(member string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
	return response[*kmsg.ShareGroupHeartbeatResponse](w, w.send(req))
}

func (w *world) shareGroup() kmsg.ShareGroupDescribeResponseGroup {
	return response[*kmsg.ShareGroupDescribeResponse](w, w.send(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}})).Groups[0]
}

func assignedPartitions(t *testing.T, resp *kmsg.ShareGroupHeartbeatResponse) (partitions []int32) {
	t.Helper()
	require.Zero(t, resp.ErrorCode)
	require.NotNil(t, resp.Assignment)
	for _, topic := range resp.Assignment.TopicPartitions {
		partitions = append(partitions, topic.Partitions...)
	}
	return partitions
}

func TestShareMembersGetPartitionsWithoutWaitingForEachOther(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 2)
	a := w.shareBeat("a", 0, "t")
	require.Equal(t, []int32{0, 1}, assignedPartitions(t, a))
	w.pass(time.Second)
	require.Equal(t, []int32{1}, assignedPartitions(t, w.shareBeat("b", 0, "t")))

	next := w.shareBeat("a", a.MemberEpoch)
	require.Equal(t, []int32{0}, assignedPartitions(t, next))
	require.Equal(t, next, w.shareBeat("a", a.MemberEpoch), "a lost response is repeated")
	require.Nil(t, w.shareBeat("a", next.MemberEpoch).Assignment)
	require.Equal(t, kerr.FencedMemberEpoch.Code, w.shareBeat("a", next.MemberEpoch+1).ErrorCode)

	described := w.shareGroup()
	w.restart()
	require.Equal(t, described, w.shareGroup())
	written := len(w.log)
	require.Nil(t, w.shareBeat("a", next.MemberEpoch).Assignment)
	require.Len(t, w.log, written)
}

func TestShareGroupFollowsItsTopics(t *testing.T) {
	w := newWorld(t)
	a := w.shareBeat("a", 0, "t")
	require.Empty(t, assignedPartitions(t, a))
	w.pass(time.Second)
	w.topic("t", 1)
	require.Equal(t, []int32{0}, assignedPartitions(t, w.shareBeat("a", a.MemberEpoch)))
}

func TestShareSessionTimesOut(t *testing.T) {
	w := newWorld(t)
	w.apply(&metadata.AlterGroupConfigs{Groups: []metadata.GroupConfigChange{
		{Group: "g", Set: map[string]string{metadata.SettingShareSession: "50000", metadata.SettingGroupSession: "10000"}},
	}})
	a := w.shareBeat("a", 0, "t")
	w.pass(49 * time.Second)
	require.Equal(t, "Stable", w.shareGroup().GroupState)
	w.pass(time.Second)
	require.Equal(t, "Empty", w.shareGroup().GroupState)
	require.Equal(t, kerr.UnknownMemberID.Code, w.shareBeat("a", a.MemberEpoch).ErrorCode)
}

func TestShareGroupSizeIsLimited(t *testing.T) {
	w := newWorld(t)
	w.apply(&metadata.AlterBrokerConfigs{Brokers: []metadata.BrokerConfigChange{
		{Broker: metadata.NoNode, Set: map[string]string{metadata.SettingShareMaxSize: "1"}},
	}})
	w.shareBeat("a", 0, "t")
	written := len(w.log)
	b := w.shareBeat("b", 0, "t")
	require.Equal(t, kerr.GroupMaxSizeReached.Code, b.ErrorCode)
	require.Contains(t, *b.ErrorMessage, metadata.SettingShareMaxSize)
	require.Len(t, w.log, written)
	require.Zero(t, w.shareBeat("a", 0, "t").ErrorCode, "a member may rejoin")
	require.Equal(t, GroupUsage{Group: "g", Used: 1, Max: 1}, w.shard.Usage().MostShareMembers)
}

func TestAGroupIDHasOneType(t *testing.T) {
	w := newWorld(t)
	a := w.shareBeat("a", 0, "t")
	requireShareOnly := func() {
		t.Helper()
		written := len(w.log)
		require.Equal(t, kerr.InconsistentGroupProtocol.Code, response[*kmsg.JoinGroupResponse](w, w.join("")).ErrorCode)
		require.Equal(t, kerr.UnknownMemberID.Code, w.beat("a", a.MemberEpoch))
		require.Equal(t, kerr.UnknownMemberID.Code, w.leave("a"))
		require.Equal(t, kerr.GroupIDNotFound.Code, w.commit("", -1, 1))
		leave := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "a", MemberEpoch: -1}
		require.Equal(t, kerr.GroupIDNotFound.Code, response[*kmsg.ConsumerGroupHeartbeatResponse](w, w.send(leave)).ErrorCode)
		require.Len(t, w.log, written)
	}
	requireShareOnly()
	w.shareBeat("a", -1)
	requireShareOnly()

	w.deleteShareGroup()
	require.Zero(t, w.commit("", -1, 1))
	require.Equal(t, kerr.GroupIDNotFound.Code, w.shareBeat("a", 0, "t").ErrorCode)
}

func (w *world) deleteShareGroup() int16 {
	return response[*kmsg.DeleteGroupsResponse](w, w.send(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}})).Groups[0].ErrorCode
}

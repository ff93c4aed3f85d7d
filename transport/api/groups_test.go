package api_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
	"cordwood/transport/dialect"
)

// coordinator answers for all groups at once, without a log.
type coordinator struct {
	mu        sync.Mutex
	core      *group.Shard
	image     func() *metadata.Image
	requested int
}

// withGroups starts a cluster whose first node coordinates all groups.
func withGroups(t *testing.T) (*apitest.Cluster, *coordinator) {
	t.Helper()
	w := apitest.New(t, 1)
	c := &coordinator{core: group.NewShard(group.DefaultOptions()), image: w.Image}
	c.core.Loaded(c.now())
	w.Handlers.Groups = c
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "g"
	require.Zero(t, w.Call(3, find).(*kmsg.FindCoordinatorResponse).ErrorCode)
	return w, c
}

func (c *coordinator) now() group.Moment {
	return group.Moment{Now: time.Now(), Wall: time.Now().UnixMilli(), Image: c.image()}
}

func (c *coordinator) Ask(_ context.Context, _ int32, q group.RequestContext) kmsg.Response {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requested++
	q.Ticket = group.Ticket(c.requested)
	c.core.Handle(c.now(), &q)
	e := c.core.Take()
	c.core.Apply(e.Records)
	return e.Answers[0].Response
}

func (c *coordinator) List(_ context.Context, req *kmsg.ListGroupsRequest) (*kmsg.ListGroupsResponse, []int32) {
	return req.ResponseKind().(*kmsg.ListGroupsResponse), []int32{3}
}

func (c *coordinator) Standing(_ context.Context, _ int32, name string) (s group.Standing, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.Standing(name)
}

func (c *coordinator) History(_ context.Context, _ int32, name string) (h group.History, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.History(c.now(), name)
}

func commitOf(topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	x := kmsg.NewOffsetCommitRequestTopic()
	x.Topic, x.Partitions = topic, append(x.Partitions, p)
	req.Group, req.Topics = "g", append(req.Topics, x)
	return req
}

func deleteTopic(t *testing.T, w *apitest.Cluster, name string) {
	t.Helper()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames = []string{name}
	require.Zero(t, w.Call(5, req).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
}

// The coordinator may learn of a deleted topic minutes later, because it was loading.
func TestOffsetsOfADeletedTopicAreNotThoseOfItsNamesake(t *testing.T) {
	w, _ := withGroups(t)
	require.Zero(t, created(t, w, "t", 2, 1).ErrorCode)
	for p := range int32(2) {
		require.Zero(t, w.Call(8, commitOf("t", p, 50)).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	deleteTopic(t, w, "t")
	require.Zero(t, created(t, w, "t", 2, 1).ErrorCode)
	require.Zero(t, w.Call(8, commitOf("t", 1, 7)).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)

	old := kmsg.NewPtrOffsetFetchRequest()
	old.Group = "g"
	topics := old.Topics
	old.Topics = append(topics, kmsg.OffsetFetchRequestTopic{Topic: "t", Partitions: []int32{0, 1}})
	got := w.Call(7, old).(*kmsg.OffsetFetchResponse).Topics[0].Partitions
	require.EqualValues(t, -1, got[0].Offset)
	require.EqualValues(t, 7, got[1].Offset)

	for _, version := range []int16{7, 9, 10} { // everything that the group has committed
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Group, req.Groups = "g", []kmsg.OffsetFetchRequestGroup{{Group: "g"}}
		offsets := map[int32]int64{}
		resp := w.Call(version, req).(*kmsg.OffsetFetchResponse)
		for _, x := range resp.Topics {
			for _, p := range x.Partitions {
				offsets[p.Partition] = p.Offset
			}
		}
		for _, g := range resp.Groups {
			for _, x := range g.Topics {
				for _, p := range x.Partitions {
					offsets[p.Partition] = p.Offset
				}
			}
		}
		require.Equal(t, map[int32]int64{1: 7}, offsets, "version %d", version)
	}
}

// franz-go ignores an answer that has another number of topics than its request.
func TestCommitResponseHasEachTopicOnce(t *testing.T) {
	w, _ := withGroups(t)
	require.Zero(t, created(t, w, "t", 2, 1).ErrorCode)
	req := commitOf("t", 7, 5) // there is no such partition
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, commitOf("t", 1, 5).Topics[0].Partitions...)
	req.Topics = append(req.Topics, commitOf("missing", 0, 5).Topics...)
	var got []string
	for _, x := range w.Call(8, req).(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range x.Partitions {
			got = append(got, fmt.Sprintf("%s-%d: %d", x.Topic, p.Partition, p.ErrorCode))
		}
		got = append(got, ";")
	}
	require.Equal(t, []string{"t-7: 3", "t-1: 0", ";", "missing-0: 3", ";"}, got)
}

// An answer may be many times as long as the name of a group.
func TestGroupNamedManyTimesIsNotReturnedAsOften(t *testing.T) {
	w, _ := withGroups(t)
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups = []string{"g", "h", "g"}
	require.Len(t, w.Call(5, describe).(*kmsg.DescribeGroupsResponse).Groups, 2)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	for range 1000 {
		fetch.Groups = append(fetch.Groups, kmsg.OffsetFetchRequestGroup{Group: "g"})
	}
	require.Len(t, w.Call(9, fetch).(*kmsg.OffsetFetchResponse).Groups, 10)
}

// Large commits of many connections would take memory that nobody counts.
func TestCommitCountsAgainstTheMemoryOfRequestsUntilItGetsAResponse(t *testing.T) {
	w, _ := withGroups(t)
	require.Zero(t, created(t, w, "t", 1, 1).ErrorCode)
	commit := commitOf("t", 0, 5)
	commit.Version = 8
	for req, done := range map[kmsg.Request]bool{commit: false, kmsg.NewPtrJoinGroupRequest(): true} {
		resp := w.Handlers.Handle(t.Context(), &transport.Request{Key: req.Key(), Body: req, Conn: &transport.ConnInfo{}})
		require.Equal(t, done, resp.FrameDone, "%T", req)
	}
}

// Kafka's fields say of a group with the consumer protocol that it is dead.
func TestReportsWhyGroupsRebalanceOnRequest(t *testing.T) {
	w, _ := withGroups(t)
	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.Group, join.MemberID, join.RebalanceTimeoutMillis, join.SubscribedTopicNames = "new", "m", 1000, []string{"t"}
	join.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	require.Zero(t, w.Call(1, join).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	require.Zero(t, created(t, w, "t", 1, 1).ErrorCode)
	require.Zero(t, w.Call(8, commitOf("t", 0, 50)).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)

	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{"g", "new", "none"}
	for _, g := range w.Call(6, req).(*kmsg.DescribeGroupsResponse).Groups {
		require.Nil(t, field(&g.UnknownTags, dialect.TagGroupHistory))
	}
	req.UnknownTags.Set(dialect.TagGroupHistory, nil)
	groups := w.Call(6, req).(*kmsg.DescribeGroupsResponse).Groups
	classic, err := dialect.DecodeGroupHistory(field(&groups[0].UnknownTags, dialect.TagGroupHistory))
	require.NoError(t, err)
	require.Equal(t, "Empty", classic.State)
	consumer, err := dialect.DecodeGroupHistory(field(&groups[1].UnknownTags, dialect.TagGroupHistory))
	require.NoError(t, err)
	require.Equal(t, "a member joined", consumer.Past[0].Causes[0].Reason)
	require.Contains(t, consumer.Members, "m")
	require.Nil(t, field(&groups[2].UnknownTags, dialect.TagGroupHistory))
}

func TestReportsSinceWhenAnOffsetIsStalled(t *testing.T) {
	w, _ := withGroups(t)
	require.Zero(t, created(t, w, "t", 1, 1).ErrorCode)
	before := time.Now().UnixMilli()
	require.Zero(t, w.Call(8, commitOf("t", 0, 50)).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g"}}
	req.Groups[0].UnknownTags.Set(dialect.TagExpiry, nil)
	p := w.Call(9, req).(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0]
	at, err := dialect.DecodeTime(field(&p.UnknownTags, dialect.TagMoved))
	require.NoError(t, err)
	require.InDelta(t, before, at, 10_000)
	require.NotNil(t, field(&p.UnknownTags, dialect.TagExpiry))
}

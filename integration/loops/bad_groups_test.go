//go:build integration

package loops

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/rpc"
)

// closed stands for a connection that closes without a response.
const closed int16 = math.MaxInt16

// TestBadRequestsLeaveGroupsAlone sends to one node what only a broken or hostile client sends. Each request must get Kafka's error, and
// every group must stay as it was.
func TestBadRequestsLeaveGroupsAlone(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{
		Settings: "groups: { initial_rebalance_delay: 50ms }\nlimits: { request_max_bytes: 2MiB, inflight_bytes: 8MiB }",
	})
	c.CreateTopic("read", 2)
	n := c.Nodes[0]
	e2e.Await(t, 30*time.Second, "all groups have a coordinator", func() error {
		req := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"victim"}}
		found := e2e.Request(t, n, 4, req).(*kmsg.FindCoordinatorResponse).Coordinators[0]
		listed := e2e.Request(t, n, 5, kmsg.NewPtrListGroupsRequest()).(*kmsg.ListGroupsResponse)
		return errors.Join(kerr.ErrorForCode(found.ErrorCode), kerr.ErrorForCode(listed.ErrorCode))
	})
	for _, group := range []string{"bystander", "victim"} {
		m := newReader(t, n, group)
		m.join(1)
		require.Zero(t, m.sync("read").ErrorCode)
		require.Zero(t, errorOf(e2e.Request(t, n, 8, m.commit("read", 0, 7, "note"))))
	}
	t.Run("a bad field", func(t *testing.T) { badFields(t, n) })
	t.Run("an offset below zero", func(t *testing.T) { negativeOffset(t, n) })
	t.Run("an assignment of unknown topics", func(t *testing.T) { oddAssignment(t, c.For(t)) })
	t.Run("a member that never syncs", func(t *testing.T) { neverSyncs(t, n) })
	t.Run("200 clients that close at once", func(t *testing.T) { closeAtOnce(t, n) })
	t.Run("members that say much of themselves", func(t *testing.T) { largeMembers(t, n) })
}

// longString stands for a string of 64 KiB, which kmsg would not encode.
const longString = "(a long string)"

// withLongStrings is a request of a flexible version that replaces each longString when it is encoded.
type withLongStrings struct{ kmsg.Request }

func (r withLongStrings) AppendTo(b []byte) []byte {
	long := kbin.AppendCompactBytes(nil, bytes.Repeat([]byte("g"), 64<<10))
	return append(b, bytes.ReplaceAll(r.Request.AppendTo(nil), kbin.AppendCompactString(nil, longString), long)...)
}

// badFields sends requests with one bad field each.
func badFields(t *testing.T, n *harness.Node) {
	long := longString
	m := newReader(t, n, "victim")
	joined := describeGroups(t, n, "victim").Groups[0].Members
	require.Len(t, joined, 1)
	m.id, m.generation = joined[0].MemberID, 1
	type change func(m *reader)
	with := func(group, id string, generation int32) change {
		return func(m *reader) { m.group, m.id, m.generation = group, id, generation }
	}
	before := groupsOf(t, n)
	for _, x := range []struct {
		what  string
		codes [4]int16 // of JoinGroup, SyncGroup, Heartbeat, OffsetCommit
		set   change
	}{
		{"no group", [4]int16{24, 24, 24, -1}, with("", m.id, 1)},
		{"a group of 64 KiB", [4]int16{closed, closed, closed, closed}, with(long, m.id, 1)},
		{"generation 0", [4]int16{-1, 22, 22, 22}, with("victim", m.id, 0)},
		{"generation 2", [4]int16{-1, 22, 22, 22}, with("victim", m.id, 2)},
		{"generation -1", [4]int16{-1, 22, 22, 22}, with("victim", m.id, -1)},
		{"the lowest generation", [4]int16{-1, 22, 22, 22}, with("victim", m.id, math.MinInt32)},
		{"an unknown member", [4]int16{25, 25, 25, 25}, with("victim", "nobody", 1)},
		{"another group's name", [4]int16{25, 25, 25, 25}, with("bystander", m.id, 1)},
		{"a member id of 64 KiB", [4]int16{closed, closed, closed, closed}, with("victim", long, 1)},
		{"an unknown instance id", [4]int16{25, 25, 25, 25}, func(m *reader) { m.instance = kmsg.StringPtr("i9") }},
		{"an instance id of 64 KiB", [4]int16{closed, closed, closed, closed}, func(m *reader) { m.instance = &long }},
	} {
		bad := *m
		x.set(&bad)
		commit := bad.commit("read", 0, 9, "")
		for i, q := range []struct {
			version int16
			req     kmsg.Request
		}{{9, bad.joinRequest(0)}, {5, bad.syncRequest("read")}, {4, bad.heartbeat()}, {8, commit}} {
			if x.codes[i] < 0 {
				continue // that is no mistake
			}
			resp := e2e.Request(t, n, q.version, withLongStrings{q.req})
			require.Equal(t, x.codes[i], errorOf(resp), "%s: %s", x.what, kmsg.NameForKey(q.req.Key()))
			require.Equal(t, before, groupsOf(t, n), "%s: %s", x.what, kmsg.NameForKey(q.req.Key()))
		}
	}
	for what, x := range map[string]struct {
		code int16
		req  *kmsg.OffsetCommitRequest
	}{
		"an unknown topic":       {kerr.UnknownTopicOrPartition.Code, m.commit("missing", 0, 9, "")},
		"an unknown partition":   {kerr.UnknownTopicOrPartition.Code, m.commit("read", 2, 9, "")},
		"a negative partition":   {kerr.UnknownTopicOrPartition.Code, m.commit("read", -1, 9, "")},
		"metadata of 4097 bytes": {kerr.OffsetMetadataTooLarge.Code, m.commit("read", 0, 9, strings.Repeat("m", 4097))},
		"metadata of 64 KiB":     {closed, m.commit("read", 0, 9, long)},
	} {
		require.Equal(t, x.code, errorOf(e2e.Request(t, n, 8, withLongStrings{x.req})), what)
		require.Equal(t, before, groupsOf(t, n), what)
	}
}

// negativeOffset commits an offset below zero, which Kafka stores like any other.
func negativeOffset(t *testing.T, n *harness.Node) {
	before := groupsOf(t, n)
	m := newReader(t, n, "negative")
	m.generation = -1
	require.Zero(t, errorOf(e2e.Request(t, n, 8, m.commit("read", 0, -5, ""))))
	after := groupsOf(t, n)
	require.EqualValues(t, -5, after["negative"].offsets.Groups[0].Topics[0].Partitions[0].Offset)
	delete(after, "negative")
	require.Equal(t, before, after)
}

// oddAssignment lets a leader assign nonexistent topics, and something to a member that does not exist.
func oddAssignment(t *testing.T, c *e2e.Cluster) {
	n := c.Nodes[0]
	before := groupsOf(t, n)
	m := newReader(t, n, "odd")
	m.join(1)
	req := m.syncRequest("missing")
	want := slices.Clone(req.GroupAssignment[0].MemberAssignment)
	req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: "nobody", MemberAssignment: want})
	got := e2e.Request(t, n, 5, req).(*kmsg.SyncGroupResponse)
	require.Zero(t, got.ErrorCode)
	require.Equal(t, want, got.MemberAssignment, "what it means is the members' matter")
	require.Contains(t, c.CLI("group", "describe", "odd").RequireExit(0).Stdout, "missing")
	after := groupsOf(t, n)
	delete(after, "odd")
	require.Equal(t, before, after)
}

// neverSyncs lets a member join and never send SyncGroup. It is out once its rebalance timeout has passed.
func neverSyncs(t *testing.T, n *harness.Node) {
	before := groupsOf(t, n)
	good, bad := newReader(t, n, "slow"), newReader(t, n, "slow")
	good.join(1)
	require.Zero(t, good.sync("read").ErrorCode)
	bad.requestMemberID()
	waiting := bad.start(9, bad.joinRequest(1))
	good.rejoin(2)
	resp, err := waiting.Wait(t.Context())
	require.NoError(t, err)
	require.Zero(t, errorOf(resp))
	require.Zero(t, good.sync("read").ErrorCode)
	e2e.Await(t, 10*time.Second, "the member is removed", func() error {
		code := errorOf(e2e.Request(t, n, 4, good.heartbeat()))
		return e2e.Check(code == kerr.RebalanceInProgress.Code, code)
	})
	good.rejoin(1)
	require.Zero(t, good.sync("read").ErrorCode)
	after := groupsOf(t, n)
	delete(after, "slow")
	require.Equal(t, before, after)
}

// closeAtOnce lets 200 clients send JoinGroup and disconnect before the response. Those who are in the group
// notice nothing, and the next one gets in.
func closeAtOnce(t *testing.T, n *harness.Node) {
	first := newReader(t, n, "crowd")
	first.join(1)
	require.Zero(t, first.sync("read").ErrorCode)
	before := groupsOf(t, n)
	storm := func(version int16, group string) {
		req := newReader(t, n, group).joinRequest(1)
		req.Version = version
		frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
		for range 200 {
			conn, err := net.Dial("tcp", n.External)
			require.NoError(t, err)
			_, err = conn.Write(frame)
			require.NoError(t, errors.Join(err, conn.Close()))
		}
	}
	storm(9, "crowd")
	require.Equal(t, before, groupsOf(t, n))
	require.Zero(t, errorOf(e2e.Request(t, n, 4, first.heartbeat())))
	second := newReader(t, n, "crowd")
	second.requestMemberID()
	waiting := second.start(9, second.joinRequest(1))
	first.rejoin(2)
	resp, err := waiting.Wait(t.Context())
	require.NoError(t, err)
	require.Zero(t, errorOf(resp))
	second.generation = resp.(*kmsg.JoinGroupResponse).Generation
	for _, m := range []*reader{first, second} { // or the group would be emptied during a later subtest
		require.Zero(t, m.sync("read").ErrorCode)
	}

	storm(3, "crowd of old clients") // these are members as soon as they ask
	alone := newReader(t, n, "crowd of old clients")
	e2e.Await(t, 30*time.Second, "the only client that is left has the group for itself", func() error {
		alone.id = ""
		alone.requestMemberID()
		resp := e2e.Request(t, n, 9, alone.joinRequest(1)).(*kmsg.JoinGroupResponse)
		alone.generation = resp.Generation
		if resp.ErrorCode != 0 || resp.LeaderID != alone.id || len(resp.Members) != 1 {
			return fmt.Errorf("joined as %+v", resp)
		}
		return kerr.ErrorForCode(alone.sync("read").ErrorCode)
	})
	after := groupsOf(t, n)
	require.Equal(t, before["bystander"], after["bystander"])
	require.Equal(t, before["victim"], after["victim"])
}

// largeMembers parks members that say 1 MiB of themselves. While they wait, their requests must hold none of the node's memory for
// requests, of which there is less than that.
func largeMembers(t *testing.T, n *harness.Node) {
	before := groupsOf(t, n)
	first := newReader(t, n, "large")
	first.join(60)
	require.Zero(t, first.sync("read").ErrorCode)
	var waiting []*rpc.Pending
	for range 10 {
		m := newReader(t, n, "large")
		m.requestMemberID()
		req := m.joinRequest(60)
		req.Protocols[0].Metadata = append(req.Protocols[0].Metadata, make([]byte, 1<<20)...)
		waiting = append(waiting, m.start(9, req))
	}
	e2e.Await(t, 10*time.Second, "all are in the group", func() error {
		members := len(describeGroups(t, n, "large").Groups[0].Members)
		return e2e.Check(members == 11, members)
	})
	require.Less(t, e2e.Metric(t, n, "cordwood_inflight_bytes"), 256e3, "bytes that requests hold")
	first.rejoin(11)
	for _, w := range waiting {
		resp, err := w.Wait(t.Context())
		require.NoError(t, err)
		require.Zero(t, errorOf(resp))
	}
	after := groupsOf(t, n)
	delete(after, "large")
	require.Equal(t, before, after)
}

// TestCompactedTopicNeedsKeys sends a batch in which some records have no key. All of it is refused, and those records are named.
func TestCompactedTopicNeedsKeys(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	c.CreateTopic("newest", 1, "cleanup.policy=compact")
	produce := func(records ...record.NewRecord) kmsg.ProduceResponseTopicPartition {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 5000
		p := kmsg.NewProduceRequestTopicPartition()
		p.Records = record.NewBatch(0, records...)
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "newest", Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
		return e2e.Request(t, c.Nodes[0], 9, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	}
	now := time.Now().UnixMilli()
	good := record.NewRecord{Key: []byte("k"), Value: []byte("v"), Timestamp: now}
	bad := record.NewRecord{Value: []byte("v"), Timestamp: now}
	resp := produce(good, bad, good, bad)
	require.Equal(t, kerr.InvalidRecord.Code, resp.ErrorCode)
	var named []int32
	for _, e := range resp.ErrorRecords {
		named = append(named, e.RelativeOffset)
		require.NotEmpty(t, e.ErrorMessage)
	}
	require.Equal(t, []int32{1, 3}, named)
	require.Zero(t, produce(good).BaseOffset, "nothing of the bad batch is in the log")
}

// reader is a current or prospective group member. It can be copied and then changed.
type reader struct {
	t          *testing.T
	conn       *rpc.Conn
	group, id  string
	instance   *string
	generation int32
}

// newReader opens a connection for a client that is not in the group yet.
func newReader(t *testing.T, n *harness.Node, group string) *reader {
	t.Helper()
	conn, err := rpc.Dial(t.Context(), n.External, rpc.Options{ClientID: "reader"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &reader{t: t, conn: conn, group: group}
}

// start sends a request whose response may take long.
func (m *reader) start(version int16, req kmsg.Request) *rpc.Pending {
	m.t.Helper()
	req.SetVersion(version)
	p, err := m.conn.Start(req)
	require.NoError(m.t, err)
	return p
}

// requestMemberID asks for a member id, as every new client does.
func (m *reader) requestMemberID() {
	m.t.Helper()
	resp, err := m.start(9, m.joinRequest(1)).Wait(m.t.Context())
	require.NoError(m.t, err)
	require.Equal(m.t, kerr.MemberIDRequired.Code, errorOf(resp))
	m.id = resp.(*kmsg.JoinGroupResponse).MemberID
}

// join becomes the first member of a group. The others have so many seconds to join whenever it changes.
func (m *reader) join(seconds int32) {
	m.t.Helper()
	m.requestMemberID()
	resp, err := m.start(9, m.joinRequest(seconds)).Wait(m.t.Context())
	require.NoError(m.t, err)
	require.Zero(m.t, errorOf(resp))
	m.generation = resp.(*kmsg.JoinGroupResponse).Generation
}

// rejoin waits until the group rebalances, rejoins, and expects to lead the given number of members.
func (m *reader) rejoin(members int) {
	m.t.Helper()
	e2e.Await(m.t, 15*time.Second, "the group wants its members to join", func() error {
		resp, err := m.start(4, m.heartbeat()).Wait(m.t.Context())
		require.NoError(m.t, err)
		return e2e.Check(errorOf(resp) == kerr.RebalanceInProgress.Code, resp)
	})
	resp, err := m.start(9, m.joinRequest(1)).Wait(m.t.Context())
	require.NoError(m.t, err)
	joined := resp.(*kmsg.JoinGroupResponse)
	require.Zero(m.t, joined.ErrorCode)
	require.Len(m.t, joined.Members, members)
	m.generation = joined.Generation
}

// sync assigns partition 0 of a topic to itself.
func (m *reader) sync(topic string) *kmsg.SyncGroupResponse {
	m.t.Helper()
	resp, err := m.start(5, m.syncRequest(topic)).Wait(m.t.Context())
	require.NoError(m.t, err)
	return resp.(*kmsg.SyncGroupResponse)
}

func (m *reader) joinRequest(seconds int32) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.ProtocolType = m.group, m.id, m.instance, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 60_000, 1000*seconds
	sub := kmsg.ConsumerMemberMetadata{Topics: []string{"read"}}
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: sub.AppendTo(nil)}}
	return req
}

func (m *reader) syncRequest(topic string) *kmsg.SyncGroupRequest {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.group, m.id, m.instance, m.generation
	share := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}}
	req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.id, MemberAssignment: share.AppendTo(nil)}}
	return req
}

func (m *reader) heartbeat() *kmsg.HeartbeatRequest {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.group, m.id, m.instance, m.generation
	return req
}

func (m *reader) commit(topic string, partition int32, offset int64, note string) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.group, m.id, m.instance, m.generation
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.Metadata = partition, offset, &note
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return req
}

// errorOf returns the error code of a response for one group or one partition.
func errorOf(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case nil:
		return closed
	case *kmsg.JoinGroupResponse:
		return r.ErrorCode
	case *kmsg.SyncGroupResponse:
		return r.ErrorCode
	case *kmsg.HeartbeatResponse:
		return r.ErrorCode
	case *kmsg.OffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	}
	panic("no error code is known for " + kmsg.NameForKey(resp.Key()))
}

func describeGroups(t *testing.T, n *harness.Node, names ...string) *kmsg.DescribeGroupsResponse {
	t.Helper()
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = names
	return e2e.Request(t, n, 5, req).(*kmsg.DescribeGroupsResponse)
}

// groupState is what clients can learn of a group.
type groupState struct {
	listed    kmsg.ListGroupsResponseGroup
	described kmsg.DescribeGroupsResponseGroup
	offsets   *kmsg.OffsetFetchResponse
}

// groupsOf returns the state of all groups by name.
func groupsOf(t *testing.T, n *harness.Node) map[string]groupState {
	t.Helper()
	all := map[string]groupState{}
	for _, g := range e2e.Request(t, n, 5, kmsg.NewPtrListGroupsRequest()).(*kmsg.ListGroupsResponse).Groups {
		req := kmsg.NewPtrOffsetFetchRequest()
		of := kmsg.NewOffsetFetchRequestGroup()
		of.Group = g.Group
		req.Groups = append(req.Groups, of)
		s := groupState{g, describeGroups(t, n, g.Group).Groups[0], e2e.Request(t, n, 8, req).(*kmsg.OffsetFetchResponse)}
		slices.SortFunc(s.described.Members, func(a, b kmsg.DescribeGroupsResponseGroupMember) int { return cmp.Compare(a.MemberID, b.MemberID) })
		all[g.Group] = s
	}
	return all
}

package group

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// Old clients say how long an offset shall be kept. Some mean forever.
func TestOffsetKeptForeverIsKept(t *testing.T) {
	w := newWorld(t)
	req := commitRequest("", -1, 5)
	req.Version, req.RetentionTimeMillis = 2, math.MaxInt64
	w.send(req)
	w.shard.Expire(w.now, func(record.TopicID, int64) bool { return false })
	w.settle()
	require.EqualValues(t, 5, w.offset())
}

// Names in records have two bytes for their length. A longer one would come back as another name, or not at all.
func TestNamesThatNoRecordCanHoldAreRefused(t *testing.T) {
	long := strings.Repeat("x", math.MaxInt16+1)
	w := newWorld(t)
	commit := commitRequest("", -1, 5)
	commit.Group = long
	got := response[*kmsg.OffsetCommitResponse](w, w.send(commit))
	require.Equal(t, kerr.InvalidGroupID.Code, got.Topics[0].Partitions[0].ErrorCode)
	for name, change := range map[string]func(*kmsg.JoinGroupRequest){
		"group":         func(r *kmsg.JoinGroupRequest) { r.Group = long },
		"instance":      func(r *kmsg.JoinGroupRequest) { r.InstanceID = &long },
		"protocol type": func(r *kmsg.JoinGroupRequest) { r.ProtocolType = long },
		"protocol":      func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Name = long },
	} {
		req := joinRequest("")
		change(req)
		require.NotEqual(t, kerr.MemberIDRequired.Code, response[*kmsg.JoinGroupResponse](w, w.send(req)).ErrorCode, name)
	}
	require.Empty(t, w.shard.groups)
}

// A member's id begins with the id of its client.
func TestMemberOfAClientWithALongNameIsStored(t *testing.T) {
	w := newWorld(t)
	w.client = strings.Repeat("x", math.MaxInt16)
	m, g := w.stable(1)
	w.restart()
	require.Zero(t, w.beat(m[0], g))
}

// Few bytes of a request must not become many in records or answers.
func TestRequestsCannotFillTheMemory(t *testing.T) {
	w := newWorld(t)
	name := strings.Repeat("x", maxNameBytes)
	commit := commitRequest("", -1, 5)
	commit.Group = name
	text := strings.Repeat("x", w.shard.opt.MaxMetadata)
	commit.Topics[0].Partitions[0].Metadata = &text
	require.Zero(t, response[*kmsg.OffsetCommitResponse](w, w.send(commit)).Topics[0].Partitions[0].ErrorCode)

	partitions := make([]int32, 1<<15)
	fetch := &kmsg.OffsetFetchRequest{Version: 9, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: name, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: partitions}},
	}}}
	remove := &kmsg.OffsetDeleteRequest{Group: name, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t"}}}
	for _, p := range partitions[:1<<13] {
		commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
		remove.Topics[0].Partitions = append(remove.Topics[0].Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
	}
	require.Equal(t, kerr.InvalidCommitOffsetSize.Code,
		response[*kmsg.OffsetCommitResponse](w, w.send(commit)).Topics[0].Partitions[0].ErrorCode)
	require.Equal(t, kerr.InvalidRequest.Code, response[*kmsg.OffsetFetchResponse](w, w.send(fetch)).Groups[0].ErrorCode)
	require.Equal(t, kerr.InvalidRequest.Code, response[*kmsg.OffsetDeleteResponse](w, w.send(remove)).ErrorCode)
}

// The shard's goroutine serves all groups: no request may hold it up.
func TestLargeRequestsTakeLittleTime(t *testing.T) {
	w := newWorld(t)
	const names = 100_000
	join := joinRequest("")
	join.Version = 3 // joins at once
	for i := range names {
		join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: fmt.Sprint(i)})
	}
	leave := &kmsg.LeaveGroupRequest{Version: 5, Group: "g"}
	for range names {
		leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: "nobody"})
	}
	for range maxPendingMembers {
		w.send(joinRequest(""))
	}
	reader := w.reader("a", "t")
	reader.group = "readers"
	require.Zero(t, reader.beat())
	many := reader.request()
	for i := range 10 * names {
		many.SubscribedTopicNames = append(many.SubscribedTopicNames, fmt.Sprint(i*7919%(10*names)))
	}
	pattern := reader.request()
	pattern.SubscribedTopicRegex = new(strings.Repeat("a", 50<<20))
	mixed := joinRequest("b")
	mixed.Group, mixed.Protocols[0].Metadata = "readers", (&kmsg.ConsumerMemberMetadata{Topics: many.SubscribedTopicNames}).AppendTo(nil)
	budget := cpuBudget(t)
	send := func(req kmsg.Request) (ticket Ticket) {
		require.Less(t, cpuTime(t, func() { ticket = w.send(req) }), budget, "%T", req)
		return ticket
	}
	require.Equal(t, kerr.InvalidRequest.Code, response[*kmsg.JoinGroupResponse](w, send(join)).ErrorCode)
	require.Equal(t, kerr.InvalidRequest.Code, response[*kmsg.LeaveGroupResponse](w, send(leave)).ErrorCode)
	require.Equal(t, kerr.InvalidRequest.Code, response[*kmsg.ConsumerGroupHeartbeatResponse](w, send(many)).ErrorCode)
	require.Equal(t, kerr.InvalidRegularExpression.Code, response[*kmsg.ConsumerGroupHeartbeatResponse](w, send(pattern)).ErrorCode)
	require.Equal(t, kerr.GroupMaxSizeReached.Code, response[*kmsg.JoinGroupResponse](w, send(mixed)).ErrorCode)
}

// cpuTime returns the user CPU time of f, without garbage collection. Unlike wall time, it does not grow while other processes run.
func cpuTime(t *testing.T, f func()) time.Duration {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var before, after syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	f()
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	return time.Duration(after.Utime.Nano() - before.Utime.Nano())
}

// cpuBudget returns the CPU time to format ten million names: about a second, and more on a slow CPU or under the race detector.
func cpuBudget(t *testing.T) time.Duration {
	names := make([]string, 1_000_000)
	return 10 * cpuTime(t, func() {
		for i := range names {
			names[i] = fmt.Sprint("topic", i)
		}
	})
}

// Every reading of the metrics asks which offsets expire.
func TestStatusOfALargeGroupTakesLittleTime(t *testing.T) {
	w := newWorld(t)
	const members, topics = 200, 200
	sub := kmsg.ConsumerMemberMetadata{}
	for i := range 1000 {
		sub.Topics = append(sub.Topics, fmt.Sprint("read", i))
	}
	var joins []Ticket
	for range members {
		req := joinRequest("")
		req.Version, req.Protocols[0].Metadata = 3, sub.AppendTo(nil)
		joins = append(joins, w.send(req))
	}
	w.pass(7 * time.Second)
	leader := response[*kmsg.JoinGroupResponse](w, joins[0]).MemberID
	w.sync(leader, 1, nil)
	for i := range topics { // that nobody reads any more
		req := commitRequest(leader, 1, 5)
		req.Topics[0].Topic = fmt.Sprint("old", i)
		w.send(req)
	}
	var standing Standing
	require.Less(t, cpuTime(t, func() { standing, _ = w.shard.Standing("g") }), cpuBudget(t))
	require.Len(t, standing.Positions, topics)
	require.NotZero(t, standing.Positions[0].Expires)
}

// Members of the classic protocol choose their id in a group whose partitions are assigned here.
func TestMemberIDThatNoRecordCanHoldIsRefused(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 2)
	w.settled(w.reader("a", "t"))
	joined := response[*kmsg.JoinGroupResponse](w, w.join(strings.Repeat("m", maxNameBytes+1)))
	require.Equal(t, kerr.InvalidRequest.Code, joined.ErrorCode)
}

// Each new assignment writes the names of all members.
func TestNamesOfMembersAreBounded(t *testing.T) {
	w := newWorld(t)
	for i := range 3000 {
		if w.reader(fmt.Sprint(i, strings.Repeat("m", 30_000)), "t").beat() != 0 {
			return
		}
		w.log = nil
	}
	t.Fatal("90 MB are too much")
}

func TestClassicMemberOfAConsumerGroupCannotFillTheMemory(t *testing.T) {
	w := newWorld(t)
	w.settled(w.reader("a", "t"))
	for i := range 10 {
		m := fmt.Sprint("m", i)
		require.Zero(t, response[*kmsg.JoinGroupResponse](w, w.join(m)).ErrorCode)
		req := joinRequest(m)
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: "x", Metadata: make([]byte, 10<<20)})
		if response[*kmsg.JoinGroupResponse](w, w.send(req)).ErrorCode == kerr.GroupMaxSizeReached.Code {
			return
		}
	}
	t.Fatal("100 MB are too much")
}

func TestPatternsThatMatchEverythingCannotFillTheMemory(t *testing.T) {
	w := newWorld(t)
	const topics = 100
	for i := range topics {
		w.topic(fmt.Sprint("t", i), 1)
	}
	w.shard.patternNames = maxMatchedNames - 10*topics // as if there were many already
	for i := range 20 {
		x := w.reader("a")
		x.group, x.pattern = fmt.Sprint("g", i), new(fmt.Sprint("x", i, "|.*"))
		if x.beat() == kerr.InvalidRegularExpression.Code {
			return
		}
		w.pass(0)
	}
	t.Fatal("each pattern remembers 100 names")
}

// BenchmarkTopicsChanged tells a shard with 10,000 groups that 1,000 topics changed which they read.
func BenchmarkTopicsChanged(b *testing.B) {
	w := newWorld(b)
	const topics, groups = 1000, 10_000
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprint("t", i))
		w.topic(names[i], 1)
	}
	for i := range groups {
		x := w.reader("a", names[i%topics])
		if x.group = fmt.Sprint("g", i); i%5 == 0 {
			x.pattern = new(fmt.Sprint("t", i%topics, "(a|b)?"))
		}
		require.Zero(b, x.beat())
	}
	for b.Loop() {
		w.shard.TopicsChanged(w.now, names)
	}
}

// No coordinator writes such a record, but one that finds it in its log must still load the partition.
func TestMemberRecordWithoutAMemberIDIsMalformed(t *testing.T) {
	consumers := newWorld(t)
	consumers.topic("t", 2)
	consumers.settled(consumers.reader("a", "t"))
	shares, _ := newShareWorld(t)
	shares.shareBeat("a", 0, "t")
	shares.pass(2 * time.Second)
	for w, kinds := range map[*world][]int16{
		consumers: {memberKey, targetKey, currentAssignmentKey},
		shares:    {shareMemberKey, shareTargetKey, shareCurrentAssignmentKey},
	} {
		values := map[string][]byte{}
		for _, r := range w.log {
			values[string(r.Key)] = r.Value
		}
		for _, kind := range kinds {
			value := values[string(keyOf(kind, "g", "a"))]
			require.NotNil(t, value, "record type %d", kind)
			shard := NewShard(DefaultOptions())
			require.ErrorContains(t, shard.Replay(keyOf(kind, "g", ""), value), "the member id is empty", "record type %d", kind)
			require.Empty(t, shard.groups)
		}
	}
}

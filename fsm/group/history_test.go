package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func (w *world) history() History {
	w.t.Helper()
	h, ok := w.shard.History(w.now, "g")
	require.True(w.t, ok)
	return h
}

func TestHistoryNamesWhoFellSilent(t *testing.T) {
	w := newWorld(t)
	w.client = "app-1"
	m, _ := w.stable(1)
	w.client = "app-2"
	second := w.newMember()
	joins := w.join(second)
	require.Equal(t, "app-1", w.history().Awaits[0].Who.Client)
	require.Equal(t, "to join again", w.history().Awaits[0].For)
	w.pass(2 * time.Second)
	w.client = "app-1"
	w.join(m[0])
	g := response[*kmsg.JoinGroupResponse](w, joins).Generation
	w.sync(m[0], g, nil)
	history := w.history().Past
	require.Equal(t, "app-2", history[0].Causes[0].By.Client)
	require.Equal(t, "a member joined", history[0].Causes[0].Reason)
	require.Equal(t, Delay{Who: history[0].Slow.Who, Millis: 2000, For: "to join again"}, history[0].Slow)
	require.Equal(t, "app-1", history[0].Slow.Who.Client)
	for range 3 {
		w.pass(5 * time.Second)
		w.beat(m[0], g)
	}
	require.Equal(t, "a member fell silent", w.history().Past[0].Causes[0].Reason)
	require.Equal(t, "app-2", w.history().Past[0].Causes[0].By.Client)
}

func TestHistoryNamesWhoGivesNothingUp(t *testing.T) {
	w := newWorld(t)
	id := w.topic("t", 2)
	w.client = "slow"
	a := w.reader("a", "t")
	w.settled(a)
	w.client = "new"
	b := w.reader("b", "t")
	require.Zero(t, b.beat())
	w.pass(time.Second)
	w.client = "slow"
	req := a.request()
	req.Topics = nil
	require.Zero(t, a.send(req))
	w.pass(4 * time.Second)
	require.Zero(t, b.beat())
	h := w.history()
	require.Equal(t, "new", h.Past[0].Causes[0].By.Client)
	require.Equal(t, "to give up partitions", h.Awaits[0].For)
	require.InDelta(t, 5000, h.Awaits[0].Millis, 1)
	require.InDelta(t, 4000, h.Awaits[0].Silent, 1)
	require.InDelta(t, 26_000, h.Awaits[0].Left, 1)
	require.Equal(t, "slow", h.Awaits[0].Who.Client)
	w.settled(a, b)
	require.InDelta(t, 4000, w.history().Past[0].Slow.Millis, 1000)
	w.notifyTopics(w.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: id, First: 2, Assignment: [][]int32{{1}}}}}))
	require.Equal(t, topicsChanged, w.history().Past[0].Causes[0].Reason)
}

// joinReading joins again in a stable group, with another subscription than "t" or partitions that it still has.
func (w *world) joinReading(member string, sub kmsg.ConsumerMemberMetadata) Ticket {
	req := joinRequest(member)
	req.Protocols[0].Metadata = sub.AppendTo(nil)
	return w.send(req)
}

func TestHistoryExplainsARebalanceThatPrecedesItsTopicChange(t *testing.T) {
	for lag, want := range map[time.Duration]string{maxMetadataLag: topicsChanged, maxMetadataLag + time.Millisecond: leaderAsked} {
		w := newWorld(t)
		id := w.topic("t", 1)
		m, _ := w.stable(1)
		sub := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
		for range 2 {
			w.pass(time.Second)
			w.sync(m[0], response[*kmsg.JoinGroupResponse](w, w.joinReading(m[0], sub)).Generation, nil)
		}
		require.Equal(t, leaderAsked, w.history().Past[0].Causes[0].Reason)
		w.pass(lag)
		w.notifyTopics(w.apply(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: id, First: 1, Assignment: [][]int32{{1}}}}}))
		require.Equal(t, want, w.history().Past[0].Causes[0].Reason)
	}
}

func TestHistoryReportsWhyAMemberJoinsAgain(t *testing.T) {
	owned := []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t", Partitions: []int32{0}}}
	for want, c := range map[string]struct {
		member             int // 0 leads
		sub                kmsg.ConsumerMemberMetadata
		recordTopicChanges string // topic that gets partitions before
	}{
		subscriptionChanged:           {0, kmsg.ConsumerMemberMetadata{Topics: []string{"t", "u"}}, "t"},
		"a member gave up partitions": {1, kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, Version: 1}, "t"},
		topicsChanged:                 {0, kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, Version: 1, OwnedPartitions: owned}, "t"},
		"the leader asked for it":     {0, kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, Version: 1, OwnedPartitions: owned}, "other"},
		"a member joined again": {
			1, kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, Version: 1, OwnedPartitions: owned, UserData: []byte{1}}, "t",
		},
	} {
		t.Run(want, func(t *testing.T) {
			w := newWorld(t)
			ids := map[string]record.TopicID{"t": w.topic("t", 1), "other": w.topic("other", 1)}
			m, _ := w.stable(2)
			has := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}, Version: 1, OwnedPartitions: owned}
			joins := []Ticket{w.joinReading(m[0], has), w.joinReading(m[1], has)}
			g := response[*kmsg.JoinGroupResponse](w, joins[0]).Generation
			w.sync(m[1], g, nil)
			w.sync(m[0], g, nil)
			w.pass(time.Second)
			w.notifyTopics(w.apply(&metadata.CreatePartitions{
				Topics: []metadata.MorePartitions{{Topic: ids[c.recordTopicChanges], First: 1, Assignment: [][]int32{{1}}}},
			}))
			w.joinReading(m[c.member], c.sub)
			w.joinReading(m[1-c.member], has)
			history := w.history().Past[0]
			require.Len(t, history.Causes, 1, "who joins because it has to is no cause")
			require.Equal(t, want, history.Causes[0].Reason)
		})
	}
}

// Nobody else notices, but its partitions had no reader.
func TestHistoryReportsThatAStaticMemberWasReplaced(t *testing.T) {
	w := newWorld(t)
	first := w.joinStatic("blue", "")
	w.pass(w.shard.opt.InitialDelay)
	old := response[*kmsg.JoinGroupResponse](w, first)
	w.sync(old.MemberID, old.Generation, map[string]string{old.MemberID: "all"})
	w.pass(4 * time.Second)
	require.Equal(t, Pulse{Silent: 4000, Left: 6000}, w.history().Members[old.MemberID])
	w.client = "next"
	w.joinStatic("blue", "")
	history := w.history().Past[0]
	by := history.Causes[0].By
	require.Equal(t, Cause{Reason: staticMemberReturned, By: Who{Member: by.Member, Client: "next", Host: "host", Instance: "blue"}},
		history.Causes[0])
	require.Equal(t, Delay{Who: by, Millis: 4000, For: "to come back"}, history.Slow)
	require.NotZero(t, history.Ended)

	w = newWorld(t)
	w.topic("t", 1)
	a := w.reader("a", "t")
	a.instance = new("blue")
	w.settled(a)
	req := a.request()
	req.MemberEpoch = staticLeaveEpoch
	response[*kmsg.ConsumerGroupHeartbeatResponse](w, w.send(req))
	w.pass(5 * time.Second)
	require.Equal(t, "to come back", w.history().Awaits[0].For)
	require.EqualValues(t, 5000, w.history().Awaits[0].Silent)
	b := w.reader("b", "t")
	b.instance, w.client = a.instance, "next"
	w.settled(b)
	history = w.history().Past[0]
	require.Equal(t, staticMemberReturned, history.Causes[0].Reason)
	require.Equal(t, "next", history.Causes[0].By.Client)
	require.EqualValues(t, 5000, history.Slow.Millis)
	require.NotZero(t, history.Ended)
}

func TestHistoryIsBounded(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 1)
	for range 100 {
		a := w.reader("a", "t")
		w.settled(a)
		require.Zero(t, a.leave())
	}
	require.Len(t, w.history().Past, maxHistory)
}

// Some clients commit the same offset again and again.
func TestStatusReportsSinceWhenAnOffsetIsStalled(t *testing.T) {
	w := newWorld(t)
	w.commit("", -1, 5)
	at := w.now.Wall
	w.pass(time.Minute)
	w.commit("", -1, 5)
	s, _ := w.shard.Standing("g")
	require.Equal(t, at, s.Positions[0].Moved)
	w.commit("", -1, 6)
	s, _ = w.shard.Standing("g")
	require.Equal(t, w.now.Wall, s.Positions[0].Moved)
}

package group

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// TestReplayAfterAnyRecordMatchesTheLiveShard runs random clients. Whenever a group rests, a shard that replays the log must know
// the same; and after all sessions have ended no request may be left without an answer.
func TestReplayAfterAnyRecordMatchesTheLiveShard(t *testing.T) {
	for seed := range uint64(300) {
		w, r := newWorld(t), rand.New(rand.NewPCG(seed, 1))
		clients := make([]client, 5)
		for range 300 {
			c := &clients[r.IntN(len(clients))]
			c.step(w, r)
			if r.IntN(10) == 0 {
				w.pass(time.Duration(r.IntN(8000)) * time.Millisecond)
			}
			if r.IntN(30) == 0 {
				w.shard.Expire(w.now, func(record.TopicID, int64) bool { return r.IntN(5) == 0 })
				w.settle()
			}
			if !compareReplay(w) {
				t.Fatalf("seed %d: a replay of the log knows something else", seed)
			}
		}
		w.pass(time.Hour)
		for ticket := Ticket(1); ticket <= w.last; ticket++ {
			if _, ok := w.responses[ticket]; !ok {
				t.Fatalf("seed %d: request %d was never answered", seed, ticket)
			}
		}
		if len(w.shard.timers) > 0 {
			t.Fatalf("seed %d: %d deadlines without a member", seed, len(w.shard.timers))
		}
	}
}

// client is one consumer that makes mistakes.
type client struct {
	member     string
	generation int32
	waits      Ticket
	instance   *string
}

func (c *client) step(w *world, r *rand.Rand) {
	if c.waits != 0 {
		resp, done := w.responses[c.waits]
		if !done {
			if r.IntN(20) == 0 {
				w.shard.Gone(w.now, "g", c.waits)
				w.settle()
				w.responses[c.waits] = nil // nobody reads it
				c.waits = 0
			}
			return
		}
		c.waits = 0
		if j, ok := resp.(*kmsg.JoinGroupResponse); ok {
			c.member, c.generation = j.MemberID, j.Generation
		}
	}
	switch r.IntN(9) {
	case 0, 1, 2:
		req := joinRequest(c.member, []string{"range", "sticky"}[:1+r.IntN(2)]...)
		if r.IntN(4) == 0 {
			name := string(rune('a' + r.IntN(2)))
			req.InstanceID = &name
		}
		req.Version = int16(r.IntN(10))
		c.waits, c.instance = w.send(req), req.InstanceID
	case 3, 4:
		req := &kmsg.SyncGroupRequest{Version: 5, Group: "g", MemberID: c.member, Generation: c.generation, InstanceID: c.instance}
		for m := range w.shard.groups["g"].ids() {
			req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m, MemberAssignment: []byte(m)})
		}
		c.waits = w.send(req)
	case 5, 6:
		w.send(commitRequest(c.member, c.generation-int32(r.IntN(2)), int64(r.IntN(100))))
	case 7:
		w.send(&kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: c.member, Generation: c.generation, InstanceID: c.instance})
	case 8:
		w.send(&kmsg.LeaveGroupRequest{Version: 4, Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: c.member}}})
		if r.IntN(3) == 0 {
			w.send(&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}})
		}
	}
}

func (g *Group) ids() map[string]*member {
	if g == nil {
		return nil
	}
	return g.byID
}

// compareReplay reports whether a replay of the log knows the same offsets as the live shard, and the same members if the group
// rests.
func compareReplay(w *world) bool {
	again := NewShard(DefaultOptions())
	for _, r := range w.log {
		if err := again.Replay(r.Key, r.Value); err != nil {
			w.t.Fatal(err)
		}
	}
	again.Loaded(w.now)
	live, read := w.shard.groups["g"], again.groups["g"]
	if live == nil || read == nil {
		return live == nil && read == nil || live != nil && !live.stored && len(live.offsets) == 0
	}
	if len(live.offsets)+len(read.offsets) > 0 && !reflect.DeepEqual(live.offsets, read.offsets) {
		return false
	}
	if live.state != stable && (live.state != empty || !live.stored) {
		return true
	}
	if live.state != read.state || live.generation != read.generation || live.leader != read.leader || len(live.members) != len(read.members) {
		return false
	}
	for i, m := range live.members {
		if x := read.members[i]; x.id != m.id || string(x.assignment) != string(m.assignment) || !reflect.DeepEqual(x.instance, m.instance) {
			return false
		}
	}
	return true
}

// Compaction may remove any record that a later one of the same key replaces, and tombstones. A replay must not stumble.
func TestReplayBearsWhatCompactionLeaves(t *testing.T) {
	w := newWorld(t)
	m, g := w.stable(3)
	for i := range 20 {
		w.commit(m[i%3], g, int64(i))
	}
	w.leave(m[2])
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 2))
		again := NewShard(DefaultOptions())
		for i, rec := range w.log {
			if i < len(w.log)-1 && r.IntN(3) == 0 {
				continue
			}
			require.NoError(t, again.Replay(rec.Key, rec.Value))
		}
		again.Loaded(w.now)
	}
}

func FuzzReplay(f *testing.F) {
	w := newWorld(f)
	m, g := w.stable(2)
	w.commit(m[0], g, 5)
	w.send(&kmsg.OffsetCommitRequest{Version: 4, Group: "g2", Generation: -1, RetentionTimeMillis: 5, Topics: commitRequest("", -1, 1).Topics})
	consumers := newWorld(f)
	consumers.topic("t", 2)
	consumers.settled(consumers.reader("a", "t"))
	for _, r := range slices.Concat(w.log, consumers.log) {
		f.Add(r.Key, r.Value)
		f.Add(r.Key, []byte(nil))
	}
	f.Fuzz(func(_ *testing.T, key, value []byte) {
		s := NewShard(DefaultOptions())
		now := Moment{time.Unix(1, 0), 1, w.cluster.Image()}
		_ = s.Replay(key, value)
		_ = s.ReplayTransactional(1, key, value)
		s.EndTransaction(1, true)
		_ = s.Replay(key, nil)
		_ = s.ReplayTransactional(1, key, value)
		_ = s.Replay(key, value)
		s.Loaded(now)
		now.Now = now.Now.Add(time.Hour)
		s.Tick(now, now.Now)
		s.Apply(s.Take().Records)
		s.Expire(now, func(record.TopicID, int64) bool { return true })
		s.Apply(s.Take().Records)
	})
}

func BenchmarkCommit(b *testing.B) {
	w := newWorld(b)
	req := commitRequest("", -1, 1)
	for b.Loop() {
		w.shard.Handle(w.now, &RequestContext{Ticket: 1, Request: req})
		w.shard.Apply(w.shard.Take().Records)
	}
}

func BenchmarkReplayOfOffsets(b *testing.B) {
	w := newWorld(b)
	req := commitRequest("", -1, 1)
	for i := range 100 {
		req.Topics[0].Partitions[0].Partition = int32(i)
		w.send(req)
	}
	s := NewShard(DefaultOptions())
	i := 0
	for b.Loop() {
		r := &w.log[i%len(w.log)]
		i++
		if err := s.Replay(r.Key, r.Value); err != nil {
			b.Fatal(err)
		}
	}
}

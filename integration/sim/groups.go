package sim

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/coordinator"
	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// This file is about consumer groups. The partition belongs to __consumer_offsets, and whoever leads it coordinates the groups: the
// shards of cluster/coordinator run on the simulated replicas. Consumers commit, fetch and delete offsets, members join, and all of them
// contact any node that believes it is the coordinator. Three rules hold. G1: no response is older than an acknowledged commit or an
// earlier response. G2: every request gets a response. G3: every replica's log holds the same group state.

// groups are the clients.
type groups struct {
	consumers []*consumer
	members   []*member
	readers   []*subscriber
	image     *metadata.Image // what the readers may read
	open      []*groupRequest // without a response
}

func newGroups() (g groups) {
	g.image = subscribedTopicImage(2)
	for i := range 3 {
		g.consumers = append(g.consumers, &consumer{group: "g" + strconv.Itoa(i), possibleOffsets: []int64{record.NoOffset}})
		g.members = append(g.members, &member{})
		g.readers = append(g.readers, &subscriber{id: "r" + strconv.Itoa(i)})
	}
	return g
}

// groupRequest is on its way to a shard, or in it.
type groupRequest struct {
	call            *coordinator.Call
	to              *node
	brokerEpoch     int64
	shard           *coordinator.Shard
	unsafeElections int // unsafe elections when it was sent
	abandoned       bool
	responded       bool
}

// consumer commits offsets in one partition for a group of its own. It has one request open at a time.
type consumer struct {
	group           string
	sent            int64   // the newest offset
	possibleOffsets []int64 // the last offset known to be committed, then all that were sent since; NoOffset: deleted
	lost            bool    // an unsafe election may have taken anything since
	open            *groupRequest
}

// member takes part in one group with the others. The checks only require that it gets responses.
type member struct {
	id         string
	generation int32
	synced     bool
	open       *groupRequest // the newest; it may send another without waiting
}

// awaitsResponse reports whether a client still wants the response.
func (r *groupRequest) awaitsResponse() bool { return r != nil && !r.abandoned && !r.responded }

// sendToCoordinator sends a request to the coordinator of a node. newest is where its client keeps it; onResponse is called if it is still
// there.
func (w *World) sendToCoordinator(
	n *node, newest **groupRequest, req kmsg.Request, name string, onResponse func(*groupRequest, kmsg.Response),
) {
	r := &groupRequest{to: n, brokerEpoch: n.brokerEpoch, shard: n.groups.shard, unsafeElections: w.shadow.unsafeElections}
	*newest = r
	w.groups.open = append(w.groups.open, r)
	r.call = &coordinator.Call{
		Question: group.RequestContext{Request: req, ClientID: "c", Host: "h"}, Group: name, Gone: func() bool { return r.abandoned },
		Answer: func(resp kmsg.Response) {
			if r.responded {
				w.fail("a %T is answered twice", req)
			}
			r.responded = true
			w.groups.open = slices.DeleteFunc(w.groups.open, func(x *groupRequest) bool { return x == r })
			if !r.abandoned && *newest == r {
				onResponse(r, resp)
			}
		},
	}
	r.shard.Post(r.call)
}

// abandonRequest closes the connection of a request.
func (w *World) abandonRequest(r *groupRequest) {
	if r.awaitsResponse() {
		w.count("given up")
		r.abandoned = true
		w.groups.open = slices.DeleteFunc(w.groups.open, func(x *groupRequest) bool { return x == r })
		r.shard.Abandon(r.call)
	}
}

// sendGroupRequest sends a client's request to a node that believes it is the coordinator. Sometimes it first abandons a pending request.
func (w *World) sendGroupRequest() {
	var known []*node
	for _, n := range w.nodes {
		if n.up() && n.groups.shard != nil {
			known = append(known, n)
		}
	}
	if len(known) == 0 {
		return
	}
	n := pick(w.rng, known...)
	if w.rng.IntN(4) == 0 {
		w.consumerHeartbeat(n, w.groups.readers[w.rng.IntN(len(w.groups.readers))])
		return
	}
	if w.rng.IntN(60) == 0 {
		w.addPartitions()
	}
	if w.rng.IntN(3) == 0 {
		w.stepMember(n, w.groups.members[w.rng.IntN(len(w.groups.members))])
		return
	}
	c := w.groups.consumers[w.rng.IntN(len(w.groups.consumers))]
	if c.open.awaitsResponse() && w.rng.IntN(6) > 0 {
		return
	}
	w.abandonRequest(c.open)
	switch w.rng.IntN(10) {
	case 0:
		w.deleteOffsets(n, c)
	case 1, 2, 3, 4:
		w.fetchOffset(n, c)
	default:
		w.commitOffset(n, c)
	}
}

// commitOffset commits the next offset.
func (w *World) commitOffset(n *node, c *consumer) {
	c.sent++
	c.possibleOffsets = append(c.possibleOffsets, c.sent)
	req := &kmsg.OffsetCommitRequest{Version: 9, Group: c.group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: c.sent}}},
	}}
	offset := c.sent
	w.sendToCoordinator(n, &c.open, req, c.group, func(r *groupRequest, resp kmsg.Response) {
		if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 {
			w.count("offset committed")
			c.markCommitted(w, r, offset)
		}
	})
}

// deleteOffsets deletes what the group has committed, and sometimes the group.
func (w *World) deleteOffsets(n *node, c *consumer) {
	c.possibleOffsets = append(c.possibleOffsets, record.NoOffset)
	var req kmsg.Request = &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{c.group}}
	if w.rng.IntN(2) == 0 {
		req = &kmsg.OffsetDeleteRequest{Group: c.group, Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
		}}
	}
	w.sendToCoordinator(n, &c.open, req, c.group, func(r *groupRequest, resp kmsg.Response) {
		var code int16
		switch x := resp.(type) {
		case *kmsg.DeleteGroupsResponse:
			code = x.Groups[0].ErrorCode
		case *kmsg.OffsetDeleteResponse:
			code = x.ErrorCode
		}
		switch code {
		case 0:
			w.count("offset deleted")
			c.markCommitted(w, r, record.NoOffset)
		case kerr.GroupIDNotFound.Code:
			c.checkFetchedOffset(w, r, record.NoOffset)
		}
	})
}

func offsetFetch(group string) *kmsg.OffsetFetchRequest {
	return &kmsg.OffsetFetchRequest{Version: 9, Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: group, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}},
	}}
}

// fetchOffset fetches the group's committed offset.
func (w *World) fetchOffset(n *node, c *consumer) {
	w.sendToCoordinator(n, &c.open, offsetFetch(c.group), c.group, func(r *groupRequest, resp kmsg.Response) {
		if g := resp.(*kmsg.OffsetFetchResponse).Groups[0]; g.ErrorCode == 0 {
			w.count("offset fetched")
			c.checkFetchedOffset(w, r, g.Topics[0].Partitions[0].Offset)
		}
	})
}

// markCommitted notes that what was sent last is committed.
func (c *consumer) markCommitted(w *World, r *groupRequest, offset int64) {
	if r.unsafeElections == w.shadow.unsafeElections {
		c.possibleOffsets, c.lost = []int64{offset}, false
	}
}

// checkFetchedOffset checks an OffsetFetch response. The offset counts as committed: later responses must not be older.
func (c *consumer) checkFetchedOffset(w *World, r *groupRequest, offset int64) {
	if r.unsafeElections != w.shadow.unsafeElections {
		return
	}
	i := slices.Index(c.possibleOffsets, offset)
	if i < 0 && !c.lost {
		w.fail("G1: node %d says that group %s has committed %d, it may be %v", r.to.id, c.group, offset, c.possibleOffsets)
	}
	c.possibleOffsets = c.possibleOffsets[max(0, i):]
}

// stepMember lets a member do what it has to do next, with mistakes.
func (w *World) stepMember(n *node, m *member) {
	const name = "members"
	if m.open.awaitsResponse() && w.rng.IntN(20) > 0 {
		return
	}
	if w.rng.IntN(2) == 0 {
		w.abandonRequest(m.open)
	}
	var req kmsg.Request
	switch {
	case m.id == "" || !m.synced && w.rng.IntN(2) == 0:
		req = &kmsg.JoinGroupRequest{
			Version: 3, Group: name, MemberID: m.id, ProtocolType: "consumer", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		}
	case !m.synced:
		req = &kmsg.SyncGroupRequest{Version: 2, Group: name, MemberID: m.id, Generation: m.generation}
	case w.rng.IntN(10) == 0:
		req = &kmsg.LeaveGroupRequest{Version: 2, Group: name, MemberID: m.id}
	default:
		req = &kmsg.HeartbeatRequest{Version: 2, Group: name, MemberID: m.id, Generation: m.generation}
	}
	w.sendToCoordinator(n, &m.open, req, name, func(_ *groupRequest, resp kmsg.Response) {
		code := int16(0)
		switch x := resp.(type) {
		case *kmsg.JoinGroupResponse:
			if code = x.ErrorCode; code == 0 {
				w.count("member joined")
				m.id, m.generation, m.synced = x.MemberID, x.Generation, false
			}
		case *kmsg.SyncGroupResponse:
			if code = x.ErrorCode; code == 0 {
				w.count("member synced")
				m.synced = true
			}
		case *kmsg.HeartbeatResponse:
			code = x.ErrorCode
		case *kmsg.LeaveGroupResponse:
			m.id, m.synced = "", false
		}
		switch code {
		case kerr.UnknownMemberID.Code:
			m.id, m.synced = "", false
		case kerr.RebalanceInProgress.Code, kerr.IllegalGeneration.Code:
			m.synced = false
		}
	})
}

// closeConnections closes the connections to a process that has exited.
func (g *groups) closeConnections(n *node) {
	g.open = slices.DeleteFunc(g.open, func(r *groupRequest) bool {
		r.abandoned = r.abandoned || r.to == n
		return r.to == n
	})
}

package api

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/internal/limit"
)

// A change of leader takes a moment to complete: a quorum partition has no leader until its replicas have reported, the nodes apply the
// result one after another, and a coordinator has to load. A client that is rejected meanwhile cannot be sent anywhere, and backs off
// for far longer than the change takes: franz-go for up to 5 s. So its response waits for the change. That only delays a response or
// the start of a request; the replicas and coordinators still decide the result.

// leaderChangeTimeout is how long one leader change may delay responses, from the first that it delays. Responses on a connection are
// ordered, so a change that is stuck must not delay one request after another.
const leaderChangeTimeout = time.Second

// awaitedLeader names a partition whose leader a request depends on.
type awaitedLeader struct {
	id    record.PartitionID
	epoch int32 // a leader epoch that is known to have begun, or record.NoEpoch
}

// appendNamedLeader adds the leader of the epoch that a client's request names, if it names one. The client may have heard of that
// epoch before this node. Other nodes poll by themselves.
func (h *Handlers) appendNamedLeader(leaders []awaitedLeader, r *transport.Request, topic string, partition, epoch int32) []awaitedLeader {
	if epoch < 0 || r.Conn.Internal {
		return leaders
	}
	t := h.Metadata.Image().Topic(topic)
	if t == nil || !h.authorizeNoAudit(r, toDescribe, onTopic, topic) {
		return leaders
	}
	return append(leaders, awaitedLeader{record.PartitionID{Topic: t.ID, Partition: partition}, epoch})
}

// leaderChange identifies a change of leader that is incomplete on this node.
type leaderChange struct {
	id        record.PartitionID
	epoch     int32 // in this node's metadata
	unapplied bool  // the change begins a later epoch
}

// electing reports whether a quorum election is about to give a partition a leader. The ISR rule elects at once or not at all.
func electing(img *metadata.Image, p *metadata.Partition) bool {
	alive := func(id int32) bool { return img.Broker(id).Alive() }
	return p.Leader == metadata.NoNode && p.Rule.ElectBy() == metadata.RuleQuorum && p.Majorities(alive)
}

// incompleteChange returns the change that keeps this node from naming the awaited leader, or from serving as that leader.
func (h *Handlers) incompleteChange(img *metadata.Image, awaited awaitedLeader) (change leaderChange, ok bool) {
	p := img.Partition(awaited.id)
	if p == nil {
		return change, false
	}
	change = leaderChange{id: p.ID, epoch: p.LeaderEpoch, unapplied: awaited.epoch > p.LeaderEpoch}
	if change.unapplied || electing(img, p) {
		return change, true
	}
	return change, p.Leader == h.Node.ID && h.Serves != nil && !h.Serves(p)
}

// leadersChanging reports whether awaitLeaderChanges would wait.
func (h *Handlers) leadersChanging(leaders []awaitedLeader) bool {
	return slices.ContainsFunc(leaders, func(awaited awaitedLeader) bool {
		img := h.Metadata.Image()
		change, incomplete := h.incompleteChange(img, awaited)
		return incomplete && !h.leaderChanges.overdue(img, change, h.now())
	})
}

// awaitLeaderChanges waits until the changes of these leaders are complete or overdue, for at most leaderChangeTimeout. It releases
// the request's CPU slot if it has to wait.
func (h *Handlers) awaitLeaderChanges(ctx context.Context, leaders ...awaitedLeader) {
	if !h.leadersChanging(leaders) {
		return
	}
	limit.ReleaseSlot(ctx)
	ctx, cancel := context.WithTimeout(ctx, leaderChangeTimeout)
	defer cancel()
	backoff := minBackoff
	for sleep(ctx, backoff) && h.leadersChanging(leaders) {
		backoff = min(2*backoff, maxBackoff)
	}
}

// leaderChanges records when each change first delayed a response. It has at most two entries for a partition. The zero value is ready
// for concurrent use.
type leaderChanges struct {
	mu    sync.Mutex // a leaf lock
	index uint64     // of the newest image seen
	since map[leaderChange]time.Time
}

// overdue reports whether a change, which is incomplete in img, may not delay responses any more.
func (c *leaderChanges) overdue(img *metadata.Image, change leaderChange, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since == nil {
		c.since = map[leaderChange]time.Time{}
	}
	if img.Index() > c.index {
		c.advance(img, now)
	}
	return now.Sub(c.begin(change, now)) >= leaderChangeTimeout
}

// advance forgets the changes of past epochs, and begins those of all elections: one hung node stalls many, and a client that meets
// them one by one must not wait for each. The caller holds mu.
func (c *leaderChanges) advance(img *metadata.Image, now time.Time) {
	c.index = img.Index()
	maps.DeleteFunc(c.since, func(change leaderChange, _ time.Time) bool {
		p := img.Partition(change.id)
		return p == nil || p.LeaderEpoch != change.epoch
	})
	for p := range img.Leaderless() {
		if electing(img, p) {
			c.begin(leaderChange{id: p.ID, epoch: p.LeaderEpoch}, now)
		}
	}
}

// begin records a change unless it is known, and returns its time. The caller holds mu.
func (c *leaderChanges) begin(change leaderChange, now time.Time) time.Time {
	if _, known := c.since[change]; !known {
		c.since[change] = now
	}
	return c.since[change]
}

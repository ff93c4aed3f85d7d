package sim

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// This file is the network and the group coordinator of the share group simulation.

const shareGroupName = "workers"

// shareCall is a leader's request to the coordinator.
type shareCall struct {
	node    *shareNode // nil for an operator's reset
	request kmsg.Request
	write   group.ShareWrite // if it is one
}

// shareMessage is a call on its way, or its response.
type shareMessage struct {
	call     *shareCall
	response kmsg.Response
}

// deliver mostly takes the newest message, so that some stay in the network for long.
func (w *shareWorld) deliver() {
	if len(w.network) == 0 {
		return
	}
	i := len(w.network) - 1
	if w.rng.IntN(4) == 0 {
		i = w.rng.IntN(len(w.network))
	}
	m := w.network[i]
	w.network = slices.Delete(w.network, i, i+1)
	if m.response == nil {
		w.shard.handle(m.call)
	} else {
		m.call.node.receive(m.call, m.response)
	}
}

func (w *shareWorld) loseMessage() {
	if len(w.network) > 0 {
		i := w.rng.IntN(len(w.network))
		w.network = slices.Delete(w.network, i, i+1)
	}
}

// duplicateMessage sends one of the last calls again. That also stands for a copy that was delayed until now.
func (w *shareWorld) duplicateMessage() {
	if calls := w.shard.recent; len(calls) > 0 {
		w.network = append(w.network, shareMessage{call: pick(w.rng, calls...)})
	}
}

// shareCoordinator is the group's shard with its log. As in cluster/coordinator, it applies records once they are appended, and responds
// once they are committed.
type shareCoordinator struct {
	w     *shareWorld
	image *metadata.Image
	shard *group.Shard

	committed   []group.Record
	uncommitted []shareBatch
	recent      []*shareCall

	// As committed.
	start     int64
	lossEpoch int32
}

// shareBatch is the effect of one call.
type shareBatch struct {
	call     *shareCall
	records  []group.Record
	response kmsg.Response
	start    int64 // the start offset after it
}

func (c *shareCoordinator) moment() group.Moment {
	return group.Moment{Now: c.w.now, Wall: c.w.now.UnixMilli(), Image: c.image}
}

func (c *shareCoordinator) load() {
	c.shard = group.NewShard(group.DefaultOptions())
	for _, r := range c.committed {
		if err := c.shard.Replay(r.Key, r.Value); err != nil {
			c.w.fail("failed to replay: %v", err)
		}
	}
	c.shard.Loaded(c.moment())
}

func (c *shareCoordinator) handle(call *shareCall) {
	c.shard.Handle(c.moment(), &group.RequestContext{Ticket: 1, Request: call.request})
	effects := c.shard.Take()
	c.shard.Apply(effects.Records)
	start := record.NoOffset
	if standing, _ := c.shard.Standing(shareGroupName); len(standing.Positions) > 0 {
		start = standing.Positions[0].Offset
	}
	c.uncommitted = append(c.uncommitted, shareBatch{call, effects.Records, effects.Answers[0].Response, start})
	if call.node != nil {
		c.recent = append(c.recent[max(0, len(c.recent)-5):], call)
	}
}

func (c *shareCoordinator) reset(offset int64) {
	c.handle(&shareCall{request: &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: shareGroupName, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: c.image.TopicByID(c.w.id.Topic).Name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
		}},
	}})
}

func (c *shareCoordinator) commit() {
	if len(c.uncommitted) == 0 {
		return
	}
	b := c.commitOldest()
	c.respond(b.call, b.response)
}

func (c *shareCoordinator) commitAll() {
	for len(c.uncommitted) > 0 {
		c.commit()
	}
}

// commitOldest commits the oldest batch, and checks that the start offset falls only by a reset or after data loss (invariant 4).
func (c *shareCoordinator) commitOldest() shareBatch {
	b := c.uncommitted[0]
	c.uncommitted = c.uncommitted[1:]
	c.committed = append(c.committed, b.records...)
	reset := b.call.node == nil
	if b.start < c.start && !reset && b.call.write.LossEpoch <= c.lossEpoch {
		c.w.fail("invariant 4: the start offset falls from %d to %d", c.start, b.start)
	}
	c.start = b.start
	if reset {
		c.lossEpoch = 0
	} else if len(b.records) > 0 {
		c.lossEpoch = max(c.lossEpoch, b.call.write.LossEpoch)
	}
	return b
}

func (c *shareCoordinator) respond(call *shareCall, response kmsg.Response) {
	if call.node != nil {
		c.w.network = append(c.w.network, shareMessage{call, response})
	}
}

// failOver keeps some of the uncommitted batches. Their callers get an error either way.
func (c *shareCoordinator) failOver() {
	pending := c.uncommitted
	kept := c.w.rng.IntN(len(pending) + 1)
	c.w.note("the coordinator fails over with %d of %d batches", kept, len(pending))
	for range kept {
		c.commitOldest()
	}
	c.uncommitted = nil
	for _, b := range pending {
		c.respond(b.call, group.Refuse(b.call.request, kerr.NotCoordinator))
	}
	c.load()
}

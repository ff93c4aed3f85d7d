package group

import (
	"maps"
	"slices"
	"time"

	"cordwood/fsm/clock"
	"cordwood/logstore/record"
)

// maxTombstonesPerRound bounds one call of Expire or TopicsDeleted, so that requests are not blocked for long.
const maxTombstonesPerRound = 10_000

// CheckClock sets the checked time, beyond which Expire does not trust Moment.Wall.
func (s *Shard) CheckClock(check clock.Check) { s.clock = check }

// Expire deletes expired offsets, and groups with neither members nor offsets. deleted reports whether an offset's topic was deleted, given
// the commit time in Unix milliseconds; false negatives are safe, false positives are not. If more is true, apply the records and call
// Expire again.
//
// Retention counts from when the group became empty. It counts from the commit if the group never had members, or if its members no longer
// subscribe to the topic. As in Kafka, the state of a share group does not expire.
func (s *Shard) Expire(now Moment, deleted func(topic record.TopicID, committed int64) bool) (more bool) {
	s.now = now
	topicDeleted := func(c *committed) bool { return !c.topic.IsZero() && deleted(c.topic, c.at) }
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if len(s.out.Records) >= maxTombstonesPerRound {
			return true
		}
		g := s.groups[name]
		sub := g.subscription()
		for i := range g.offsets {
			t := &g.offsets[i]
			expiring := sub.expiring(t.topic)
			s.tombstoneOffsetsIf(g, t, func(c *committed) bool {
				return topicDeleted(c) || expiring && s.clock.Reached(s.now.Wall, s.expiry(g, c))
			})
		}
		s.tombstonePendingIf(g, topicDeleted)
		s.deleteSharePartitionsIf(g, func(topic record.TopicID, p *sharePartition) bool { return deleted(topic, p.moved) })
		if g.isEmpty() && !s.hasOffsets(g) && len(g.pending) == 0 && s.retentionElapsed(g.since) {
			s.tombstoneGroup(g)
			s.event(g, Forgotten, Cause{Reason: "it has neither members nor offsets"})
		}
	}
	return false
}

// TopicsDeleted deletes the offsets of the given topics. more is as for Expire.
func (s *Shard) TopicsDeleted(topics []record.TopicID) (more bool) {
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if len(s.out.Records) >= maxTombstonesPerRound {
			return true
		}
		s.tombstoneAllIf(s.groups[name], func(c *committed) bool { return slices.Contains(topics, c.topic) })
		s.deleteSharePartitionsIf(s.groups[name], func(topic record.TopicID, _ *sharePartition) bool { return slices.Contains(topics, topic) })
	}
	return false
}

// tombstoneAllIf deletes committed and pending offsets.
func (s *Shard) tombstoneAllIf(g *Group, deleted func(c *committed) bool) {
	for i := range g.offsets {
		s.tombstoneOffsetsIf(g, &g.offsets[i], deleted)
	}
	s.tombstonePendingIf(g, deleted)
}

// tombstoneOffsetsIf deletes committed offsets. It skips partitions with pending offsets, which the tombstone would delete too.
func (s *Shard) tombstoneOffsetsIf(g *Group, t *topicOffsets, deleted func(c *committed) bool) {
	for i := range t.list {
		if c := &t.list[i]; deleted(c) && !s.txns.has(offsetID{g.name, t.topic, c.partition}) {
			s.tombstoneOffset(g.name, t.topic, c.partition)
		}
	}
}

// emptyGroupRetention is how long a group without members and offsets is kept for clients that are about to join or commit.
const emptyGroupRetention = 10 * time.Minute

func (s *Shard) retentionElapsed(since int64) bool {
	return s.clock.Reached(s.now.Wall, since+emptyGroupRetention.Milliseconds())
}

// expiry returns when an offset without subscribers expires, in Unix milliseconds.
func (s *Shard) expiry(g *Group, c *committed) int64 {
	switch {
	case c.expires != noExpiry:
		return c.expires
	case g.kind() != "" && g.isEmpty():
		return max(s.retainedSince(c), g.since) + s.opt.Retention.Milliseconds()
	}
	return s.retainedSince(c) + s.opt.Retention.Milliseconds()
}

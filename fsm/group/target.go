package group

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"time"

	"cordwood/fsm/assign"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// bumpEpoch increments the group epoch, which makes the target assignment stale.
func (s *Shard) bumpEpoch(g *Group, why Cause) {
	c := g.consumers
	c.epoch++
	s.saveEpoch(g)
	s.event(g, Rebalancing, why)
}

// maybeComputeTarget recomputes a stale target assignment, or schedules that for the end of the assignment interval.
func (s *Shard) maybeComputeTarget(g *Group) {
	c := g.consumers
	if c.epoch == c.assignmentEpoch || len(c.members) == 0 || c.unmatched() {
		return
	}
	if due := c.assignedAt.Add(s.assignmentInterval(g)); !c.assignedAt.IsZero() && s.now.Now.Before(due) {
		s.timers.set(&g.timer, due)
		return
	}
	s.timers.set(&g.timer, time.Time{})
	s.computeTarget(g)
}

// refreshTopics bumps the group epoch if the subscribed topics changed since the target assignment was computed.
func (s *Shard) refreshTopics(g *Group) {
	c := g.consumers
	if len(c.members) == 0 || c.unmatched() {
		return // repeated when a member joins or the pattern resolves
	}
	if c.epoch == c.assignmentEpoch {
		if topics, _ := s.topicsOf(c); hashTopics(topics) != c.metadataHash {
			s.bumpEpoch(g, Cause{Reason: topicsChanged})
		}
	}
	s.maybeComputeTarget(g)
}

// computeTarget runs the assignor and writes the targets that changed.
func (s *Shard) computeTarget(g *Group) {
	c := g.consumers
	topics, subscribed := s.topicsOf(c)
	members := make([]assign.Member, len(c.members))
	for i, m := range c.members {
		members[i] = assign.Member{ID: m.id, Instance: m.instance, Rack: m.rack, Reads: subscribed[m.subscription], Has: m.target}
	}
	assignor, _ := assign.ByName(c.assignor())
	if c.isShare() {
		assignor = assign.Share
	}
	targets := assignor(topics, members)
	c.assignmentEpoch, c.assignedAt, c.metadataHash, c.reconciling = c.epoch, s.now.Now, hashTopics(topics), 0
	for i, m := range c.members {
		if !unchanged(m.target, targets[i]) {
			m.target = targets[i]
			s.saveTarget(g, m)
		}
		if !c.reconciled(m) {
			c.reconciling++
		}
	}
	s.saveEpoch(g)
	s.saveAssignmentEpoch(g)
}

// unchanged compares by identity, since an assignor returns the same slice for an unchanged target.
func unchanged(old, next []assign.Parts) bool {
	return len(old) == len(next) && (len(old) == 0 || &old[0] == &next[0])
}

// assignor returns the assignor that most members prefer.
func (c *consumerGroup) assignor() string {
	votes, best := map[string]int{}, assign.Names()[0]
	for _, m := range c.members {
		if m.assignor != "" {
			votes[m.assignor]++
		}
	}
	for _, name := range assign.Names() {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// topicsOf returns the group's subscribed topics, sorted by id, and the topic ids of each subscription.
func (s *Shard) topicsOf(c *consumerGroup) (topics []assign.Topic, subscribed map[*consumerSubscription][]record.TopicID) {
	racks := !c.isShare() && slices.ContainsFunc(c.members, func(m *consumer) bool { return m.rack != "" })
	subscribed = make(map[*consumerSubscription][]record.TopicID, len(c.subscriptions))
	seen := map[record.TopicID]bool{}
	for _, r := range c.subscriptions {
		var ids []record.TopicID
		add := func(name string) {
			t := s.now.Image.Topic(name)
			if t == nil {
				return // it may be created later
			}
			ids = append(ids, t.ID)
			if !seen[t.ID] {
				seen[t.ID] = true
				x := assign.Topic{ID: t.ID, Partitions: int32(len(t.Partitions))}
				if racks {
					x.Racks = s.racksOf(t)
				}
				topics = append(topics, x)
			}
		}
		for _, name := range r.names {
			add(name)
		}
		if r.pattern != nil {
			for name := range r.pattern.topics {
				if r.viewer.canDescribe(s.now.Image, name, s.opt.AllowIfNoACL) {
					add(name)
				}
			}
		}
		slices.SortFunc(ids, compareTopics)
		subscribed[r] = slices.Compact(ids)
	}
	slices.SortFunc(topics, func(a, b assign.Topic) int { return compareTopics(a.ID, b.ID) })
	return topics, subscribed
}

// racksOf returns the racks that have a replica, for each partition of a topic.
func (s *Shard) racksOf(t *metadata.Topic) [][]string {
	out := make([][]string, len(t.Partitions))
	for i, p := range t.Partitions {
		for _, id := range p.Replicas {
			if b := s.now.Image.Broker(id); b != nil && b.Rack != "" && !slices.Contains(out[i], b.Rack) {
				out[i] = append(out[i], b.Rack)
			}
		}
		slices.Sort(out[i])
	}
	return out
}

// hashTopics hashes what an assignment depends on: topic ids, partition counts and replica racks.
func hashTopics(topics []assign.Topic) uint64 {
	if len(topics) == 0 {
		return 0
	}
	h := fnv.New64a()
	var b []byte
	for _, t := range topics {
		b = binary.BigEndian.AppendUint32(append(b[:0], t.ID[:]...), uint32(t.Partitions))
		for _, racks := range t.Racks {
			for _, r := range racks {
				b = append(append(b, r...), 0)
			}
			b = append(b, 1)
		}
		h.Write(b)
	}
	return h.Sum64()
}

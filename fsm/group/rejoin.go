package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicsChanged        = "its topics changed"
	subscriptionChanged  = "a member changed what it reads"
	staticMemberReturned = "a static member came back"
	leaderAsked          = "the leader asked for it"
)

// topicChange records that a topic was created, deleted or had its partitions changed.
type topicChange struct {
	topic string
	at    int64 // Unix milliseconds
}

const (
	maxTopicChanges = 100 // per shard
	// metadataRefreshWindow is how long clients may take to see that a topic changed: their metadata.max.age.ms is 5 minutes.
	metadataRefreshWindow = 10 * time.Minute
	// maxMetadataLag is how much earlier than the coordinator a client may learn of a change, from another node.
	maxMetadataLag = 2 * time.Second
)

// recordTopicChanges keeps recent changes to explain rebalances. Classic clients detect the changes themselves.
func (s *Shard) recordTopicChanges(topics []string) {
	for _, name := range topics[max(0, len(topics)-maxTopicChanges):] {
		s.topicChanges = append(s.topicChanges, topicChange{name, s.now.Wall})
	}
	s.topicChanges = slices.Delete(s.topicChanges, 0, max(0, len(s.topicChanges)-maxTopicChanges))
	for _, g := range s.groups {
		s.explainLastRebalance(g, topics)
	}
}

// explainLastRebalance corrects the cause of a rebalance that the group's leader started because it saw these changes first.
func (s *Shard) explainLastRebalance(g *Group, changed []string) {
	if len(g.history) == 0 {
		return
	}
	last := &g.history[len(g.history)-1]
	unexplained := last.Causes[0].Reason == leaderAsked && s.now.Wall-last.Began <= maxMetadataLag.Milliseconds()
	if unexplained && slices.ContainsFunc(changed, g.subscription().has) {
		last.Causes = slices.Clone(last.Causes) // a History may still refer to them
		last.Causes[0] = Cause{Reason: topicsChanged, Says: last.Causes[0].Says}
	}
}

// topicsRecentlyChanged reports whether a subscribed topic changed since the last rebalance began.
func (s *Shard) topicsRecentlyChanged(g *Group) bool {
	since := s.now.Wall - metadataRefreshWindow.Milliseconds()
	if n := len(g.history); n > 0 {
		since = max(since, g.history[n-1].Began)
	}
	sub := g.subscription()
	return slices.ContainsFunc(s.topicChanges, func(a topicChange) bool { return a.at >= since && sub.has(a.topic) })
}

// rejoinCause infers why a member rejoins, from its old and its next metadata. It is empty for an expected rejoin. Comparing bytes is not
// enough, since the metadata includes owned partitions and assignor data.
func (s *Shard) rejoinCause(g *Group, m, next *member) Cause {
	before, now := m.subscription(g), next.subscription(g)
	switch {
	case !sameTopics(before, now):
		return Cause{Reason: subscriptionChanged, By: m.identity()}
	case g.state == preparing:
		return Cause{}
	case owns(now) < owns(before):
		return Cause{Reason: "a member gave up partitions", By: m.identity()}
	case g.leader != m.id:
		return Cause{Reason: "a member joined again", By: m.identity()}
	case s.topicsRecentlyChanged(g):
		return Cause{Reason: topicsChanged} // the leader watches the metadata for the group
	}
	return Cause{Reason: leaderAsked, By: m.identity()}
}

// subscription returns the member's subscription. It is empty if malformed or if the protocol type is not "consumer".
func (m *member) subscription(g *Group) (c kmsg.ConsumerMemberMetadata) {
	if g.protocolType == consumerType && len(m.protocols) > 0 {
		c, _ = ParseSubscription(m.protocols[0].metadata)
	}
	return c
}

func sameTopics(a, b kmsg.ConsumerMemberMetadata) bool {
	set := func(topics []string) []string { return slices.Compact(slices.Sorted(slices.Values(topics))) }
	return slices.Equal(set(a.Topics), set(b.Topics))
}

// owns counts the partitions that a cooperative member keeps while rejoining.
func owns(c kmsg.ConsumerMemberMetadata) (n int) {
	for _, t := range c.OwnedPartitions {
		n += len(t.Partitions)
	}
	return n
}

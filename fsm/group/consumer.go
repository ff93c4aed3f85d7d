package group

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/assign"
	"cordwood/logstore/record"
)

// consumerGroup is the state of a group with server-side assignment (KIP-848). Each member converges on its target assignment
// independently: it revokes the partitions that moved away, and acquires new ones once their owners have released them.
//
// Invariant: member epoch <= assignment epoch <= group epoch.
type consumerGroup struct {
	epoch           int32     // group epoch; bumped when members, subscriptions or topics change
	assignmentEpoch int32     // the group epoch for which the target assignment was computed
	assignedAt      time.Time // when it was computed; zero: before the shard was loaded
	metadataHash    uint64    // of the topics that it was computed from; see hashTopics

	members       []*consumer // sorted by id
	static        map[string]*consumer
	subscriptions map[string]*consumerSubscription // by consumerSubscription.key
	owners        map[record.PartitionID]*consumer
	reconciling   int // members that have not reached their target
	metadataBytes int // total size of the members' metadata, which one change may rewrite

	shares map[record.PartitionID]*sharePartition // nil unless it is a share group, which has no static members and no owners
}

// consumer is a member of a consumerGroup.
type consumer struct {
	id               string
	instance         string // empty: dynamic
	rack             string // empty: unknown
	client           string
	host             string
	rebalanceTimeout time.Duration // time allowed for revoking partitions
	assignor         string        // preferred server-side assignor; empty: any
	subscription     *consumerSubscription
	classic          *classic // nil: the member uses the consumer protocol

	epoch         int32 // member epoch, or staticLeaveEpoch
	previousEpoch int32 // still accepted, in case a response was lost
	state         memberState
	assigned      []topicAssignment // sorted by topic id
	revoking      []topicAssignment // pending revocation; not yet available to other members
	target        []assign.Parts

	session          timer // session timeout
	rebalanceTimer   timer // removes a member that fails to revoke, rejoin or sync in time
	revocationUnsent bool  // the member may have missed the revocation, so the next response restarts rebalanceTimer
}

// staticLeaveEpoch is the epoch of a static member that has left temporarily.
const staticLeaveEpoch int32 = -2

// memberState is a member's reconciliation state. The values are those in Kafka's records.
type memberState int8

const (
	memberStable     memberState = 0 // it owns the target assignment of its epoch
	memberUnrevoked  memberState = 1 // it must revoke partitions
	memberUnreleased memberState = 2 // it waits for other members to release partitions
)

// consumerSubscription is shared by all members of a group that subscribe to the same topics.
type consumerSubscription struct {
	names   []string // sorted and unique
	pattern *pattern // regex subscription; nil: none
	viewer  Viewer   // the principal whose ACLs filter the pattern's matches
	members int
}

func (r *consumerSubscription) key() string {
	return strings.Join([]string{r.text(), r.viewer.Principal, r.viewer.Host, strings.Join(r.names, "\x00")}, "\x00")
}

// changesFor reports whether the pattern's matches must be authorized again for v.
func (r *consumerSubscription) changesFor(v Viewer) bool { return r.pattern != nil && r.viewer != v }

// text returns the source of the pattern.
func (r *consumerSubscription) text() string {
	if r.pattern == nil {
		return ""
	}
	return r.pattern.text
}

// has reports whether a topic belongs to the subscription.
func (r *consumerSubscription) has(topic string) bool {
	_, named := slices.BinarySearch(r.names, topic)
	return named || r.pattern != nil && r.pattern.topics[topic]
}

// mentions reports whether the subscription names one of these topics explicitly.
func (r *consumerSubscription) mentions(topics map[string]bool) bool {
	if len(topics) > len(r.names) {
		return slices.ContainsFunc(r.names, func(name string) bool { return topics[name] })
	}
	for name := range topics {
		if _, ok := slices.BinarySearch(r.names, name); ok {
			return true
		}
	}
	return false
}

func newConsumerGroup() *consumerGroup {
	return &consumerGroup{
		static: map[string]*consumer{}, subscriptions: map[string]*consumerSubscription{}, owners: map[record.PartitionID]*consumer{},
	}
}

// kind returns the group type, which is also the protocol type.
func (c *consumerGroup) kind() string {
	if c.isShare() {
		return shareType
	}
	return consumerType
}

// reconciled reports whether a member has reached the latest target assignment.
func (c *consumerGroup) reconciled(m *consumer) bool {
	return m.state == memberStable && m.epoch == c.assignmentEpoch
}

// state returns Kafka's name for the group's state.
func (c *consumerGroup) state() string {
	switch {
	case len(c.members) == 0:
		return empty.String()
	case c.isShare():
		return stable.String() // Kafka has no other state for them
	case c.epoch > c.assignmentEpoch:
		return "Assigning"
	case c.reconciling > 0:
		return "Reconciling"
	}
	return stable.String()
}

func (c *consumerGroup) search(id string) (int, bool) {
	return slices.BinarySearchFunc(c.members, id, func(m *consumer, id string) int { return strings.Compare(m.id, id) })
}

// get returns a member by its id, nil if there is none.
func (c *consumerGroup) get(id string) *consumer {
	if i, ok := c.search(id); ok {
		return c.members[i]
	}
	return nil
}

// find returns the member that a request comes from. instance is empty if the request names none.
func (c *consumerGroup) find(id, instance string) (*consumer, *kerr.Error) {
	if instance != "" {
		switch m := c.static[instance]; {
		case m == nil:
			return nil, kerr.UnknownMemberID
		case m.id != id:
			return nil, kerr.FencedInstanceID
		default:
			return m, nil
		}
	}
	if m := c.get(id); m != nil {
		return m, nil
	}
	return nil, kerr.UnknownMemberID
}

func (c *consumerGroup) insert(m *consumer) {
	i, _ := c.search(m.id)
	c.members = slices.Insert(c.members, i, m)
}

// addConsumer adds a member and updates the indexes and counters.
func (s *Shard) addConsumer(g *Group, m *consumer) {
	c := g.consumers
	m.session.group, m.session.consumer = g, m
	m.rebalanceTimer.group, m.rebalanceTimer.consumer = g, m
	c.insert(m)
	c.metadataBytes += m.bytes()
	s.consumers++
	if m.instance != "" {
		c.static[m.instance] = m
	}
	if !c.reconciled(m) {
		c.reconciling++
	}
}

func deleteOne(l []*consumer, m *consumer) []*consumer {
	return slices.DeleteFunc(l, func(x *consumer) bool { return x == m })
}

// removeConsumer removes a member and releases its partitions.
func (s *Shard) removeConsumer(g *Group, m *consumer) {
	c := g.consumers
	c.metadataBytes -= m.bytes()
	s.consumers--
	s.timers.set(&m.session, time.Time{})
	s.timers.set(&m.rebalanceTimer, time.Time{})
	if !c.reconciled(m) {
		c.reconciling--
	}
	c.members = deleteOne(c.members, m)
	if c.static[m.instance] == m {
		delete(c.static, m.instance)
	}
	c.release(m, m.assigned)
	c.release(m, m.revoking)
	s.subscribe(c, m, nil)
}

// transition sets a member's epoch and state, and maintains the count of reconciling members.
func (c *consumerGroup) transition(m *consumer, epoch int32, state memberState) {
	if !c.reconciled(m) {
		c.reconciling--
	}
	if epoch != m.epoch {
		m.previousEpoch, m.epoch = m.epoch, epoch
	}
	m.state = state
	if !c.reconciled(m) {
		c.reconciling++
	}
}

// acquire makes m the exclusive owner of partitions, except in a share group.
func (c *consumerGroup) acquire(m *consumer, l []topicAssignment) {
	if c.isShare() {
		return
	}
	for _, h := range l {
		for _, p := range h.partitions {
			c.owners[record.PartitionID{Topic: h.topic, Partition: p}] = m
		}
	}
}

// release frees those of the partitions that m owns.
func (c *consumerGroup) release(m *consumer, l []topicAssignment) {
	for _, h := range l {
		for _, p := range h.partitions {
			if id := (record.PartitionID{Topic: h.topic, Partition: p}); c.owners[id] == m {
				delete(c.owners, id)
			}
		}
	}
}

// subscribe replaces a member's subscription. next is nil when the member leaves.
func (s *Shard) subscribe(c *consumerGroup, m *consumer, next *consumerSubscription) {
	if old := m.subscription; old != nil {
		c.metadataBytes -= old.bytes()
		if old.members--; old.members == 0 {
			delete(c.subscriptions, old.key())
			s.releasePattern(old.pattern)
		}
	}
	m.subscription = nil
	if next == nil {
		return
	}
	key := next.key()
	r := c.subscriptions[key]
	if r == nil {
		r = next
		c.subscriptions[key] = r
		s.retainPattern(r.pattern)
	}
	r.members++
	m.subscription = r
	c.metadataBytes += r.bytes()
}

func (r *consumerSubscription) bytes() int {
	n := len(r.text()) + len(r.viewer.Principal) + len(r.viewer.Host)
	for _, name := range r.names {
		n += max(len(name), nameCost)
	}
	return n
}

// bytes returns the size of a member's metadata, excluding its subscription.
func (m *consumer) bytes() int {
	return len(m.session.group.name) + len(m.id) + len(m.instance) + m.classic.bytes()
}

// hasCapacity reports whether the group stays within maxMetadataBytes if a member's metadata changes to the given size.
func (c *consumerGroup) hasCapacity(id string, metadataBytes int) bool {
	if m := c.get(id); m != nil {
		metadataBytes -= m.bytes() + m.subscription.bytes()
	}
	return c.metadataBytes+metadataBytes <= maxMetadataBytes
}

// setClassic sets a member's classic protocol metadata, or clears it if nil.
func (c *consumerGroup) setClassic(m *consumer, classicMeta *classic) {
	c.metadataBytes += classicMeta.bytes() - m.classic.bytes()
	m.classic = classicMeta
}

// subscribedTo reports whether any member subscribes to a topic. An unresolved pattern counts as matching every topic.
func (c *consumerGroup) subscribedTo(topic string) bool {
	return c.anySubscription(func(r *consumerSubscription) bool { return r.has(topic) || r.unmatched() })
}

func (c *consumerGroup) anySubscription(f func(*consumerSubscription) bool) bool {
	for _, r := range c.subscriptions {
		if f(r) {
			return true
		}
	}
	return false
}

package replica

import (
	"maps"
	"sync"
	"time"

	"cordwood/cluster/replica/internal/steady"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// steadyLatency aggregates the partitions' steady.Trackers by topic, off the path of an append. Only active trackers are visited.
type steadyLatency struct {
	origin time.Time // of the histories

	queueMu   sync.Mutex // a leaf lock
	activated []*Partition

	mu        sync.Mutex // taken before Partition.mu
	active    []*Partition
	total     steady.Stats // also of deleted topics
	topics    map[record.TopicID]*topicLatency
	histories map[record.TopicID]*steady.History // of at most seriesMax topics
	expired   time.Duration                      // when the histories were last expired
	longest   longestWaits                       // since the last call of Traffic
}

type topicLatency struct {
	total steady.Stats
	// incompleteUntil is when the topic last had measurements but no history, because too many topics had one; 0 if never.
	incompleteUntil time.Duration
}

// collectWaits makes collectSteadyLatency visit p until its tracker is idle.
func (m *Manager) collectWaits(p *Partition) {
	s := &m.steady
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	s.activated = append(s.activated, p)
}

// activePartitions returns the partitions whose trackers are active. The caller holds mu.
func (s *steadyLatency) activePartitions() []*Partition {
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	s.active = append(s.active, s.activated...)
	s.activated = nil
	return s.active
}

// collectSteadyLatency takes the measurements of the active partitions.
func (m *Manager) collectSteadyLatency() {
	s := &m.steady
	s.mu.Lock()
	defer s.mu.Unlock()
	now := m.now().Sub(s.origin)
	var stillActive []*Partition
	var fresh, all steady.Stats
	for _, p := range s.activePartitions() {
		fresh.Reset()
		if p.collectWaits(&fresh, &s.longest) {
			stillActive = append(stillActive, p)
		}
		all.Add(&fresh)
		if m.find(p.id) == p {
			s.addToTopic(p.id.Topic, now, &fresh)
		}
	}
	s.active = stillActive
	s.total.Add(&all)
	for rule := range steady.Rules {
		s.longest[rule] = max(s.longest[rule], all.Rules[rule].Max)
	}
	if now-s.expired >= steady.Step {
		s.expired = now
		maps.DeleteFunc(s.histories, func(_ record.TopicID, h *steady.History) bool { return !h.Expire(now) })
	}
}

// addToTopic records fresh measurements. The caller holds mu.
func (s *steadyLatency) addToTopic(id record.TopicID, now time.Duration, fresh *steady.Stats) {
	if s.topics == nil {
		s.topics, s.histories = map[record.TopicID]*topicLatency{}, map[record.TopicID]*steady.History{}
	}
	if s.topics[id] == nil {
		s.topics[id] = &topicLatency{}
	}
	s.topics[id].total.Add(fresh)
	if s.histories[id] == nil {
		if len(s.histories) >= seriesMax {
			s.topics[id].incompleteUntil = now
			return
		}
		s.histories[id] = &steady.History{}
	}
	s.histories[id].Add(now, fresh)
}

// forget drops a topic of which this node no longer hosts a replica.
func (s *steadyLatency) forget(id record.TopicID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.topics, id)
	delete(s.histories, id)
}

// takeLongest returns the longest waits since its last call, including those that go on.
func (s *steadyLatency) takeLongest() (waits [steady.Rules]time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for rule, seconds := range s.longest {
		waits[rule] = time.Duration(seconds * float64(time.Second))
	}
	s.longest = longestWaits{}
	return waits
}

// nodeTotal returns the collected measurements of all topics. They never decrease.
func (s *steadyLatency) nodeTotal() (sum steady.Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum.Add(&s.total)
	return sum
}

// SteadyLatency returns what a steady producer experiences in the partitions of a topic while this node leads them: since the node
// started, and in a recent window. Waits that go on count as if they ended now.
func (m *Manager) SteadyLatency(id record.TopicID, window time.Duration) dialect.SteadyLatency {
	s := &m.steady
	s.mu.Lock()
	defer s.mu.Unlock()
	var total, recent steady.Stats
	var waiting longestWaits
	for _, p := range s.activePartitions() {
		if p.id.Topic == id {
			p.peekWaits(&total, &waiting)
		}
	}
	recent.Add(&total)
	now := m.now().Sub(s.origin)
	if h := s.histories[id]; h != nil {
		h.Sum(now, window, &recent)
	}
	recentKnown := window <= steady.MaxWindow
	if t := s.topics[id]; t != nil {
		total.Add(&t.total)
		if t.incompleteUntil > max(0, now-window) {
			recentKnown = false
		}
	}
	out := dialect.SteadyLatency{SinceStart: periodOf(&total), Waiting: waiting}
	if recentKnown {
		period := periodOf(&recent)
		out.Recent = &period
	}
	return out
}

func periodOf(s *steady.Stats) dialect.SteadyPeriod {
	period := dialect.SteadyPeriod{LeaderChanges: s.LeaderChanges}
	for rule := range steady.Rules {
		w := &s.Rules[rule]
		out := dialect.SteadyWaits{Integral: w.Integral, Max: w.Max, Stalled: w.Stalled,
			WaitedFor: map[int32]float64{}, StalledBy: map[int32]float64{}}
		for b := range w.Buckets() {
			out.Buckets = append(out.Buckets, dialect.WaitBucket(b))
		}
		for _, share := range w.WaitedFor {
			out.WaitedFor[share.Replica] = share.Seconds
			if share.Stalled > 0 {
				out.StalledBy[share.Replica] = share.Stalled
			}
		}
		period.Rules[rule] = out
	}
	return period
}

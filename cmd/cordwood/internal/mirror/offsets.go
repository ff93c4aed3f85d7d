package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// recommitInterval is how often unchanged offsets are committed again, in case the target has lost them.
const recommitInterval = 5 * time.Minute

// offsetSync is the state of the copying of group offsets.
type offsetSync struct {
	pending   *snapshot // waits for records
	groups    []string  // that have offsets in the mirror's topics
	committed map[logcopy.GroupOffset]bool
	since     time.Time // when committed was last empty
}

// snapshot holds the source's group offsets at one time. They are committed once every partition is stable up to the high watermark that
// it had afterwards. So after a failover a stream processor may repeat input, but never skips any whose output was not copied.
type snapshot struct {
	offsets    []logcopy.GroupOffset
	at         time.Time // zero if some groups are missing
	watermarks map[*partition]*logcopy.Listed
	heldBy     string // the stopped partition or topic for which groups were left out
}

// readOffsets takes a snapshot, unless one is pending: replacing that would starve a mirror that is always a little behind.
func (c *copier) readOffsets(ctx context.Context, found *findings) *snapshot {
	if c.offsets.pending != nil {
		return c.offsets.pending
	}
	s := &snapshot{at: time.Now()}
	err := step(ctx, func(ctx context.Context) error {
		selects, err := c.selector()
		if err == nil {
			s.offsets, err = c.Source.CurrentGroupOffsets(ctx, selects)
		}
		return err
	})
	if err != nil {
		found.add(fmt.Errorf("source: %w", err))
		s.at = time.Time{}
	}
	c.offsets.pending, c.offsets.groups = s, groupsOf(s.offsets)
	return s
}

func groupsOf(sorted []logcopy.GroupOffset) (groups []string) {
	for _, o := range sorted {
		groups = append(groups, o.Group)
	}
	return slices.Compact(groups)
}

// commitOffsets commits the snapshot if its records have arrived, and otherwise notes what holds it back.
func (c *copier) commitOffsets(ctx context.Context, s *snapshot, m *measurement, found *findings) {
	if s != c.offsets.pending { // an import epoch has changed since
		return
	}
	if c.offsets.pending = nil; s.watermarks == nil {
		if m.heldBy = found.unmirrored; m.heldBy != "" {
			return
		}
		s.watermarks = map[*partition]*logcopy.Listed{}
		for i, p := range m.partitions {
			s.watermarks[p] = m.watermarks[i]
		}
		c.leaveOutStopped(s, m, found)
	}
	m.heldBy = s.heldBy
	if holder, hopeless := c.holdsBack(s, m); holder != nil {
		if m.heldBy = holder.target.String(); !hopeless && len(s.offsets) > 0 {
			c.offsets.pending = s
		}
		return
	}
	if time.Since(c.offsets.since) > recommitInterval {
		c.offsets.committed, c.offsets.since = nil, time.Now()
	}
	ends := map[logcopy.Partition]int64{}
	for p, watermark := range s.watermarks {
		ends[p.target] = watermark.Offset
	}
	offsets := c.localOffsets(s.offsets, ends)
	var outcome commitOutcome
	var shared shareOutcome
	_ = step(ctx, func(ctx context.Context) error { // the outcomes have the errors
		offsets, shared = c.prepareShareGroups(ctx, offsets)
		return nil
	})
	_ = step(ctx, func(ctx context.Context) error {
		outcome = c.commit(ctx, slices.DeleteFunc(slices.Clone(offsets), func(o logcopy.GroupOffset) bool { return c.offsets.committed[o] }))
		return nil
	})
	c.offsets.committed = make(map[logcopy.GroupOffset]bool, len(offsets))
	for _, o := range offsets {
		c.offsets.committed[o] = !outcome.left[o]
	}
	found.add(slices.Concat(outcome.failed, outcome.busy, outcome.own, shared.failed, shared.warnings)...)
	if len(outcome.failed)+len(shared.failed) == 0 {
		m.offsetsAt = s.at
	}
}

// leaveOutStopped removes the stopped topics from a new snapshot, with the groups that are known to use them. A stop lasts until an
// operator decides, and all other groups would repeat that much after a failover.
func (c *copier) leaveOutStopped(s *snapshot, m *measurement, found *findings) {
	stopped := map[string]string{} // what to report, by source topic
	for _, name := range found.recreated {
		if t := c.State.Topics[name]; t != nil {
			stopped[t.Source] = name
		}
	}
	c.mu.Lock()
	for _, p := range m.partitions {
		if p.stop != nil && stopped[p.source.Topic] == "" {
			stopped[p.source.Topic] = p.target.String()
		}
	}
	c.mu.Unlock()
	maps.DeleteFunc(s.watermarks, func(p *partition, _ *logcopy.Listed) bool { return stopped[p.source.Topic] != "" })

	held := map[string]bool{}
	for _, topic := range slices.Sorted(maps.Keys(stopped)) {
		for _, o := range s.offsets {
			if o.Topic == topic || strings.HasPrefix(topic, o.Group+"-") { // Kafka Streams names its topics after its group
				held[o.Group] = true
				s.heldBy = cmp.Or(s.heldBy, stopped[topic])
				s.at = time.Time{}
			}
		}
	}
	s.offsets = slices.DeleteFunc(s.offsets, func(o logcopy.GroupOffset) bool { return held[o.Group] })
}

// holdsBack returns a partition that has not reached the snapshot's watermark, or nil. hopeless means that waiting will not help.
func (c *copier) holdsBack(s *snapshot, m *measurement) (holder *partition, hopeless bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	measured := 0
	for i, p := range m.partitions {
		watermark := s.watermarks[p]
		if watermark == nil { // created since
			continue
		}
		if measured++; watermark.Err != nil || p.stop != nil {
			return p, true
		}
		if holder == nil && (m.stable[i].Err != nil || !p.holds(m.stable[i].Offset, watermark)) {
			holder = p
		}
	}
	if measured < len(s.watermarks) { // a source topic has disappeared
		for p := range s.watermarks {
			if !slices.Contains(m.partitions, p) {
				return p, true
			}
		}
	}
	return holder, false
}

// localOffsets returns the offsets that belong to the given partitions, under the local names. It lowers them to the partitions' ends: an
// offset beyond the end would skip the records that are produced next.
func (l *Link) localOffsets(source []logcopy.GroupOffset, ends map[logcopy.Partition]int64) (local []logcopy.GroupOffset) {
	names := l.localNames()
	for _, o := range source {
		if o.Topic = names[o.Topic]; o.Topic == "" {
			continue
		}
		if end, ok := ends[logcopy.Partition{Topic: o.Topic, TopicID: l.State.Topics[o.Topic].ID, Number: o.Partition}]; ok {
			o.Offset = min(o.Offset, end)
			local = append(local, o)
		}
	}
	return local
}

// commitOutcome describes the offsets that were not committed.
type commitOutcome struct {
	left   map[logcopy.GroupOffset]bool
	failed []error
	busy   []error // the group has members here
	own    []error // a client of the group has committed here
}

// commit commits offsets in read-only topics. One group's failure does not affect the others.
func (l *Link) commit(ctx context.Context, offsets []logcopy.GroupOffset) commitOutcome {
	var mu sync.Mutex
	outcome := commitOutcome{left: map[logcopy.GroupOffset]bool{}}
	for _, o := range offsets {
		outcome.left[o] = true
	}
	err := logcopy.Each(ctx, concurrentRequests, logcopy.ByGroupAndTopic(offsets), func(ctx context.Context, run []logcopy.GroupOffset) error {
		skipped, err := l.Target.CommitImported(ctx, l.importRef(run[0].Topic), run)
		why := fmt.Errorf("the offsets of group %s in %s are not copied: %s on this cluster", run[0].Group, run[0].Topic, skipped)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err != nil:
			outcome.failed = append(outcome.failed, err)
		case skipped == logcopy.SkippedMembers:
			outcome.busy = append(outcome.busy, why)
		case skipped != "":
			outcome.own = append(outcome.own, why)
		default:
			for _, o := range run {
				delete(outcome.left, o)
			}
		}
		return nil
	})
	if err != nil {
		outcome.failed = append(outcome.failed, fmt.Errorf("commit group offsets: %w", err))
	}
	return outcome
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// measurement compares both clusters. It covers the read-only partitions whose source topics exist; its slices are indexed alike.
type measurement struct {
	at                   time.Time
	partitions           []*partition
	watermarks           []*logcopy.Listed // of the source, read after at
	starts, ends, stable []*logcopy.Listed // of the target, read later
	stranded             map[logcopy.Partition]int64

	offsetsAt time.Time // of the group offsets that the round has committed
	heldBy    string
}

// measure reads the source's high watermarks, gives the fetchers a fifth of an interval, and reads the target's offsets. So a partition
// that keeps up has no lag, however busy it is.
func (c *copier) measure(ctx context.Context, topics map[string]logcopy.Topic) *measurement {
	m := &measurement{at: time.Now()}
	for _, name := range c.present(c.readOnlyTopics(), topics) {
		m.partitions = append(m.partitions, c.topics[name].partitions...)
	}
	source, target := namesOf(m.partitions)
	list := func(conn *logcopy.Conn, partitions []logcopy.Partition, bound logcopy.Bound) []*logcopy.Listed {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		return bounds(ctx, conn, partitions, bound)
	}
	m.watermarks = list(c.Source, source, logcopy.HighWatermark)
	client.Pause(ctx, c.opt.Interval/5)
	ends := c.committedEnds(m.partitions)
	m.ends, m.stable = list(c.Target, target, logcopy.HighWatermark), list(c.Target, target, logcopy.LastStable)
	m.starts = list(c.Target, target, logcopy.LogStart)
	c.mu.Lock()
	for i, p := range m.partitions {
		if m.ends[i].Err == nil && m.ends[i].Offset < ends[i] { // an unclean election, which an idle partition would never notice
			p.synced = false
		}
	}
	c.mu.Unlock()
	_ = step(ctx, func(ctx context.Context) error { // a partition that fails is measured in a later round
		m.stranded = c.measureStranded(ctx, topics)
		return nil
	})
	return m
}

func (c *copier) committedEnds(partitions []*partition) (ends []int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range partitions {
		ends = append(ends, p.end)
	}
	return ends
}

// measureStranded returns how far the sources of promoted partitions have grown beyond what was imported.
func (c *copier) measureStranded(ctx context.Context, topics map[string]logcopy.Topic) map[logcopy.Partition]int64 {
	promoted := slices.DeleteFunc(c.State.TopicNames(), func(name string) bool { return c.State.Imports[name].PromotionEpochs == nil })
	source, target := c.partitions(c.present(promoted, topics))
	var unknown []*logcopy.EpochEnd
	for _, p := range target {
		if _, known := c.importedEnd[p]; !known {
			unknown = append(unknown,
				&logcopy.EpochEnd{Item: logcopy.Item{Partition: p}, Epoch: c.State.Imports[p.Topic].PromotionEpochs[p.Number] - 1})
		}
	}
	if len(unknown) > 0 && c.Target.FindLeaders(ctx, target) == nil {
		c.Target.EpochEnds(ctx, unknown)
		for _, e := range unknown {
			if e.Err == nil && e.LeaderEpoch > e.Epoch && e.End.Offset >= 0 { // an older leader may still be importing
				c.importedEnd[e.Partition] = e.End.Offset
			}
		}
	}
	stranded := map[logcopy.Partition]int64{}
	for i, watermark := range bounds(ctx, c.Source, source, logcopy.HighWatermark) {
		if end, known := c.importedEnd[target[i]]; known && watermark.Err == nil {
			stranded[target[i]] = watermark.Offset - end
		}
	}
	return stranded
}

// logStart is a log start offset to raise.
type logStart struct {
	partition   logcopy.Partition
	importEpoch int32
	offset      int64
}

// followLogStarts deletes what the source has deleted. It takes the source's offsets from fetches, which name the topic id and follow
// validation, so a re-created or truncated source deletes nothing here.
func (c *copier) followLogStarts(ctx context.Context, m *measurement) error {
	var due []logStart
	c.mu.Lock()
	for i, p := range m.partitions {
		if m.starts[i].Err == nil && m.ends[i].Err == nil && p.stop == nil && m.starts[i].Offset < p.sourceStart && p.sourceStart <= p.end {
			due = append(due, logStart{p.target, p.topic.ref.Epoch, p.sourceStart})
		}
	}
	c.mu.Unlock()
	return step(ctx, func(ctx context.Context) error { return c.raiseLogStarts(ctx, due) })
}

func (l *Link) raiseLogStarts(ctx context.Context, starts []logStart) error {
	failed := make(chan error, 1) // the first
	err := logcopy.Each(ctx, concurrentRequests, starts, func(ctx context.Context, s logStart) error {
		if err := l.Target.Writer(s.partition, s.importEpoch).DeleteBefore(ctx, s.offset); err != nil {
			select {
			case failed <- fmt.Errorf("%s: raise the log start offset: %w", s.partition, err):
			default:
			}
		}
		return nil
	})
	close(failed)
	return errors.Join(<-failed, err)
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

// Kafka before 3.1, and every version for the message formats v0 and v1, may remove a tombstone or transaction marker in the first
// compaction that reaches it. partition.mayBeStale says nothing about such a source, so its compacted topics are compared by key: by the
// copier after it has crossed a gap, and again before a promotion.
//
// So is a topic with a short delete.retention.ms, which a first copy or a restart would exceed. It is marked in the metadata before its
// first import, so that neither a restart of the copier nor a later change of the config can skip the comparison.

const (
	// comparisonRetry is how long the copier waits after a comparison has failed.
	comparisonRetry = time.Minute
	// shortDeleteRetention is the delete.retention.ms below which a topic is marked.
	shortDeleteRetention = time.Hour
)

// needsComparison reports whether a new topic is marked. Below the metadata level of the mark, it may stop as stale.
func (l *Link) needsComparison(source logcopy.Configs) bool {
	return l.State.Level >= metadata.PartialFailureLevel && source.Compacted() && deleteRetentionOf(source.Values) < shortDeleteRetention
}

// compareCompacted compares those of the topics that need it.
func (l *Link) compareCompacted(ctx context.Context, names []string, meter *logcopy.Meter) ([]*TopicComparison, error) {
	versions, err := l.Source.Versions(ctx)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	configs, err := l.Source.Configs(ctx, l.sourceNames(names))
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	var selected []string
	for _, name := range names {
		t := l.State.Topics[name]
		if !t.Compare && !configs[t.Source].Compacted() {
			continue
		}
		affected := t.Compare || versions.BeforeKafka31()
		if !affected {
			err := l.Source.Retry(ctx, func(ctx context.Context) (err error) {
				affected, err = l.hasLegacyMessages(ctx, name)
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("source: %w", err)
			}
		}
		if affected {
			selected = append(selected, name)
		}
	}
	if len(selected) == 0 {
		return nil, nil
	}
	return l.Verify(ctx, selected, concurrentRequests, meter)
}

// hasLegacyMessages reports whether some partition of a topic's source begins in message format v0 or v1.
func (l *Link) hasLegacyMessages(ctx context.Context, name string) (bool, error) {
	source, _ := l.partitions([]string{name})
	starts, ends := bounds(ctx, l.Source, source, logcopy.LogStart), bounds(ctx, l.Source, source, logcopy.HighWatermark)
	for n, p := range source {
		if err := errors.Join(starts[n].Err, ends[n].Err); err != nil {
			return false, fmt.Errorf("%s: %w", p, err)
		}
		if starts[n].Offset == ends[n].Offset {
			continue
		}
		chunk, err := l.Source.Read(ctx, p, starts[n].Offset, false)
		if err != nil || chunk.Converted {
			return chunk.Converted, err
		}
	}
	return false, nil
}

// checkCompacted refuses a promotion of topics that have missed a tombstone or marker.
func (l *Link) checkCompacted(ctx context.Context, names []string, meter *logcopy.Meter) (warnings []string, err error) {
	topics, err := l.compareCompacted(ctx, names, meter)
	if err != nil {
		return nil, err
	}
	var blockers []error
	for _, t := range topics {
		for _, p := range t.Partitions {
			id := logcopy.Partition{Topic: t.Name, Number: p.Partition}
			switch {
			case p.Verdict == VerdictFailed:
				blockers = append(blockers, fmt.Errorf("%s cannot be compared with its source: %s", id, p.Detail))
			case p.Verdict != VerdictDifferent:
			case l.stateOf(id).AcceptedBelow > 0:
				warnings = append(warnings, fmt.Sprintf("%s was resumed with --accept-loss, and differs from its source: %s", id, p.Detail))
			default:
				blockers = append(blockers, fmt.Errorf("%s differs from its source: %s; delete the topic to copy it again", id, p.Detail))
			}
		}
	}
	if len(blockers) > 0 {
		return nil, &BlockedError{blockers}
	}
	return warnings, nil
}

// requireComparison has the topic compared once it has caught up. It requires mu.
func (t *topic) requireComparison(now time.Time) {
	t.suspect = true
	t.uncomparedAt = later(t.uncomparedAt, now)
}

// dueForComparison reports whether the topic may have missed a tombstone, and has caught up since. It requires mu.
func (t *topic) dueForComparison() bool {
	behind := func(p *partition) bool { return p.stop == nil && p.syncedAt.Before(t.uncomparedAt) }
	affected := t.compacted || t.suspect
	return affected && !t.uncomparedAt.IsZero() && time.Now().After(t.uncomparedAt) && !slices.ContainsFunc(t.partitions, behind)
}

// startComparison compares the topics that are due in the background, unless a comparison is running.
func (c *copier) startComparison(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	due := map[string]*topic{}
	for name, t := range c.topics {
		if !c.comparing && t.dueForComparison() {
			due[name] = t
			t.uncomparedAt = time.Time{}
		}
	}
	if len(due) == 0 {
		return
	}
	c.comparing = true
	link := *c.Link // the round replaces State
	c.workers.Go(func() {
		for name, t := range due {
			results, err := c.compare(ctx, &link, name, t)
			err = errors.Join(err, c.haltDiffering(t, results))
			if err != nil && ctx.Err() == nil {
				c.opt.Log("%s could not be compared with its source: %v", name, err)
			}
			c.mu.Lock()
			if err != nil {
				t.uncomparedAt = time.Now().Add(comparisonRetry)
			} else if t.uncomparedAt.IsZero() {
				t.suspect = false
			}
			c.mu.Unlock()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.comparing = false
	})
}

// compare also covers a suspect topic, and one whose old messages the copier has seen, although the source may have none left.
func (c *copier) compare(ctx context.Context, link *Link, name string, t *topic) ([]*TopicComparison, error) {
	c.mu.Lock()
	required := t.converted || t.suspect
	c.mu.Unlock()
	meter := &logcopy.Meter{Rate: c.opt.Rate}
	if required {
		return link.Verify(ctx, []string{name}, concurrentRequests, meter)
	}
	return link.compareCompacted(ctx, []string{name}, meter)
}

// haltDiffering stops the partitions that differ, unless an operator has accepted a loss there. It returns why others were not compared.
func (c *copier) haltDiffering(t *topic, results []*TopicComparison) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, result := range results {
		for _, compared := range result.Partitions {
			switch p := t.partitions[compared.Partition]; {
			case compared.Verdict == VerdictFailed:
				err = errors.New(compared.Detail)
			case compared.Verdict == VerdictDifferent && p.acceptedBelow == 0:
				p.halt(metadata.StopStale, compared.End+compared.Lag,
					"the source has compacted a tombstone or transaction marker before it was copied, or lost records: %s", compared.Detail)
			}
		}
	}
	return err
}

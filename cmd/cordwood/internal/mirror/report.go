package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

const (
	// Limits of one command.
	partitionsPerUpdate = 2000
	maxProblems         = 20
	maxProblemBytes     = 500

	progressInterval = 5 * time.Second
	// rateWindow is roughly the time over which the estimate of the time left is averaged.
	rateWindow = time.Minute
)

// reporter is what the reports remember between rounds.
type reporter struct {
	logged     []string // problems
	loggedAt   time.Time
	wasBehind  bool
	lagHistory []lagSample
}

type lagSample struct {
	at  time.Time
	lag int64
}

// report stores what has changed in the partitions, and then the report: its CheckedAt vouches for every partition that is not marked as
// behind. m is nil if the source could not be measured.
func (c *copier) report(ctx context.Context, m *measurement, found *findings) error {
	if ctx.Err() != nil { // the findings are only the effects of the shutdown
		return ctx.Err()
	}
	updates, stops, lag := c.partitionUpdates(m, found)
	report := c.State.Report
	if report.Problems = problemTexts(found.problems); m != nil {
		report.CheckedAt, report.OffsetsAt, report.OffsetsHeldBy = m.at.UnixMilli(), max(report.OffsetsAt, toMillis(m.offsetsAt)), m.heldBy
		report.SecondsLeft = c.reporter.secondsLeft(lagSample{m.at, lag})
		c.reporter.logProgress(c.opt.Progress, lag, report.SecondsLeft, c.copiedBytes())
	}
	c.reporter.logProblems(c.opt.Log, report.Problems)
	for len(updates) > partitionsPerUpdate {
		if err := c.update(ctx, metadata.UpdateMirror{Topics: byTopic(updates[:partitionsPerUpdate])}); err != nil {
			return err
		}
		updates = updates[partitionsPerUpdate:]
	}
	if err := c.update(ctx, metadata.UpdateMirror{Topics: byTopic(updates), Report: &report}); err != nil {
		return err
	}
	c.mu.Lock()
	for p := range stops {
		p.stopStored = true
	}
	c.mu.Unlock()
	for p, stop := range stops {
		c.opt.Log("%s has stopped as %s: %s", p.target, stop.Reason, stop.Detail)
	}
	return nil
}

// partitionUpdates returns one update for each partition whose state has changed, the new stops, and the total lag.
func (c *copier) partitionUpdates(m *measurement, found *findings) (
	updates []metadata.MirrorTopicUpdate, stops map[*partition]*metadata.MirrorStop, lag int64,
) {
	index, failing := map[*partition]int{}, 0
	if stops = (map[*partition]*metadata.MirrorStop{}); m != nil {
		for i, p := range m.partitions {
			index[p] = i
		}
		updates = c.strandedUpdates(m)
	}
	partitions := c.partitionsWhere(func(*partition) bool { return true })
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range partitions {
		stored, u := c.stateOf(p.target).MirrorProgress, metadata.MirrorPartitionUpdate{Partition: p.target.Number}
		progress := stored
		if i, measured := index[p]; m != nil {
			progress = p.progress(m, i, measured, stored.Lag)
		} else if seen := p.unmeasuredLag(stored.Lag); seen > stored.Lag {
			progress = metadata.MirrorProgress{Behind: true, Lag: seen, SyncedAt: toMillis(p.syncedAt)}
		}
		if lag += progress.Lag; progress != stored {
			u.Progress = &progress
		}
		if p.stop != nil && !p.stopStored {
			u.Stop, stops[p] = p.stop, p.stop
		}
		if u.Progress != nil || u.Stop != nil {
			updates = append(updates, metadata.MirrorTopicUpdate{ID: p.target.TopicID, Partitions: []metadata.MirrorPartitionUpdate{u}})
		}
		if p.runnable() && p.err != nil && time.Since(p.errSince) > failingLong {
			if failing++; failing <= maxProblems/2 {
				found.add(fmt.Errorf("%s: %w", p.target, p.err))
			}
		}
	}
	return updates, stops, lag
}

// progress compares the partition with item i of a measurement, if that covers it.
func (p *partition) progress(m *measurement, i int, measured bool, lastLag int64) metadata.MirrorProgress {
	if measured && m.watermarks[i].Err == nil {
		p.sourceEnd = m.watermarks[i].Offset
	}
	if !measured || m.watermarks[i].Err != nil || m.ends[i].Err != nil {
		return metadata.MirrorProgress{Behind: true, Lag: p.unmeasuredLag(lastLag), SyncedAt: toMillis(p.syncedAt)}
	}
	if p.holds(m.ends[i].Offset, m.watermarks[i]) {
		p.syncedAt = later(p.syncedAt, m.at)
		return metadata.MirrorProgress{}
	}
	copied := max(m.ends[i].Offset, p.sourceStart, p.skipTo) // offsets below the source's log start are never copied
	return metadata.MirrorProgress{Behind: true, Lag: max(0, m.watermarks[i].Offset-copied), SyncedAt: toMillis(p.syncedAt)}
}

// unmeasuredLag returns the lag as far as fetches and imports have shown it. Throttling lets measurements time out.
func (p *partition) unmeasuredLag(lastLag int64) int64 {
	endKnown := p.synced || p.end > 0
	if !endKnown || p.sourceEnd == 0 {
		return lastLag
	}
	return max(0, p.sourceEnd-max(p.end, p.sourceStart, p.skipTo))
}

// unmeasured returns a problem if the source has not reported all high watermarks.
func (m *measurement) unmeasured() error {
	for _, watermark := range m.watermarks {
		if watermark.Err != nil {
			return fmt.Errorf("the lag may be higher than shown: the source, which may be throttling, has not reported the end of %s: %w",
				watermark.Partition, watermark.Err)
		}
	}
	return nil
}

func (c *copier) strandedUpdates(m *measurement) (updates []metadata.MirrorTopicUpdate) {
	for p, stranded := range m.stranded {
		if stranded <= c.stateOf(p).Stranded {
			continue
		}
		c.opt.Log("%s is promoted, but its source has %d more offsets, which are not copied", p, stranded)
		updates = append(updates, metadata.MirrorTopicUpdate{ID: p.TopicID,
			Partitions: []metadata.MirrorPartitionUpdate{{Partition: p.Number, Progress: &metadata.MirrorProgress{Stranded: stranded}}}})
	}
	return updates
}

// byTopic merges adjacent updates of one topic.
func byTopic(updates []metadata.MirrorTopicUpdate) (merged []metadata.MirrorTopicUpdate) {
	for _, u := range updates {
		if last := len(merged) - 1; last >= 0 && merged[last].ID == u.ID {
			merged[last].Partitions = append(merged[last].Partitions, u.Partitions...)
		} else {
			merged = append(merged, u)
		}
	}
	return merged
}

// problemTexts returns a bounded, sorted list.
func problemTexts(problems []error) (texts []string) {
	for _, err := range problems {
		line := strings.ReplaceAll(err.Error(), "\n", "; ") // errors.Join separates by newlines
		texts = append(texts, fmt.Sprintf("%.*s", maxProblemBytes, line))
	}
	if texts = slices.Compact(slices.Sorted(slices.Values(texts))); len(texts) > maxProblems {
		texts = append(texts[:maxProblems], fmt.Sprintf("and %d more", len(texts)-maxProblems))
	}
	return texts
}

// secondsLeft estimates when the lag will be gone; 0 if it is not shrinking.
func (r *reporter) secondsLeft(now lagSample) int64 {
	r.lagHistory = slices.DeleteFunc(r.lagHistory, func(s lagSample) bool { return now.at.Sub(s.at) > rateWindow || s.lag <= now.lag })
	r.lagHistory = append(r.lagHistory, now)
	oldest := r.lagHistory[0]
	if oldest.lag == now.lag || now.lag == 0 {
		return 0
	}
	return 1 + int64(now.at.Sub(oldest.at).Seconds()*float64(now.lag)/float64(oldest.lag-now.lag))
}

func (r *reporter) logProgress(log func(string, ...any), lag, secondsLeft, bytes int64) {
	switch {
	case time.Since(r.loggedAt) < progressInterval, lag == 0 && !r.wasBehind && !r.loggedAt.IsZero():
		return
	case secondsLeft > 0:
		log("lag %d, %s copied, about %s left", lag, client.Bytes(bytes), time.Duration(secondsLeft)*time.Second)
	default:
		log("lag %d, %s copied", lag, client.Bytes(bytes))
	}
	r.loggedAt, r.wasBehind = time.Now(), lag > 0
}

// logProblems logs each problem when it appears.
func (r *reporter) logProblems(log func(string, ...any), problems []string) {
	for _, problem := range problems {
		if !slices.Contains(r.logged, problem) {
			log("problem: %s", problem)
		}
	}
	if len(problems) == 0 && len(r.logged) > 0 {
		log("all problems are resolved")
	}
	r.logged = problems
}

package controller

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
)

const (
	isrLogInterval  = time.Second // changes within this time are merged
	maxISRLines     = 100         // per interval
	maxISRNames     = 10          // partitions that one line names
	maxQueuedDeltas = 1024
)

// isrLog logs the ISR changes of one controller term. Partitions with the same change share a line, so that the failure of a node
// takes a few lines however many partitions it has.
type isrLog struct {
	log     *slog.Logger
	deltas  chan metadata.Delta
	skipped atomic.Int64 // changed partitions of the deltas that did not fit into the channel

	// The goroutine of run owns these.
	lines    []*isrLine // in order of their first change
	byChange map[isrChange]*isrLine
	omitted  int // changes beyond maxISRLines
}

// isrChange is what the partitions of a line have in common.
type isrChange struct {
	from, to, reason string
	level            slog.Level
}

type isrLine struct {
	isrChange
	names []string
	count int
}

func newISRLog(log *slog.Logger) *isrLog {
	return &isrLog{log: log, deltas: make(chan metadata.Delta, maxQueuedDeltas), byChange: map[isrChange]*isrLine{}}
}

// onDelta never blocks, and leaves the comparison to run, because a failover waits for its caller.
func (l *isrLog) onDelta(d metadata.Delta) {
	if len(d.Partitions) == 0 {
		return
	}
	select {
	case l.deltas <- d:
	default:
		l.skipped.Add(int64(len(d.Partitions)))
	}
}

// run logs a change at once after a quiet interval, and otherwise at the end of the interval. It returns when ctx ends.
func (l *isrLog) run(ctx context.Context) {
	var flushed time.Time
	var due <-chan time.Time
	for ctx.Err() == nil {
		select {
		case d := <-l.deltas:
			l.add(&d)
			if due == nil && len(l.lines) > 0 {
				due = time.After(time.Until(flushed.Add(isrLogInterval)))
			}
		case flushed = <-due:
			due = nil
			l.flush()
		case <-ctx.Done():
		}
	}
	for range len(l.deltas) {
		d := <-l.deltas
		l.add(&d)
	}
	l.flush()
}

func (l *isrLog) add(d *metadata.Delta) {
	for _, id := range d.Partitions {
		was, is := d.Old.Partition(id), d.New.Partition(id)
		if was == nil || is == nil || metadata.SameSet(was.ISR, is.ISR) {
			continue
		}
		change := describeISRChange(d, was, is)
		line := l.byChange[change]
		if line == nil && len(l.lines) == maxISRLines {
			l.omitted++
			continue
		}
		if line == nil {
			line = &isrLine{isrChange: change}
			l.byChange[change] = line
			l.lines = append(l.lines, line)
		}
		line.count++
		if len(line.names) < maxISRNames {
			line.names = append(line.names, fmt.Sprintf("%s/%d", d.New.TopicByID(id.Topic).Name, id.Partition))
		}
	}
}

func (l *isrLog) flush() {
	for _, line := range l.lines {
		l.log.Log(context.Background(), line.level, logmsg.ISRChanged, "from", line.from, "to", line.to, "reason", line.reason,
			"count", line.count, "partitions", strings.Join(line.names, " "))
	}
	if skipped := l.skipped.Swap(0); l.omitted > 0 || skipped > 0 {
		l.log.Warn("ISR changes not logged: too many at once", "count", l.omitted, "uncheckedPartitions", skipped)
	}
	l.lines, l.omitted = nil, 0
	clear(l.byChange)
}

// describeISRChange infers the reasons from the metadata, since a leader's proposal carries none.
func describeISRChange(d *metadata.Delta, was, is *metadata.Partition) isrChange {
	from, to := slices.Sorted(slices.Values(was.ISR)), slices.Sorted(slices.Values(is.ISR))
	change := isrChange{from: fmt.Sprint(from), to: fmt.Sprint(to), level: slog.LevelInfo}
	var reasons []string
	for _, id := range from {
		if slices.Contains(to, id) {
			continue
		}
		reason := removalReason(d, was, is, id)
		if reason == reasonLagging {
			change.level = slog.LevelWarn // the other causes are expected, or have a warning of their own
		}
		reasons = append(reasons, fmt.Sprintf("node %d %s", id, reason))
	}
	for _, id := range to {
		switch {
		case slices.Contains(from, id):
		case id == is.Leader:
			reasons = append(reasons, fmt.Sprintf("node %d was elected", id))
		default:
			reasons = append(reasons, fmt.Sprintf("node %d has caught up", id))
		}
	}
	change.reason = strings.Join(reasons, "; ")
	return change
}

const reasonLagging = "lags or does not fetch"

// removalReason says why a node has left the ISR.
func removalReason(d *metadata.Delta, was, is *metadata.Partition, id int32) string {
	broker := d.New.Broker(id)
	switch {
	case !is.IsReplica(id):
		return "is no longer a replica"
	case broker == nil:
		return "was removed"
	case broker.Epoch != d.Old.BrokerEpoch(id):
		return "has restarted"
	case broker.Draining:
		return "is shutting down"
	case broker.Fenced:
		return "is fenced"
	case is.Member(id).JoinPE != was.Member(id).JoinPE:
		return "has a damaged log"
	case is.LeaderEpoch != was.LeaderEpoch || is.Leader != was.Leader:
		return "was left out by an election"
	}
	return reasonLagging
}

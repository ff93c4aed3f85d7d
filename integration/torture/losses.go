package torture

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"cordwood/configs/logmsg"
	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
	"cordwood/integration/torture/workload"
)

// Event is something that happens to the log of a replica. A run in which it never does proves nothing about it.
type Event string

// The events of Remains.
const (
	Rolled     Event = "segments rolled"
	Truncated  Event = "logs truncated"
	Compacted  Event = "logs compacted"
	Forgot     Event = "tombstones dropped"
	StartedNew Event = "replicas started over"
)

// Events lists all of them.
var Events = []Event{Rolled, Truncated, Compacted, Forgot, StartedNew}

// eventByMessage maps node log messages to events.
var eventByMessage = map[string]Event{
	logmsg.LogTruncated: Truncated,
	logmsg.LogEmptied:   StartedNew,
	logmsg.LogCompacted: Compacted,
}

// logLine is what torture reads of a node's log: events, and unsafe elections, which may lose records.
type logLine struct {
	Message   string    `json:"msg"`
	Forgotten int64     `json:"tombstonesGoneBelow"`
	Time      time.Time `json:"time"`
	Kind      string    `json:"kind"`
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	LossEpoch int32     `json:"lossEpoch"` // only of an unsafe election, and not before 0.9.0
	From      int64     `json:"mayBeGoneFrom"`
	End       int64     `json:"mayBeGoneBelow"` // only if a damaged range was given up
	First     *int64    `json:"firstOffset"`    // in place of From, if the leader aborted an orphaned transaction
}

// election identifies an unsafe election.
type election struct {
	topic     string
	partition int32
	lossEpoch int32
}

const (
	lossKind        = "DataLossPossible"
	offsetsTopic    = "__consumer_offsets" // stores committed offsets
	schemasTopic    = "_schemas"
	maxLogLineBytes = 1 << 20
	noEnd           = int64(1) << 62 // the end of what was lost is unknown
)

// readLog reads a node's log file.
func (r *Remains) readLog(name string, h *history.Header) error {
	f, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return r.parseLog(f, h)
}

// parseLog adds the losses and events in a node's log.
func (r *Remains) parseLog(log io.Reader, h *history.Header) error {
	if r.Events == nil {
		r.Events = map[Event]int{}
	}
	if r.leaderReports == nil {
		r.controllerReports = map[election]bool{}
		r.leaderReports = map[election]logLine{}
	}
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, maxLogLineBytes)
	for lines.Scan() {
		var l logLine
		if json.Unmarshal(lines.Bytes(), &l) != nil {
			continue // a stack trace
		}
		if e, ok := eventByMessage[l.Message]; ok {
			r.Events[e]++
		}
		if l.Forgotten > 0 {
			r.Events[Forgot]++
		}
		givenUp := l.End > 0 // excuses nothing, because faults leave an intact copy of every batch
		if l.Kind != lossKind || givenUp {
			continue
		}
		id := election{l.Topic, l.Partition, l.LossEpoch}
		if l.Message == logmsg.ElectedUnsafely {
			if _, repeated := r.leaderReports[id]; !repeated { // a repetition is late, and may no longer know the first offset
				r.leaderReports[id] = l
			}
			continue
		}
		r.controllerReports[id] = true
		r.addLoss(&l, h)
	}
	return lines.Err()
}

// addMissedElections adds the unsafe elections that only the elected replica has logged. It must follow the parseLog of all nodes.
func (r *Remains) addMissedElections(h *history.Header) {
	byTime := func(a, b election) int { return r.leaderReports[a].Time.Compare(r.leaderReports[b].Time) }
	for _, id := range slices.SortedFunc(maps.Keys(r.leaderReports), byTime) {
		if !r.controllerReports[id] {
			r.addLoss(new(r.leaderReports[id]), h)
		}
	}
}

// addLoss adds a node's report, if it is about a topic that the run checks.
func (r *Remains) addLoss(l *logLine, h *history.Header) {
	loss := history.Loss{From: l.From, To: noEnd, At: l.Time.Sub(h.Began)}
	if l.First != nil {
		loss.From = max(l.From, *l.First)
		loss.Orphan = true
	}
	add := func(key int) {
		loss.Key = key
		r.Losses = append(r.Losses, loss)
	}
	if l.Topic == offsetsTopic {
		add(history.OffsetsKey)
	}
	if l.Topic == schemasTopic {
		r.schemasLost = true
	}
	if slices.Contains(h.Counters, l.Topic) {
		r.lostCounters = append(r.lostCounters, l.Topic)
	}
	if l.Topic == workload.DeadLetterTopic {
		add(history.DeadLettersKey)
	}
	for key, k := range h.Keys {
		if h.Topics[k.Topic].Name == l.Topic && k.Partition == l.Partition {
			add(key)
		}
	}
}

// addReplicas adds the replicas of one node.
func (r *Remains) addReplicas(replicas []history.Copy) {
	if r.Events == nil {
		r.Events = map[Event]int{}
	}
	for i := range replicas {
		r.Events[Rolled] += max(0, replicas[i].Segments-1)
	}
	r.Copies = append(r.Copies, replicas...)
}

// markMediaLosses sets Loss.Media if a fault wiped or corrupted a replica of the key since all replicas were last intact. Only then may
// the loss include fsynced records. intactTimes must be sorted. The final replica assignment is used, because faults revert their
// reassignments.
func markMediaLosses(losses []history.Loss, replicas []history.Copy, faults []history.Fault, intactTimes []time.Duration) {
	for i := range losses {
		l := &losses[i]
		since := lastIntact(intactTimes, l.At)
		l.Media = slices.ContainsFunc(faults, func(f history.Fault) bool {
			return nemesis.HitsMedia(f.Name) && activeWithin(f, since, l.At) && slices.ContainsFunc(replicas, func(c history.Copy) bool {
				return c.Key == l.Key && slices.Contains(f.Nodes, c.Node)
			})
		})
	}
}

// markUnexplainedLosses sets Loss.Unexplained unless a fault that destroys data was active since all replicas were last intact. An orphaned
// transaction outlasts the repair of the replicas, so any earlier such fault explains it.
func markUnexplainedLosses(losses []history.Loss, faults []history.Fault, intactTimes []time.Duration) {
	for i := range losses {
		l := &losses[i]
		var since time.Duration
		if !l.Orphan {
			since = lastIntact(intactTimes, l.At)
		}
		l.Unexplained = !slices.ContainsFunc(faults, func(f history.Fault) bool {
			return nemesis.Destroys(f.Name) && activeWithin(f, since, l.At)
		})
	}
}

// lastIntact returns the last of the sorted intactTimes up to at, or 0.
func lastIntact(intactTimes []time.Duration, at time.Duration) (since time.Duration) {
	for _, intact := range intactTimes {
		if intact <= at {
			since = intact
		}
	}
	return since
}

// activeWithin reports whether a fault was active at some time between from and to.
func activeWithin(f history.Fault, from, to time.Duration) bool {
	over := f.End > 0 && f.End < from
	return f.Start <= to && !over
}

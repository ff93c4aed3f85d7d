package scenarios

import (
	"fmt"
	"slices"
	"time"
)

const (
	// step is the resolution of a timeline.
	step = 100 * time.Millisecond
	// listedOutage is the length from which an outage is listed. The longest one is reported however short it is.
	listedOutage = 200 * time.Millisecond
)

// write is one record as its producer saw it. Times count from the origin of the scenario.
type write struct {
	due       time.Duration // when it should have been sent
	acked     bool
	ackedAt   time.Duration
	partition int32
	offset    int64
	err       error // with which the client gave up on it
}

func (w write) latency() time.Duration { return w.ackedAt - w.due }

// span is the half-open interval [from, to).
type span struct{ from, to time.Duration }

func (s span) length() time.Duration { return s.to - s.from }

func (s span) contains(t time.Duration) bool { return s.from <= t && t < s.to }

func (s span) overlaps(other span) bool { return s.from < other.to && other.from < s.to }

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// percentile returns the latency, by nearest rank, of the records that were due in the window. A record that was never acknowledged ranks
// above all others; if the rank falls on one, the result is nil.
func percentile(writes []write, window span, percent int) *float64 {
	var latencies []time.Duration
	due := 0
	for _, w := range writes {
		if !window.contains(w.due) {
			continue
		}
		due++
		if w.acked {
			latencies = append(latencies, w.latency())
		}
	}
	rank := (due*percent + 99) / 100
	if rank == 0 || rank > len(latencies) {
		return nil
	}
	slices.Sort(latencies)
	return new(millis(latencies[rank-1]))
}

// outage is a time in which a record was due and no acknowledgement arrived.
type outage struct {
	span
	open bool // no acknowledgement ended it
}

func (o outage) report() Outage {
	return Outage{FromMillis: millis(o.from), Millis: millis(o.length()), Resumed: !o.open}
}

// outages returns the wait before each acknowledgement. A wait starts with the previous acknowledgement or when the next record is due,
// whichever is later, so idle time does not count. A partition acknowledges in order. Observation ended at end.
func outages(writes []write, end time.Duration) (all []outage) {
	var lastAck, from time.Duration
	waiting := false
	for _, w := range writes {
		if !waiting {
			from = max(lastAck, w.due)
			waiting = true
		}
		if w.acked {
			all = append(all, outage{span: span{from, w.ackedAt}})
			lastAck = w.ackedAt
			waiting = false
		}
	}
	if waiting {
		all = append(all, outage{span: span{from, end}, open: true})
	}
	return all
}

// longestOutage returns the longest outage that overlaps the window, with its full length.
func longestOutage(all []outage, window span) (longest outage) {
	for _, o := range all {
		if o.overlaps(window) && o.length() > longest.length() {
			longest = o
		}
	}
	return longest
}

// readBack is what a consumer got from a partition after its producer had stopped.
type readBack struct {
	partition int32
	found     map[int]bool // by sequence number
	readEnd   int64        // the leader served the offsets below it
	logEnd    int64        // of the leader, before the read
	err       error        // why the read failed
}

// loss is the fate of the acknowledged records that were not read back.
type loss struct {
	lost       []int // sequence numbers
	unreadable int   // records that may or may not exist
	reason     string
}

func (l loss) known() bool { return l.reason == "" }

// compare finds the acknowledged records that were not read back. Such a record is lost if another record was read at its offset, or
// if its offset is beyond the leader's log. In between, the leader may have it without being allowed to serve it:
// the high watermark of a new leader is behind, and stays behind while too few replicas are in sync.
func compare(writes []write, read readBack) (l loss) {
	for sequence, w := range writes {
		if !w.acked || w.partition != read.partition || read.found[sequence] {
			continue
		}
		if read.err != nil || read.readEnd <= w.offset && w.offset < read.logEnd {
			l.unreadable++
		} else {
			l.lost = append(l.lost, sequence)
		}
	}
	switch {
	case read.err != nil:
		l.reason = read.err.Error()
	case l.unreadable > 0:
		l.reason = fmt.Sprintf("the leader has %d offsets and serves %d", read.logEnd, read.readEnd)
	}
	return l
}

// timeline groups records by the step in which they were due.
func timeline(writes []write, lost []int) []Step {
	if len(writes) == 0 {
		return []Step{}
	}
	steps := make([]Step, writes[len(writes)-1].due/step+1)
	for _, w := range writes {
		s := &steps[w.due/step]
		s.Records++
		if w.acked {
			s.Acknowledged++
			s.MaxMillis = max(s.MaxMillis, millis(w.latency()))
		}
	}
	for _, sequence := range lost {
		steps[writes[sequence].due/step].Lost++
	}
	return steps
}

// measure returns a variant's figures. fault is the time from injection to repair, and end is when the producer gave up.
func measure(v variant, writes []write, l loss, fault span, end time.Duration) Row {
	all := outages(writes, end)
	row := Row{
		Rule: v.name(), Replicas: v.replicas, MinISR: v.minISR, Topic: v.topic(), Records: len(writes),
		P50: percentile(writes, fault, 50), P99: percentile(writes, fault, 99), Max: percentile(writes, fault, 100),
		LongestOutage: longestOutage(all, fault).report(), Outages: []Outage{},
		Unreadable: l.unreadable, UnknownReason: l.reason, Timeline: timeline(writes, l.lost),
	}
	for _, s := range row.Timeline {
		row.Acknowledged += s.Acknowledged
	}
	for _, o := range all {
		if o.length() >= listedOutage {
			row.Outages = append(row.Outages, o.report())
		}
	}
	if l.known() {
		row.Lost = new(len(l.lost))
	}
	return row
}

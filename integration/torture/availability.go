package torture

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"cordwood/integration/torture/history"
)

// Availability is the effect of one kind of fault on acks=all writes under one commit rule. It describes the injection with the
// longest wait, and never affects the verdict.
type Availability struct {
	Fault history.Fault
	Rule  string
	With  []string // other faults that were active at the same time
	// Longest is the longest time in which clients wrote to a partition and got no acknowledgement, from the start of the fault until
	// the first fault after its end. It is nil if no client wrote in that time.
	Longest *time.Duration
	// Health is the last sample within that wait, or else the last one of the fault. It is nil if there is none.
	Health *history.HealthSample
}

// Wait returns Longest as text.
func (a Availability) Wait() string {
	if a.Longest == nil {
		return "unknown"
	}
	return a.Longest.Round(10 * time.Millisecond).String()
}

// Diagnosis returns Health as text.
func (a Availability) Diagnosis() string {
	if a.Health == nil {
		return history.HealthUnknown
	}
	return a.Health.String()
}

// span is a time within a history.
type span struct{ from, to time.Duration }

// availabilityOf returns one entry for each kind of fault and each commit rule, sorted by both.
func availabilityOf(h *history.History) []Availability {
	worst := map[[2]string]Availability{}
	for rule, partitions := range waitsByRule(h) {
		for i, f := range h.Faults {
			a := Availability{Fault: f, Rule: rule, With: concurrentFaults(h.Faults, i)}
			wait, found := longestWait(partitions, faultWindow(h.Faults, f))
			if found {
				length := wait.to - wait.from
				a.Longest = &length
			}
			a.Health = lastSample(f.Health, wait)
			key := [2]string{f.Name, rule}
			if before, seen := worst[key]; !seen || a.longerThan(before) {
				worst[key] = a
			}
		}
	}
	return slices.SortedFunc(maps.Values(worst), func(a, b Availability) int {
		return cmp.Or(cmp.Compare(a.Fault.Name, b.Fault.Name), cmp.Compare(a.Rule, b.Rule))
	})
}

func (a Availability) longerThan(b Availability) bool {
	return a.Longest != nil && (b.Longest == nil || *a.Longest > *b.Longest)
}

// activeSpan returns when a fault was active.
func activeSpan(f history.Fault) span {
	if f.End == 0 { // it was never repaired
		return span{f.Start, math.MaxInt64}
	}
	return span{f.Start, f.End}
}

// faultWindow extends a fault until the next one begins, so that a slow recovery counts as its effect.
func faultWindow(faults []history.Fault, f history.Fault) span {
	window := span{f.Start, math.MaxInt64}
	for _, next := range faults {
		if next.Start > activeSpan(f).to {
			window.to = min(window.to, next.Start)
		}
	}
	return window
}

func concurrentFaults(faults []history.Fault, index int) (names []string) {
	own := activeSpan(faults[index])
	for i, f := range faults {
		if other := activeSpan(f); i != index && other.from < own.to && other.to > own.from {
			names = append(names, f.Name)
		}
	}
	return names
}

// lastSample returns the last sample within a wait, or else the last one of all.
func lastSample(samples []history.HealthSample, wait span) *history.HealthSample {
	if len(samples) == 0 {
		return nil
	}
	for i, s := range slices.Backward(samples) {
		if s.At > wait.from && s.At <= wait.to {
			return &samples[i]
		}
	}
	return &samples[len(samples)-1]
}

// longestWait returns the longest part of a wait that lies within a window. The waits of a partition are sorted and do not overlap.
func longestWait(partitions [][]span, window span) (longest span, found bool) {
	for _, waits := range partitions {
		first := sort.Search(len(waits), func(i int) bool { return waits[i].to > window.from })
		for _, w := range waits[first:] {
			if w.from >= window.to {
				break
			}
			w = span{max(w.from, window.from), min(w.to, window.to)}
			if !found || w.to-w.from > longest.to-longest.from {
				longest, found = w, true
			}
		}
	}
	return longest, found
}

// write is one send to a partition, with the times of its operation.
type write struct {
	span
	acknowledged bool
}

// waitsByRule returns the waits of every partition that is written with acks=all.
func waitsByRule(h *history.History) map[string][][]span {
	writes := make([][]write, len(h.Header.Keys))
	for i := range h.Ops {
		op := &h.Ops[i]
		for _, m := range op.Mops {
			if m.Send != nil {
				acknowledged := op.Type == history.OK || m.Send.Offset >= 0 // an aborted transaction has acknowledged sends too
				writes[m.Send.Key] = append(writes[m.Send.Key], write{span{op.Start, op.End}, acknowledged})
			}
		}
	}
	byRule := map[string][][]span{}
	for key, k := range h.Header.Keys {
		if t := h.Header.Topics[k.Topic]; waitsForCommit(t) {
			byRule[t.Rule] = append(byRule[t.Rule], waitsOf(writes[key]))
		}
	}
	return byRule
}

// waitsOf returns the times in which a partition was written to and acknowledged nothing. The writes are sorted by their ends.
//
// A wait ends with an acknowledgement, or with the last write. It begins with the earliest start of the writes that end after the
// previous acknowledgement, but not before that acknowledgement. So a partition that nobody writes to does not wait.
func waitsOf(writes []write) (waits []span) {
	earliest := make([]time.Duration, len(writes)) // start of this write or of any later one
	start := time.Duration(math.MaxInt64)
	for i, w := range slices.Backward(writes) {
		start = min(start, w.from)
		earliest[i] = start
	}
	first, lastAck := 0, time.Duration(0)
	for i, w := range writes {
		if w.acknowledged || i == len(writes)-1 {
			waits = append(waits, span{max(lastAck, earliest[first]), w.to})
			first, lastAck = i+1, w.to
		}
	}
	return waits
}

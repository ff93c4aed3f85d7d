package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/scenarios"
)

// A wait has regressed if it is both regressionFactor times the baseline's and regressionMargin longer.
const (
	regressionFactor = 2
	regressionMargin = time.Second
)

// reason explains why a cell may wait longer than on the baseline.
type reason struct {
	baseline string // name of the baseline's binary, so that the reason ends with the next release
	event    string
	stream   scenarios.Stream
	upTo     time.Duration // a longer wait still fails
	why      string
}

// reasons lists the regressions that are accepted.
var reasons = []reason{
	metadataMinAge("kill", "isr", 7*time.Second),
	metadataMinAge("kill", "quorum", 7*time.Second),
	metadataMinAge("kill", scenarios.Transactions, 7*time.Second),
	metadataMinAge("kill-slow", "isr", 9*time.Second),
	metadataMinAge("kill-slow", "quorum", 9*time.Second),
	metadataMinAge("kill-slow", scenarios.Transactions, 13*time.Second),
}

// metadataMinAge accepts the usual wait of franz-go after a kill, even if the baseline's client happened to avoid it.
//
// franz-go refreshes its metadata as soon as a connection breaks, which is before the election, and then not again for 5 s. It asks a
// random node. If that is the killed one, it asks another after a back-off, and learns the new leaders within a second. No build can
// influence that choice. upTo is what both builds need otherwise, and is below the wait that fails against such a baseline.
func metadataMinAge(event, subject string, upTo time.Duration) reason {
	return reason{baseline: "cordwood-daf41ee1", event: event, stream: scenarios.Stream{Client: scenarios.Franz, Subject: subject}, upTo: upTo,
		why: "franz-go waits for its MetadataMinAge, unless its first metadata request happens to go to the killed node"}
}

func hasRegressed(wait, baseline time.Duration) bool {
	switch {
	case wait == scenarios.Never: // whatever the baseline did: a wait without an end cannot be shown to be shorter
		return true
	case baseline == scenarios.Never:
		return false
	}
	return wait >= regressionFactor*baseline && wait >= baseline+regressionMargin
}

// median returns the middle wait, or the longer of the two in the middle.
func median(waits []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(waits))[len(waits)/2]
}

// summary returns the cells of an event over all rounds that were measured: the median of each wait, and the sum of the counts.
func (b *build) summary(event string) (cells []scenarios.Cell) {
	measured := slices.DeleteFunc(slices.Clone(b.Runs[event]), func(r result) bool { return r.Error != "" })
	if len(measured) == 0 {
		return nil
	}
	for i, first := range measured[0].Cells { // every round has the same streams
		sum := scenarios.Cell{Stream: first.Stream}
		var acks, deliveries []time.Duration
		for _, r := range measured {
			c := r.Cells[i]
			acks = append(acks, c.Ack)
			deliveries = append(deliveries, c.Delivery)
			sum.Errors += c.Errors
			sum.Lost += c.Lost
			sum.FirstError = cmp.Or(sum.FirstError, c.FirstError)
			sum.LostUnknown = cmp.Or(sum.LostUnknown, c.LostUnknown)
		}
		sum.Ack = median(acks)
		sum.Delivery = median(deliveries)
		cells = append(cells, sum)
	}
	return cells
}

// regressions compares an event with the baseline. It returns the regressions that no reason explains, and the others.
func (s *series) regressions(event string, reasons []reason) (failures, explained []string) {
	if s.baseline == nil {
		return nil, nil
	}
	before := s.baseline.summary(event)
	for _, c := range s.tested.summary(event) {
		at := slices.IndexFunc(before, func(old scenarios.Cell) bool { return old.Stream == c.Stream })
		if at < 0 { // verdict reports the missing run
			continue
		}
		compare := func(what string, wait, baseline time.Duration) {
			if !hasRegressed(wait, baseline) {
				return
			}
			text := fmt.Sprintf("%s, %s: the wait for %s is %s, and %s on the baseline", event, c.Stream, what, waitText(wait), waitText(baseline))
			listed := slices.IndexFunc(reasons, func(r reason) bool {
				return r.baseline == filepath.Base(s.baseline.opt.Binary) && r.event == event && r.stream == c.Stream && wait <= r.upTo
			})
			if listed < 0 {
				failures = append(failures, text)
			} else {
				explained = append(explained, text+": "+reasons[listed].why)
			}
		}
		compare("an acknowledgement", c.Ack, before[at].Ack)
		compare("delivery", c.Delivery, before[at].Delivery)
	}
	return failures, explained
}

// regressed returns the events that fail the comparison so far.
func (s *series) regressed(events []scenarios.Event) []scenarios.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e scenarios.Event) bool {
		failures, _ := s.regressions(e.Name, reasons)
		return len(failures) == 0
	})
}

// verdict returns what fails the check, and the regressions that a reason explains. Missing evidence fails it.
func (s *series) verdict(events []scenarios.Event) (failures, explained []string) {
	for _, e := range events {
		for _, b := range s.all() {
			for i, r := range b.Runs[e.Name] {
				for _, problem := range s.problems(b, r) {
					failures = append(failures, fmt.Sprintf("%s, round %d, %s: %s", e.Name, i+1, b.Name, problem))
				}
			}
		}
		unexplained, accepted := s.regressions(e.Name, reasons)
		failures = append(failures, unexplained...)
		explained = append(explained, accepted...)
	}
	return failures, explained
}

// problems returns what fails the check in one run. Of the other builds, it needs only the waits.
func (s *series) problems(b *build, r result) (problems []string) {
	if r.Error != "" {
		return []string{"unknown: " + r.Error}
	}
	if b != s.tested {
		return nil
	}
	if r.Unfinished != "" {
		problems = append(problems, r.Unfinished)
	}
	for _, c := range r.Cells {
		if c.Lost > 0 {
			problems = append(problems, fmt.Sprintf("%s: %d acknowledged records are lost", c.Stream, c.Lost))
		}
		if c.LostUnknown != "" {
			problems = append(problems, fmt.Sprintf("%s: the loss is unknown: %s", c.Stream, c.LostUnknown))
		}
	}
	return problems
}

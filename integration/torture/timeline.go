package torture

import (
	"slices"
	"time"

	"cordwood/integration/torture/history"
)

const (
	timelineStep = time.Second
	minOutage    = time.Second // shorter waits do not count as an outage
)

// Timeline shows a run second by second.
type Timeline struct {
	Steps    []Step    `json:"steps"`
	Silences []Silence `json:"silences"` // by topic, then by start
}

// Step is one second of a run.
type Step struct {
	Operations   int           `json:"operations"`   // that ended in this second
	Acknowledged int           `json:"acknowledged"` // records
	Failed       int           `json:"failed"`       // operations that failed, or whose outcome is unknown
	P50          time.Duration `json:"p50"`          // median latency of acknowledged sends; 0 if there were none
	P99          time.Duration `json:"p99"`
}

// Silence is an outage: a period in which clients produced to a topic and got no acknowledgement.
type Silence struct {
	Topic int           `json:"topic"`
	From  time.Duration `json:"from"`
	To    time.Duration `json:"to"`
}

// ruleSteps returns the steps of the sends that wait for one commit rule: those to its topics with acks=all or min.acks=all. It returns nil
// if there is no such topic. Operations and Failed count only operations with such a send.
func ruleSteps(h *history.History, rule string) []Step {
	waitsForRule := func(t history.Topic) bool { return t.Rule == rule && waitsForCommit(t) }
	if !slices.ContainsFunc(h.Header.Topics, waitsForRule) {
		return nil
	}
	part := &history.History{Header: h.Header}
	for _, op := range h.Ops {
		var sends []history.Mop
		for _, m := range op.Mops {
			if m.Send != nil && waitsForRule(h.Header.Topics[h.Header.Keys[m.Send.Key].Topic]) {
				sends = append(sends, m)
			}
		}
		if len(sends) > 0 {
			op.Mops = sends
			part.Ops = append(part.Ops, op)
		}
	}
	return append([]Step{}, timelineOf(part).Steps...)
}

func waitsForCommit(t history.Topic) bool { return t.Acks == "all" || t.MinAcks == "all" }

// timelineOf computes the timeline of a history. It ignores the final polls.
func timelineOf(h *history.History) Timeline {
	var t Timeline
	latencies := map[int][]time.Duration{}
	acked := make([][]time.Duration, len(h.Header.Topics)) // ends of acknowledged sends, by topic
	tried := make([][]time.Duration, len(h.Header.Topics)) // starts of all sends, by topic
	for _, op := range h.Ops {
		if op.Final {
			continue
		}
		n := int(op.End / timelineStep)
		for len(t.Steps) <= n {
			t.Steps = append(t.Steps, Step{})
		}
		s := &t.Steps[n]
		s.Operations++
		if op.Type != history.OK && op.F != history.Crash {
			s.Failed++
		}
		for _, m := range op.Mops {
			if m.Send == nil {
				continue
			}
			topic := h.Header.Keys[m.Send.Key].Topic
			tried[topic] = append(tried[topic], op.Start)
			if op.Type != history.OK {
				continue
			}
			s.Acknowledged++
			acked[topic] = append(acked[topic], op.End)
			if op.F == history.Send {
				latencies[n] = append(latencies[n], op.End-op.Start)
			}
		}
	}
	for n, ds := range latencies {
		slices.Sort(ds)
		t.Steps[n].P50, t.Steps[n].P99 = quantile(ds, 0.5), quantile(ds, 0.99)
	}
	for topic := range acked {
		t.Silences = append(t.Silences, outages(topic, acked[topic], tried[topic])...)
	}
	return t
}

// quantile returns the quantile q of sorted durations.
func quantile(sorted []time.Duration, q float64) time.Duration {
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

// outages returns the long times between two acknowledgements in which a client tried to send.
func outages(topic int, acked, tried []time.Duration) (out []Silence) {
	slices.Sort(acked)
	slices.Sort(tried)
	for i := 1; i < len(acked); i++ {
		from, to := acked[i-1], acked[i]
		if to-from < minOutage {
			continue
		}
		j, _ := slices.BinarySearch(tried, from)
		if j < len(tried) && tried[j] < to {
			out = append(out, Silence{Topic: topic, From: max(from, tried[j]), To: to})
		}
	}
	return slices.DeleteFunc(out, func(s Silence) bool { return s.To-s.From < minOutage })
}

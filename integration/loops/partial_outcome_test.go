//go:build integration && linux

package loops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

const (
	resumeLimit    = 20 * time.Second       // for the next acknowledgement of a partition
	diagnosisLimit = 15 * time.Second       // for health to name the node, while a partition is stalled or slowed
	slowLatency    = 500 * time.Millisecond // a partition is slowed while every acknowledgement takes longer

	healthInterval = time.Second
	healthTimeout  = 10 * time.Second
)

type ack struct {
	at      time.Time
	latency time.Duration
}

// timedWriter writes to one partition and keeps the time of every acknowledgement.
type timedWriter struct {
	*workload.Writer
	rule string

	mu   sync.Mutex
	acks []ack
}

func (w *timedWriter) noteAck(_ int32, _ int64, _ string, latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acks = append(w.acks, ack{time.Now(), latency})
}

func (w *timedWriter) acksSoFar() []ack {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acks)
}

type interval struct{ from, to time.Time }

func (i interval) length() time.Duration { return i.to.Sub(i.from) }

// split returns the parts of the interval between the acknowledgements.
func (i interval) split(acks []ack) (gaps []interval) {
	last := i.from
	for _, a := range acks {
		if a.at.After(last) && a.at.Before(i.to) {
			gaps = append(gaps, interval{last, a.at})
			last = a.at
		}
	}
	return append(gaps, interval{last, i.to})
}

// healthSample is one run of health.
type healthSample struct {
	interval
	health *client.Health // nil: it failed with err
	err    error
}

// checkHealth does what `cordwood health` does, with new connections.
func checkHealth(ctx context.Context, cluster *e2e.Cluster) healthSample {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	s := healthSample{interval: interval{from: time.Now()}}
	c, err := client.Connect(ctx, client.Options{Seeds: cluster.Bootstrap(), Timeout: healthTimeout})
	if err == nil {
		s.health, err = c.Health(ctx)
		c.Close()
	}
	s.to, s.err = time.Now(), err
	return s
}

// sampleHealth returns the samples that were complete when ctx ended.
func sampleHealth(ctx context.Context, cluster *e2e.Cluster) (samples []healthSample) {
	for harness.Sleep(ctx, healthInterval) == nil {
		s := checkHealth(ctx, cluster)
		if ctx.Err() == nil {
			samples = append(samples, s)
		}
	}
	return samples
}

func (s healthSample) healthy() bool { return s.health != nil && s.health.Healthy }

func (s healthSample) findings() []client.Reason {
	if s.health == nil {
		return nil
	}
	return slices.Concat(s.health.Reasons, s.health.Warnings)
}

// names reports whether each of the nodes appears in a reason or a warning.
func (s healthSample) names(nodes []int32) bool {
	var named []int32
	for _, r := range s.findings() {
		named = append(named, r.Nodes...)
	}
	return !slices.ContainsFunc(nodes, func(id int32) bool { return !slices.Contains(named, id) })
}

func (s healthSample) String() string {
	if s.health == nil {
		return "unknown"
	}
	words := []string{"UNHEALTHY"}
	if s.health.Healthy {
		words[0] = "HEALTHY"
	}
	for _, r := range s.findings() {
		if len(r.Nodes) == 0 {
			words = append(words, r.Kind)
			continue
		}
		words = append(words, fmt.Sprint(r.Kind, r.Nodes))
	}
	return strings.Join(words, " ")
}

func (s healthSample) details() string { return fmt.Sprintf("%+v, error: %v", s.findings(), s.err) }

// formatHealthLog lists the samples that differ from the one before.
func formatHealthLog(samples []healthSample, began time.Time) string {
	var lines []string
	for i, s := range samples {
		if i == 0 || s.String() != samples[i-1].String() {
			lines = append(lines, fmt.Sprintf("%4.1f s: %s", s.from.Sub(began).Seconds(), s.details()))
		}
	}
	return strings.Join(lines, "\n")
}

// expectation is what a fault may and may not do.
type expectation struct {
	faulty   []int32 // the nodes that health must name
	mayStall bool
}

// ruleOutcome is what the clients of one topic saw during a fault. The durations are those of its worst partition.
type ruleOutcome struct {
	rule       string
	withoutAck time.Duration
	degraded   time.Duration // stalled or slowed without a break
	health     string        // the sample that failed to name the nodes, or else the last one
	problems   []string
}

func (e expectation) evaluate(rule string, writing interval, partitions [][]ack, samples []healthSample) ruleOutcome {
	o := ruleOutcome{rule: rule}
	var shown healthSample
	if len(samples) > 0 {
		shown = samples[len(samples)-1]
	}
	diagnosed := true
	for _, acks := range partitions {
		for _, gap := range writing.split(acks) {
			o.withoutAck = max(o.withoutAck, gap.length())
		}
		prompt := slices.DeleteFunc(slices.Clone(acks), func(a ack) bool { return a.latency > slowLatency })
		for _, degraded := range writing.split(prompt) {
			o.degraded = max(o.degraded, degraded.length())
			if s, missed := e.missedDiagnosis(degraded, samples); missed {
				shown, diagnosed = s, false
			}
		}
	}
	o.health = shown.String()
	if o.withoutAck >= resumeLimit && !e.mayStall {
		o.problems = append(o.problems, "writes did not resume")
	}
	if !diagnosed {
		o.problems = append(o.problems, fmt.Sprint("health did not name ", e.faulty))
	}
	return o
}

// missedDiagnosis returns a sample that should have named the faulty nodes and did not. That is due from every sample that began
// diagnosisLimit or more into the degraded time and ended within it. If there is none, the last sample that ended within it counts.
func (e expectation) missedDiagnosis(degraded interval, samples []healthSample) (sample healthSample, missed bool) {
	if degraded.length() < diagnosisLimit {
		return sample, false
	}
	due := degraded.from.Add(diagnosisLimit)
	for _, s := range samples {
		if s.to.After(degraded.to) {
			break
		}
		sample = s
		if !s.from.Before(due) && !s.names(e.faulty) {
			break
		}
	}
	return sample, !sample.names(e.faulty)
}

func TestOutcomeOfPlantedPartialFault(t *testing.T) {
	e2e.Parallel(t)
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	acks := func(from, to int, latency time.Duration) (out []ack) {
		for second := from; second < to; second++ {
			out = append(out, ack{at(second), latency})
		}
		return out
	}
	naming := func(from, to int, nodes ...int32) (out []healthSample) {
		for second := from; second < to; second++ {
			health := &client.Health{Healthy: true, Warnings: []client.Reason{{Kind: "planted", Nodes: nodes}}}
			out = append(out, healthSample{interval: interval{at(second), at(second)}, health: health})
		}
		return out
	}
	const stalled, unnamed = "writes did not resume", "health did not name [1 2]"
	slow := acks(0, 30, 800*time.Millisecond)
	for name, c := range map[string]struct {
		acks       []ack
		samples    []healthSample
		withoutAck time.Duration
		problems   []string
	}{
		"no client affected":     {acks(0, 30, 0), naming(0, 30), time.Second, nil},
		"short stall":            {acks(14, 30, 0), naming(0, 30), 14 * time.Second, nil},
		"long stall, named":      {acks(19, 30, 0), naming(0, 30, 1, 2), 19 * time.Second, nil},
		"long stall, unnamed":    {acks(19, 30, 0), naming(0, 30), 19 * time.Second, []string{unnamed}},
		"stall until the end":    {acks(0, 6, 0), naming(0, 30, 1, 2), 25 * time.Second, []string{stalled}},
		"slowed, named in time":  {slow, slices.Concat(naming(0, 15), naming(15, 30, 1, 2)), time.Second, nil},
		"slowed, named too late": {slow, slices.Concat(naming(0, 16), naming(16, 30, 1, 2)), time.Second, []string{unnamed}},
		"one end of the link":    {slow, naming(0, 30, 1), time.Second, []string{unnamed}},
		"no sample":              {nil, nil, 30 * time.Second, []string{stalled, unnamed}},
	} {
		o := expectation{faulty: []int32{1, 2}}.evaluate("isr", interval{at(0), at(30)}, [][]ack{acks(0, 30, 0), c.acks}, c.samples)
		require.Equal(t, c.withoutAck, o.withoutAck, name)
		require.Equal(t, c.problems, o.problems, name)
	}
}

//go:build integration

package loops

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

const (
	healthyFor       = 5 * time.Second
	pausedFor        = 6 * time.Second // longer than a session, so that the follower is fenced meanwhile
	slowRate         = 200             // records per second
	noSlowerThan     = 2.0             // times the healthy p99, under the quorum rule
	isrShrinkTimeout = 20 * time.Second
)

// TestPausedFollowerDelaysOnlyTheISRRule measures acks=all with all replicas healthy and with one follower paused. The quorum
// rule does not wait for the follower; the ISR rule does until the leader has removed it from the ISR. The limit applies to the
// median of the rounds.
func TestPausedFollowerDelaysOnlyTheISRRule(t *testing.T) {
	e2e.OptIn(t, "slow-follower")
	table := resultTable(t, "round", "topic", "leader", "paused", "healthy p50", "healthy p99", "paused p50", "paused p99", "paused max",
		"p99 ratio", "shrunk in", "acknowledged", "verdict")
	c := e2e.Start(t, 3, harness.Options{})
	ratios := map[string][]float64{}
	worst := map[string][]time.Duration{}
	var shrinks []time.Duration
	for _, rule := range bothRules {
		c.CreateTopic(rule, 1, "commit.rule="+rule)
		c.AwaitInSync(rule)
	}
	files := map[string][]string{}
	for round := range e2e.Rounds(1) {
		for _, rule := range bothRules {
			s := slowRound{c: c, rule: rule}
			s.run(t, fmt.Sprintf("%s-r%d", rule, round))
			v := c.StopAndVerify(rule, s.w, files[rule]...)
			files[rule] = append(files[rule], s.w.File)
			ratio := float64(percentile(s.paused, 0.99)) / float64(percentile(s.healthy, 0.99))
			ratios[rule] = append(ratios[rule], ratio)
			worst[rule] = append(worst[rule], percentile(s.paused, 1))
			shrinks = append(shrinks, s.shrunk)
			table.Add(round, rule, s.leader.ID, s.victim.ID, fine(percentile(s.healthy, 0.5)), fine(percentile(s.healthy, 0.99)),
				fine(percentile(s.paused, 0.5)),
				fine(percentile(s.paused, 0.99)), fine(percentile(s.paused, 1)), fmt.Sprintf("%.2f", ratio), s.shrunk, v.Acknowledged, v.Verdict)
			v.RequireOK(t)
		}
	}
	t.Logf("p99 of acks=all with a follower paused, times the healthy p99, median of %d rounds: quorum %.2f, isr %.2f", e2e.Rounds(1),
		median(ratios["quorum"]), median(ratios["isr"]))
	t.Logf("longest acknowledgement: quorum %s; isr %s; the in-sync set shrank after %s", Spread(worst["quorum"]),
		Spread(worst["isr"]), Spread(shrinks))
	require.LessOrEqual(t, median(ratios["quorum"]), noSlowerThan, "a majority does not wait for a paused follower")
	require.Greater(t, slices.Min(worst["isr"]), time.Second, "the in-sync replicas wait for it until they are fewer")
}

type slowRound struct {
	c    *e2e.Cluster
	rule string

	w               *workload.Writer
	leader, victim  *harness.Node
	healthy, paused []time.Duration
	shrunk          time.Duration
}

func (s *slowRound) run(t *testing.T, tag string) {
	t.Helper()
	ctx := e2e.Context(t, 2*time.Minute)
	s.c.AwaitInSync(s.rule)
	controller := s.c.Info().Controller
	s.leader = s.c.Leader(s.rule, 0)
	for _, n := range s.c.Nodes {
		if n != s.leader && (s.victim == nil || s.victim.ID == controller) {
			s.victim = n // not the controller, if possible
		}
	}
	s.w = s.c.StartWriter(s.rule, tag, slowRate)
	require.NoError(t, s.w.WaitAcked(ctx, 2*slowRate), "connections and caches are warm")
	s.healthy = s.window(t, healthyFor, nil)

	from := time.Now()
	require.NoError(t, s.victim.Pause())
	s.paused = s.window(t, pausedFor, func() bool {
		all, err := e2e.FetchPartitions(ctx, s.leader, s.rule)
		out := err == nil && len(all) == 1 && !slices.Contains(all[0].ISR, int32(s.victim.ID))
		if out && s.shrunk == 0 {
			s.shrunk = time.Since(from)
		}
		return out
	})
	require.NoError(t, s.victim.Resume())
	s.c.AwaitInSync(s.rule)
}

// window measures what is sent from now on: for the given time, and until the condition holds, if there is one.
func (s *slowRound) window(t *testing.T, length time.Duration, until func() bool) []time.Duration {
	t.Helper()
	from := time.Now()
	e2e.Await(t, length+isrShrinkTimeout, "the time of the measure", func() error {
		return e2e.Check((until == nil || until()) && time.Since(from) > length, "an unmet condition")
	})
	to := time.Now()
	want := s.w.Acked() + 1
	e2e.Await(t, 30*time.Second, "what was sent in the measure is acknowledged", func() error {
		return e2e.Check(s.w.Acked() > want && s.w.Under(to) == 0, s.w.Under(to), "in flight")
	})
	return s.w.Times(from, to)
}

func median(ds []float64) float64 {
	ds = slices.Sorted(slices.Values(ds))
	return ds[len(ds)/2]
}

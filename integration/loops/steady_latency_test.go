//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const (
	steadyInterval = 10 * time.Millisecond
	// A follower with this delay replicates slowly enough that the client's own scheduling and network time are a small part of the latency.
	distantDelay      = 50 * time.Millisecond
	slowFollowerDelay = 200 * time.Millisecond
)

// TestSteadyLatencyMatchesProducers compares `topic latency` with real producers on twin topics, one under each rule. Both topics'
// figures for a rule must be within a factor of two of the p99 of the producer under that rule. Healthy followers are distant.
func TestSteadyLatencyMatchesProducers(t *testing.T) {
	e2e.OptIn(t, "steady-latency")
	s := startSteadyCluster(t)
	s.healthyDelay, s.length = distantDelay, 6*time.Second
	s.compareAll(t)
}

// TestSteadyLatencyOnLoopback has no delay. A healthy commit then takes less time than the client's own scheduling and network, which no
// leader sees, so it allows for that overhead.
func TestSteadyLatencyOnLoopback(t *testing.T) {
	e2e.OptIn(t, "steady-latency")
	s := startSteadyCluster(t)
	s.length, s.allowOverhead = 10*time.Second, true
	s.compareAll(t)
}

// TestSteadyLatencyBriefly is the short form for a machine that may be busy.
func TestSteadyLatencyBriefly(t *testing.T) {
	e2e.Exclusive(t, "it compares latencies")
	s := startSteadyCluster(t)
	s.healthyDelay, s.length, s.allowOverhead, s.busyMachine = distantDelay, 2*time.Second, true, true
	s.compareAll(t)
}

func TestSteadyLatencyOmitsIdleTime(t *testing.T) {
	e2e.OptIn(t, "steady-latency")
	s := startSteadyCluster(t)
	s.delay(t, distantDelay, distantDelay)
	twoBursts := slices.Concat(schedule(0, 2*time.Second, steadyInterval), schedule(8*time.Second, 10*time.Second, steadyInterval))
	bursts := s.producer(t, "bursts", "isr").start(t, twoBursts)
	sparse := s.producer(t, "sparse", "isr").start(t, schedule(0, 10*time.Second, 2*time.Second))

	for _, p := range []*steadyProducer{bursts, sparse} {
		latencies := p.wait(t)
		got := s.reported(t, p.topic)["isr"]
		t.Logf("%s: reported %+v; the producer's p99 is %s", p.topic, got, fine(percentile(latencies, 0.99)))
		requireWithinTwo(t, got.P50, percentile(latencies, 0.5), 0, p.topic+" p50")
		requireWithinTwo(t, got.P99, percentile(latencies, 0.99), 0, p.topic+" p99")
		require.Zero(t, got.Stalled, p.topic)
		require.InDelta(t, 4.5, got.Measured, 1.5, "%s: 4 of the 10 s, or 1 s for most sparse batches, and the waits", p.topic)
	}
}

func TestSteadyLatencyOfAReleasedLeaderIsUnknown(t *testing.T) {
	e2e.OptIn(t, "steady-latency")
	c := e2e.Start(t, 3, harness.Options{Binary: beforeLevel12.build(t)})
	e2e.RestartAs(t, c.Node(2), e2e.Binary(t))
	e2e.AwaitUnfenced(t, c.Node(1), c.Node(2), time.Minute)
	c.AwaitMetadata()
	c.CreateTopicOn("old", [][]int32{{1, 2, 3}})
	c.CreateTopicOn("new", [][]int32{{2, 1, 3}})
	for _, topic := range []string{"old", "new"} {
		require.NoError(t, c.Client().ProduceSync(e2e.Context(t, time.Minute), &kgo.Record{Topic: topic}).FirstErr())
	}
	require.Contains(t, c.CLI("topic", "latency", "old").RequireExit(0).Stdout, "unknown, because node 1 runs an older version")
	var got client.Latency
	c.CLI("topic", "latency", "old", "-o", "json").RequireExit(0).DecodeJSON(&got)
	require.Nil(t, got.Steady.SinceStart)
	require.EqualValues(t, 1, got.Rules[2].Batches)
	c.CLI("topic", "latency", "new", "-o", "json").RequireExit(0).DecodeJSON(&got)
	require.Positive(t, got.Steady.SinceStart.Rules[2].Max)
}

// steadyCluster has three nodes. The controller leads every topic, so that a paused follower causes no election.
type steadyCluster struct {
	*e2e.Cluster
	leader, healthy, victim *harness.Node

	healthyDelay time.Duration
	length       time.Duration // of a scenario without a pause
	// allowOverhead adds a producer with acks=1. Its p99 is the time that no leader sees, and an allowance for the figures that no fault
	// affects.
	allowOverhead bool
	busyMachine   bool // the command may take longer than the stall
}

func startSteadyCluster(t *testing.T) *steadyCluster {
	c := e2e.Start(t, 3, harness.Options{})
	leader := c.Node(c.Info().Controller)
	followers := c.Others(leader)
	return &steadyCluster{Cluster: c, leader: leader, healthy: followers[0], victim: followers[1]}
}

func (s *steadyCluster) delay(t *testing.T, healthy, victim time.Duration) {
	t.Helper()
	admin := s.Admin()
	defer admin.Close()
	require.NoError(t, admin.DelayNode(t.Context(), int32(s.healthy.ID), healthy))
	require.NoError(t, admin.DelayNode(t.Context(), int32(s.victim.ID), victim))
}

// reported returns the recent figures of `topic latency`, by rule.
func (s *steadyCluster) reported(t *testing.T, topic string) map[string]client.SteadyRule {
	t.Helper()
	var latency client.Latency
	e2e.At(t, s.leader.External).CLI("topic", "latency", topic, "-o", "json").RequireExit(0).DecodeJSON(&latency)
	require.NotNil(t, latency.Steady.Recent, latency.Steady.Unknown)
	byRule := map[string]client.SteadyRule{}
	for _, r := range latency.Steady.Recent.Rules {
		byRule[r.Rule] = r
	}
	return byRule
}

func (s *steadyCluster) compareAll(t *testing.T) {
	table := resultTable(t, "follower", "rule", "producer p99", "reported in force", "reported on the twin", "allowance")
	for _, follower := range []string{"healthy", "slow", "paused"} {
		s.compare(t, follower, table)
	}
}

func (s *steadyCluster) compare(t *testing.T, follower string, table *Table) {
	producers := map[string]*steadyProducer{}
	for _, rule := range bothRules {
		producers[rule] = s.producer(t, follower+"-"+rule, rule)
	}
	if s.allowOverhead {
		producers["control"] = s.producer(t, follower+"-control", "isr", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	victimDelay, length := s.healthyDelay, s.length
	switch follower {
	case "slow":
		victimDelay = slowFollowerDelay
	case "paused":
		length = max(length, pausedFor)
	}
	s.delay(t, s.healthyDelay, victimDelay)
	for _, p := range producers {
		p.start(t, schedule(0, length, steadyInterval))
	}
	if follower == "paused" {
		s.pauseVictim(t, producers["isr"])
	}
	latencies := map[string][]time.Duration{}
	for name, p := range producers {
		latencies[name] = p.wait(t)
	}

	onISR, onQuorum := s.reported(t, producers["isr"].topic), s.reported(t, producers["quorum"].topic)
	for rule, reports := range map[string][]client.SteadyRule{
		"isr": {onISR["isr"], onQuorum["isr"]}, "quorum": {onQuorum["quorum"], onISR["quorum"]},
	} {
		affected := rule == "isr" && follower != "healthy"
		var allowance time.Duration
		if !affected {
			allowance = percentile(latencies["control"], 0.99)
		}
		t.Logf("%s with a %s follower: the p99 of the test's own send delay is %s", rule, follower, fine(producers[rule].sendDelayP99()))
		p99 := percentile(latencies[rule], 0.99)
		table.Add(follower, rule, fine(p99), fmt.Sprintf("%.2f ms", reports[0].P99), fmt.Sprintf("%.2f ms", reports[1].P99), fine(allowance))
		for _, got := range reports {
			// A report also covers the first record. On a busy machine that one can wait for more than a hundredth of a short run.
			reported := time.Duration(got.P99 * float64(time.Millisecond))
			showsSetup := s.busyMachine && p99 < reported && reported <= max(producers["isr"].setup, producers["quorum"].setup)
			if !showsSetup {
				requireWithinTwo(t, got.P99, p99, allowance, fmt.Sprintf("p99 of %s with a %s follower", rule, follower))
			}
			blamed, _ := got.MostAwaited()
			if follower != "healthy" {
				require.Equal(t, affected, int(blamed) == s.victim.ID, "%s with node %d %s: %v", rule, s.victim.ID, follower, got.WaitedFor)
			}
			if affected && follower == "paused" {
				longest := percentile(latencies[rule], 1)
				require.InEpsilon(t, longest.Seconds(), got.Max/1000, 0.25)
				require.InEpsilon(t, longest.Seconds(), got.StalledBy[int32(s.victim.ID)], 0.25)
				require.GreaterOrEqual(t, got.Stalled, 0.75*longest.Seconds())
			}
		}
	}
}

// pauseVictim pauses a follower for the rest of the test, and checks that the stall is reported while it lasts.
func (s *steadyCluster) pauseVictim(t *testing.T, p *steadyProducer) {
	e2e.Await(t, 30*time.Second, "acknowledgements before the pause", func() error {
		return e2e.Check(p.acknowledged() >= 50, p.acknowledged())
	})
	require.NoError(t, s.victim.Pause())
	t.Cleanup(func() { require.NoError(t, s.victim.Resume()) })
	var got client.SteadyRule
	e2e.Await(t, 30*time.Second, "a stall in the report", func() error {
		got = s.reported(t, p.topic)["isr"]
		return e2e.Check(got.Stalled >= 1, got)
	})
	t.Logf("first report of the stall: %+v", got)
	blamed, _ := got.MostStalling()
	require.EqualValues(t, s.victim.ID, blamed)
	if !s.busyMachine {
		require.GreaterOrEqual(t, got.Waiting, 500.0, "the stall is ongoing")
	}
}

func requireWithinTwo(t *testing.T, reportedMillis float64, actual, allowance time.Duration, what string) {
	t.Helper()
	reported := time.Duration(reportedMillis * float64(time.Millisecond))
	require.Positive(t, reported, what)
	require.LessOrEqual(t, reported, 2*(actual+allowance), "%s: the producer saw %s", what, actual)
	require.LessOrEqual(t, actual, 2*(reported+allowance), "%s: %s was reported", what, reported)
}

// schedule returns the times at which records are due.
func schedule(from, to, interval time.Duration) (due []time.Duration) {
	for at := from; at < to; at += interval {
		due = append(due, at)
	}
	return due
}

// steadyProducer sends records on a schedule, and measures their latency from the time they were due.
type steadyProducer struct {
	client *kgo.Client
	topic  string
	done   sync.WaitGroup
	setup  time.Duration // latency of the first record, which is not among latencies

	mu         sync.Mutex
	latencies  []time.Duration
	sendDelays []time.Duration // from the time that a record was due until the test gave it to the client
	err        error
}

// producer creates a topic, and a client that has written one record to it, so that its connection is set up.
func (s *steadyCluster) producer(t *testing.T, topic, rule string, opts ...kgo.Opt) *steadyProducer {
	t.Helper()
	s.CreateTopicOn(topic, [][]int32{ids([]*harness.Node{s.leader, s.healthy, s.victim})}, "commit.rule="+rule)
	p := &steadyProducer{client: e2e.At(t, s.leader.External).Client(append(opts, kgo.ProducerLinger(0))...), topic: topic}
	began := time.Now()
	require.NoError(t, p.client.ProduceSync(e2e.Context(t, time.Minute), &kgo.Record{Topic: topic}).FirstErr())
	p.setup = time.Since(began)
	return p
}

func (p *steadyProducer) start(t *testing.T, schedule []time.Duration) *steadyProducer {
	ctx, began := e2e.Context(t, time.Minute), time.Now()
	p.done.Add(len(schedule))
	go func() {
		for _, offset := range schedule {
			due := began.Add(offset)
			client.Pause(ctx, time.Until(due))
			p.send(ctx, due)
		}
	}()
	return p
}

func (p *steadyProducer) send(ctx context.Context, due time.Time) {
	sendDelay := time.Since(due)
	p.client.Produce(ctx, &kgo.Record{Topic: p.topic, Value: make([]byte, 100)}, func(_ *kgo.Record, err error) {
		defer p.done.Done()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.latencies = append(p.latencies, time.Since(due))
		p.sendDelays = append(p.sendDelays, sendDelay)
		p.err = errors.Join(p.err, err)
	})
}

func (p *steadyProducer) acknowledged() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.latencies)
}

// sendDelayP99 measures pauses of the test's own process. They are part of the producer's latency, but no leader can see them. A slow
// leader adds nothing to this figure, because the client's buffer has room for all records of a run.
func (p *steadyProducer) sendDelayP99() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return percentile(slices.Sorted(slices.Values(p.sendDelays)), 0.99)
}

// wait returns the sorted latencies of all records.
func (p *steadyProducer) wait(t *testing.T) []time.Duration {
	t.Helper()
	p.done.Wait()
	require.NoError(t, p.err)
	return slices.Sorted(slices.Values(p.latencies))
}

package dev

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/torture/history"
	"cordwood/integration/torture/nemesis"
)

// Test suites are short, so faults are far more frequent than in torture.
const (
	chaosInterval   = 250 * time.Millisecond // between two request faults, on average
	chaosLifetime   = "2s"                   // of a request fault that has not fired
	chaosNodeFaults = time.Second            // how long node faults last
	chaosNodeQuiet  = 3 * time.Second        // before and between them
)

// chaosNodeKinds are torture's faults that destroy nothing. The schedule leaves out those that need more nodes.
var chaosNodeKinds = []nemesis.Choice{{Name: "kill"}, {Name: "pause"}, {Name: "isolate"}, {Name: "elect"}}

// chaosSpecs are faults that a correct client recovers from.
var chaosSpecs = []Spec{
	{Action: actionDropResponse, API: "Produce"},
	{Action: actionDropResponse, API: "OffsetCommit"},
	{Action: actionDropResponse, API: "EndTxn"},
	{Action: actionClose, API: "Produce"},
	{Action: actionClose, API: "Fetch"},
	{Action: actionDelay, API: "Produce", Delay: "300ms"},
	{Action: actionDelay, API: "Fetch", Delay: "300ms"},
	{Action: actionError, API: "Produce", Error: "NOT_LEADER_OR_FOLLOWER"},
	{Action: actionError, API: "Produce", Error: "REQUEST_TIMED_OUT"},
	{Action: actionError, API: "Fetch", Error: "NOT_LEADER_OR_FOLLOWER"},
	{Action: actionError, API: "OffsetCommit", Error: "COORDINATOR_LOAD_IN_PROGRESS"},
	{Action: actionError, API: "Heartbeat", Error: "NOT_COORDINATOR"},
	{Action: actionRebalance, API: "Heartbeat", Group: "any"},
	{Action: actionRebalance, API: "ConsumerGroupHeartbeat", Group: "any"},
}

// Chaos injects recoverable faults until ctx ends, and then heals them. The seed determines their order and timing. Which request a
// fault hits also depends on the clients.
func (c *Cluster) Chaos(ctx context.Context, seed uint64) error {
	c.chaotic.Store(true)
	defer c.chaotic.Store(false)
	var rules []*rule
	for _, s := range chaosSpecs {
		s.Count, s.Duration = 1, chaosLifetime
		r, err := compile(s, c.served)
		if err != nil {
			return err
		}
		r.Group = "" // whichever group sends the request
		if r.err != nil && !followsEffect(r.err) {
			r.spares = beginsSequence
		}
		rules = append(rules, r)
	}
	schedule, err := nemesis.NewSchedule(nemesis.NewSite(nemesis.NewProcesses(c.nodes), nemesis.Options{Session: chaosNodeFaults}),
		chaosNodeKinds, nemesis.ScheduleOptions{
			Seed: seed, Faults: chaosNodeFaults, Quiet: chaosNodeQuiet, Began: time.Now(),
			Started: func(f history.Fault) { c.event("%s", f.What) },
			Ended:   func(f history.Fault) { c.event("healed: %s %s", f.Name, f.Failed) },
		})
	if err != nil {
		return err
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { c.requestChaos(ctx, rules, rand.New(rand.NewPCG(seed, 1<<63))) })
	_ = harness.Sleep(ctx, chaosNodeQuiet) // if ctx ends, Run returns at once
	return schedule.Run(ctx)
}

// beginsSequence reports whether a request has a producer's first batch for a partition. No client can recover if only that one is
// rejected: like Kafka, the node may accept the next batch in flight, since it does not know the producer yet.
func beginsSequence(q *request) bool {
	produce, ok := q.body.(*kmsg.ProduceRequest)
	return ok && hasSequence(produce, 0)
}

func (c *Cluster) requestChaos(ctx context.Context, rules []*rule, rng *rand.Rand) {
	defer func() { c.faults.remove(c.faults.find(func(f *fault) bool { return f.id == 0 })...) }()
	for {
		c.faults.remove(c.faults.find(func(f *fault) bool { return f.id == 0 && time.Since(f.added) > 2*f.window })...)
		if _, err := c.faults.add(rules[rng.IntN(len(rules))], true); err != nil {
			c.event("skipping a fault: %v", err)
		}
		if harness.Sleep(ctx, time.Duration(rng.Int64N(int64(2*chaosInterval)))) != nil {
			return
		}
	}
}

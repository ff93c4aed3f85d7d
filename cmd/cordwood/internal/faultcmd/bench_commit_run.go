package faultcmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/recordcmd"
	"cordwood/transport/client"
)

// benchRun is one comparison.
type benchRun struct {
	a        *cli.App
	c        *client.Client
	o        *benchOptions
	replicas []int32
	prefix   string

	rules         []benchRule
	created       []string // topics to delete afterwards
	commitConfigs map[string]client.Commit
	slowed        bool
}

// benchProducer is one rule's producer and what it measured.
type benchProducer struct {
	benchRule
	topic string
	sink  recordcmd.Sink
	value []byte

	mu     sync.Mutex // guards the fields below; produce callbacks run on kgo's goroutine
	acked  *hdrhistogram.Histogram
	failed int64
	first  error
	busy   time.Duration // total time spent producing
}

// warmUp is the number of unmeasured records that open a producer's connections.
const warmUp = 20

// measure creates the topics, runs the rules in interleaved rounds and summarizes the results.
func (r *benchRun) measure(ctx context.Context) (*benchView, error) {
	r.commitConfigs = map[string]client.Commit{}
	for _, name := range r.o.rules {
		rule, _ := benchRules(name, r.o.durability)
		r.rules = append(r.rules, rule)
	}
	if err := r.createTopics(ctx); err != nil {
		return nil, err
	}
	var producers []*benchProducer
	defer func() {
		for _, s := range producers {
			s.sink.Close()
		}
	}()
	for _, rule := range r.rules {
		s, err := r.open(ctx, rule)
		if err != nil {
			return nil, err
		}
		producers = append(producers, s)
		if err := s.runRound(ctx, 0, warmUp); err != nil {
			return nil, err
		}
		s.acked.Reset()
		s.busy = 0
	}
	if r.o.slowBy > 0 {
		r.slowed = true // set first, since the response may be lost; clearing the delay is idempotent
		if err := r.c.DelayNode(ctx, r.o.slowNode, r.o.slowBy); err != nil {
			return nil, slowFailure(err)
		}
	}
	each := r.o.duration / time.Duration(r.o.rounds)
	for round := range r.o.rounds {
		for i := range producers {
			s := producers[(i+round)%len(producers)] // another rule starts each round
			r.a.Note("round %d of %d: %s", round+1, r.o.rounds, s.name)
			if err := s.runRound(ctx, r.o.perSecond, max(1, int64(r.o.perSecond*each.Seconds()))); err != nil {
				return nil, err
			}
		}
	}
	return r.view(ctx, producers)
}

// open creates the producer for a rule.
func (r *benchRun) open(ctx context.Context, rule benchRule) (*benchProducer, error) {
	o := &recordcmd.ProduceOptions{Topic: r.topic(rule.name), Partition: 0, Compression: "none", Delivery: time.Minute, AcksCount: -1}
	if rule.acks == "1" {
		o.AcksCount = 1
	}
	c, err := r.a.Connect(ctx, o.ProducerOptions()...)
	if err != nil {
		return nil, err
	}
	return &benchProducer{benchRule: rule, topic: o.Topic, sink: &recordcmd.KgoSink{Client: c}, value: make([]byte, r.o.bytes),
		acked: cli.NewHistogram()}, nil
}

// runRound writes n records at a rate and waits for their acknowledgements. Latency counts from the time a record was due: a blocked
// producer sends late, and the time of sending would hide the stall from all records but one (coordinated omission).
func (s *benchProducer) runRound(ctx context.Context, perSecond float64, n int64) error {
	began := time.Now()
	pace := cli.NewPacer(perSecond)
	for i := range n {
		if err := pace.Wait(ctx, i); err != nil {
			return err
		}
		due := pace.Due(i)
		r := &kgo.Record{Topic: s.topic, Partition: 0, Value: s.value}
		s.sink.Send(ctx, r, func(_ *kgo.Record, err error) { s.done(time.Since(due), err) })
	}
	if err := s.sink.Finish(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy += time.Since(began)
	if s.first != nil && s.acked.TotalCount() == 0 {
		return fmt.Errorf("%s: %w", s.topic, s.first)
	}
	return nil
}

func (s *benchProducer) done(took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		if s.failed++; s.first == nil {
			s.first = err
		}
		return
	}
	_ = s.acked.RecordValue(min(max(took.Microseconds(), 1), s.acked.HighestTrackableValue()))
}

// slowFailure adds a hint when a node rejects the fetch delay.
func slowFailure(err error) error {
	var refused *client.RefusedError
	if errors.As(err, &refused) && cli.CodeOf(err) != cli.ExitUnauthorised {
		return &cli.Failure{Code: cli.ExitRefused, Err: fmt.Errorf("--slow-node: %w", err),
			Hint: "restart the node with CORDWOOD_DEV_MODE=true, or the compose cluster with make up DEV=1; " +
				"dev_mode also permits console changes without authentication"}
	}
	return err
}

// completedBy returns how many batches each replica completed; empty if no node reports it.
func (r *benchRun) completedBy(ctx context.Context, s *benchProducer) map[int32]int64 {
	ctx, cancel := context.WithTimeout(ctx, r.a.Timeout)
	defer cancel()
	l, err := r.c.Latency(ctx, s.topic)
	if err != nil {
		r.a.Note("it is unknown which replicas completed the commits of %s: %s", s.topic, cli.Describe(err))
		return map[int32]int64{}
	}
	return s.acknowledgedBy(l.CompletedBy, r.replicas[0])
}

// acknowledgedBy turns the replicas that completed the commits into those that the producer waited for. With acks=1 that is the leader
// alone: the commit follows the acknowledgement.
func (r benchRule) acknowledgedBy(committedBy map[int32]int64, leader int32) map[int32]int64 {
	if r.acks != "1" {
		return committedBy
	}
	byLeader := map[int32]int64{}
	for _, batches := range committedBy {
		byLeader[leader] += batches
	}
	return byLeader
}

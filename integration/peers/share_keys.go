package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	keyWorkers = 100
	keyWork    = 10 * time.Millisecond // for each record
	keyRampUp  = 2 * time.Second
)

// keyedLoad is a backlog in one partition, and the options of the workers that drain it.
type keyedLoad struct {
	keys       int
	batchBytes int32
	options    []kgo.Opt
}

// limitedFetches makes a worker take ten records at most, and only when it polls.
var limitedFetches = []kgo.Opt{kgo.ShareMaxRecords(10), kgo.ShareMaxRecordsStrict(), kgo.MaxConcurrentFetches(0)}

// keyRows measure share.delivery.order=key, which Kafka lacks.
func (b *shareBench) keyRows() []targetRow {
	many := keyedLoad{keys: 10_000, batchBytes: 16 << 10, options: limitedFetches}
	large := keyedLoad{keys: 10_000, batchBytes: 1_000_000, options: limitedFetches}
	few := keyedLoad{keys: 16, batchBytes: 16 << 10}
	const manyTitle = "in order of 10,000 keys, 100 workers that take 10 ms"
	return []targetRow{
		{name: "keys", title: manyTitle, unit: "records/s", baseline: "unordered", toBaseline: 0.7,
			measure: b.compareKeyed(many, (*keyedRun).unordered, (*keyedWork).rate)},
		{name: "keys-group", title: manyTitle, unit: "records/s", baseline: "consumer group", toBaseline: 20,
			measure: b.compareKeyed(many, (*keyedRun).consumerGroup, (*keyedWork).rate)},
		{name: "few-keys", title: "in order of 16 keys, 100 default clients that take 10 ms", unit: "records/s", baseline: "consumer group",
			toBaseline: 1, measure: b.compareKeyed(few, (*keyedRun).consumerGroup, (*keyedWork).rate)},
		{name: "key-bytes", title: "bytes sent for each byte delivered, in key order, with 1 MB batches", unit: "bytes", atMost: true,
			baseline: "unordered", toBaseline: 1, measure: b.compareKeyed(large, (*keyedRun).unordered, (*keyedWork).overhead)},
	}
}

// compareKeyed returns the function that measures a figure in key order, and then that of a baseline on the same backlog.
func (b *shareBench) compareKeyed(
	l keyedLoad, baseline func(*keyedRun, context.Context) (*keyedWork, error), figure func(*keyedWork) float64,
) func(context.Context, targetTrial) (figures, error) {
	return func(ctx context.Context, t targetTrial) (figures, error) {
		topic, err := b.createTopic(ctx, t.cluster, 1, 3)
		if err != nil {
			return figures{}, err
		}
		run := &keyedRun{keyedLoad: l, from: destination{t.system.Seeds(), topic}, duration: b.fixedRate.duration}
		if err := errors.Join(run.fill(ctx), eachSegment(t.cluster, topic, flushFile)); err != nil {
			return figures{}, err
		}
		var ordered *keyedWork
		var used string
		err = b.profile(ctx, t, run.duration, func() (err error) {
			used, err = usageDuring(t.cluster, func() (err error) {
				ordered, err = run.ordered(ctx)
				return err
			})
			return err
		})
		if err != nil {
			return figures{}, err
		}
		other, err := baseline(run, ctx)
		if err != nil {
			return figures{}, err
		}
		note := fmt.Sprintf("%.0f and %.0f records/s; %.2f and %.2f bytes sent for each delivered; %s",
			ordered.rate(), other.rate(), ordered.overhead(), other.overhead(), used)
		return figures{value: figure(ordered), baseline: figure(other), note: note}, nil
	}
}

// keyedRun is a load on its topic.
type keyedRun struct {
	keyedLoad
	from     destination
	duration time.Duration
}

// fill writes more records than the workers can finish.
func (r *keyedRun) fill(ctx context.Context) error {
	records := keyWorkers * int((r.duration+2*keyRampUp)/keyWork)
	opts := []kgo.Opt{
		kgo.ProducerBatchMaxBytes(r.batchBytes), kgo.ProducerLinger(time.Second), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	_, err := withProducers(ctx, r.from, 1, opts, func(ctx context.Context, p *producers) error {
		random := rand.New(rand.NewPCG(1, 0))
		for range records {
			p.clients[0].Produce(ctx, &kgo.Record{Key: []byte(strconv.Itoa(random.IntN(r.keys))), Value: recordValue}, p.done)
		}
		return ctx.Err()
	})
	return err
}

func (r *keyedRun) ordered(ctx context.Context) (*keyedWork, error) {
	return r.shareGroup(ctx, "key", &keyedWork{lastByKey: map[string]int64{}})
}

func (r *keyedRun) unordered(ctx context.Context) (*keyedWork, error) {
	return r.shareGroup(ctx, "none", &keyedWork{})
}

func (r *keyedRun) shareGroup(ctx context.Context, order string, w *keyedWork) (*keyedWork, error) {
	g, err := joinShareGroupWith(ctx, r.from, r.from.topic+"-"+order, keyWorkers, append([]kgo.Opt{kgo.WithHooks(w)}, r.options...),
		client.Setting{Name: "share.delivery.order", Value: order})
	if err != nil {
		return nil, err
	}
	defer g.close()
	var workers []*kgo.Client
	for _, m := range g.members {
		workers = append(workers, m.client)
	}
	return w, w.measure(ctx, workers, r.duration)
}

// consumerGroup has one member, because further ones would get no partition.
func (r *keyedRun) consumerGroup(ctx context.Context) (*keyedWork, error) {
	w := &keyedWork{}
	member, err := kgo.NewClient(kgo.SeedBrokers(r.from.seeds...), kgo.ConsumerGroup(r.from.topic), kgo.ConsumeTopics(r.from.topic))
	if err != nil {
		return nil, err
	}
	defer member.Close()
	return w, w.measure(ctx, []*kgo.Client{member}, r.duration)
}

// keyedWork counts what the workers of one group do. Safe for concurrent use.
type keyedWork struct {
	records, received atomic.Int64 // since the end of the ramp-up; received counts the bytes of all responses
	took              time.Duration

	mu        sync.Mutex
	lastByKey map[string]int64 // the last offset that was begun; nil if the order is not checked
}

func (w *keyedWork) rate() float64 { return float64(w.records.Load()) / w.took.Seconds() }

func (w *keyedWork) overhead() float64 {
	return float64(w.received.Load()) / float64(w.records.Load()*load.RecordBytes)
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (w *keyedWork) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	w.received.Add(int64(bytes))
}

// measure lets the workers poll and work. As by default, each poll acknowledges the records of the one before.
func (w *keyedWork) measure(ctx context.Context, workers []*kgo.Client, d time.Duration) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running sync.WaitGroup
	for _, worker := range workers {
		running.Go(func() {
			for ctx.Err() == nil {
				if err := w.poll(ctx, worker); err != nil {
					stop(err)
				}
			}
		})
	}
	for w.records.Load() == 0 && client.Pause(ctx, keyWork) { // until the group has begun
	}
	client.Pause(ctx, keyRampUp)
	w.records.Store(0)
	w.received.Store(0)
	began := time.Now()
	client.Pause(ctx, d)
	stop(errDrained)
	w.took = time.Since(began)
	running.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errDrained) {
		return err
	}
	return nil
}

func (w *keyedWork) poll(ctx context.Context, worker *kgo.Client) error {
	limited, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	fetches := worker.PollFetches(limited)
	if err := fetches.Err(); err != nil {
		return fmt.Errorf("poll: %w", err)
	}
	for r := range fetches.RecordsAll() {
		if err := errors.Join(w.checkOrder(r), harness.Sleep(ctx, keyWork)); err != nil {
			return err
		}
		w.records.Add(1)
	}
	return nil
}

func (w *keyedWork) checkOrder(r *kgo.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lastByKey == nil {
		return nil
	}
	if last, seen := w.lastByKey[string(r.Key)]; seen && last >= r.Offset {
		return fmt.Errorf("key %s: offset %d was delivered after offset %d", r.Key, r.Offset, last)
	}
	w.lastByKey[string(r.Key)] = r.Offset
	return nil
}

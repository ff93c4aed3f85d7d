package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/delay"
	"cordwood/integration/internal/send"
	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
	"cordwood/transport/client"
)

const (
	commitRate = 200 // records/s of latencyRow
	// rampUp is not measured before a saturating load: producers fill their pipelines, and followers adapt to the round-trip time.
	rampUp = time.Second
	// catchUpTimeout allows for 256 KiB per round trip at 70 ms.
	catchUpTimeout = 10 * time.Minute
)

var recordValue = jsonLines(load.RecordBytes)

// destination is a topic that nobody else writes to. It has one partition, unless a function takes their number.
type destination struct {
	seeds []string
	topic string
}

// producers are idempotent clients with acks=all, each with a connection of its own.
type producers struct {
	clients []*kgo.Client
	acked   atomic.Int64 // records
	fail    context.CancelCauseFunc
}

// withProducers connects n producers and calls produce, whose context ends when a record fails. It returns the size of the values that it
// wrote, once all are acknowledged and the partition has grown by exactly these records.
func withProducers(ctx context.Context, to destination, n int, opts []kgo.Opt,
	produce func(context.Context, *producers) error) (int64, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p := &producers{fail: fail}
	opts = append(slices.Clip(opts), kgo.SeedBrokers(to.seeds...), kgo.DefaultProduceTopic(to.topic), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range n {
		c, err := kgo.NewClient(opts...)
		if err != nil {
			return 0, err
		}
		defer c.Close()
		p.clients = append(p.clients, c)
	}
	// The first record of a producer also gets its id and opens its connection.
	err := parallel(n, func(i int) error { return p.clients[i].ProduceSync(ctx, &kgo.Record{Value: recordValue}).FirstErr() })
	if err != nil {
		return 0, fmt.Errorf("write the first records: %w", err)
	}
	before, err := countRecords(ctx, p.clients[0], to.topic)
	if err != nil {
		return 0, err
	}
	err = produce(ctx, p)
	if err == nil {
		err = parallel(n, func(i int) error { return p.clients[i].Flush(ctx) })
	}
	if err := cmp.Or(context.Cause(ctx), err); err != nil {
		return 0, err
	}
	after, err := countRecords(ctx, p.clients[0], to.topic)
	if err != nil {
		return 0, err
	}
	if after-before != p.acked.Load() {
		return 0, fmt.Errorf("%s grew by %d records, but %d were acknowledged", to.topic, after-before, p.acked.Load())
	}
	return p.acked.Load() * load.RecordBytes, nil
}

// done is the callback of every record.
func (p *producers) done(_ *kgo.Record, err error) {
	if err != nil {
		p.fail(fmt.Errorf("produce: %w", err))
		return
	}
	p.acked.Add(1)
}

// commitLatency lets n producers send in turn, at rate records/s together and without waiting for acknowledgements. A latency runs from
// the time that a record was due until its acknowledgement.
func commitLatency(ctx context.Context, to destination, n, rate int, d time.Duration) (distanceResult, error) {
	ctx, cancel := context.WithTimeout(ctx, d+drainTimeout)
	defer cancel()
	timer, err := delay.NewTimer()
	if err != nil {
		return distanceResult{}, err
	}
	defer timer.Close()
	offsets := jitteredSchedule(rate, d)
	latencies := make([]time.Duration, len(offsets))
	bytes, err := withProducers(ctx, to, n, []kgo.Opt{kgo.ProducerLinger(0)}, func(ctx context.Context, p *producers) error {
		start := time.Now()
		dueAt := func(i int) time.Time { return start.Add(offsets[i]) }
		return send.Schedule{Count: len(offsets), Due: dueAt, SleepUntil: timer.SleepUntil}.Run(ctx, func(i int, due time.Time) bool {
			p.clients[i%n].Produce(ctx, &kgo.Record{Value: recordValue}, func(r *kgo.Record, err error) {
				latencies[i] = time.Since(due)
				p.done(r, err)
			})
			return true
		})
	})
	if err != nil {
		return distanceResult{}, err
	}
	slices.Sort(latencies)
	return distanceResult{p50: load.Quantile(latencies, 0.5), p99: load.Quantile(latencies, 0.99), bytes: bytes}, nil
}

// jitteredSchedule returns when each record is due: at a random time within its own interval, the same in every run. With equal gaps
// the records would stay in phase with a round trip that is a multiple of the gap.
func jitteredSchedule(rate int, d time.Duration) []time.Duration {
	random := rand.New(rand.NewPCG(1, 1))
	interval := time.Second / time.Duration(rate)
	offsets := make([]time.Duration, max(1, d/interval))
	for i := range offsets {
		offsets[i] = time.Duration(i)*interval + time.Duration(random.Int64N(int64(interval)))
	}
	return offsets
}

// bulkLoad is producers that send as fast as they can.
type bulkLoad struct{ producers, batchBytes int }

var smallBatches, largeBatches = bulkLoad{producers: 50, batchBytes: 16 << 10}, bulkLoad{producers: 1, batchBytes: 1e6}

// options let a producer buffer its five requests in flight and three more batches, so that every batch is full when it is sent.
func (l bulkLoad) options() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(int32(l.batchBytes)), kgo.MaxBufferedRecords(8 * l.batchBytes / load.RecordBytes)}
}

// flood sends from all producers. Before each record it calls more, concurrently.
func (p *producers) flood(ctx context.Context, more func() bool) error {
	return parallel(len(p.clients), func(i int) error {
		for ctx.Err() == nil && more() {
			p.clients[i].Produce(ctx, &kgo.Record{Value: recordValue}, p.done)
		}
		return ctx.Err()
	})
}

// saturate measures the rate of acknowledgements for d, after an unmeasured time of the same load.
func (l bulkLoad) saturate(ctx context.Context, to destination, unmeasured, d time.Duration) (distanceResult, error) {
	ctx, cancel := context.WithTimeout(ctx, unmeasured+d+drainTimeout)
	defer cancel()
	var window load.Result
	bytes, err := withProducers(ctx, to, l.producers, l.options(), func(ctx context.Context, p *producers) error {
		var stopped atomic.Bool
		flooded := make(chan error, 1)
		go func() { flooded <- p.flood(ctx, func() bool { return !stopped.Load() }) }()
		err := harness.Sleep(ctx, unmeasured)
		began, before := time.Now(), p.acked.Load()
		err = errors.Join(err, harness.Sleep(ctx, d))
		window = load.Result{Bytes: (p.acked.Load() - before) * load.RecordBytes, Took: time.Since(began)}
		stopped.Store(true)
		return errors.Join(err, <-flooded)
	})
	return distanceResult{mbs: window.MBs(), bytes: bytes}, err
}

// write sends as many records as fit into bytes, and returns their size.
func (l bulkLoad) write(ctx context.Context, to destination, bytes int64) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var sent atomic.Int64
	return withProducers(ctx, to, l.producers, l.options(), func(ctx context.Context, p *producers) error {
		return p.flood(ctx, func() bool { return sent.Add(load.RecordBytes) <= bytes })
	})
}

// catchUp returns the rate of addReplica for a partition that holds bytes.
func catchUp(ctx context.Context, to destination, bytes int64) (distanceResult, error) {
	took, err := addReplica(ctx, to)
	if err != nil {
		return distanceResult{}, err
	}
	return distanceResult{mbs: load.Result{Bytes: bytes, Took: took}.MBs(), bytes: bytes}, nil
}

// addReplica adds a third replica to a partition, without a throttle. It measures from the request until a node reports the replica in
// the ISR.
func addReplica(ctx context.Context, to destination) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(to.seeds...))
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	observer, err := client.Open(to.seeds[0]) // unlike admin, it does not cache metadata
	if err != nil {
		return 0, err
	}
	defer observer.Close()
	partitions, err := observer.Partitions(ctx, to.topic)
	if err != nil {
		return 0, err
	}
	replicas := partitions[0].Replicas
	for node := int32(1); node <= 3; node++ {
		if !slices.Contains(replicas, node) {
			replicas = append(replicas, node)
		}
	}
	began := time.Now()
	assigned, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{to.topic: {0: replicas}})
	if err := errors.Join(err, assigned.Error()); err != nil {
		return 0, fmt.Errorf("add a replica to %s: %w", to.topic, err)
	}
	err = wait.Until(ctx, 10*time.Millisecond, func() error {
		partitions, err := observer.Partitions(ctx, to.topic)
		if err == nil && len(partitions[0].ISR) < len(replicas) {
			return fmt.Errorf("the ISR of %s is %v", to.topic, partitions[0].ISR)
		}
		return err
	})
	return time.Since(began), err
}

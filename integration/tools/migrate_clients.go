package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/transport/client"
)

const (
	batchRecords = 5   // that a producer sends to each partition in a step
	pollRecords  = 300 // most that a consumer takes in a step
	abortEvery   = 3   // transactions
	stepPause    = 500 * time.Millisecond
)

var transactionalIDs = []string{"first", "second"}

var codecs = []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

// patient returns the options of a client that outlasts a node's death, so that every request has a known outcome.
func patient(seeds []string, more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(seeds...), kgo.RetryTimeout(workLimit), kgo.RequestRetries(1000), kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(500*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond))
}

// worker is a client that repeats a step, in which it handles up to so many records.
type worker struct {
	client *kgo.Client
	step   func(ctx context.Context, records int) error
	steps  atomic.Int64
}

// workers are clients that are stopped together, between two steps.
type workers struct {
	fail    context.CancelCauseFunc
	all     []*worker
	paused  atomic.Bool
	running sync.WaitGroup
}

func newWorkers(fail context.CancelCauseFunc) *workers { return &workers{fail: fail} }

func (ws *workers) start(ctx context.Context, w *worker, records int) {
	ws.all = append(ws.all, w)
	ws.running.Go(func() {
		for !ws.paused.Load() && client.Pause(ctx, stepPause) {
			if err := w.step(ctx, records); err != nil {
				ws.fail(err)
			}
			w.steps.Add(1)
		}
	})
}

// work waits until each worker has done so many more steps.
func (ws *workers) work(ctx context.Context, steps int64) error {
	for _, w := range ws.all {
		for goal := w.steps.Load() + steps; w.steps.Load() < goal; {
			if !client.Pause(ctx, stepPause) {
				return ctx.Err()
			}
		}
	}
	return nil
}

func (ws *workers) pause() {
	ws.paused.Store(true)
	ws.running.Wait()
}

// step lets each paused worker do one step.
func (ws *workers) step(ctx context.Context, records int) error {
	for _, w := range ws.all {
		if err := w.step(ctx, records); err != nil {
			return err
		}
	}
	return nil
}

// close lets the workers finish their steps, and closes their clients.
func (ws *workers) close() {
	ws.pause()
	for _, w := range ws.all {
		w.client.Close()
	}
	ws.all = nil
}

// startProducers starts one producer for each topic and codec, and two whose transactions interleave.
func (h *history) startProducers(ctx context.Context, ws *workers, seeds []string, login []kgo.Opt) (err error) {
	start := func(topic string, opts ...kgo.Opt) {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c, failed := kgo.NewClient(append(patient(seeds, opts...), login...)...)
		if err = errors.Join(err, failed); failed == nil {
			p := &producer{history: h, client: c, topic: topic}
			ws.start(ctx, &worker{client: c, step: p.step}, batchRecords)
		}
	}
	for _, topic := range []string{plainTopic, compactedTopic, linesTopic} {
		start(topic, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	for _, codec := range codecs {
		start(compressedTopic, kgo.ProducerBatchCompression(codec))
	}
	for _, id := range transactionalIDs {
		start(transactionalTopic, kgo.TransactionalID(id), kgo.TransactionTimeout(2*workLimit))
	}
	return err
}

type producer struct {
	*history
	client       *kgo.Client
	topic        string
	transactions int
}

// step writes a batch to every partition, and adds them to the history once their outcome is known.
func (p *producer) step(ctx context.Context, records int) error {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()
	var batches []*kgo.Record
	for i := range records * wordPartitions {
		batches = append(batches, newRecord(p.topic, int32(i/records), p.serial.Add(1)))
	}
	aborted, err := p.send(ctx, batches)
	if err != nil {
		return fmt.Errorf("producer of %s: %w", p.topic, err)
	}
	p.acknowledge(batches, aborted)
	return nil
}

func (p *producer) send(ctx context.Context, records []*kgo.Record) (aborted bool, err error) {
	if p.topic != transactionalTopic {
		return false, p.client.ProduceSync(ctx, records...).FirstErr()
	}
	if err := p.client.BeginTransaction(); err != nil {
		return false, err
	}
	if err := p.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return false, err
	}
	p.transactions++
	aborted = p.transactions%abortEvery == 0
	return aborted, p.client.EndTransaction(ctx, kgo.TransactionEndTry(!aborted))
}

// newRecord returns a record that its serial number distinguishes from all others.
func newRecord(topic string, partition int32, serial int64) *kgo.Record {
	id := fmt.Append(nil, serial)
	r := &kgo.Record{Topic: topic, Partition: partition, Key: id, Value: []byte(strings.Repeat(string(id)+" ", 20)),
		Headers: []kgo.RecordHeader{{Key: "serial", Value: id}}}
	random := rand.New(rand.NewPCG(uint64(serial), 0))
	switch {
	case topic == linesTopic:
		r.Value = fmt.Appendf(nil, "w%d w%d", random.IntN(wordKinds), random.IntN(wordKinds))
	case topic == compactedTopic && random.IntN(20) > 0: // the other keys are unique, and survive between the gaps
		r.Key = fmt.Append(nil, "k", random.IntN(30))
		if random.IntN(10) == 0 {
			r.Value = nil
		}
	}
	return r
}

// startConsumers starts the only member of each group. It commits after every poll, so it must get each record exactly once.
func (h *history) startConsumers(ctx context.Context, ws *workers, seeds []string, login []kgo.Opt) error {
	for _, topic := range consumedTopics {
		opts := patient(seeds, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.BlockRebalanceOnPoll(), kgo.SessionTimeout(workLimit), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		c, err := kgo.NewClient(append(opts, login...)...)
		if err != nil {
			return err
		}
		ws.start(ctx, &worker{client: c, step: func(ctx context.Context, records int) error {
			if err := h.consume(ctx, c, records); err != nil {
				return fmt.Errorf("consumer of %s: %w", topic, err)
			}
			return nil
		}}, pollRecords)
	}
	return nil
}

func (h *history) consume(ctx context.Context, c *kgo.Client, records int) error {
	poll, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	fetches := c.PollRecords(poll, records)
	defer c.AllowRebalance()
	for _, f := range fetches.Errors() {
		// A member that has lost its coordinator joins again, and continues at its last commit.
		if !errors.Is(f.Err, context.DeadlineExceeded) && !errors.As(f.Err, new(*kgo.ErrGroupSession)) {
			return f.Err
		}
	}
	polled := fetches.Records()
	h.deliver(polled)
	ctx, cancel = context.WithTimeout(ctx, workLimit)
	defer cancel()
	for len(polled) > 0 {
		if err := c.CommitRecords(ctx, polled...); err == nil || !client.Pause(ctx, stepPause) {
			return err
		}
	}
	return nil
}

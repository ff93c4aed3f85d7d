package recordcmd

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

const (
	produceTimeout  = 5 * time.Second // the Produce request's timeout; the request is then retried
	bufferedRecords = 10_000
	bufferedBytes   = 64 << 20
	interruptGrace  = 5 * time.Second // how long an interrupted run waits for in-flight records

	minBatchBytes     = 512       // that the library accepts
	defaultBatchBytes = 1_000_012 // that of the library
	largeValueBytes   = 900_000   // may not fit into that, with key and headers
)

// openSink connects, checks that the topic exists and returns the sink for --acks.
func openSink(ctx context.Context, a *cli.App, o *ProduceOptions) (Sink, error) {
	o.refusals = newRefusals(a, o)
	c, err := a.ConnectProducer(ctx, o.refusals.observe, o.ProducerOptions()...)
	if err != nil {
		return nil, err
	}
	lookupCtx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	leaders, err := c.Leaders(lookupCtx, o.Topic)
	var missing *client.NoTopicError
	if o.create && errors.As(err, &missing) {
		leaders, err = createMissingTopic(lookupCtx, a, c, o.Topic)
	}
	if err == nil && o.Partition >= 0 {
		err = leaders.Check(o.Topic, o.Partition)
	}
	if err == nil && o.conditional {
		err = o.prepareCondition(lookupCtx, c, leaders)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	o.leaders, o.refusals.client = leaders, c
	if o.AcksCount >= 2 {
		return newCountSink(c, o, leaders), nil
	}
	if o.input == InputJSON || o.size > largeValueBytes {
		o.lookUpBatchLimit(lookupCtx, c)
	}
	large := cli.LargeProducer{App: a, Options: o.ProducerOptions(), OnProduced: o.refusals.observe}
	return &anySizeSink{KgoSink: KgoSink{Client: c}, batchBytes: int(o.batchLimit()), large: large}, nil
}

// lookUpBatchLimit lets batches be as large as the topic accepts. Other runs do not ask: a producer's ACLs rarely allow it, and each
// denial is audited. If it fails, the default stays.
func (o *ProduceOptions) lookUpBatchLimit(ctx context.Context, c *client.Client) {
	topics, err := kadm.NewClient(c.Client).DescribeTopicConfigs(ctx, o.Topic)
	if err != nil || len(topics) != 1 {
		return
	}
	for _, config := range topics[0].Configs {
		if config.Key != metadata.SettingMaxMessageBytes {
			continue
		}
		if limit, err := strconv.ParseInt(config.MaybeValue(), 10, 32); err == nil {
			o.batchBytes.Store(int32(min(max(limit, minBatchBytes), bufferedBytes)))
		}
	}
}

func (o *ProduceOptions) batchLimit() int32 { return cmp.Or(o.batchBytes.Load(), defaultBatchBytes) }

// createMissingTopic creates a topic with the cluster's defaults, unless another client is faster, and waits until a node knows it.
func createMissingTopic(ctx context.Context, a *cli.App, c *client.Client, topic string) (*client.Leaders, error) {
	results, err := c.CreateTopics(ctx, []client.NewTopic{{Name: topic, Partitions: -1, Replication: -1}}, client.ChangeOptions{})
	if err != nil {
		return nil, err
	}
	for _, t := range results {
		switch {
		case t.Err == nil:
			a.Note("created %s with %s of %s", t.Name, cli.Count(int(t.Partitions), "partition"), cli.Count(int(t.Replication), "replica"))
		case !errors.Is(t.Err, kerr.TopicAlreadyExists):
			return nil, t.Err
		}
	}
	a.HintMemory(results)
	for {
		leaders, err := c.Leaders(ctx, topic)
		var missing *client.NoTopicError
		if !errors.As(err, &missing) || !client.Pause(ctx, cli.RetryInterval) {
			return leaders, err
		}
	}
}

// ProducerOptions translates the flags into options of the Kafka client.
func (o *ProduceOptions) ProducerOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ProduceRequestTimeout(produceTimeout),
		kgo.RetryTimeout(o.Delivery),
		kgo.MaxBufferedRecords(bufferedRecords),
		kgo.MaxBufferedBytes(bufferedBytes),
		kgo.ProducerBatchCompression(codecs[o.Compression]),
		kgo.ProducerBatchMaxBytesFn(func(string) int32 { return o.batchLimit() }),
		kgo.ProducerLinger(0),
		kgo.UnknownTopicRetries(-1),
	}
	// tally.watch enforces the timeout for replayed records.
	if o.input != InputJSON {
		opts = append(opts, kgo.RecordDeliveryTimeout(o.Delivery))
	}
	switch {
	case o.Partition >= 0 || o.conditional || o.input == InputJSON:
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	case o.perSecond > 0:
		opts = append(opts, kgo.RecordPartitioner(spread()))
	}
	switch o.AcksCount {
	case 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	case 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	default:
		// Without the second option the library waits forever for an in-flight record if its leader is down.
		opts = append(opts, kgo.RequiredAcks(kgo.AllISRAcks()), kgo.AllowIdempotentProduceCancellation())
	}
	return opts
}

// spread chooses a partition for every record without a key. The library's default stays with one partition for many records,
// so at a low rate the others would see none.
func spread() kgo.Partitioner { return kgo.UniformBytesPartitioner(1, false, true, nil) }

// KgoSink sends through the library's producer: idempotent with acks=all.
type KgoSink struct{ Client *client.Client }

// Send produces a record and calls done with the outcome.
func (s *KgoSink) Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	s.Client.Produce(ctx, r, done)
}

// Finish flushes all records. After an interrupt it waits only for the grace period.
func (s *KgoSink) Finish(ctx context.Context) error {
	if err := s.Client.Flush(ctx); err == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), gracePeriod(ctx))
	defer cancel()
	return s.Client.Flush(bounded)
}

// gracePeriod is how long an aborted run waits for in-flight records: not at all after a delivery timeout.
func gracePeriod(ctx context.Context) time.Duration {
	var timedOut *cli.DeliveryTimeoutError
	if errors.As(context.Cause(ctx), &timedOut) {
		return 0
	}
	return interruptGrace
}

// Close fails pending records and waits for their callbacks.
func (s *KgoSink) Close() { s.Client.Close() }

// anySizeSink also sends the records that exceed the batch size. The topic may still accept them.
type anySizeSink struct {
	KgoSink
	batchBytes int
	large      cli.LargeProducer
}

// Send keeps the order: a large record waits for all earlier ones, and later ones wait for it.
func (s *anySizeSink) Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	if batchBytesOf(r) <= s.batchBytes {
		s.KgoSink.Send(ctx, r, done)
		return
	}
	if err := s.Client.Flush(ctx); err != nil {
		s.KgoSink.Send(ctx, r, done) // fails it on the goroutine that reports the others
		return
	}
	done(r, s.large.Produce(ctx, r))
}

func (s *anySizeSink) Close() {
	s.large.Close()
	s.KgoSink.Close()
}

// batchBytesOf returns an upper bound for an uncompressed batch of one record.
func batchBytesOf(r *kgo.Record) int {
	const batchFraming, headerFraming = 128, 10
	size := batchFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerFraming + len(h.Key) + len(h.Value)
	}
	return size
}

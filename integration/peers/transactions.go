package main

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/load"
)

const (
	commitInterval = 100 * time.Millisecond
	txnBuffered    = 10000 // records; few enough to flush within commitInterval
	// txnPause lets the markers of a transaction be written before the next one begins. Without it, Kafka's latency includes its backoff
	// after CONCURRENT_TRANSACTIONS.
	txnPause = 25 * time.Millisecond
)

// retrying returns client options with a short backoff. By default franz-go may wait 5 s for metadata after a retriable Produce error.
func (c *contender) retrying(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(c.system.Seeds()...), kgo.MetadataMinAge(retryInterval), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryInterval }))
}

// parallel runs f(0) to f(n-1) concurrently.
func parallel(n int, f func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// txnLatencies measures Kafka with and without fsync of its transaction log, on the same warm JVMs. Cordwood always fsyncs it.
func (c *contender) txnLatencies(ctx context.Context, opt options) error {
	isKafka := c.subject.isKafka()
	topic, err := c.topic(ctx)
	if err != nil {
		return err
	}
	warmup := time.Second
	if isKafka {
		warmup = opt.txnWarmup
	}
	// Many producers, so that every node has been a coordinator often enough for the JIT compiler.
	if err := parallel(16, func(int) error { _, err := c.txnLatency(ctx, topic, warmup, 0); return err }); err != nil {
		return err
	}
	for _, config := range []struct {
		flush              kadm.IncrementalOp
		backToBack, paused int
	}{{kadm.SetConfig, mTxnFlush, mTxnFlushPaused}, {kadm.DeleteConfig, mTxnDefault, mTxnDefaultPaused}} {
		if isKafka {
			if err := c.alterFlush(ctx, config.flush); err != nil {
				return err
			}
		}
		for what, pause := range map[int]time.Duration{config.backToBack: 0, config.paused: txnPause} {
			p50, err := c.txnLatency(ctx, topic, opt.txnSample, pause)
			if err != nil {
				return err
			}
			c.note(what, p50.Seconds()*1e3)
		}
	}
	return nil
}

// alterFlush sets or deletes flush.messages=1 on the only internal topic that these transactions write to.
func (c *contender) alterFlush(ctx context.Context, op kadm.IncrementalOp) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.system.Seeds()...))
	if err != nil {
		return err
	}
	defer admin.Close()
	change := []kadm.AlterConfig{{Op: op, Name: "flush.messages", Value: kadm.StringPtr("1")}}
	altered, err := admin.AlterTopicConfigs(ctx, change, "__transaction_state")
	if err != nil {
		return err
	}
	return altered[0].Err
}

// txnLatency returns the p50, from begin to acknowledged commit, of transactions with one record on each of three partitions.
func (c *contender) txnLatency(ctx context.Context, topic string, during, pause time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, during+timeout)
	defer cancel()
	client, err := kgo.NewClient(c.retrying(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(rand.Text()),
		kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if _, _, err := client.ProducerID(ctx); err != nil {
		return 0, err
	}
	value := make([]byte, load.RecordBytes)
	var took []time.Duration
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(pause) {
		records := []*kgo.Record{{Partition: 0, Value: value}, {Partition: 1, Value: value}, {Partition: 2, Value: value}}
		began := time.Now()
		if err := client.BeginTransaction(); err != nil {
			return 0, err
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return 0, err
		}
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return load.Quantile(took, 0.5), nil
}

// txnThroughput runs the same load with and without transactions. The order alternates. Round 0 is a warm-up.
func (c *contender) txnThroughput(ctx context.Context, opt options, round int) error {
	intervals := []time.Duration{0, commitInterval}
	if round%2 == 1 {
		slices.Reverse(intervals)
	}
	for _, interval := range intervals {
		topic, err := c.topic(ctx)
		if err != nil {
			return err
		}
		target := load.Target{Seeds: c.system.Seeds(), Topic: topic, Acks: -1, CommitInterval: interval, Buffered: txnBuffered,
			Login: c.retrying()}
		mbs, cpuPerGB, err := c.produce(ctx, target, opt.bytes/2)
		if err := errors.Join(err, c.reclaim(ctx, opt)); err != nil {
			return err
		}
		switch {
		case round == 0:
		case interval == 0:
			c.note(mTxnBaseline, mbs)
			c.note(mTxnBaselineCPU, cpuPerGB)
		default:
			c.note(mTxnRate, mbs)
			c.note(mTxnRateCPU, cpuPerGB)
		}
	}
	if rate, ok := c.median(mTxnRate); ok {
		baseline, _ := c.median(mTxnBaseline)
		c.values[mTxnShare] = []float64{rate / baseline}
	}
	return nil
}

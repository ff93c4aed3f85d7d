package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/fakes3"
	"cordwood/integration/load"
)

const (
	coldPasses   = 3
	maxColdTime  = 20 * time.Second // after which no further pass begins
	storeLatency = 50 * time.Millisecond

	tailPartitions = 12
	tailRate       = 5000 // records/s
)

// coldTopic returns a topic whose records only the store has.
func (b *tieringBench) coldTopic(ctx context.Context, c cluster, partitions int, bytes int64) (string, error) {
	topic, err := b.newTopic(ctx, c, partitions, 3, tiered)
	if err != nil {
		return "", err
	}
	defer topic.close()
	if err := topic.fill(ctx, bytes); err != nil {
		return "", err
	}
	return topic.topic, topic.offload(ctx)
}

// coldPass is one read of a cold topic.
type coldPass struct {
	load.Result
	downloaded int64 // bytes that the nodes read from the store; 0 for Kafka
}

func (p coldPass) String() string {
	if p.downloaded == 0 {
		return fmt.Sprintf("%.0f MB/s", p.MBs())
	}
	return fmt.Sprintf("%.0f MB/s with %.2f bytes downloaded per byte", p.MBs(), float64(p.downloaded)/float64(p.Bytes))
}

// readCold reads every record of a topic from coldTopic. It fails if Cordwood served much of it from its cache. Kafka caches only indexes.
func readCold(ctx context.Context, c cluster, topic string, consume topicConsumer) (coldPass, error) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	before, err := downloadedBytes(ctx, c)
	if err != nil {
		return coldPass{}, err
	}
	began := time.Now()
	bytes, err := consume(ctx, c.system.Seeds(), topic)
	if err != nil {
		return coldPass{}, fmt.Errorf("read %s: %w", topic, err)
	}
	pass := coldPass{Result: load.Result{Bytes: bytes, Took: time.Since(began)}}
	after, err := downloadedBytes(ctx, c)
	if err != nil {
		return coldPass{}, err
	}
	pass.downloaded = after - before
	if !c.subject.isKafka() && pass.downloaded < bytes*9/10 {
		return coldPass{}, fmt.Errorf("the read was not cold: the nodes downloaded %d of its %d bytes; raise -mb", pass.downloaded, bytes)
	}
	return pass, nil
}

func downloadedBytes(ctx context.Context, c cluster) (int64, error) {
	const metric = "cordwood_tier_downloaded_bytes_total"
	var total int64
	for _, node := range c.nodes {
		bytes, ok, err := node.Metric(ctx, metric)
		if err != nil {
			return 0, err
		}
		if !ok {
			return 0, fmt.Errorf("node %d has no metric %s", node.ID, metric)
		}
		total += int64(bytes)
	}
	return total, nil
}

// coldRead measures one consumer that reads a topic from the store, as the median of up to coldPasses.
func (b *tieringBench) coldRead(ctx context.Context, t targetTrial, partitions int, bytes int64) (figures, error) {
	topic, err := b.coldTopic(ctx, t.cluster, partitions, bytes)
	if err != nil {
		return figures{}, err
	}
	var rates []float64
	var passes []string
	var used string
	read := func() error {
		for began := time.Now(); len(rates) < coldPasses && time.Since(began) < maxColdTime; {
			pass, err := readCold(ctx, t.cluster, topic, consumeAll)
			if err != nil {
				return err
			}
			rates = append(rates, pass.MBs())
			passes = append(passes, pass.String())
		}
		return nil
	}
	err = b.profile(ctx, t, b.fixedRate.duration, func() (err error) {
		used, err = usageDuring(t.cluster, read)
		return err
	})
	if err != nil {
		return figures{}, err
	}
	return figures{value: median(rates), note: strings.Join(passes, ", ") + "; " + used}, nil
}

// slowStore reads a topic from an S3 server that delays each request, and then without the delay. So the delayed read is the one that
// has to load the indexes.
func (b *tieringBench) slowStore(ctx context.Context, t targetTrial, partitions int) (figures, error) {
	topic, err := b.coldTopic(ctx, t.cluster, partitions, b.bytes)
	if err != nil {
		return figures{}, err
	}
	var slow coldPass
	b.s3.SetFault(fakes3.Fault{Delay: storeLatency})
	err = b.profile(ctx, t, b.fixedRate.duration, func() (err error) {
		slow, err = readCold(ctx, t.cluster, topic, consumeAll)
		return err
	})
	b.s3.SetFault(fakes3.Fault{})
	if err != nil {
		return figures{}, err
	}
	fast, err := readCold(ctx, t.cluster, topic, consumeAll)
	return figures{value: slow.MBs(), baseline: fast.MBs(), note: fmt.Sprintf("%s, then %s", slow, fast)}, err
}

// tail measures the end-to-end latency of a stream through a tiered topic: alone, and then while a consumer reads another topic from the
// store as fast as it can.
func (b *tieringBench) tail(ctx context.Context, t targetTrial) (figures, error) {
	cold, err := b.coldTopic(ctx, t.cluster, 32, b.bytes/2)
	if err != nil {
		return figures{}, err
	}
	topic, err := b.createTopic(ctx, t.cluster, tailPartitions, 3, tiered)
	if err != nil {
		return figures{}, err
	}
	if err := b.warmMemory(ctx); err != nil {
		return figures{}, err
	}
	live, err := openStream(topic, kgo.NoCompression(), kgo.SeedBrokers(t.system.Seeds()...))
	if err != nil {
		return figures{}, err
	}
	defer live.close()
	if _, err := live.run(ctx, tailRate, b.fixedRate.warmup); err != nil {
		return figures{}, err
	}
	d := b.fixedRate.duration
	alone, err := live.run(ctx, tailRate, d)
	if err != nil {
		return figures{}, err
	}
	var disturbed []time.Duration
	var read load.Result
	err = b.profile(ctx, t, d, func() (err error) {
		read, err = readColdDuring(ctx, t.cluster, cold, func() (err error) {
			disturbed, err = live.run(ctx, tailRate, d)
			return err
		})
		return err
	})
	if err != nil {
		return figures{}, err
	}
	note := fmt.Sprintf("p50 %.2f ms, without %.2f ms; cold reads at %.0f MB/s",
		quantileMillis(disturbed, 0.5), quantileMillis(alone, 0.5), read.MBs())
	return figures{value: quantileMillis(disturbed, 0.99), baseline: quantileMillis(alone, 0.99), note: note}, live.verify(ctx)
}

// readColdDuring reads a topic again and again until f has returned, and returns the sum of the passes.
func readColdDuring(ctx context.Context, c cluster, topic string, f func() error) (load.Result, error) {
	var ended atomic.Bool
	var total load.Result
	failed := make(chan error, 1)
	go func() {
		for !ended.Load() {
			pass, err := readCold(ctx, c, topic, consumeInChild)
			if err != nil {
				failed <- err
				return
			}
			total.Bytes += pass.Bytes
			total.Took += pass.Took
		}
		failed <- nil
	}()
	err := f()
	ended.Store(true)
	err = errors.Join(err, <-failed)
	return total, err
}

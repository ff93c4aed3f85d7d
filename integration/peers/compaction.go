package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/internal/wait"
	"cordwood/integration/load"
)

const (
	compactedKeys         = 5_000_000
	compactedValueBytes   = 100
	compactedSegmentBytes = 64 << 20
)

// compaction measures how fast one replica is compacted without a rate limit, which is Kafka's default.
func compaction(ctx context.Context, opt options, p plan) error {
	b := &targetBench{bench: bench{options: opt,
		kafkaProperties: "log.cleaner.backoff.ms=100", cordwoodSettings: "storage: { compaction_interval: 100ms, compaction_rate: 0 }"}}
	row := func(keys int64) targetRow {
		return targetRow{name: "compaction", title: fmt.Sprintf("compaction of %s keys, each written twice", thousands(int(keys))),
			unit: "records/s", toKafka: 2, measure: func(ctx context.Context, t targetTrial) (figures, error) { return b.compact(ctx, t, keys) }}
	}
	small, measured := row(compactedKeys/10), row(compactedKeys)
	if b.short {
		measured = small
	}
	if err := b.choose([]targetRow{measured}); err != nil {
		return err
	}
	err := b.runSuite(ctx, p, suite{jobs: b.jobs(measured), warmJVM: func(c cluster) { b.runJobs(ctx, c, 0, b.jobs(small, small)...) }})
	return errors.Join(err, printTargets(os.Stdout, b.rows, p.subjects(), b.results))
}

func (b *targetBench) compact(ctx context.Context, t targetTrial, keys int64) (figures, error) {
	b.topics++
	topic, seeds := fmt.Sprint(topicPrefix, b.topics), t.system.Seeds()
	never := map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "1", "min.insync.replicas": "1",
		"segment.bytes": fmt.Sprint(compactedSegmentBytes), "file.delete.delay.ms": "500"}
	if err := load.CreateTopic(ctx, seeds, topic, 1, 1, never); err != nil {
		return figures{}, err
	}
	producer, err := newStreamProducer(topic, kgo.NoCompression(), kgo.SeedBrokers(seeds...))
	if err != nil {
		return figures{}, err
	}
	defer producer.Close()
	// Filling the memory afterwards would evict the segments.
	if err := errors.Join(b.warmMemory(ctx), writeKeysTwice(ctx, producer, keys), eachSegment(t.cluster, topic, flushFile)); err != nil {
		return figures{}, err
	}
	var took time.Duration
	err = b.profile(ctx, t, b.fixedRate.duration, func() error {
		always := []kadm.AlterConfig{{Name: "min.cleanable.dirty.ratio", Value: new("0")}}
		altered, err := kadm.NewClient(producer).AlterTopicConfigs(ctx, always, topic)
		if err != nil {
			return err
		}
		if altered[0].Err != nil {
			return altered[0].Err
		}
		began := time.Now()
		err = wait.For(ctx, fullTimeout, 100*time.Millisecond, func() error { return checkRemoved(ctx, seeds, topic, 2*keys-2) })
		took = time.Since(began)
		return err
	})
	return figures{value: float64(2*keys) / took.Seconds(), note: took.Round(time.Millisecond).String()}, err
}

// writeKeysTwice writes each key at two adjacent offsets, and then enough to close their last segment.
func writeKeysTwice(ctx context.Context, producer *kgo.Client, keys int64) error {
	results := kgo.AbortingFirstErrPromise(producer)
	value, padding := make([]byte, compactedValueBytes), make([]byte, 512<<10)
	for offset := range 2 * keys {
		producer.Produce(ctx, &kgo.Record{Key: fmt.Append(nil, "key-", offset/2), Value: value}, results.Promise())
	}
	for range compactedSegmentBytes/len(padding) + 1 {
		producer.Produce(ctx, &kgo.Record{Key: []byte("padding"), Value: padding}, results.Promise())
	}
	return results.Err()
}

// checkRemoved returns an error while a consumer still gets the record at offset.
func checkRemoved(ctx context.Context, seeds []string, topic string, offset int64) error {
	from := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumePartitions(from), kgo.FetchMaxPartitionBytes(1))
	if err != nil {
		return err
	}
	defer consumer.Close()
	fetches := consumer.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) == 1 && records[0].Offset > offset {
		return nil
	}
	return errors.Join(fetches.Err(), fmt.Errorf("offset %d is not compacted", offset))
}

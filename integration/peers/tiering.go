package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"cordwood/integration/internal/fakes3"
	"cordwood/integration/internal/wait"
	"cordwood/integration/systems"
)

// kafkaTiering makes Kafka look for uploads and for expired segments every second, as Cordwood does here. Its metadata topic gets few
// partitions, because idle ones cost its followers time.
const kafkaTiering = `remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
remote.log.storage.manager.class.path=%s
rsm.config.dir=%s
remote.log.metadata.manager.listener.name=PLAINTEXT
rlmm.config.remote.log.metadata.topic.num.partitions=3
remote.log.manager.task.interval.ms=1000
log.retention.check.interval.ms=1000`

type tieringBench struct {
	targetBench
	s3 *fakes3.Endpoint // the store of the running cluster; nil if that is a directory
}

// tiering measures the targets of tiered storage, and prints them. One cluster runs at a time. Kafka keeps its warm JVMs for all its rows.
// Cordwood gets a new cluster and store for each row.
func tiering(ctx context.Context, opt options, p plan) error {
	b := &tieringBench{targetBench: targetBench{bench: bench{options: opt}}}
	if err := b.choose(b.allRows()); err != nil {
		return err
	}
	if p.kafka && len(b.rowsOf(subject{})) > 0 {
		b.fail("Kafka", b.withStore(func(store string) error { return b.runKafka(ctx, store) }))
	}
	for _, row := range b.rows {
		if ctx.Err() == nil {
			b.fail(row.name, b.withStore(func(store string) error { return b.runCordwood(ctx, store, p.cordwood, row) }))
		}
	}
	return b.finish(ctx, p)
}

func (b *tieringBench) allRows() []targetRow {
	return []targetRow{
		b.produceRow(),
		b.coldRow(1, b.bytes),
		b.coldRow(32, b.bytes),
		b.slowStoreRow(1),
		b.slowStoreRow(32),
		{name: "tail", title: "p99 of a tailing consumer during cold reads", unit: "ms", atMost: true,
			baseline: "without", toBaseline: 2, measure: b.tail},
		{name: "move", title: "moving a partition that is 90 % uploaded", unit: "s", atMost: true,
			baseline: "untiered", toBaseline: 0.2, measure: b.move},
		{name: "failover", title: fmt.Sprintf("failover of %s tiered partitions", thousands(b.failoverPartitions)), unit: "s", atMost: true,
			baseline: "untiered", toBaseline: 1.2, measure: b.failover},
	}
}

func (b *tieringBench) produceRow() targetRow {
	return targetRow{name: "produce", title: "produce while uploading", unit: "MB/s", toKafka: 2, baseline: "untiered", toBaseline: 0.8,
		measure: b.produce}
}

func (b *tieringBench) coldRow(partitions int, bytes int64) targetRow {
	return targetRow{name: fmt.Sprint("cold-", partitions), title: "cold read, " + partitionCount(partitions), unit: "MB/s", toKafka: 1.5,
		measure: func(ctx context.Context, t targetTrial) (figures, error) {
			return b.coldRead(ctx, t, partitions, bytes)
		}}
}

func (b *tieringBench) slowStoreRow(partitions int) targetRow {
	title := "cold read with 50 ms of store latency, " + partitionCount(partitions)
	return targetRow{name: fmt.Sprint("slow-store-", partitions), title: title, unit: "MB/s", baseline: "without", toBaseline: 0.7, onS3: true,
		measure: func(ctx context.Context, t targetTrial) (figures, error) { return b.slowStore(ctx, t, partitions) }}
}

func partitionCount(n int) string {
	if n == 1 {
		return "one partition"
	}
	return fmt.Sprint(n, " partitions")
}

// withStore calls f with the absolute path of a new directory, and removes that afterwards.
func (b *tieringBench) withStore(f func(store string) error) error {
	store, err := filepath.Abs(filepath.Join(b.dir, "store"))
	if err != nil {
		return err
	}
	if err := os.Mkdir(store, 0o700); err != nil {
		return err
	}
	return errors.Join(f(store), os.RemoveAll(store))
}

func (b *tieringBench) runKafka(ctx context.Context, store string) error {
	jar, err := (&systems.Kafka{Script: b.kafka}).TieringJar(ctx)
	if err != nil {
		return err
	}
	b.kafkaProperties = fmt.Sprintf(kafkaTiering, jar, store)
	return b.onKafka(ctx, func(c cluster) error {
		if err := b.awaitStore(ctx, c); err != nil {
			return err
		}
		run := func(round int, rows ...targetRow) {
			for _, row := range rows {
				b.runRow(ctx, c, row, round)
				b.fail("Kafka, after "+row.name, deleteTopics(ctx, c))
			}
		}
		for began := time.Now(); time.Since(began) < b.fixedRate.jvmWarmup && ctx.Err() == nil && len(b.failures) == 0; {
			run(0, b.produceRow(), b.coldRow(32, b.bytes/2))
		}
		for round := range b.fixedRate.repeat {
			run(round+1, b.rowsOf(c.subject)...)
		}
		return nil
	})
}

func (b *tieringBench) runCordwood(ctx context.Context, store string, subjects []subject, row targetRow) (err error) {
	tier := fmt.Sprintf("url: %q", store)
	b.s3 = nil
	if row.onS3 {
		if b.s3, err = fakes3.Listen(store); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.s3.Close()) }()
		tier = b.s3.TierSettings()
	}
	if b.short {
		tier += ", cache_bytes: 4MiB" // or a whole topic would fit
	}
	b.cordwoodSettings = fmt.Sprintf("tier: { %s }\nstorage: { retention_check_interval: 1s }", tier)
	return b.inTurns(ctx, subjects, func(c cluster, round int) error {
		if err := b.awaitStore(ctx, c); err != nil {
			return err
		}
		b.runRow(ctx, c, row, round)
		return nil
	})
}

// awaitStore waits until a new cluster accepts a tiered topic, and has uploaded a record of it.
func (b *tieringBench) awaitStore(ctx context.Context, c cluster) error {
	var topic *tierTopic
	err := wait.For(ctx, timeout, 200*time.Millisecond, func() (err error) {
		topic, err = b.newTopic(ctx, c, 3, 3, tiered)
		return err
	})
	if err != nil {
		return err
	}
	defer topic.close()
	if err := topic.fill(ctx, 100<<10); err != nil {
		return err
	}
	return topic.offload(ctx)
}

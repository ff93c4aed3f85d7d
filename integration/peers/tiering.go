package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// tiering measures the targets of tiered storage, and prints them.
func tiering(ctx context.Context, opt options, p plan) error {
	b := &tieringBench{targetBench: targetBench{bench: bench{options: opt}}}
	if err := b.choose(b.allRows()); err != nil {
		return err
	}
	err := b.runSuite(ctx, p, suite{jobs: b.jobs(b.rows...),
		onCluster: func(who subject, row string, f func(cluster) error) error { return b.onTiered(ctx, who, row, f) },
		warmJVM: func(c cluster) {
			for began := time.Now(); time.Since(began) < b.fixedRate.jvmWarmup && ctx.Err() == nil && len(b.failures) == 0; {
				b.runJobs(ctx, c, 0, b.jobs(b.produceRow(), b.coldRow(32, b.bytes/2))...)
			}
		}})
	return errors.Join(err, printTargets(os.Stdout, b.rows, p.subjects(), b.results))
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

// onTiered is onCluster with a new store, of the kind that a row needs.
func (b *tieringBench) onTiered(ctx context.Context, who subject, row string, f func(cluster) error) (err error) {
	store, err := filepath.Abs(filepath.Join(b.dir, "store"))
	if err != nil {
		return err
	}
	if err := os.Mkdir(store, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(store)) }()
	if who.isKafka() {
		jar, err := (&systems.Kafka{Script: b.kafka}).TieringJar(ctx)
		if err != nil {
			return err
		}
		b.kafkaProperties = fmt.Sprintf(kafkaTiering, jar, store)
	}
	tier := fmt.Sprintf("url: %q", store)
	b.s3 = nil
	if slices.ContainsFunc(b.rows, func(r targetRow) bool { return r.name == row && r.onS3 }) {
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
	return b.onCluster(ctx, who, func(c cluster) error {
		if err := b.awaitStore(ctx, c); err != nil {
			return err
		}
		return f(c)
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

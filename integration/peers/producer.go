package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cordwood/integration/load"
	"cordwood/transport/client"
)

// The mode -one-producer compares the write paths of two builds. On a virtual machine, the time that the kernel needs to provide fresh
// pages can halve the rate of a run, which hides any difference between builds. So here all clusters stay up and take short turns, and
// retention frees the pages of a run as fast as it fills them. An idle Cordwood cluster costs the others nothing, but an idle Kafka would.

const recycledSegmentBytes = 32 << 20

func oneProducer(ctx context.Context, opt options, p plan) error {
	if p.kafka {
		return errors.New("-one-producer does not measure Kafka: use -overview")
	}
	b := &targetBench{bench: bench{options: opt}}
	bulk := func(name, title string, partitions int) targetRow {
		return targetRow{name: name, title: title, unit: "MB/s",
			measure: func(ctx context.Context, t targetTrial) (figures, error) { return b.bulkRate(ctx, t, partitions) }}
	}
	rows := []targetRow{
		bulk("bulk-1", "1 MB batches to one partition", 1),
		bulk("bulk-6", "1 MB batches to six partitions", 6),
		{name: "synchronous", title: "p50 of one synchronous producer", unit: "ms", measure: b.synchronousLatency},
	}
	if err := b.choose(rows); err != nil {
		return err
	}
	err := b.onAllClusters(ctx, p.cordwood, nil, func(clusters []cluster) {
		for _, j := range b.jobs(b.rows...) {
			for round := 0; round <= b.fixedRate.repeat; round++ {
				for _, c := range clusters {
					b.runJobs(ctx, c, round, j)
				}
				slices.Reverse(clusters) // so that a drift of the machine favours nobody
			}
		}
	})
	return errors.Join(err, errors.Join(b.failures...), ctx.Err(), printMarkdown(os.Stdout, b.medianTable(p.cordwood)))
}

// onAllClusters starts a cluster for each subject, and calls f with those and the ones that are started already.
func (b *targetBench) onAllClusters(ctx context.Context, subjects []subject, started []cluster, f func([]cluster)) error {
	if len(subjects) == 0 {
		f(started)
		return nil
	}
	own := bench{options: b.options, cordwoodSettings: "storage: { retention_check_interval: 100ms }"}
	own.dir = filepath.Join(b.dir, fmt.Sprint("cluster-", len(started)))
	return own.onCluster(ctx, subjects[0], func(c cluster) error {
		c.reclaims = true
		return b.onAllClusters(ctx, subjects[1:], append(started, c), f)
	})
}

func (b *targetBench) medianTable(subjects []subject) [][]string {
	header := []string{"median"}
	for _, who := range subjects {
		header = append(header, who.String())
	}
	table := [][]string{header}
	for _, row := range b.rows {
		line := []string{row.title}
		for _, who := range subjects {
			line = append(line, row.format(b.results.median(targetCell{row.name, who}).value))
		}
		table = append(table, line)
	}
	return table
}

func (b *targetBench) bulkRate(ctx context.Context, t targetTrial, partitions int) (figures, error) {
	noRetention := client.Setting{Name: "retention.bytes", Value: "1"}
	topic, err := b.createTopic(ctx, t.cluster, partitions, 3, segmentsOf(recycledSegmentBytes), noRetention)
	if err != nil {
		return figures{}, err
	}
	began := time.Now()
	cpu, err := cpuDuring(t.system.Pids(), func() error {
		_, err := largeBatches.fill(ctx, destination{t.system.Seeds(), topic}, partitions, b.bytes)
		return err
	})
	written := load.Result{Bytes: b.bytes, Took: time.Since(began)}
	return figures{value: written.MBs(), note: fmt.Sprintf("%.1f s/GB", secondsPerGB(cpu, written.Bytes))}, err
}

func (b *targetBench) synchronousLatency(ctx context.Context, t targetTrial) (figures, error) {
	topic, err := b.createTopic(ctx, t.cluster, 6, 3)
	if err != nil {
		return figures{}, err
	}
	latencies, err := load.Synchronous(ctx, load.Target{Seeds: t.system.Seeds(), Topic: topic, Acks: -1}, b.count)
	if err != nil {
		return figures{}, err
	}
	return figures{value: quantileMillis(latencies, 0.5), note: fmt.Sprintf("p99 %.2f ms", quantileMillis(latencies, 0.99))}, nil
}

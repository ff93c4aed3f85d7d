package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"cordwood/integration/internal/delay"
	"cordwood/transport/client"
)

// The live topic of -volumes. Every replica syncs a record before it counts.
var liveScenario = scenario{workload{partitions: 12, disk: true}, 1000}

const (
	// workTimeout bounds the background work of one run.
	workTimeout = 5 * time.Minute
	// thirdNode is the one that restarts or stalls.
	thirdNode int32 = 3

	connectionsRow = "connections"
	uploadsRow     = "uploads"
	unlimitedRow   = "compaction-unlimited"
)

// volumesBench measures how much background work delays a live topic.
type volumesBench struct {
	targetBench
	link *delay.Proxy // between the nodes, for connectionsRow
	// Several rows come from one measurement, which is kept for the later ones of the same system and round.
	measured map[string][]figures
}

func onVolumes(ctx context.Context, opt options, p plan) error {
	b := &volumesBench{targetBench: targetBench{bench: bench{options: opt, volumes: true}}, measured: map[string][]figures{}}
	if err := b.choose(b.allRows()); err != nil {
		return err
	}
	warmJVM := func(c cluster) {
		live, err := b.openLive(ctx, c)
		if err == nil {
			defer live.close()
			_, err = live.run(ctx, 10*liveScenario.rate, b.fixedRate.jvmWarmup)
		}
		b.fail("Kafka, warm-up", err)
	}
	err := b.runSuite(ctx, p, suite{jobs: b.jobs(b.rows...), warmJVM: warmJVM,
		onCluster: func(who subject, row string, f func(cluster) error) error { return b.onClusterFor(ctx, who, row, f) }})
	return errors.Join(err, printTargets(os.Stdout, b.rows, p.subjects(), b.results))
}

func (b *volumesBench) allRows() (rows []targetRow) {
	// add makes a row of each figure of one measurement.
	add := func(measure func(context.Context, targetTrial) ([]figures, error), group ...targetRow) {
		for i, row := range group {
			row.measure = func(ctx context.Context, t targetTrial) (f figures, err error) {
				key := fmt.Sprint(group[0].name, t.subject, t.round)
				if b.measured[key] == nil {
					if b.measured[key], err = measure(ctx, t); err != nil {
						delete(b.measured, key)
						return figures{}, err
					}
				}
				return b.measured[key][i], nil
			}
			rows = append(rows, row)
		}
	}
	beside := func(name, work string, toKafka float64) targetRow {
		return targetRow{name: name, title: "p99 " + work, unit: "ms", atMost: true, toKafka: toKafka, toBaseline: 3, baseline: "undisturbed"}
	}
	add(b.catchUp,
		beside("catch-up", fmt.Sprintf("while a restarted node copies %g GB of another topic", float64(b.bytes)/1e9), 1),
		targetRow{name: "catch-up-rate", title: "rate of that copy", unit: "MB/s", toKafka: 0.7, toBaseline: 1, baseline: "goal"})
	add(b.stalls,
		targetRow{name: "stall", title: "p99 while a volume stalls for 1 s in every 5", unit: "ms", atMost: true, toKafka: 1},
		targetRow{name: "stall-p999", title: "p99.9 of the same, with 4 MiB segments", unit: "ms", atMost: true, toKafka: 1,
			toBaseline: 1, baseline: "limit"})
	add(b.manyPartitions, targetRow{name: "partitions", unit: "ms", atMost: true, toKafka: 1, toBaseline: 3, baseline: "memory",
		title: fmt.Sprintf("p99 of a new disk topic with %s partitions, %s records/s", thousands(b.scaled(4000)), thousands(durabilityRate))})
	add(b.shutdown, targetRow{name: "shutdown", unit: "s", atMost: true, toKafka: 1, toBaseline: 1, baseline: "limit",
		title: fmt.Sprintf("SIGTERM to exit, %s written logs", thousands(b.scaled(3000)))})
	add(b.compacting, beside("compaction", "beside compaction", 1))
	add(b.compacting, beside(unlimitedRow, "beside compaction without a rate limit", 0))
	add(b.scrubbing, beside("scrub", "beside a scrub", 0))
	add(b.uploading, beside(uploadsRow, "beside tier uploads", 0))
	add(b.limitedConnections, targetRow{name: connectionsRow, unit: "MB/s", toBaseline: 3, baseline: "one connection",
		title: "8 partitions of one leader, over connections of 10 MB/s"})
	add(b.walBypass, targetRow{name: "wal-bypass", unit: "s", atMost: true, toBaseline: 1, baseline: "the stall",
		title: fmt.Sprintf("flushes bypass the write-ahead log after a stall of %s", bypassStall)})
	return rows
}

// scaled makes a number of partitions fit a quick check.
func (b *volumesBench) scaled(partitions int) int {
	if b.short {
		return partitions / 20
	}
	return partitions
}

// onClusterFor is onCluster with what a row needs.
func (b *volumesBench) onClusterFor(ctx context.Context, who subject, row string, f func(cluster) error) (err error) {
	b.proxy, b.kafkaProperties, b.cordwoodSettings = nil, "log.cleaner.backoff.ms=100", "storage: { compaction_interval: 100ms }"
	switch row {
	case connectionsRow:
		b.link = delay.NewProxy()
		b.proxy = b.link
		defer func() { err = errors.Join(err, b.link.Close()) }()
	case unlimitedRow:
		b.cordwoodSettings = "storage: { compaction_interval: 100ms, compaction_rate: 0 }"
	case uploadsRow:
		store, absErr := filepath.Abs(filepath.Join(b.dir, "store"))
		if err := errors.Join(absErr, os.Mkdir(store, 0o700)); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(store)) }()
		b.cordwoodSettings = fmt.Sprintf("tier: { url: %q }", store)
	}
	return b.onCluster(ctx, who, f)
}

// openLive returns a warm stream of a new live topic. The caller closes it.
func (b *volumesBench) openLive(ctx context.Context, c cluster, settings ...client.Setting) (*stream, error) {
	topic, err := b.createTopic(ctx, c, liveScenario.partitions, 3, append(settings, liveScenario.topicSettings(c.subject)...)...)
	if err != nil {
		return nil, err
	}
	return b.openWarmStream(ctx, c, topic, liveScenario)
}

// undisturbed returns the p99 of a live topic in milliseconds, once the volumes are idle.
func (b *volumesBench) undisturbed(ctx context.Context, t targetTrial, live *stream) (float64, error) {
	if err := flushVolumes(ctx, t.cluster); err != nil {
		return 0, err
	}
	latencies, err := live.run(ctx, liveScenario.rate, b.fixedRate.duration/2)
	return quantileMillis(latencies, 0.99), err
}

func flushVolumes(ctx context.Context, c cluster) error {
	return parallel(len(c.volumes), func(i int) error { return c.volumes[i].flush(ctx) })
}

// during returns the latencies of a live topic while work runs.
func (b *volumesBench) during(
	ctx context.Context, live *stream, rate int, work func(context.Context) error,
) (latencies []time.Duration, err error) {
	working, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	worked := make(chan error, 1)
	live.ended.Store(false)
	go func() {
		defer live.ended.Store(true)
		worked <- work(working)
	}()
	latencies, err = live.run(ctx, rate, workTimeout)
	cancel()
	return latencies, errors.Join(err, <-worked, live.verify(ctx))
}

// compareDuring returns the p99 of a new live topic while work runs, and before.
func (b *volumesBench) compareDuring(ctx context.Context, t targetTrial, work func(context.Context) error) ([]figures, error) {
	live, err := b.openLive(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	defer live.close()
	before, err := b.undisturbed(ctx, t, live)
	if err != nil {
		return nil, err
	}
	var latencies []time.Duration
	err = b.profile(ctx, t, b.fixedRate.duration, func() (err error) {
		latencies, err = b.during(ctx, live, liveScenario.rate, work)
		return err
	})
	return []figures{{value: quantileMillis(latencies, 0.99), baseline: before, note: describeLatencies(latencies)}}, err
}

func describeLatencies(latencies []time.Duration) string {
	return fmt.Sprintf("%d records, p50 %.1f ms, p99.9 %.0f ms, maximum %.0f ms", len(latencies),
		quantileMillis(latencies, 0.5), quantileMillis(latencies, 0.999), quantileMillis(latencies, 1))
}

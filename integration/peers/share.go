package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/group"
	"cordwood/integration/harness"
	"cordwood/integration/load"
)

const (
	shareRate        = 5000 // records/s of the row latency
	latencyConsumers = 10

	// In the row slow-record, one record in slowEvery takes slowWork. Its consumer does nothing else meanwhile, so no broker can deliver
	// more than 1,000 records/s to each consumer.
	slowEvery     = 10_000
	slowWork      = 10 * time.Second
	slowConsumers = 50

	// A backlog is written in steps. It stays below -mb if that takes too long: its size limits only how long a load can last.
	fillSteps   = 5
	maxFillTime = 30 * time.Second

	offsetsPartitions = 50 // of __consumer_offsets
)

type shareBench struct {
	targetBench
	backlogs map[int]backlog // of the running cluster, by the number of partitions
	groups   int
}

// shareGroups measures the targets of share groups, and prints them. One cluster runs at a time, for all rows. Every run has a new group.
func shareGroups(ctx context.Context, opt options, p plan) error {
	b := &shareBench{targetBench: targetBench{bench: bench{options: opt}}}
	if err := b.choose(b.allRows()); err != nil {
		return err
	}
	err := b.runSuite(ctx, p, suite{jobs: b.jobs(b.rows...), oneCluster: true, keepTopics: true,
		warmJVM: func(c cluster) { b.warmJVM(ctx, c) },
		onCluster: func(who subject, _ string, f func(cluster) error) error {
			b.backlogs = map[int]backlog{}
			return b.onCluster(ctx, who, f)
		}})
	return errors.Join(err, printTargets(os.Stdout, b.rows, p.subjects(), b.results))
}

func (b *shareBench) allRows() []targetRow {
	d := b.fixedRate.duration
	return append([]targetRow{
		b.rateRow(queueLoad{consumers: 1, partitions: 1, duration: d}, "one consumer", 1),
		b.rateRow(queueLoad{consumers: 10, partitions: 1, duration: d}, "10 consumers, one partition", 2),
		b.rateRow(queueLoad{consumers: 100, partitions: 1, duration: d}, "100 consumers, one partition", 2),
		b.rateRow(queueLoad{consumers: 10, partitions: 100, duration: d}, "10 consumers, 100 partitions", 2),
		b.rateRow(queueLoad{consumers: 100, partitions: 100, duration: d}, "100 consumers, 100 partitions", 2),
		b.latencyRow(d),
		{name: "slow-record", title: "one record in 10,000 takes 10 s, 50 consumers, one partition", unit: "records/s", toKafka: 10,
			measure: b.rate(queueLoad{consumers: slowConsumers, partitions: 1, duration: 3 * d, slow: true})},
		{name: "commits", title: "p99 of offset commits on the same shard, under full load", unit: "ms", atMost: true,
			baseline: "idle", toBaseline: 2, measure: b.commits},
	}, b.keyRows()...)
}

func (b *shareBench) rateRow(l queueLoad, title string, toKafka float64) targetRow {
	name := fmt.Sprintf("%dx%d", l.consumers, l.partitions)
	return targetRow{name: name, title: title, unit: "records/s", toKafka: toKafka, measure: b.rate(l)}
}

func (b *shareBench) latencyRow(d time.Duration) targetRow {
	return targetRow{name: "latency", title: "p99 from produce to delivery at 5,000 records/s", unit: "ms", atMost: true, toKafka: 0.5,
		measure: func(ctx context.Context, t targetTrial) (figures, error) { return b.latency(ctx, t, d) }}
}

// warmJVM is an ignored round. Half of it has the most requests per second, because the JIT compiler goes by the number of calls.
func (b *shareBench) warmJVM(ctx context.Context, c cluster) {
	d := b.fixedRate.jvmWarmup
	b.runJobs(ctx, c, 0, b.jobs(b.rateRow(queueLoad{consumers: 1, partitions: 1, duration: d / 4}, "", 0),
		b.rateRow(queueLoad{consumers: 10, partitions: 100, duration: d / 4}, "", 0), b.latencyRow(d/2))...)
}

// backlog returns a full topic, which it writes on first use, in batches of 16 KiB as Kafka's Java producer does.
func (b *shareBench) backlog(ctx context.Context, c cluster, partitions int) (backlog, error) {
	if known, ok := b.backlogs[partitions]; ok {
		return known, nil
	}
	topic, err := b.createTopic(ctx, c, partitions, 3)
	if err != nil {
		return backlog{}, err
	}
	if err := b.warmMemory(ctx); err != nil {
		return backlog{}, err
	}
	var written backlog
	began := time.Now()
	for step := 0; step < fillSteps && time.Since(began) < maxFillTime; step++ {
		if written, err = smallBatches.fill(ctx, destination{c.system.Seeds(), topic}, partitions, b.bytes/fillSteps); err != nil {
			return backlog{}, err
		}
	}
	fmt.Fprintf(os.Stderr, "%s: wrote a backlog of %s records in %s\n",
		c.subject, thousands(int(written.records())), time.Since(began).Round(time.Second))
	// The write-back of the backlog must not compete with the fsync of acknowledgements.
	if err := eachSegment(c, topic, flushFile); err != nil {
		return backlog{}, err
	}
	b.backlogs[partitions] = written
	return written, nil
}

// newGroup returns a share group whose members have their assignments. The caller closes it.
func (b *shareBench) newGroup(ctx context.Context, c cluster, topic string, consumers int) (*shareGroup, error) {
	b.groups++
	return joinShareGroup(ctx, destination{c.system.Seeds(), topic}, fmt.Sprint("workers-", b.groups), consumers)
}

// rate returns the function that measures a load on a backlog.
func (b *shareBench) rate(l queueLoad) func(context.Context, targetTrial) (figures, error) {
	return func(ctx context.Context, t targetTrial) (figures, error) {
		queue, err := b.backlog(ctx, t.cluster, l.partitions)
		if err != nil {
			return figures{}, err
		}
		g, err := b.newGroup(ctx, t.cluster, queue.topic, l.consumers)
		if err != nil {
			return figures{}, err
		}
		defer g.close()
		var done drained
		var used string
		err = b.profile(ctx, t, l.duration, func() (err error) {
			used, err = usageDuring(t.cluster, func() (err error) {
				done, err = l.drain(ctx, g, queue, func(ctx context.Context) error { return harness.Sleep(ctx, l.duration) })
				return err
			})
			return err
		})
		return figures{value: done.rate(), note: fmt.Sprintf("%s; %s", done, used)}, err
	}
}

// latency measures from the time that a record was due until a consumer got it. Every record must be confirmed once.
func (b *shareBench) latency(ctx context.Context, t targetTrial, d time.Duration) (figures, error) {
	topic, err := b.createTopic(ctx, t.cluster, 1, 3)
	if err != nil {
		return figures{}, err
	}
	g, err := b.newGroup(ctx, t.cluster, topic, latencyConsumers)
	if err != nil {
		return figures{}, err
	}
	defer g.close()
	producer, err := newStreamProducer(topic, kgo.NoCompression(), kgo.SeedBrokers(t.system.Seeds()...), kgo.ProducerLinger(0))
	if err != nil {
		return figures{}, err
	}
	defer producer.Close()
	var latencies []time.Duration
	var used string
	total := b.fixedRate.warmup + d
	err = b.profile(ctx, t, total, func() (err error) {
		used, err = usageDuring(t.cluster, func() (err error) {
			latencies, err = deliveryLatencies(ctx, &stream{topic: topic, producer: producer, values: jsonLines(4 << 20)}, g, total)
			return err
		})
		return err
	})
	if err != nil {
		return figures{}, err
	}
	latencies = latencies[int(b.fixedRate.warmup.Seconds()*shareRate):]
	note := fmt.Sprintf("p50 %.2f ms of %s records; %s", quantileMillis(latencies, 0.5), thousands(len(latencies)), used)
	return figures{value: quantileMillis(latencies, 0.99), note: note}, nil
}

// deliveryLatencies is stream.run with a share group in place of the stream's consumer.
func deliveryLatencies(ctx context.Context, s *stream, g *shareGroup, d time.Duration) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, d+drainTimeout)
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	due := schedule{start: time.Now(), count: int(d.Seconds() * shareRate), rate: shareRate}
	var unsent atomic.Int64
	unsent.Store(int64(due.count))
	var producing sync.WaitGroup
	producing.Go(func() { s.produce(ctx, due, &unsent, stop) })

	var mu sync.Mutex // guards arrived
	arrived := newArrivals(due.count)
	g.consume(ctx, stop, shareHandler{confirmed: func(records []*kgo.Record, delivered time.Time) error {
		mu.Lock()
		defer mu.Unlock()
		for _, r := range records {
			if err := arrived.add(due, r, delivered); err != nil {
				return err
			}
		}
		if arrived.missing == 0 {
			return errDrained
		}
		return nil
	}})
	producing.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errDrained) {
		return nil, fmt.Errorf("%d of %d records were confirmed: %w", due.count-arrived.missing, due.count, err)
	}
	return arrived.latencies, nil
}

// commits measures a consumer group whose offsets are in the same partition of __consumer_offsets as the state of a share group, first
// while that is idle and then while 100 consumers drain 100 partitions. A group in another partition shows how much of the difference
// is due to the busy machine.
func (b *shareBench) commits(ctx context.Context, t targetTrial) (figures, error) {
	l := queueLoad{consumers: 100, partitions: 100, duration: b.fixedRate.duration}
	queue, err := b.backlog(ctx, t.cluster, l.partitions)
	if err != nil {
		return figures{}, err
	}
	g, err := b.newGroup(ctx, t.cluster, queue.topic, l.consumers)
	if err != nil {
		return figures{}, err
	}
	defer g.close()
	if err := load.Settled(ctx, t.system.Seeds(), "__consumer_offsets", offsetsPartitions, 3); err != nil {
		return figures{}, err
	}
	shard := group.PartitionOf(g.name, offsetsPartitions)
	names := []string{groupInShard(shard), groupInShard((shard + 1) % offsetsPartitions)}
	var latencies [][]time.Duration // as names
	commit := func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, l.duration)
		defer cancel()
		latencies, err = committer{Seeds: t.system.Seeds(), Groups: names, Topic: queue.topic}.run(ctx)
		return err
	}
	if err := commit(ctx); err != nil {
		return figures{}, err
	}
	idle := latencies
	var done drained
	err = b.profile(ctx, t, l.duration, func() (err error) {
		done, err = l.drain(ctx, g, queue, commit)
		return err
	})
	if err != nil {
		return figures{}, err
	}
	note := fmt.Sprintf("p50 %.2f ms of %d commits, idle %.2f ms; p99 on another shard %.2f ms, idle %.2f ms; %s",
		quantileMillis(latencies[0], 0.5), len(latencies[0]), quantileMillis(idle[0], 0.5),
		quantileMillis(latencies[1], 0.99), quantileMillis(idle[1], 0.99), done)
	if len(latencies[0]) < 100 && !b.short {
		return figures{}, fmt.Errorf("too few commits for a p99, raise -mb or -duration: %s", note)
	}
	return figures{value: quantileMillis(latencies[0], 0.99), baseline: quantileMillis(idle[0], 0.99), note: note}, nil
}

// groupInShard returns the name of a group that a partition of __consumer_offsets holds.
func groupInShard(shard int32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("committer-", i); group.PartitionOf(name, offsetsPartitions) == shard {
			return name
		}
	}
}

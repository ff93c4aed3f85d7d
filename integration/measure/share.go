package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/group"
	"cordwood/integration/harness"
	"cordwood/transport/client"
)

const (
	shareRate        = 5000 // records/s of ShareLatency
	latencyConsumers = 10

	// In ShareSlowRecord, one record in slowEvery takes slowWork. Its consumer does nothing else meanwhile, so no broker can deliver
	// more than 1,000 records/s to each consumer.
	slowEvery     = 10_000
	slowWork      = 10 * time.Second
	slowConsumers = 50

	// A backlog is written in steps. It stays below the workload's bytes if that takes too long: its size limits only how long a load
	// can last.
	shareBacklog = 2e9
	fillSteps    = 5
	maxFillTime  = 30 * time.Second

	// The least backlog of a partition under -short: about ten polls. With only two, the first consumer to open its session can drain
	// a partition, and so end the load, before the others have ramped up.
	minPartitionBacklog = 5e6

	offsetsPartitions = 50 // of __consumer_offsets
)

func shareWorkloads() (all []workload) {
	for _, l := range []queueLoad{
		{consumers: 1, partitions: 1}, {consumers: 10, partitions: 1}, {consumers: 100, partitions: 1},
		{consumers: 10, partitions: 100}, {consumers: 100, partitions: 100},
	} {
		all = append(all, workload{name: fmt.Sprintf("Share/consumers=%d/partitions=%d", l.consumers, l.partitions), bytes: shareBacklog,
			shortMin: l.minBacklog(), duration: briefRun, onKafka: true, run: l.reportRate})
	}
	slow := queueLoad{consumers: slowConsumers, partitions: 1, slow: true}
	besideCommits := queueLoad{consumers: 100, partitions: 100}
	return append(all,
		workload{name: "ShareSlowRecord", bytes: shareBacklog, duration: 3 * slowWork, onKafka: true, run: slow.reportRate},
		workload{name: "ShareLatency", duration: briefRun, onKafka: true, run: shareLatency},
		workload{name: "ShareBesideCommits", bytes: shareBacklog, shortMin: besideCommits.minBacklog(), duration: briefRun,
			run: besideCommits.reportCommits})
}

func (l queueLoad) minBacklog() int64 { return int64(l.partitions) * minPartitionBacklog }

// backlog is a topic that is no longer written to.
type backlog struct {
	topic
	ends []int64 // high watermarks, by partition
}

func sum(values []int64) (total int64) {
	for _, v := range values {
		total += v
	}
	return total
}

// join writes a backlog, in batches of 16 KiB as Kafka's Java producer does, and starts a group on it. The caller closes the group.
func (l queueLoad) join(ctx context.Context, t *trial) (*shareGroup, backlog, error) {
	from, err := t.createTopic(ctx, l.partitions, 3)
	if err != nil {
		return nil, backlog{}, err
	}
	began := time.Now()
	for step := 0; step < fillSteps && time.Since(began) < maxFillTime; step++ {
		if err := smallBatches.fill(ctx, from, t.bytes/fillSteps); err != nil {
			return nil, backlog{}, err
		}
	}
	ends, err := from.offsets(ctx, client.End)
	// The writeback of the backlog must not compete with the fsync of acknowledgements.
	if err != nil {
		return nil, backlog{}, err
	}
	if err := t.flush(from); err != nil {
		return nil, backlog{}, err
	}
	g, err := joinShareGroup(ctx, from, l.consumers, withoutPrefetch)
	return g, backlog{from, ends}, err
}

func (l queueLoad) reportRate(ctx context.Context, t *trial) error {
	g, queue, err := l.join(ctx, t)
	if err != nil {
		return err
	}
	defer g.close()
	var done drained
	used, err := usageDuring(t.Pids(), func() (err error) {
		done, err = l.drain(ctx, g, queue, func(ctx context.Context) error { return harness.Sleep(ctx, t.duration) })
		return err
	})
	t.report(done.rate(), "records/s")
	t.report(float64(done.unconfirmed), "unconfirmed-records")
	t.report(used.cores(), "cpu-cores")
	return err
}

// shareLatency measures from the time that a record was due until a consumer got it. Every record must be confirmed once.
func shareLatency(ctx context.Context, t *trial) error {
	from, err := t.createTopic(ctx, 1, 3)
	if err != nil {
		return err
	}
	g, err := joinShareGroup(ctx, from, latencyConsumers, withoutPrefetch)
	if err != nil {
		return err
	}
	defer g.close()
	producer, err := newStreamProducer(from.name, kgo.NoCompression(), kgo.SeedBrokers(from.seeds...), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	records := &stream{topic: from.name, producer: producer, values: jsonLines(4 << 20)}
	latencies, err := deliveryLatencies(ctx, records, g, streamWarmUp+t.duration)
	if err != nil {
		return err
	}
	t.reportLatencies(latencies[int(streamWarmUp.Seconds()*shareRate):])
	return nil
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

// reportCommits measures a consumer group whose offsets are in the same partition of __consumer_offsets as the state of a share group,
// first while that is idle and then while it drains its backlog. A group in another partition shows how much of the difference is due
// to the busy machine.
func (l queueLoad) reportCommits(ctx context.Context, t *trial) error {
	g, queue, err := l.join(ctx, t)
	if err != nil {
		return err
	}
	defer g.close()
	offsets := topic{seeds: queue.seeds, name: "__consumer_offsets", partitions: offsetsPartitions, replicas: 3}
	if err := offsets.awaitInSync(ctx); err != nil {
		return err
	}
	shard := group.PartitionOf(g.name, offsetsPartitions)
	groups := []string{groupInShard(shard), groupInShard((shard + 1) % offsetsPartitions)}
	committer := child{Seeds: queue.seeds, Topic: queue.name, Groups: groups}
	var measured childResult
	commit := func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, t.duration)
		defer cancel()
		measured, err = committer.run(ctx)
		return err
	}
	if err := commit(ctx); err != nil {
		return err
	}
	t.report(quantileMillis(measured.Commits[0], 0.99), "undisturbed-p99-ms")
	if _, err := l.drain(ctx, g, queue, commit); err != nil {
		return err
	}
	if commits := len(measured.Commits[0]); commits < 100 && !t.opt.short {
		return fmt.Errorf("%d commits are too few for a p99: raise -mb or -duration", commits)
	}
	t.report(quantileMillis(measured.Commits[0], 0.99), "p99-ms")
	t.report(quantileMillis(measured.Commits[1], 0.99), "other-shard-p99-ms")
	return nil
}

// groupInShard returns the name of a group that a partition of __consumer_offsets holds.
func groupInShard(shard int32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("committer-", i); group.PartitionOf(name, offsetsPartitions) == shard {
			return name
		}
	}
}

//go:build integration

package loops

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/logstore/record"
	"cordwood/transport/rpc"
)

var (
	replayMiB  = flag.Int("replay-mib", 512, "size of the logs that TestCostOfVerification produces, tails and replays")
	repairMiB  = flag.Int("repair-mib", 5000, "size of the partition that it scrubs and repairs; it has two replicas")
	latencyFor = flag.Duration("latency-for", 6*time.Second, "length of each of its measurements of commit latency")
)

const recordsPerMiB = 1024

// TestCostOfVerification measures this build and the last release without verified reads in turns, and prints the medians.
func TestCostOfVerification(t *testing.T) {
	e2e.OptIn(t, "bench-damage")
	before := e2e.Start(t, 3, harness.Options{Production: true, Binary: beforeRangeRepair.build(t)})
	now := e2e.Start(t, 3, harness.Options{Production: true})
	table := resultTable(t, "figure", beforeRangeRepair.commit, "this build", "ratio")
	compare := func(figure string, rounds int, measure func(c *e2e.Cluster, round int) float64) {
		values := map[*e2e.Cluster][]float64{}
		order := []*e2e.Cluster{before, now}
		for round := range rounds {
			for _, c := range order {
				syscall.Sync() // or the writeback of one measurement would slow the next
				values[c] = append(values[c], measure(c, round))
			}
			slices.Reverse(order)
		}
		t.Logf("%s: %.2f before, %.2f now", figure, values[before], values[now])
		slices.Sort(values[before])
		slices.Sort(values[now])
		old, current := values[before][rounds/2], values[now][rounds/2]
		table.Add(figure, fmt.Sprintf("%.2f", old), fmt.Sprintf("%.2f", current), fmt.Sprintf("%.2f", current/old))
	}
	rounds := e2e.Rounds(3)

	compare("produce and tail, MiB/s", 2*rounds-1, func(c *e2e.Cluster, round int) float64 {
		topic := fmt.Sprint("tailed", round)
		c.CreateTopicOn(topic, [][]int32{{1, 2, 3}}, "file.delete.delay.ms=0")
		defer c.DeleteTopic(topic)
		c.OffsetRange(topic, 0)
		began := time.Now()
		tailed := make(chan error, 1)
		go func() { tailed <- fetchRange(t.Context(), c.Node(1), topic, 0, int64(*replayMiB)*recordsPerMiB) }()
		produceMiB(t, c, topic, *replayMiB)
		require.NoError(t, <-tailed)
		return float64(*replayMiB) / time.Since(began).Seconds()
	})

	for _, c := range []*e2e.Cluster{before, now} {
		c.CreateTopicOn("commits", [][]int32{{1, 2, 3}})
		c.CreateTopicOn("replayed", [][]int32{{1}})
		produceMiB(t, c, "replayed", *replayMiB)
	}
	require.NoError(t, harness.Sleep(t.Context(), ondisk.VerifiedAfter))
	compare("replay a cached log with raw fetches, MiB/s", 3*rounds, func(c *e2e.Cluster, _ int) float64 {
		began := time.Now()
		require.NoError(t, fetchRange(t.Context(), c.Node(1), "replayed", 0, int64(*replayMiB)*recordsPerMiB))
		return float64(*replayMiB) / time.Since(began).Seconds()
	})
	compare("replay a cached log with franz-go, MiB/s", 3*rounds, func(c *e2e.Cluster, _ int) float64 {
		took := timeConsumer(t, c, "replayed", 0, *replayMiB*recordsPerMiB)
		return float64(*replayMiB) / took.Seconds()
	})

	now.CreateTopicOn("large", [][]int32{{1, 2}})
	produceMiB(t, now, "large", *repairMiB)
	written := time.Now()
	awaitPeriodicScrub(t, now, "large")
	compare("p99 of commits with the default periodic scrub, ms", rounds, func(c *e2e.Cluster, _ int) float64 { return commitP99(t, c) })
	compare("p99 of commits during cluster scrub, ms", rounds, func(c *e2e.Cluster, _ int) float64 {
		if c == now {
			defer scrubMeanwhile(t, c, "large")()
		}
		return commitP99(t, c)
	})

	require.NoError(t, harness.Sleep(t.Context(), ondisk.VerifiedAfter-time.Since(written)))
	measureRepair(t, now, table)
}

func measureRepair(t *testing.T, c *e2e.Cluster, table *Table) {
	files := filesOf(t, ondisk.Dir(c.Leader("large", 0).DataDir(), "large", 0), ".log")
	batches, err := ondisk.SegmentBatches(files[len(files)/2])
	require.NoError(t, err)
	victim := batches[len(batches)/2]
	intact := timeConsumer(t, c, "large", victim.BaseOffset, 1)
	require.NoError(t, victim.FlipValueBit())
	damaged := timeConsumer(t, c, "large", victim.BaseOffset, 1)
	e2e.AwaitEqual(t, 1, func() float64 { return c.MetricSum("cordwood_damaged_ranges_repaired_total") })
	table.Add(fmt.Sprintf("bytes fetched to repair a batch of %d in %d MiB", victim.Size(), *repairMiB), "-",
		int64(c.MetricSum("cordwood_repair_bytes_total")), "-")
	table.Add("delay of its consumer", "-", damaged-intact, "-")
}

// awaitPeriodicScrub makes a topic on nodes 1 and 2 a week old, and waits until both scrub it.
func awaitPeriodicScrub(t *testing.T, c *e2e.Cluster, topic string) {
	created, nodes := time.Now().Add(-7*24*time.Hour), []*harness.Node{c.Node(2), c.Node(1)}
	for _, n := range nodes {
		require.NoError(t, n.Stop(e2e.LongWait))
		require.NoError(t, os.Chtimes(filepath.Join(ondisk.Dir(n.DataDir(), topic, 0), "partition.metadata"), created, created))
		require.NoError(t, errors.Join(n.Start(), n.WaitReady(e2e.Context(t, e2e.LongWait))))
	}
	for _, n := range nodes {
		e2e.Await(t, 2*time.Minute, "the periodic scrub", func() error {
			return e2e.Check(e2e.MetricOrZero(t, n, "cordwood_scrub_bytes_total") > 0, "it has read nothing")
		})
	}
}

// scrubMeanwhile starts a scrub. stop returns when the nodes have ceased to read, which they do some time after the client.
func scrubMeanwhile(t *testing.T, c *e2e.Cluster, topic string) (stop func()) {
	scrubbed := func() float64 { return c.MetricSum("cordwood_scrub_bytes_total") }
	atStart := scrubbed()
	ctx, cancel := context.WithCancel(t.Context())
	admin := c.Admin()
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil {
			_, err = admin.Scrub(ctx, topic, func(int64, int64) {})
		}
		ended <- err
	}()
	return func() {
		require.Empty(t, ended, "the scrub has failed")
		require.Greater(t, scrubbed(), atStart)
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
		e2e.Await(t, e2e.LongWait, "the end of the scrub", func() error {
			before := scrubbed()
			require.NoError(t, harness.Sleep(t.Context(), time.Second))
			return e2e.Check(scrubbed()-before < 8<<20, "more than the periodic scrub reads")
		})
	}
}

// commitP99 also logs how much the nodes scrubbed meanwhile.
func commitP99(t *testing.T, c *e2e.Cluster) (millis float64) {
	w := c.StartWriter("commits", "timed", 1000)
	require.NoError(t, w.WaitAcked(e2e.Context(t, e2e.LongWait), 200))
	scrubbed := e2e.MetricOrZero(t, c.Node(1), "cordwood_scrub_bytes_total")
	began := time.Now()
	require.NoError(t, harness.Sleep(t.Context(), *latencyFor))
	e2e.StopWriter(t, w, time.Minute)
	t.Logf("node 1 scrubbed %.1f MiB", (e2e.MetricOrZero(t, c.Node(1), "cordwood_scrub_bytes_total")-scrubbed)/(1<<20))
	times := w.Times(began, time.Now())
	require.NotEmpty(t, times)
	slices.Sort(times)
	return percentile(times, 0.99).Seconds() * 1000
}

func produceMiB(t *testing.T, c *e2e.Cluster, topic string, mib int) {
	producer := c.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	ctx := e2e.Context(t, 10*time.Minute)
	value := make([]byte, 1<<20/recordsPerMiB)
	results := kgo.AbortingFirstErrPromise(producer)
	for range mib * recordsPerMiB {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Value: value}, results.Promise())
	}
	require.NoError(t, results.Err())
}

// timeConsumer returns how long a new consumer with default settings takes to get some records.
func timeConsumer(t *testing.T, c *e2e.Cluster, topic string, from int64, records int) time.Duration {
	began := time.Now()
	consumer := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	defer consumer.Close()
	ctx := e2e.Context(t, e2e.LongWait)
	for records > 0 {
		fetches := consumer.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		records -= fetches.NumRecords()
	}
	return time.Since(began)
}

// fetchRange reads only batch headers, so that the node and not the client limits the rate.
func fetchRange(ctx context.Context, n *harness.Node, topic string, next, end int64) (err error) {
	ctx, cancel := context.WithTimeout(ctx, e2e.LongWait)
	defer cancel()
	conn, err := rpc.Dial(ctx, n.External, rpc.Options{ClientID: "bench"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	for next < end {
		req := fetchAt(topic, 0, next, 4<<20)
		req.SetVersion(12)
		resp, err := conn.Do(ctx, req)
		if err != nil {
			return err
		}
		fetched := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if fetched.ErrorCode != 0 {
			return kerr.ErrorForCode(fetched.ErrorCode)
		}
		for rest := fetched.RecordBatches; len(rest) >= record.HeaderSize; {
			header, err := record.ParseHeader(rest)
			if err != nil {
				return err
			}
			if header.Size() > int64(len(rest)) {
				break
			}
			next = header.EndOffset()
			rest = rest[header.Size():]
		}
	}
	return nil
}

//go:build integration

package loops

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

const (
	queueRecords = 100_000
	queueSeeds   = "CORDWOOD_TEST_QUEUE_SEEDS"
)

// Of every thousand jobs, one is rejected, and one is released until its deliveries are used up.
func isRejectedJob(n int) bool { return n%1000 == 7 }
func isPoisonJob(n int) bool   { return isRejectedJob(n) || n%1000 == 503 }

// TestQueueWorkerProcess is a consumer of TestQueueSurvivesKills. It prints each job that it is about to accept.
func TestQueueWorkerProcess(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	seeds := os.Getenv(queueSeeds)
	if seeds == "" {
		t.Skip("TestQueueSurvivesKills starts it")
	}
	c := e2e.At(t, strings.Split(seeds, ",")...).ManualClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(50))
	for parent := os.Getppid(); os.Getppid() == parent; {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		jobs := c.PollFetches(ctx).Records()
		cancel()
		var done []byte
		for _, job := range jobs {
			switch n, _ := strconv.Atoi(string(job.Value)); {
			case isRejectedJob(n):
				job.Ack(kgo.AckReject)
			case isPoisonJob(n):
				job.Ack(kgo.AckRelease)
			default:
				done = fmt.Appendln(done, n)
			}
		}
		time.Sleep(time.Duration(len(jobs)) * 2 * time.Millisecond) // the work, so that a kill finds locked records
		_, err := os.Stdout.Write(done)
		require.NoError(t, err)
		c.MarkAcks(kgo.AckAccept)
	}
}

// jobTally counts what the workers have done.
type jobTally struct {
	times    [queueRecords]atomic.Int32
	distinct atomic.Int64
	readers  sync.WaitGroup
}

func (tally *jobTally) startWorker(t *testing.T, seeds []string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestQueueWorkerProcess$", "-target=share-groups")
	cmd.Env, cmd.Stderr = append(os.Environ(), queueSeeds+"="+strings.Join(seeds, ",")), os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	tally.readers.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if n, err := strconv.Atoi(lines.Text()); err == nil && tally.times[n].Add(1) == 1 {
				tally.distinct.Add(1)
			}
		}
		_ = cmd.Wait() // it ends by a signal
	})
	return cmd
}

// Twenty workers share 100,000 jobs. Five of them, a leader and the coordinator are killed meanwhile.
func TestQueueSurvivesKills(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("jobs", 6)
	c.CreateTopic("retry", 1)
	c.CreateTopic("dlq.jobs", 3, deadLetterConfig)
	allowShortLocks(c.Endpoint)
	c.AwaitMetadata()
	// A healthy job loses a delivery with each kill, which must not make it a dead letter.
	c.CLIf("group set workers share.auto.offset.reset=earliest share.session.timeout.ms=15s share.delivery.count.limit=10 " +
		"errors.deadletterqueue.topic.name=dlq.jobs").RequireExit(0)
	c.AwaitMetadata()

	var tally jobTally
	t.Cleanup(tally.readers.Wait)
	var workers []*exec.Cmd
	for range 20 {
		workers = append(workers, tally.startWorker(t, c.Bootstrap()))
	}
	e2e.AwaitEqual(t, true, func() bool {
		return c.CLIf("group describe workers").Code == 0 && len(describeQueue(c.Endpoint, "workers").Members) == 20
	})

	// Each fault comes while the workers are in the first half of a quarter of the jobs.
	producer, produced := c.ManualClient(), 0
	var poison []string
	duringQuarter := func(fault func()) {
		var records []*kgo.Record
		for range queueRecords / 4 {
			value := strconv.Itoa(produced)
			records = append(records, &kgo.Record{Topic: "jobs", Partition: int32(produced / 100 % 6), Value: []byte(value)})
			if isPoisonJob(produced) {
				poison = append(poison, value)
			}
			produced++
		}
		require.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		e2e.AwaitEqual(t, true, func() bool { return tally.distinct.Load() > int64(produced-len(records)) })
		t.Logf("%d of %d jobs are done", tally.distinct.Load(), produced)
		fault()
	}
	killAndRestart := func(n *harness.Node) {
		require.NoError(t, n.Kill())
		e2e.AwaitEqual(t, true, func() bool { return tally.distinct.Load() >= int64(produced-len(poison)) })
		e2e.StartNode(t, n)
		c.AwaitInSync("jobs")
		c.AwaitInSync("__consumer_offsets")
	}
	duringQuarter(func() {
		for _, w := range workers[:5] {
			require.NoError(t, w.Process.Kill())
		}
	})
	coordinator := func() *harness.Node { return c.Node(int(describeQueue(c.Endpoint, "workers").Coordinator)) }
	leader := c.Leader("jobs", 0)
	for p := 1; leader == coordinator(); p++ {
		leader = c.Leader("jobs", p)
	}
	duringQuarter(func() { killAndRestart(leader) })
	victim := coordinator()
	duringQuarter(func() { killAndRestart(victim) })
	duringQuarter(func() {})

	e2e.AwaitEqual(t, "0", func() string {
		g := describeQueue(c.Endpoint, "workers")
		return fmt.Sprint(g.Lag, g.LagOmits())
	})
	e2e.AwaitEqual(t, int64(queueRecords-len(poison)), tally.distinct.Load)
	repeated := 0
	for n := range tally.times {
		require.Equal(t, isPoisonJob(n), tally.times[n].Load() == 0, "job %d", n)
		repeated += max(0, int(tally.times[n].Load())-1)
	}
	t.Logf("%d jobs were done again", repeated)

	c.CLIf("group dead-letters workers --replay-to retry --timeout 1m").RequireExit(0)
	replayed := strings.Fields(c.CLIf("consume retry -e").RequireExit(0).Stdout)
	require.Equal(t, slices.Sorted(slices.Values(poison)), slices.Sorted(slices.Values(replayed)))
}

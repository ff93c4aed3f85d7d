//go:build integration

package loops

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
)

// TestPowerLossKeepsTransactionsWhole cuts the power of all nodes while producers of both protocol versions commit. Transaction n of a
// producer writes n to every partition and commits offset n, so afterwards the offset determines the content of every partition.
func TestPowerLossKeepsTransactionsWhole(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	c := e2e.Start(t, 3, harness.Options{})
	for _, rule := range bothRules {
		c.CreateTopic(rule, cutPartitions, commitKind{rule, "disk"}.settings()...)
		c.AwaitInSync(rule)
	}
	counters := make([]*txnCounter, 8)
	for i := range counters {
		counters[i] = &txnCounter{id: fmt.Sprintf("counter-%d", i), v1: i%2 == 0}
		counters[i].connect(t, c)
	}
	for round := range e2e.Rounds(2) {
		killDuringCommits(t, c, counters, 10+rng.Int64N(10))
		seed := rng.Uint64()
		for _, n := range c.Nodes {
			_, err := n.LosePower([]vfs.CrashMode{vfs.CrashLose, vfs.CrashTear}[round%2], seed)
			require.NoError(t, err)
		}
		c.StartAll(time.Minute)
		for _, p := range counters {
			p.connect(t, c)
		}
		read := readCounters(t, c)
		for _, p := range counters {
			p.check(t, read)
		}
	}
}

// killDuringCommits kills all nodes once every counter has advanced by steps.
func killDuringCommits(t *testing.T, c *e2e.Cluster, counters []*txnCounter, steps int64) {
	t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	failed := make(chan error, len(counters))
	var goal int64
	for _, p := range counters {
		goal = max(goal, p.acked.Load()+steps)
		defer p.client.Close()
		running.Go(func() { failed <- p.run(t.Context()) })
	}
	for _, p := range counters {
		e2e.AwaitValue(t, time.Minute, p.id+" commits", p.acked.Load, func(acked int64) bool { return acked >= goal || len(failed) > 0 })
	}
	if len(failed) > 0 {
		require.NoError(t, <-failed)
	}
	require.NoError(t, c.Kill())
}

// txnCounter is a transactional producer. Its id is also its group and its record key.
type txnCounter struct {
	id     string
	v1     bool
	client *kgo.Client
	acked  atomic.Int64 // last transaction whose commit was acknowledged
}

// connect starts a new producer, which ends the transaction of its predecessor.
func (p *txnCounter) connect(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	versions := kversion.V4_0_0()
	if p.v1 {
		versions = kversion.V3_9_0()
	}
	p.client = c.Client(kgo.TransactionalID(p.id), kgo.MaxVersions(versions),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RequestRetries(600), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	_, _, err := p.client.ProducerID(e2e.Context(t, time.Minute))
	require.NoError(t, err)
}

// run counts until a request fails. Every fifth transaction writes a number that must never be seen, and aborts.
func (p *txnCounter) run(ctx context.Context) error {
	for i := 1; ; i++ {
		n, end := p.acked.Load()+1, kgo.TryCommit
		if i%5 == 0 {
			n, end = 1<<40, kgo.TryAbort
		}
		if err := p.transact(ctx, n, end); err != nil {
			return fmt.Errorf("%s, transaction %d: %w", p.id, n, err)
		}
		if end == kgo.TryCommit {
			p.acked.Store(n)
		}
	}
}

func (p *txnCounter) transact(ctx context.Context, n int64, end kgo.TransactionEndTry) error {
	if err := p.client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for _, name := range bothRules {
		for partition := range int32(cutPartitions) {
			records = append(records, &kgo.Record{Topic: name, Partition: partition, Key: []byte(p.id), Value: strconv.AppendInt(nil, n, 10)})
		}
	}
	if err := p.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	err := p.commitOffset(ctx, n)
	for kerr.IsRetriable(err) && harness.Sleep(ctx, 20*time.Millisecond) == nil {
		err = p.commitOffset(ctx, n)
	}
	if err != nil {
		return err
	}
	return p.client.EndTransaction(ctx, end)
}

// commitOffset uses raw requests, because franz-go commits offsets in a transaction only for a group member.
func (p *txnCounter) commitOffset(ctx context.Context, n int64) error {
	id, epoch, err := p.client.ProducerID(ctx)
	if err != nil {
		return err
	}
	if p.v1 {
		add := kmsg.AddOffsetsToTxnRequest{TransactionalID: p.id, ProducerID: id, ProducerEpoch: epoch, Group: p.id}
		resp, err := add.RequestWith(ctx, p.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
	}
	req := kmsg.TxnOffsetCommitRequest{TransactionalID: p.id, ProducerID: id, ProducerEpoch: epoch, Group: p.id, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: bothRules[0],
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: n, LeaderEpoch: -1}}}}}
	resp, err := req.RequestWith(ctx, p.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// check compares the committed offset with the acknowledgements, and the partitions with the offset.
func (p *txnCounter) check(t *testing.T, read map[counterPartition][]string) {
	t.Helper()
	offsets, err := kadm.NewClient(p.client).FetchOffsets(kadm.RequireStable(e2e.Context(t, time.Minute)), p.id)
	require.NoError(t, err)
	require.NoError(t, offsets.Error())
	offset, _ := offsets.Lookup(bothRules[0], 0)
	acked := p.acked.Swap(offset.At)
	t.Logf("%s: %d commits acknowledged, %d durable", p.id, acked, offset.At)
	require.Contains(t, []int64{acked, acked + 1}, offset.At, "%s: only the commit in flight may have either outcome", p.id)
	var want []string
	for n := range offset.At {
		want = append(want, strconv.FormatInt(n+1, 10))
	}
	for _, name := range bothRules {
		for partition := range int32(cutPartitions) {
			require.Equal(t, want, read[counterPartition{p.id, name, partition}], "%s in %s/%d", p.id, name, partition)
		}
	}
}

type counterPartition struct {
	id, topic string
	partition int32
}

// readCounters returns all committed values. It reads up to a sentinel in each partition, which an open transaction would hide.
func readCounters(t *testing.T, c *e2e.Cluster) map[counterPartition][]string {
	t.Helper()
	ctx := e2e.Context(t, time.Minute)
	client := c.Client(kgo.ConsumeTopics(bothRules...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	sentinel, unread := time.Now().String(), 0
	for _, name := range bothRules {
		for partition := range int32(cutPartitions) {
			require.NoError(t, client.ProduceSync(ctx, &kgo.Record{Topic: name, Partition: partition, Key: []byte(sentinel)}).FirstErr())
			unread++
		}
	}
	read := map[counterPartition][]string{}
	for unread > 0 {
		fetches := client.PollFetches(ctx)
		require.NoError(t, fetches.Err(), "%d partitions are not read to the end", unread)
		fetches.EachRecord(func(r *kgo.Record) {
			at := counterPartition{string(r.Key), r.Topic, r.Partition}
			read[at] = append(read[at], string(r.Value))
			if at.id == sentinel {
				unread--
			}
		})
	}
	return read
}

//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/integration/internal/e2e"
)

// sendAt sends one batch to partition 0, with a record for each timestamp.
func (c *tieredCluster) sendAt(topic string, timestamps ...int64) {
	c.t.Helper()
	producer := c.ManualClient(kgo.ManualFlushing())
	defer producer.Close()
	results := make(chan error, len(timestamps))
	for _, ts := range timestamps {
		r := &kgo.Record{Topic: topic, Value: fmt.Append(nil, ts), Timestamp: time.UnixMilli(ts)}
		producer.Produce(c.t.Context(), r, func(_ *kgo.Record, err error) { results <- err })
	}
	require.NoError(c.t, producer.Flush(c.t.Context()))
	for range timestamps {
		require.NoError(c.t, <-results)
	}
}

// poll returns the next n values of a consumer.
func poll(t *testing.T, consumer *kgo.Client, n int) (values []string) {
	t.Helper()
	for ctx := e2e.Context(t, e2e.LongWait); len(values) < n; {
		consumer.PollRecords(ctx, n-len(values)).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		require.NoError(t, ctx.Err(), "after %d values", len(values))
	}
	return values
}

// consumerAt reads partition 0, and never resets its offset.
func (c *tieredCluster) consumerAt(topic string, offset int64, opts ...kgo.Opt) *kgo.Client {
	at := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}
	return c.ManualClient(append(opts, kgo.ConsumePartitions(at), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
}

// KAFKA-17552, and Redpanda's 9815, 18097 and 28642: lookups by time that ignore a tier, or the log start offset.
func TestTierFindsTheSameOffsetsAsAnUntieredTopic(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("tiered", 1, "retention.ms=-1")
	c.CreateTopic("plain", 1, "retention.ms=-1")
	send := func(timestamps ...int64) {
		c.sendAt("tiered", timestamps...)
		c.sendAt("plain", timestamps...)
	}
	compare := func(when string) {
		for ts := partition.MaxTimestamp; ts < 24; ts++ {
			want, got := c.offsetAt("plain", 0, ts), c.offsetAt("tiered", 0, ts)
			require.Equal(t, []int64{want.Offset, want.Timestamp}, []int64{got.Offset, got.Timestamp}, "timestamp %d, %s", ts, when)
		}
	}
	for _, batch := range [][]int64{{-1, -1}, {4, 22, 6}, {10, 20, 8}, {2, 20, 12}, {-1}, {14, 14}} {
		send(batch...)
		c.awaitRemoteOnly("tiered", 0, c.EndOffset("tiered", 0))
		compare("with an empty local log")
	}
	c.AlterConfig("tiered", "local.retention.ms", "-2")
	send(16, 1, 18)
	for offset := range c.EndOffset("plain", 0) + 1 {
		c.DeleteRecords("tiered", 0, offset)
		c.DeleteRecords("plain", 0, offset)
		compare(fmt.Sprint("from offset ", offset))
	}
}

// KAFKA-15351, KAFKA-15695, KAFKA-16146 and Redpanda's 27952: the log start offset jumps, or falls back.
func TestTierKeepsTheLogStartThroughFailoversAndKills(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1)
	absent := c.Others(c.Leader("orders", 0))[0]
	e2e.StopNodes(t, absent)
	c.fill("orders", "a", "b", "c")
	c.fill("orders", "d")
	c.DeleteRecords("orders", 0, 2)
	require.NoError(t, c.Kill(c.Others(absent)...))
	c.StartAll(e2e.LongWait)
	c.AwaitInSync("orders")
	for _, n := range c.Nodes {
		c.elect("orders", n)
		require.EqualValues(t, 2, c.offsetAt("orders", 0, partition.EarliestTimestamp).Offset)
		require.EqualValues(t, 2, c.offsetAt("orders", 0, 0).Offset)
		require.Equal(t, kerr.OffsetOutOfRange.Code, c.fetch(n, "orders", 1).ErrorCode)
		require.Equal(t, []string{"2:c", "3:d"}, c.CommittedValues("orders"))
	}
}

// KAFKA-14915, KAFKA-19462 and KAFKA-19795: a Fetch serves one remote partition, or exceeds its limit. The partitions are added later.
func TestTierFetchesManyPartitionsWithinMaxBytes(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const partitions, valueBytes = 6, 10_000
	c := startTiered(t, 1)
	c.createTiered("orders", 1)
	added, err := c.KafkaAdmin().UpdatePartitions(t.Context(), partitions, "orders")
	require.NoError(t, err)
	require.NoError(t, added.Error())
	req := fetchAt("orders", 0, 0, 1<<20)
	for number := range int32(partitions) {
		c.OffsetRange("orders", number)
		c.Send("orders", number, "k="+strings.Repeat(".", valueBytes))
		if number > 0 {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchAt("orders", number, 0, 1<<20).Topics[0].Partitions...)
		}
	}
	for number := range int32(partitions) {
		c.awaitRemoteOnly("orders", number, 1)
	}
	served := func() (n int) {
		for _, p := range e2e.Request(t, c.Nodes[0], 12, req).(*kmsg.FetchResponse).Topics[0].Partitions {
			require.Zero(t, p.ErrorCode)
			if len(p.RecordBatches) > 0 {
				n++
			}
		}
		return n
	}
	req.MaxBytes = 1
	require.LessOrEqual(t, served(), 1)
	req.MaxBytes = 1 << 20
	e2e.AwaitEqual(t, partitions, served)
	for maxBytes, want := range map[int32]int{1: 1, valueBytes * 5 / 2: 2} {
		req.MaxBytes = maxBytes
		require.Equal(t, want, served(), "at most %d bytes", maxBytes)
	}
}

// Redpanda's 7819 and 5381: aborted records become visible where the tiers or the objects meet.
func TestTierHidesAbortedRecordsFromEveryOffset(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "min.insync.replicas=1", "segment.ms=100")
	c.move("orders", "1")
	begin := func(id string) *kgo.Client {
		producer := c.ManualClient(kgo.TransactionalID(id))
		require.NoError(t, producer.BeginTransaction())
		return producer
	}
	aborting, committing := begin("aborting"), begin("committing")
	for i := range 3 {
		e2e.SendBatch(t, aborting, "orders", 0, "aborted")
		e2e.SendBatch(t, committing, "orders", 0, fmt.Sprint(i))
		e2e.AwaitEqual(t, true, func() bool { return slices.Contains(localSegments(t, c.Node(1), "orders"), segmentName(int64(2*i+2))) })
	}
	c.AlterConfig("orders", "segment.ms", "3600000")
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
	e2e.SendBatch(t, aborting, "orders", 0, "aborted")
	require.NoError(t, committing.EndTransaction(t.Context(), kgo.TryCommit))
	require.NoError(t, aborting.EndTransaction(t.Context(), kgo.TryAbort))
	e2e.AwaitEqual(t, 9, func() int64 { return c.EndOffset("orders", 0) })
	c.Send("orders", 0, "last")
	e2e.AwaitEqual(t, 6, func() int64 { return c.offsetAt("orders", 0, partition.PendingUploadTimestamp).Offset })

	c.move("orders", "2") // which has the markers, but never had the beginning of either transaction
	require.EqualValues(t, 6, c.offsetAt("orders", 0, partition.EarliestLocalTimestamp).Offset)
	visible := []string{"0", "1", "2", "last"}
	for offset := range 10 {
		consumer := c.consumerAt("orders", int64(offset), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		want := visible[min(offset/2, 3):]
		require.Equal(t, want, poll(t, consumer, len(want)), "from offset %d", offset)
		consumer.Close()
	}
}

// KAFKA-15388: a consumer stops at a gap that compaction left before the topic was tiered.
func TestTierServesAFormerlyCompactedTopic(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("probe", 1) // waits for the store
	c.CreateTopic("orders", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0", "local.retention.ms=1")
	for _, batch := range [][]string{{"a=1"}, {"b=1", "a=2"}, {"a=3"}, {"a=4"}, {"c=1", "a=5"}} {
		c.Send("orders", 0, batch...)
		end := segmentName(c.EndOffset("orders", 0))
		e2e.AwaitEqual(t, true, func() bool { return slices.Contains(localSegments(t, c.Nodes[0], "orders"), end) })
	}
	want := []string{"1:b=1", "5:c=1", "6:a=5"}
	e2e.AwaitEqual(t, want, func() []string { return c.CommittedValues("orders") })
	c.AlterConfig("orders", "cleanup.policy", "delete")
	c.AlterConfig("orders", "remote.storage.enable", "true")
	c.awaitRemoteOnly("orders", 0, 7)
	require.Equal(t, want, c.CommittedValues("orders"))
	for offset, next := range []string{"b=1", "b=1", "c=1", "c=1", "c=1", "c=1", "a=5"} {
		consumer := c.consumerAt("orders", int64(offset))
		require.Equal(t, []string{next}, poll(t, consumer, 1), "from offset %d", offset)
		consumer.Close()
	}
}

// KAFKA-19133: a share group reads only one remote partition at a time.
func TestTierServesShareGroups(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("orders", 2)
	c.CLI("group", "set", "workers", "share.auto.offset.reset=earliest").RequireExit(0)
	c.CLI("group", "set", "workers", "share.isolation.level=read_committed").RequireExit(0)
	c.BeginTransaction("orders", "aborted")(kgo.TryAbort)
	c.Send("orders", 1, "b", "c")
	c.fill("orders", "a")
	c.awaitRemoteOnly("orders", 1, 2)
	worker := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"), kgo.MetadataMinAge(100*time.Millisecond))
	require.ElementsMatch(t, []string{"a", "b", "c"}, poll(t, worker, 3))
}

//go:build integration

package loops

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/client"
	"cordwood/transport/rpc"
)

func TestTierServesOffsetsTimesAndEpochs(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "retention.ms=-1")
	require.EqualValues(t, -1, c.offsetAt("orders", 0, partition.LatestTieredTimestamp).Offset)
	producer := c.ManualClient()
	var epochs []int32
	for _, times := range [][]int64{{1000, 3000}, {9000, 4000}, {5000, 6000}} {
		for _, ts := range times {
			r := &kgo.Record{Topic: "orders", Value: fmt.Append(nil, ts), Timestamp: time.UnixMilli(ts)}
			require.NoError(t, producer.ProduceSync(t.Context(), r).FirstErr())
		}
		c.awaitRemoteOnly("orders", 0, c.EndOffset("orders", 0))
		epochs = append(epochs, c.offsetAt("orders", 0, partition.LatestTieredTimestamp).LeaderEpoch)
		leader := c.Leader("orders", 0)
		e2e.StopNodes(t, leader)
		e2e.StartNode(t, leader)
		c.AwaitInSync("orders")
	}
	require.Equal(t, []string{"0:1000", "1:3000", "2:9000", "3:4000", "4:5000", "5:6000"}, c.CommittedValues("orders"))
	requireOffsets := func(want map[int64]int64) {
		for timestamp, offset := range want {
			require.Equal(t, offset, c.offsetAt("orders", 0, timestamp).Offset, "timestamp %d", timestamp)
		}
	}
	requireOffsets(map[int64]int64{0: 0, 2000: 1, 5000: 2, 9001: -1, partition.EarliestTimestamp: 0, partition.MaxTimestamp: 2,
		partition.EarliestLocalTimestamp: 6, partition.LatestTieredTimestamp: 5, partition.PendingUploadTimestamp: 6})
	for i, epoch := range epochs {
		query := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		query.LeaderEpoch = epoch
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{query}},
		}
		errorCode := func(resp *kmsg.OffsetForLeaderEpochResponse) int16 { return resp.Topics[0].Partitions[0].ErrorCode }
		got := e2e.UntilAccepted(c.Cluster, 4, req, errorCode).Topics[0].Partitions[0]
		require.Equal(t, []int64{int64(epoch), int64(2*i + 2)}, []int64{int64(got.LeaderEpoch), got.EndOffset})
	}

	c.DeleteRecords("orders", 0, 3)
	requireOffsets(map[int64]int64{0: 3, partition.EarliestTimestamp: 3, partition.MaxTimestamp: 5})
	require.Equal(t, kerr.OffsetOutOfRange.Code, c.fetch(c.Leader("orders", 0), "orders", 2).ErrorCode)
	require.Equal(t, []string{"3:4000", "4:5000", "5:6000"}, c.CommittedValues("orders"))
	e2e.Await(t, e2e.LongWait, "the deletion of the first object", func() error {
		objects := c.storedKeys(".object")
		return e2e.Check(!strings.HasPrefix(filepath.Base(objects[0]), fmt.Sprintf("%020d", 0)), objects)
	})

	c.AlterConfig("orders", "retention.ms", "60000")
	e2e.AwaitEqual(t, 0, func() int { return len(c.storedKeys(".object")) + len(c.storedKeys(".manifest")) })
	requireOffsets(map[int64]int64{partition.EarliestTimestamp: 6, partition.LatestTieredTimestamp: -1})
}

func TestTierWaitsForAnOpenTransactionAndHidesItsAbort(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("orders", 1)
	c.fill("orders", "before")
	end := c.BeginTransaction("orders", "aborted")
	segments := filepath.Join(c.Nodes[0].DataDir(), "orders-0", "*.log")
	e2e.AwaitEqual(t, 2, func() int {
		files, err := filepath.Glob(segments)
		require.NoError(t, err)
		return len(files)
	})
	e2e.During(t, 3*time.Second, func() {
		require.EqualValues(t, 1, c.offsetAt("orders", 0, partition.PendingUploadTimestamp).Offset)
	})

	c.AlterConfig("orders", "local.retention.ms", "3600000") // keeps the marker in the active segment
	end(kgo.TryAbort)
	e2e.AwaitEqual(t, 2, func() int64 { return c.offsetAt("orders", 0, partition.PendingUploadTimestamp).Offset })
	c.AlterConfig("orders", "local.retention.ms", "1")
	c.awaitRemoteOnly("orders", 0, 3)
	c.BeginTransaction("orders", "committed")(kgo.TryCommit)
	c.awaitRemoteOnly("orders", 0, 5)
	require.Equal(t, []string{"0:before", "3:committed"}, c.CommittedValues("orders"))
	require.Contains(t, c.ReadRecords("orders", 0, kgo.ReadUncommitted()), "aborted")

	// A consumer that has read the last record has no lag, although a marker follows in the store.
	admin, orders := c.Admin(), client.TopicPartition{Topic: "orders"}
	for readTo, next := range map[int64]int64{0: 0, 1: 3, 4: 5} {
		e2e.AwaitEqual(t, next, func() int64 {
			unread, err := admin.Unread(t.Context(), map[client.TopicPartition]int64{orders: readTo})
			require.NoError(t, err)
			return unread[orders].Next
		})
	}
}

func TestTierSurvivesAStoreThatIsDown(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	node := c.Nodes[0]
	c.createTiered("orders", 1)
	c.fill("orders", "remote")
	e2e.StopNodes(t, node)
	away := filepath.Join(t.TempDir(), "away")
	require.NoError(t, os.Rename(c.store, away))
	require.NoError(t, os.Mkdir(c.store, 0o700)) // as a mount that has failed
	e2e.StartNode(t, node)

	c.Send("orders", 0, "local")
	consumer := c.ManualClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(0)}}),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	e2e.AwaitEqual(t, kerr.KafkaStorageError.Code, func() int16 { return c.fetch(node, "orders", 0).ErrorCode })
	e2e.During(t, 4*time.Second, func() {
		require.Contains(t, string(c.fetch(node, "orders", 1).RecordBatches), "local")
		require.EqualValues(t, 0, c.offsetAt("orders", 0, partition.EarliestTimestamp).Offset)
		require.Empty(t, c.storedKeys(""))
	})

	require.NoError(t, os.Remove(c.store))
	require.NoError(t, os.Rename(away, c.store))
	var values []string
	for ctx := e2e.Context(t, e2e.LongWait); len(values) < 2; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		require.NoError(t, ctx.Err())
	}
	require.Equal(t, []string{"remote", "local"}, values, "the consumer was not reset")
	c.awaitRemoteOnly("orders", 0, 2)
}

func TestTierNamesAMissingOrCorruptObject(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	node := c.Nodes[0]
	c.createTiered("orders", 1)
	for _, value := range []string{"missing", "corrupt", "intact"} {
		c.fill("orders", value)
	}
	objects := c.storedKeys(".object")
	require.Len(t, objects, 3)
	missing, corrupt := []byte(e2e.ReadFile(t, objects[0])), []byte(e2e.ReadFile(t, objects[1]))
	mark := c.MarkLogs()
	require.NoError(t, os.Remove(objects[0]))
	require.NoError(t, os.WriteFile(objects[1], bytes.ReplaceAll(corrupt, []byte("corrupt"), []byte("CORRUPT")), 0o600))

	for offset := range int64(2) {
		e2e.AwaitEqual(t, kerr.KafkaStorageError.Code, func() int16 { return c.fetch(node, "orders", offset).ErrorCode })
	}
	c.AwaitLog(mark, e2e.LongWait, "an error that names the object", func(line e2e.LogLine) bool {
		return strings.Contains(line.Raw, "ERROR") && strings.Contains(line.Raw, filepath.Base(objects[0]))
	})
	e2e.AwaitEqual(t, true, func() bool { return bytes.Contains(c.fetch(node, "orders", 2).RecordBatches, []byte("intact")) })
	c.fill("orders", "healthy")

	require.NoError(t, os.WriteFile(objects[0], missing, 0o600))
	require.NoError(t, os.WriteFile(objects[1], corrupt, 0o600))
	require.Equal(t, []string{"0:missing", "1:corrupt", "2:intact", "3:healthy"}, c.CommittedValues("orders"))
}

func TestTierServesAThousandColdConsumers(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const consumers, records, recordBytes, fetches, cacheBytes = 1000, 4000, 100 << 10, 3, 32 << 20
	c := startTiered(t, 1, fmt.Sprint("cache_bytes: ", cacheBytes))
	node := c.Nodes[0]
	c.createTiered("orders", 1, "segment.bytes=16777216")
	producer := c.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(recordBytes+1024),
		kgo.MaxBufferedRecords(100))
	for range records {
		producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, recordBytes)},
			func(_ *kgo.Record, err error) { assert.NoError(t, err) })
	}
	require.NoError(t, producer.Flush(t.Context()))
	c.awaitRemoteOnly("orders", 0, records)

	before, began := e2e.Metric(t, node, "process_resident_memory_bytes"), time.Now()
	ctx := e2e.Context(t, 5*time.Minute)
	var running sync.WaitGroup
	for i := range int64(consumers) {
		running.Go(func() { assert.NoError(t, fetchBatches(ctx, node.External, i*records/consumers, fetches)) })
	}
	done := make(chan struct{})
	go func() {
		running.Wait()
		close(done)
	}()
	peak := before
	for finished := false; !finished; {
		peak = max(peak, e2e.Metric(t, node, "process_resident_memory_bytes"))
		select {
		case <-done:
			finished = true
		case <-time.After(100 * time.Millisecond):
		}
	}
	t.Logf("took %v; resident memory rose from %.0f to %.0f MiB", time.Since(began), before/(1<<20), peak/(1<<20))
	require.Less(t, peak-before, float64(records*recordBytes*2/3), "the consumers together read the whole log")
}

// fetchBatches reads n batches of one record from the topic orders, on a connection of its own.
func fetchBatches(ctx context.Context, address string, offset, n int64) error {
	conn, err := rpc.Dial(ctx, address, rpc.Options{ClientID: "cold", Timeout: time.Minute})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for end := offset + n; offset < end; {
		req := fetchAt("orders", 0, offset, 1)
		req.SetVersion(12)
		resp, err := conn.Do(ctx, req)
		if err != nil {
			return err
		}
		got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if got.ErrorCode == 0 && len(got.RecordBatches) == 0 {
			continue
		}
		h, err := record.ParseHeader(got.RecordBatches)
		if err != nil || h.BaseOffset != offset || record.Verify(&h, got.RecordBatches) != nil {
			return fmt.Errorf("offset %d: error code %d, batch %+v", offset, got.ErrorCode, h)
		}
		offset++
	}
	return nil
}

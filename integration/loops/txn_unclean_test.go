//go:build integration

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// beginRaw opens a transaction that writes its id to orders/0, and commits offset 1 of orders/input for the group "app". It returns
// the function that ends it.
func beginRaw(t *testing.T, c *e2e.Cluster, id string, input int32, v2 bool) func(commit bool) {
	p := e2e.UntilAccepted(c, 2, &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000},
		func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	produceVersion, version := int16(12), int16(5)
	if !v2 {
		produceVersion, version = 9, 3
		e2e.UntilAccepted(c, 3, &kmsg.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}}},
			func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		e2e.UntilAccepted(c, 3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Group: "app"},
			func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	}
	records := []record.NewRecord{{Value: []byte(id), Timestamp: time.Now().UnixMilli()}}
	h := record.NewHeader(0, records)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.Attributes = p.ProducerID, 0, 0, record.AttrTransactional
	batch := record.AppendBatch(nil, h, record.AppendRecord(nil, &records[0], 0, h.BaseTimestamp))
	e2e.UntilAccepted(c, produceVersion, &kmsg.ProduceRequest{TransactionID: &id, Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}},
		func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	offsets := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: input, Offset: 1}}
	e2e.UntilAccepted(c, version, &kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: "app", ProducerID: p.ProducerID, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: offsets}}},
		func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return func(commit bool) {
		e2e.UntilAccepted(c, version, &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, Commit: commit},
			func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	}
}

// The only surviving replica of a data partition and of an offsets partition has four transactions, but not their markers (KAFKA-20716).
func TestUncleanElectionLosesMarkers(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("orders", 4, "compression.type=gzip")
	createCoordinators(c)
	ends := map[string]func(bool){}
	for i, id := range []string{"v1-abort", "v1-commit", "v2-abort", "v2-commit"} {
		ends[id] = beginRaw(t, c, id, int32(i), strings.HasPrefix(id, "v2"))
	}
	coordinatorsInSync(t, c)
	c.AwaitInSync("orders")
	lost := map[string]int32{"orders": 0, metadata.OffsetsTopic: group.PartitionOf("app", metadata.InternalPartitions)}
	for name, p := range lost {
		e2e.Await(t, 30*time.Second, "node 1 has the records", func() error {
			info := c.Partitions(name)[p]
			return e2e.Check(info.HighWatermark >= 4 && info.LogEndOffsets[1] >= info.HighWatermark, info)
		})
	}
	require.NoError(t, c.Node(1).Stop(time.Minute))
	for id, end := range ends {
		end(strings.HasSuffix(id, "commit"))
	}
	e2e.Await(t, 30*time.Second, "all markers are written", func() error {
		open := c.CLI("txn", "list", "-o", "name")
		return e2e.Check(open.Code == 0 && open.Output() == "", open)
	})

	require.NoError(t, c.Kill(c.Nodes[1:]...))
	for name, p := range lost {
		for _, n := range c.Nodes[1:] {
			dir := filepath.Join(n.DataDir(), fmt.Sprint(name, "-", p))
			require.DirExists(t, dir)
			require.NoError(t, os.RemoveAll(dir))
		}
	}
	require.NoError(t, c.Start()) // once every replica has reported, the controller elects the most complete one
	require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))

	// Only version 2 can prove a commit.
	e2e.Await(t, 30*time.Second, "the proven commit is readable", func() error {
		read := c.CLI("consume", "orders", "-e", "--isolation-level", "read_committed")
		require.Contains(t, []string{"", "v2-commit\n"}, read.Stdout)
		return e2e.Check(read.Stdout != "", read)
	})
	fetched := e2e.UntilAccepted(c, 7, &kmsg.OffsetFetchRequest{Group: "app", RequireStable: true}, func(r *kmsg.OffsetFetchResponse) int16 {
		code := r.ErrorCode
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				code |= p.ErrorCode
			}
		}
		return code
	})
	require.Len(t, fetched.Topics, 1)
	offsets := map[int32]int64{}
	for _, p := range fetched.Topics[0].Partitions {
		offsets[p.Partition] = p.Offset
	}
	require.Equal(t, map[int32]int64{3: 1}, offsets)
	e2e.Await(t, 30*time.Second, "each version 1 transaction is reported in both partitions", func() error {
		reported := 0
		for _, n := range c.Nodes {
			reported += strings.Count(e2e.ReadFile(t, n.LogFile()), "aborted a transaction whose outcome is unknown")
		}
		return e2e.Check(reported >= 4, reported)
	})
}

//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

func TestRetryIsADuplicateOnAReplicaThatNeverHadTheBatch(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", [][]int32{{1, 2}}, "min.insync.replicas=1")
	c.AwaitInSync("orders")
	producerID := newProducerIDs(t, c)[0]
	produce := func(sequence int32) (offset int64) {
		records := []record.NewRecord{{Timestamp: time.Now().UnixMilli()}}
		h := record.NewHeader(0, records)
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = producerID, 0, sequence
		batch := record.AppendBatch(nil, h, record.AppendRecord(nil, &records[0], 0, h.BaseTimestamp))
		resp := e2e.UntilAccepted(c, 9, &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}},
			func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		return resp.Topics[0].Partitions[0].BaseOffset
	}
	e2e.StopNodes(t, c.Node(2))
	require.Equal(t, []int64{0, 1, 2}, []int64{produce(0), produce(1), produce(2)})
	e2e.UntilAccepted(c, 1, &kmsg.DeleteRecordsRequest{TimeoutMillis: 10_000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}},
		func(r *kmsg.DeleteRecordsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	e2e.StartNode(t, c.Node(2))
	c.AwaitInSync("orders")
	e2e.StopNodes(t, c.Node(1))

	require.Equal(t, []int64{0, 1, 2, 3}, []int64{produce(0), produce(1), produce(2), produce(3)})
}

//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

func TestDescribeNamesWhatANumericMinAcksBlocks(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}}, "min.acks=3")
	c.AwaitInSync("orders")
	require.Contains(t, c.CLIf("topic describe orders").RequireExit(0).Stdout,
		"fewer than 2 of 3 replicas alive (now 3), or a slow in-sync replica; with a lower acks than all, fewer than 3 alive")

	e2e.StopNodes(t, c.Node(3))
	c.Send("orders", 0, "acks=all")
	batch := record.NewBatch(0, record.NewRecord{Timestamp: time.Now().UnixMilli()})
	resp := e2e.Request(t, c.Node(1), 9, &kmsg.ProduceRequest{Acks: 1, TimeoutMillis: 500,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
	produced, ok := resp.(*kmsg.ProduceResponse)
	require.True(t, ok)
	require.Equal(t, kerr.RequestTimedOut.Code, produced.Topics[0].Partitions[0].ErrorCode)
}

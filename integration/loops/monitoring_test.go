//go:build integration

package loops

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/dialect"
)

// TestSkewWarningAndTopicMetrics writes to partitions that one node leads, and reads them in responses that end inside a batch.
func TestSkewWarningAndTopicMetrics(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 2*time.Minute)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", slices.Repeat([][]int32{{1, 2, 3}}, 4))
	e2e.Await(t, time.Minute, "a warning, and exit code 0", func() error {
		health := c.CLI("health")
		const warning = "warning: leader-skew  1  node 1 leads 4 partitions, node 2 leads 0"
		return e2e.Check(health.Code == 0 && strings.Contains(health.Output(), warning), health)
	})

	const records = 2000
	kafka := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(3000), kgo.FetchMaxPartitionBytes(20_000))
	defer kafka.Close()
	var all []*kgo.Record
	for range records {
		all = append(all, &kgo.Record{Topic: "orders", Value: make([]byte, 100)})
	}
	require.NoError(t, kafka.ProduceSync(ctx, all...).FirstErr())
	kafka.AddConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(0)}})
	for read := 0; read < records; {
		fetches := kafka.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		read += fetches.NumRecords()
	}

	total := func(name string) float64 { return c.MetricSum("cordwood_topic_" + name + `{topic="orders"}`) }
	require.EqualValues(t, records, total("records_in_total"))
	require.EqualValues(t, records, total("records_out_total"))
	size := total("bytes_in_total")
	require.Equal(t, 3*size, total("size_bytes"))
	require.Greater(t, total("bytes_out_total"), size, "a partial batch is sent again")

	admin := c.Admin()
	report, err := admin.NodeReport(ctx, 2)
	require.NoError(t, err)
	require.NotNil(t, report.Facts)
	require.Equal(t, &dialect.LogSizes{Total: int64(size), Largest: int64(size)}, report.Facts.Logs)
}

//go:build integration && linux

package loops

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

func TestHealthDoesNotBelieveACutOffNode(t *testing.T) {
	e2e.OptIn(t, "racks")
	c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{}})
	c.CreateTopic("orders", 3)
	require.NoError(t, c.ForEachLink(1, c.Edges.Cut))
	for _, observer := range c.Nodes[1:] {
		e2e.AwaitFenced(t, observer, c.Nodes[0], e2e.LongWait)
	}
	for range 48 {
		output := c.CLI("health").Output()
		require.Regexp(t, `node 1 is (dead|fenced)`, output)
		require.NotRegexp(t, `node [23] is (dead|fenced)`, output)
	}
}

func TestHealthReportsOversizedProduceRequests(t *testing.T) {
	e2e.Parallel(t)
	const partitions = 4
	c := e2e.Start(t, 1, harness.Options{Settings: "limits: { request_max_bytes: 2MiB }"})
	c.CreateTopic("large", partitions)
	records := func() (all []*kgo.Record) {
		for p := range int32(partitions) {
			all = append(all, &kgo.Record{Topic: "large", Partition: p, Value: make([]byte, 900_000)})
		}
		return all
	}
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
	advised := c.ManualClient(uncompressed, kgo.BrokerMaxWriteBytes(2<<20))
	require.NoError(t, advised.ProduceSync(e2e.Context(t, e2e.LongWait), records()...).FirstErr())
	require.NotContains(t, c.CLI("health").Stdout, client.LimitReached)

	producer := c.ManualClient(uncompressed, kgo.MaxBufferedRecords(4*partitions))
	e2e.Await(t, e2e.LongWait, "health names the setting", func() error {
		for _, record := range records() {
			producer.TryProduce(t.Context(), record, nil)
		}
		r := c.CLI("health")
		return e2e.Check(r.Code == 0 && strings.Contains(r.Stdout, "limits.request_max_bytes"), r)
	})
}

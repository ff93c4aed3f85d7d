//go:build integration && linux

package loops

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// A response of replication.fetch_max_bytes takes longer on these links than a silent leader is given.
func TestLowBandwidthCarriesEachRecordOnce(t *testing.T) {
	e2e.OptIn(t, "low-bandwidth")
	const partitions, recordBytes, bytesPerSecond = 24, 900_000, 800_000
	for name, roundTrip := range map[string]time.Duration{"near": 0, "distant": 20 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			e2e.Parallel(t)
			c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{RoundTrip: roundTrip}})
			c.CreateTopicOn("large", slices.Repeat([][]int32{{1, 2, 3}}, partitions))
			c.AwaitInSync("large")
			for _, follower := range c.Nodes[1:] {
				require.NoError(t, c.ForEachLink(follower.ID, func(from, to int) error { return c.Edges.Rate(from, to, bytesPerSecond) }))
			}
			var records []*kgo.Record
			for p := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: "large", Partition: p, Value: make([]byte, recordBytes)})
			}
			producer, began := c.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression())), time.Now()
			done := make(chan error, 1)
			go func() { done <- producer.ProduceSync(t.Context(), records...).FirstErr() }()
			require.NoError(t, e2e.Receive(t, 90*time.Second, done, "all acknowledgements"))
			t.Log("acknowledged after", time.Since(began))
			c.AwaitInSync("large")
			for _, edge := range c.Edges.State() {
				t.Logf("node %d to node %d: %d bytes", edge.From, edge.To, edge.Bytes)
				require.Less(t, edge.Bytes, int64(partitions*recordBytes*3/2))
			}
		})
	}
}

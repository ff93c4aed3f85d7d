//go:build integration && linux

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
	"cordwood/transport/client"
)

// One batch takes longer on this link than a silent leader is given.
func TestLowBandwidthLetsAFollowerCatchUp(t *testing.T) {
	e2e.OptIn(t, "low-bandwidth")
	e2e.Parallel(t)
	const partitions, recordBytes, bytesPerSecond = 1, 900_000, 40_000
	c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{}})
	c.CreateTopicOn("large", slices.Repeat([][]int32{{1, 2, 3}}, partitions))
	c.AwaitInSync("large")
	require.NoError(t, c.Edges.Set(1, 3, harness.Policy{ConnRate: bytesPerSecond}))
	require.NoError(t, c.Node(3).Pause())
	e2e.AwaitFenced(t, c.Node(1), c.Node(3), e2e.LongWait)
	producer := e2e.At(t, c.Node(1).External).ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for p := range int32(partitions) {
		e2e.SendBatch(t, producer, "large", p, strings.Repeat("x", recordBytes/2)) // as key and as value
	}
	require.NoError(t, c.Node(3).Resume())
	e2e.AwaitUnfenced(t, c.Node(1), c.Node(3), e2e.LongWait)
	e2e.AwaitPartitions(t, c.Node(1), "large", e2e.LongWait, "node 3 is in sync", func(p client.Partition) bool { return len(p.ISR) == 3 })
}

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

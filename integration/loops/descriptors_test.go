//go:build integration && linux

package loops

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

var (
	manyPartitions  = flag.Int("partitions", 2000, "partitions of the test with few file descriptors")
	fewDescriptors  = flag.Int("descriptors", 700, "file descriptors of each node in that test")
	manyConnections = 50
)

// TestMorePartitionsThanFileDescriptors gives each node fewer file descriptors than it has partitions. Every partition must take
// records, a killed node must come back, and no connection may be refused.
func TestMorePartitionsThanFileDescriptors(t *testing.T) {
	e2e.OptIn(t, "descriptors")
	table := resultTable(t, "partitions", "descriptors", "created in", "written in", "ready again in", "written again in", "used")
	limit := []string{"prlimit", fmt.Sprintf("--nofile=%d:%d", *fewDescriptors, *fewDescriptors)}
	// The journal of dev_mode looks at every file at each rename, which takes most of the time with so many.
	c := e2e.Start(t, 3, harness.Options{Production: true, Command: func(int) []string { return limit }})
	ctx := e2e.Context(t, 30*time.Minute)

	began := time.Now()
	const perTopic = 1000 // a request creates at most so many within its time
	for left, i := *manyPartitions, 0; left > 0; left, i = left-perTopic, i+1 {
		c.CreateTopic(fmt.Sprintf("many-%d", i), min(left, perTopic))
	}
	created := time.Since(began)
	mark := c.MarkLogs()

	first := writeToEach(t, ctx, c)
	n := c.Nodes[1]
	require.NoError(t, n.Kill())
	began = time.Now()
	e2e.StartNode(t, n)
	back := time.Since(began)
	second := writeToEach(t, ctx, c)

	used := 0.0
	for _, n := range c.Nodes {
		used = max(used, e2e.Metric(t, n, "process_open_fds"))
	}
	table.Add(*manyPartitions, *fewDescriptors, created, first, back, second, used)
	require.Less(t, used, float64(*fewDescriptors))
	for _, l := range c.LogsSince(mark) {
		require.NotContains(t, l.Raw, "too many open files")
	}
}

// writeToEach writes one record to each partition in turn, over several clients, and returns how long that took.
func writeToEach(t *testing.T, ctx context.Context, c *e2e.Cluster) time.Duration {
	t.Helper()
	var clients []*kgo.Client
	for range manyConnections {
		client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.RecordDeliveryTimeout(2*time.Minute))
		defer client.Close()
		clients = append(clients, client)
	}
	began := time.Now()
	failed := make(chan error, *manyPartitions)
	for i := range *manyPartitions {
		r := &kgo.Record{Topic: fmt.Sprintf("many-%d", i/1000), Partition: int32(i % 1000), Value: []byte("x")}
		clients[i%len(clients)].Produce(ctx, r, func(_ *kgo.Record, err error) { failed <- err })
	}
	for range *manyPartitions {
		require.NoError(t, <-failed)
	}
	return time.Since(began)
}

//go:build integration

package loops

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestDynamicConfigsTakeEffectAndSurviveRestarts runs nodes whose static retention would delete every record at once, so that any moment
// without the dynamic default shows as a loss.
func TestDynamicConfigsTakeEffectAndSurviveRestarts(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "storage: { retention_ms: 1ms, retention_check_interval: 100ms }"})
	config := func(args string) string {
		return c.CLI(strings.Fields("cluster config --timeout 1m " + args)...).RequireExit(0).Stdout
	}
	config("log.retention.ms=-1")
	c.CreateTopic("kept", 1)
	c.CreateTopic("expiring", 1, "retention.ms=1")
	acked := filepath.Join(t.TempDir(), "acked")
	c.CLI("produce", "kept", "--count", "100", "--acked", acked).RequireExit(0)
	config("message.max.bytes=2000 min.insync.replicas=3")
	config("--node 2 log.level=debug max.connections=100")

	check := func() {
		t.Helper()
		c.AwaitInSync("kept")
		c.AwaitInSync("expiring")
		require.ErrorIs(t, produceSized(t, c, "kept", 3000), kerr.MessageTooLarge)
		require.NoError(t, produceSized(t, c, "expiring", 10))
		awaitExpiry(t, c, "expiring") // every node has applied retention
		v := c.Verify("kept", acked)
		require.Equal(t, e2e.Verified{Acknowledged: 100, Found: 100, Verdict: "ok"}, v)
		require.Regexp(t, `min.insync.replicas\W+3`, c.CLI("topic", "describe", "kept", "-o", "wide").RequireExit(0).Stdout)

		mark := c.MarkLogs()
		e2e.Await(t, time.Minute, "node 2 logs at debug level", func() error {
			rejected := c.CLI("cluster", "config", "--node", "2", "node.drain=maybe") // with a debug line
			logged := slices.ContainsFunc(c.LogsSince(mark), func(l e2e.LogLine) bool { return l.Node.ID == 2 && l.Level == "DEBUG" })
			return e2e.Check(logged, rejected)
		})
		require.False(t, slices.ContainsFunc(c.LogsSince(mark), func(l e2e.LogLine) bool { return l.Node.ID != 2 && l.Level == "DEBUG" }))
		require.Equal(t, 110, servedAtOnce(t, c.Node(1), 110))
		require.LessOrEqual(t, servedAtOnce(t, c.Node(2), 110), 100)
	}
	check()
	require.NoError(t, c.Kill(c.Nodes...))
	c.StartAll(time.Minute)
	check()

	config("--unset log.retention.ms")
	awaitExpiry(t, c, "kept")
}

func TestClusterWideUncleanElectionEndsAnOutage(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("pair", [][]int32{{1, 2}})
	c.AwaitInSync("pair")
	await := func(what string, done func(client.Partition) bool) {
		t.Helper()
		e2e.AwaitPartitions(t, c.Node(3), "pair", time.Minute, what, done)
	}
	require.NoError(t, c.Node(2).Kill())
	await("node 2 leaves the ISR", func(p client.Partition) bool { return slices.Equal(p.ISR, []int32{1}) })
	require.NoError(t, c.Node(1).Kill())
	e2e.StartNode(t, c.Node(2))
	await("the partition is offline", func(p client.Partition) bool { return p.Leader < 0 })
	c.CLI("cluster", "config", "--timeout", "1m", "unclean.leader.election.enable=true").RequireExit(0)
	await("node 2 leads", func(p client.Partition) bool { return p.Leader == 2 })
}

// produceSized writes one uncompressed record with a value of size bytes.
func produceSized(t *testing.T, c *e2e.Cluster, topic string, size int) error {
	t.Helper()
	client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordDeliveryTimeout(time.Minute))
	defer client.Close()
	return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr()
}

// awaitExpiry waits until no node has a record of a topic's first partition.
func awaitExpiry(t *testing.T, c *e2e.Cluster, topic string) {
	t.Helper()
	for _, n := range c.Nodes {
		e2e.Await(t, time.Minute, "retention empties "+topic, func() error {
			for _, name := range filesOf(t, filepath.Join(n.DataDir(), topic+"-0"), ".log") {
				if info, err := os.Stat(name); err == nil && info.Size() > 0 {
					return fmt.Errorf("%s has %d bytes", name, info.Size())
				}
			}
			return nil
		})
	}
}

// servedAtOnce opens connections to a node, keeps them open, and returns how many got a response.
func servedAtOnce(t *testing.T, n *harness.Node, connections int) (served int) {
	t.Helper()
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
	for range connections {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", n.External)
		require.NoError(t, err)
		defer func() { _ = conn.Close() }()
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		if _, err := conn.Write(frame); err == nil && readResponse(conn) == nil {
			served++
		}
	}
	return served
}

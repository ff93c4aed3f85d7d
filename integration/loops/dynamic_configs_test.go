//go:build integration

package loops

import (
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
)

// TestDynamicConfigsTakeEffectAndSurviveRestarts runs nodes whose static retention would delete every record at once, so that any moment
// without the dynamic default shows as a loss.
func TestDynamicConfigsTakeEffectAndSurviveRestarts(t *testing.T) {
	c := start(t, 3, harness.Options{Settings: "storage: { retention_ms: 1ms, retention_check_interval: 100ms }"})
	config := func(args string) string {
		return cordwood(t, c, []int{0}, strings.Fields("cluster config --timeout 1m "+args)...)
	}
	config("log.retention.ms=-1")
	topic(t, c, "kept", 1)
	topic(t, c, "expiring", 1, "retention.ms=1")
	acked := filepath.Join(t.TempDir(), "acked")
	cordwood(t, c, []int{0}, "produce", "kept", "--count", "100", "--acked", acked)
	config("message.max.bytes=2000 min.insync.replicas=3")
	config("--node 2 log.level=debug max.connections=100")

	check := func() {
		t.Helper()
		inSync(t, c, "kept")
		inSync(t, c, "expiring")
		require.ErrorIs(t, produceSized(t, c, "kept", 3000), kerr.MessageTooLarge)
		require.NoError(t, produceSized(t, c, "expiring", 10))
		awaitExpiry(t, c, "expiring") // every node has applied retention
		v := verify(t, c, "kept", acked)
		require.Equal(t, verdict{Acknowledged: 100, Found: 100, Verdict: "ok"}, v)
		require.Regexp(t, `min.insync.replicas\W+3`, cordwood(t, c, []int{0}, "topic", "describe", "kept", "-o", "wide"))

		mark := markLogs(t, c)
		eventually(t, time.Minute, "node 2 logs at debug level", func() bool {
			_, _ = try(t, c, "cluster", "config", "--node", "2", "node.drain=maybe") // rejected with a debug line
			return slices.ContainsFunc(logsSince(t, c, mark), func(l logLine) bool { return l.from.ID == 2 && l.Level == "DEBUG" })
		})
		require.False(t, slices.ContainsFunc(logsSince(t, c, mark), func(l logLine) bool { return l.from.ID != 2 && l.Level == "DEBUG" }))
		require.Equal(t, 110, servedAtOnce(t, c.Node(1), 110))
		require.LessOrEqual(t, servedAtOnce(t, c.Node(2), 110), 100)
	}
	check()
	require.NoError(t, c.Kill(c.Nodes...))
	require.NoError(t, c.Start())
	require.NoError(t, c.WaitReady(t.Context(), time.Minute))
	check()

	config("--unset log.retention.ms")
	awaitExpiry(t, c, "kept")
}

func TestClusterWideUncleanElectionEndsAnOutage(t *testing.T) {
	c := start(t, 3, harness.Options{})
	assigned(t, c, "pair", [][]int{{1, 2}})
	inSync(t, c, "pair")
	await := func(what string, done func(partitionView) bool) {
		t.Helper()
		eventually(t, time.Minute, what, func() bool {
			all, err := fetchView(t.Context(), c.Node(3), "pair")
			return err == nil && len(all) == 1 && done(all[0])
		})
	}
	require.NoError(t, c.Node(2).Kill())
	await("node 2 leaves the ISR", func(p partitionView) bool { return slices.Equal(p.isr, []int{1}) })
	require.NoError(t, c.Node(1).Kill())
	require.NoError(t, c.Node(2).Start())
	require.NoError(t, c.Node(2).WaitReady(t.Context()))
	await("the partition is offline", func(p partitionView) bool { return p.leader < 0 })
	cordwood(t, c, []int{0}, "cluster", "config", "--timeout", "1m", "unclean.leader.election.enable=true")
	await("node 2 leads", func(p partitionView) bool { return p.leader == 2 })
}

// produceSized writes one uncompressed record with a value of size bytes.
func produceSized(t *testing.T, c *harness.Cluster, topic string, size int) error {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordDeliveryTimeout(time.Minute))
	require.NoError(t, err)
	defer client.Close()
	return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr()
}

// awaitExpiry waits until no node has a record of a topic's first partition.
func awaitExpiry(t *testing.T, c *harness.Cluster, topic string) {
	t.Helper()
	for _, n := range c.Nodes {
		eventually(t, time.Minute, "retention empties "+topic, func() bool {
			return !slices.ContainsFunc(filesOf(t, filepath.Join(n.DataDir(), topic+"-0"), ".log"), func(name string) bool {
				info, err := os.Stat(name)
				return err == nil && info.Size() > 0
			})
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

//go:build integration && linux

package loops

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// startWithTwoBrokers starts a cluster whose nodes 4 and 5 never vote, so that both can be down.
func startWithTwoBrokers(t *testing.T) *e2e.Cluster {
	return e2e.Start(t, 5, harness.Options{Roles: map[int]string{4: "broker", 5: "broker"}})
}

// electedLogEnd returns the winner's log end from the DataLossPossible event of an election. If no later leader has written, the loss
// begins exactly there. The cluster cannot always know that, so the event must name either that offset or the winner's high watermark.
func electedLogEnd(t *testing.T, event e2e.LogLine) int64 {
	t.Helper()
	_, report, found := strings.Cut(event.Detail, fmt.Sprintf("; broker %d: ", event.Broker))
	require.True(t, found, event)
	var lastEpoch, end, highWatermark int64
	_, err := fmt.Sscanf(report, "last epoch %d, end %d, high watermark %d", &lastEpoch, &end, &highWatermark)
	require.NoError(t, err, event)
	require.Contains(t, []int64{end, min(highWatermark, end)}, event.MayBeGoneFrom, event)
	return end
}

// requireLossFrom requires that health reports a possible loss in partition 0 of a topic, from exactly this offset.
func requireLossFrom(t *testing.T, c *e2e.Cluster, topic string, offset int64) {
	t.Helper()
	prefix := topic + "/0: records from offset "
	var report string
	e2e.Await(t, time.Minute, "health reports a possible loss", func() error {
		report = c.CLI("health", "-o", "wide").Stdout
		return e2e.Check(strings.Contains(report, prefix), report)
	})
	require.Contains(t, report, fmt.Sprintf("%s%d may have been lost", prefix, offset))
}

// The old leader's log is the longest, but ends in records that were never committed. Its successor acknowledged others at those offsets.
func TestUnsafeElectionReportsRecordsThatAnUncommittedTailReplaces(t *testing.T) {
	e2e.Parallel(t)
	c := startWithTwoBrokers(t)
	old, successor := c.Node(4), c.Node(5)
	c.CreateTopicOn("orders", [][]int32{{4, 5}}, "min.insync.replicas=2")
	c.Send("orders", 0, "common")
	c.AwaitInSync("orders")

	require.NoError(t, successor.Kill())
	e2e.AwaitFenced(t, old, successor, time.Minute)
	leaderOnly := e2e.At(t, old.External).ManualClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	e2e.SendBatch(t, leaderOnly, "orders", 0, "tail-1", "tail-2", "tail-3")
	e2e.StopNodes(t, old)

	e2e.StartNode(t, successor)
	c.AlterConfig("orders", "min.insync.replicas", "1")
	c.Send("orders", 0, "acknowledged")
	require.Equal(t, []string{"0:common", "1:acknowledged"}, c.CommittedValues("orders"))
	require.NoError(t, successor.Kill())

	e2e.StartNode(t, old)
	c.AlterConfig("orders", "unclean.leader.election.enable", "true")
	e2e.AwaitPartitions(t, old, "orders", time.Minute, "the old leader leads", func(p client.Partition) bool { return p.Leader == 4 })
	require.Equal(t, []string{"0:common", "1:tail-1", "2:tail-2", "3:tail-3"}, c.CommittedValues("orders"))
	requireLossFrom(t, c, "orders", 1)
}

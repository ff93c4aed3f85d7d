//go:build integration && linux

package loops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/configs/logmsg"
	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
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
	if event.Msg == logmsg.ElectedUnsafely { // the controller has missed the election, and only its line has the log end
		return event.MayBeGoneFrom
	}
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

// startWithoutSafeLeaders returns a cluster with a topic for each rule. Of their replicas only node 4 runs, which lacks offset 1.
func startWithoutSafeLeaders(t *testing.T) *e2e.Cluster {
	c := e2e.Start(t, 6, harness.Options{Roles: map[int]string{4: "broker", 5: "broker", 6: "broker"}})
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, [][]int32{{5, 4, 6}}, "commit.rule="+rule, "min.insync.replicas=2")
		c.AwaitInSync(rule)
		c.Send(rule, 0, "common")
		e2e.Await(t, time.Minute, "node 4 knows that the first record is committed", func() error {
			highWatermark := e2e.MetricOrZero(t, c.Node(4), `cordwood_partition_high_watermark{partition="0",topic="`+rule+`"}`)
			return e2e.Check(highWatermark == 1, highWatermark)
		})
	}
	e2e.StopNodes(t, c.Node(4))
	for _, rule := range bothRules {
		c.Send(rule, 0, "lost")
	}
	require.NoError(t, c.Kill(c.Node(5), c.Node(6)))
	e2e.StartNode(t, c.Node(4))
	for _, rule := range bothRules {
		c.AwaitEverywhere(rule, time.Minute, "no leader", func(p client.Partition) bool { return p.Leader < 0 && p.Live() == 1 })
	}
	return c
}

// electNode4 requests the unsafe elections of startWithoutSafeLeaders at the same time.
func electNode4(ctx context.Context, admin *client.Client) error {
	errs := make([]error, len(bothRules))
	var requests sync.WaitGroup
	for i, rule := range bothRules {
		requests.Go(func() { errs[i] = admin.Elect(ctx, client.Election{Topic: rule, To: 4, Unclean: true}) })
	}
	requests.Wait()
	return errors.Join(errs...)
}

// requireLossLoggedByNode4 requires that node 4 serves the topics without their second record, and has logged the offset of that one.
func requireLossLoggedByNode4(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	for _, rule := range bothRules {
		c.AlterConfig(rule, "min.insync.replicas", "1")
		c.AwaitEverywhere(rule, time.Minute, "node 4 leads", func(p client.Partition) bool { return p.Leader == 4 })
	}
	e2e.StartNode(t, c.Node(5))
	for _, rule := range bothRules {
		require.Equal(t, []string{"0:common"}, c.CommittedValues(rule))
		require.Equal(t, []int64{1}, lossesLoggedByNode4(c, nil, rule), rule)
	}
}

// lossesLoggedByNode4 returns the first offset of each possible loss in a topic that node 4 has logged since a mark.
func lossesLoggedByNode4(c *e2e.Cluster, mark e2e.LogMark, topic string) (offsets []int64) {
	for _, l := range c.LogsSince(mark) {
		if l.Kind == metadata.EventDataLoss && l.Node.ID == 4 && l.Topic == topic {
			offsets = append(offsets, l.MayBeGoneFrom)
		}
	}
	return offsets
}

// A controller logs only the commands that it applies during its term. The first of these elections is committed after that.
func TestUnsafeElectionIsLoggedIfTheControllerStepsDown(t *testing.T) {
	e2e.Parallel(t)
	c := startWithoutSafeLeaders(t)
	controller := c.Node(c.Info().Controller)
	otherVoters := slices.DeleteFunc(slices.Clone(c.Nodes[:3]), func(n *harness.Node) bool { return n == controller })
	admin := e2e.At(t, controller.External).Admin()
	mark := c.MarkLogs()
	for _, n := range otherVoters {
		require.NoError(t, n.Pause())
	}
	require.Error(t, electNode4(e2e.Context(t, 2*time.Second), admin))
	c.AwaitLog(mark, time.Minute, "the term ends", func(l e2e.LogLine) bool { return l.Msg == "this node is no longer the controller" })
	for _, n := range otherVoters {
		require.NoError(t, n.Resume())
	}
	c.AwaitMetadata()
	t.Log("a second request, in case raft has discarded the first:", electNode4(t.Context(), c.Admin()))
	requireLossLoggedByNode4(t, c)
}

func TestUnsafeElectionIsLoggedByALeaderThatRestartsFirst(t *testing.T) {
	e2e.Parallel(t)
	c := startWithoutSafeLeaders(t)
	admin := e2e.At(t, c.Node(1).External).Admin()
	require.NoError(t, c.Node(4).SetRules(vfs.Rule{Freeze: true})) // it still reports its logs, but cannot store new metadata
	require.NoError(t, electNode4(t.Context(), admin))
	require.NoError(t, c.Node(4).Kill())
	require.NoError(t, c.Node(4).SetRules())
	e2e.StartNode(t, c.Node(4))
	requireLossLoggedByNode4(t, c)

	t.Log("with a new disk, the node does not report the past elections again")
	e2e.StartNode(t, c.Node(6))
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
		c.AwaitCertified(rule)
	}
	e2e.StopNodes(t, c.Node(4))
	require.NoError(t, c.Node(4).Wipe())
	mark := c.MarkLogs()
	e2e.StartNode(t, c.Node(4))
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
		require.Empty(t, lossesLoggedByNode4(c, mark, rule), rule)
	}
}

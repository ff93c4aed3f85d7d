//go:build integration

package loops

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// awaitPreferredLeaders waits until a topic is in sync and no leadership has yet to move.
func awaitPreferredLeaders(t *testing.T, c *e2e.Cluster, topic string) {
	t.Helper()
	c.AwaitInSync(topic)
	c.AwaitEverywhere(topic, e2e.LongWait, "preferred leaders", func(p client.Partition) bool {
		return p.Leader == p.Replicas[0]
	})
}

// TestElectionsLeaveNoOffsetWithoutARecord kills a leader of a quorum topic under load, and then all nodes while it is idle. The
// writer is idempotent, so the logs must have exactly as many offsets as it has written records.
func TestElectionsLeaveNoOffsetWithoutARecord(t *testing.T) {
	e2e.Parallel(t)
	const topic, partitions = "dense", 12
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic(topic, partitions, "commit.rule=quorum")
	ctx := t.Context()
	var files []string
	requireDense := func(after string) {
		c.AwaitInSync(topic)
		v := c.Verify(topic, files...)
		v.RequireOK(t)
		var offsets int64
		for p := range int32(partitions) {
			offsets += c.EndOffset(topic, p)
		}
		require.EqualValues(t, v.Acknowledged, offsets, after)
	}
	for round := range e2e.Rounds(1) {
		w := c.StartWriter(topic, fmt.Sprint("r", round), 2000)
		files = append(files, w.File)
		awaitPreferredLeaders(t, c, topic)
		require.NoError(t, w.WaitAcked(ctx, 200))
		victim := c.Nodes[round%len(c.Nodes)]
		require.NoError(t, victim.Kill())
		e2e.AwaitFenced(t, c.Answering()[0], victim, e2e.LongWait)
		require.NoError(t, w.WaitAcked(ctx, 200))
		c.StartAll(e2e.LongWait)
		awaitPreferredLeaders(t, c, topic)
		require.NoError(t, w.WaitAcked(ctx, 200))
		e2e.StopWriter(t, w, e2e.LongWait)

		require.NoError(t, c.Kill(c.Nodes...)) // before the next checkpoint of the high watermarks
		c.StartAll(e2e.LongWait)
		requireDense(fmt.Sprintf("after round %d", round))
	}
}

// changeRuleWithMarkers changes an idle topic to the quorum rule so that every partition gets an epoch marker: node 3 is down since before
// the leader epoch, which the change to disk durability begins.
func changeRuleWithMarkers(t *testing.T, c *e2e.Cluster, topic string) {
	e2e.StopNodes(t, c.Node(3))
	e2e.AwaitFenced(t, c.Node(1), c.Node(3), e2e.LongWait)
	running := e2e.At(t, c.Node(1).External)
	running.CLI("topic", "alter", topic, "--durability", "disk").RequireExit(0)
	c.AwaitEverywhere(topic, e2e.LongWait, "disk durability", func(p client.Partition) bool {
		return p.Info.Durability == metadata.DurabilityDisk
	})
	require.Contains(t, running.CLI("topic", "alter", topic, "--commit", "quorum").RequireExit(0).Stderr, "writes an epoch marker")
	awaitRule(c, topic, metadata.RuleQuorum)
	e2e.StartNode(t, c.Node(3))
	c.AwaitInSync(topic)
}

func awaitRule(c *e2e.Cluster, topic string, rule metadata.CommitRule) {
	c.AwaitEverywhere(topic, e2e.LongWait, "the rule "+string(rule), func(p client.Partition) bool { return p.Info.Rule == rule })
}

// Debezium's MySQL connector reads its schema history until a record has the last offset, and skips records without a value.
func TestSchemaHistoryIsReadableAfterChangesOfRule(t *testing.T) {
	e2e.Parallel(t)
	const topic = "schema-history"
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic(topic, 1, "commit.rule=isr")
	awaitPreferredLeaders(t, c, topic)
	c.Send(topic, 0, "CREATE TABLE")
	requireReadable := func(records int, lastOffset int64) {
		require.Equal(t, lastOffset+1, c.EndOffset(topic, 0))
		reader := c.Client(kgo.ConsumeTopics(topic))
		var read []*kgo.Record
		for len(read) == 0 || read[len(read)-1].Offset < lastOffset {
			fetches := reader.PollFetches(e2e.Context(t, e2e.LongWait))
			require.NoError(t, fetches.Err())
			read = append(read, fetches.Records()...)
		}
		require.Len(t, read, records)
	}
	for _, rule := range []metadata.CommitRule{metadata.RuleQuorum, metadata.RuleISR} {
		c.CLI("topic", "alter", topic, "--commit", string(rule)).RequireExit(0)
		awaitRule(c, topic, rule)
		requireReadable(1, 0)
	}

	changeRuleWithMarkers(t, c, topic)
	require.NoError(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	requireReadable(2, 2)
}

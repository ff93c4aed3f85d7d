//go:build integration

package loops

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

// TestPlannedLeaderChangesLoseNoAcksOneRecord replaces leaders in every planned way, under busy producers with acks=1. With distant
// nodes, the followers lack acknowledged records at every moment.
func TestPlannedLeaderChangesLoseNoAcksOneRecord(t *testing.T) {
	e2e.Parallel(t)
	t.Run("distant nodes", func(t *testing.T) { changeLeadersByPlan(t, e2e.WithRoundTrip(t, 20*time.Millisecond)) })
	if e2e.Rounds(0) > 0 {
		t.Run("close nodes", func(t *testing.T) { changeLeadersByPlan(t, harness.Options{}) })
	}
}

// changeLeadersByPlan runs rounds of an election, a drain, a restart, reassignments and a balance. With -rounds, it restarts all nodes
// twice in each round.
func changeLeadersByPlan(t *testing.T, opt harness.Options) {
	topics := []string{"isr", "quorum"}
	c := e2e.Start(t, 4, opt)
	writers := e2e.Writers{}
	for _, topic := range topics {
		c.CreateTopicOn(topic, [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, "commit.rule="+topic)
		writers[topic] = c.StartWriterWith(workload.WriterOptions{Topic: topic, Tag: "w", Rate: 1000, Size: 50,
			Client: []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}})
	}
	settle := func() {
		for _, topic := range topics {
			c.AwaitInSync(topic)
			c.AwaitCertified(topic)
		}
		writers.AwaitAcked(t.Context(), t, 100)
	}
	for range e2e.Rounds(1) {
		settle()
		for _, topic := range topics {
			p := c.Partitions(topic)[0]
			followers := slices.DeleteFunc(p.Replicas, func(id int32) bool { return id == p.Leader })
			elected := c.CLIf("partition elect %s/0 --to %d", topic, followers[0]).RequireExit(0)
			require.Regexp(t, fmt.Sprintf(`%s/0 +%d `, topic, followers[0]), elected.Stdout)
		}
		settle()
		drained := c.Leader("isr", 0)
		c.CLIf("node drain %d", drained.ID).RequireExit(0)
		c.CLIf("node drain %d --cancel", drained.ID).RequireExit(0)
		restarted := []*harness.Node{c.Leader("isr", 0)}
		if e2e.Rounds(0) > 0 {
			restarted = slices.Concat(c.Nodes, c.Nodes)
		}
		for _, n := range restarted {
			settle()
			e2e.StopNodes(t, n)
			writers.AwaitAcked(t.Context(), t, 100)
			e2e.StartNode(t, n)
		}
		settle()
		emptied := c.Leader("isr", 0)
		for _, topic := range topics {
			moveAllTo(t, c, topic, c.Others(emptied))
		}
		settle()
		c.CLIf("cluster balance").RequireExit(0)
		hosted := func(p client.Partition) bool { return slices.Contains(p.Replicas, int32(emptied.ID)) }
		require.True(t, slices.ContainsFunc(slices.Concat(c.Partitions("isr"), c.Partitions("quorum")), hosted), "the balance moved nothing")
	}
	settle()
	stopAndFindAcked(t, c, writers)
}

// moveAllTo reassigns every partition of a topic to the same nodes, and waits for that.
func moveAllTo(t *testing.T, c *e2e.Cluster, topic string, nodes []*harness.Node) {
	var target []int32
	for _, n := range nodes {
		target = append(target, int32(n.ID))
	}
	var moves kadm.AlterPartitionAssignmentsReq
	for _, p := range c.Partitions(topic) {
		moves.Assign(topic, p.Number, target)
	}
	responses, err := c.KafkaAdmin().AlterPartitionAssignments(t.Context(), moves)
	require.NoError(t, err)
	require.NoError(t, responses.Error())
	e2e.AwaitPartitions(t, nodes[0], topic, e2e.LongWait, "the new replicas", func(p client.Partition) bool {
		return e2e.Settled(p) && slices.Equal(p.Replicas, target)
	})
}

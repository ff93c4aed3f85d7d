//go:build integration

package loops

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// awaitPreferredLeaders waits until a topic is in sync and no leadership has yet to move.
func awaitPreferredLeaders(t *testing.T, c *e2e.Cluster, topic string) {
	t.Helper()
	c.AwaitInSync(topic)
	e2e.AwaitPartitions(t, c.Answering()[0], topic, e2e.LongWait, "preferred leaders", func(p client.Partition) bool {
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

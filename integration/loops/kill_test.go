//go:build integration

package loops

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestKilledNodesLoseNothingAcknowledged kills the leader, a follower, the controller and then all nodes at once with SIGKILL,
// each followed by a restart, under a steady idempotent acks=all writer. The rounds alternate between the commit rules.
func TestKilledNodesLoseNothingAcknowledged(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "rule", "killed", "node", "longest gap", "acknowledged", "lost", "duplicated", "reordered", "verdict")
	gaps := map[string][]time.Duration{}
	for round := range e2e.Rounds(2) {
		c := e2e.Start(t, 3, harness.Options{})
		rule := bothRules[round%len(bothRules)]
		c.CreateTopic("loop", 3, "commit.rule="+rule)
		w := c.StartWriter("loop", fmt.Sprintf("r%d", round), 500)
		ctx := e2e.Context(t, 3*time.Minute)
		require.NoError(t, w.WaitAcked(ctx, 100))
		for _, kind := range []string{"leader", "follower", "controller", "all"} {
			c.AwaitInSync("loop")
			victims := pick(t, c, kind, rng.IntN(3))
			since := time.Now()
			require.NoError(t, c.Kill(victims...))
			if kind != "all" {
				require.NoError(t, w.WaitAcked(ctx, 100+rng.IntN(200)), "the others go on without the %s", kind)
			}
			for _, n := range victims {
				require.NoError(t, n.Start())
			}
			require.NoError(t, c.WaitReady(ctx, 30*time.Second))
			require.NoError(t, w.WaitAcked(ctx, 100))
			g := w.LongestGap(since)
			gaps[kind] = append(gaps[kind], g)
			v := c.Verify("loop", e2e.AckedSoFar(t, w))
			table.Add(round, rule, kind, ids(victims), g, v.Acknowledged, v.Lost, v.Duplicated, v.Reordered, v.Verdict)
			v.RequireOK(t)
		}
		e2e.StopWriter(t, w, 60*time.Second)
		v := c.Verify("loop", w.File)
		v.RequireOK(t)
		require.Equal(t, w.Acked(), v.Acknowledged)
		require.NoError(t, c.Close())
	}
	for _, kind := range []string{"leader", "follower", "controller", "all"} {
		t.Logf("gaps, %s killed: %s", kind, Spread(gaps[kind]))
	}
}

// pick returns the nodes to kill: the leader or a follower of partition p, the controller, or all.
func pick(t *testing.T, c *e2e.Cluster, kind string, p int) []*harness.Node {
	t.Helper()
	switch kind {
	case "all":
		return c.Nodes
	case "controller":
		return []*harness.Node{c.Node(c.Info().Controller)}
	}
	d := c.Partitions("loop")[p]
	if kind == "leader" {
		return []*harness.Node{c.Node(int(d.Leader))}
	}
	for _, r := range d.Replicas {
		if r != d.Leader {
			return []*harness.Node{c.Node(int(r))}
		}
	}
	t.Fatalf("partition %d has no follower: %+v", p, d)
	return nil
}

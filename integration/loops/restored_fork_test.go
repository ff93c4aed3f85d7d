//go:build integration

package loops

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// Two nodes are rolled back in place to before a restart, so they use raft terms and leader epochs a second time.
func TestNodeDoesNotJoinARolledBackMajorityThatReusedItsTerm(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	rolledBack, holder := c.Nodes[:2], c.Node(3)
	c.CreateTopic("orders", 1)
	c.AwaitInSync("orders")
	require.NoError(t, c.Kill())
	copies := []string{copyData(t, rolledBack[0]), copyData(t, rolledBack[1])}
	const elections = 3 // on each side, so that they share a term although a split vote skips one
	for range elections {
		c.StartAll(time.Minute)
		c.Send("orders", 0, "only on node 3")
		c.AwaitInSync("orders")
		require.NoError(t, c.Kill())
	}
	for i, n := range rolledBack {
		restoreOver(t, n, copies[i])
	}
	for round := range elections {
		if round > 0 {
			require.NoError(t, c.Kill(rolledBack...))
		}
		for _, n := range rolledBack {
			require.NoError(t, n.Start())
		}
		for _, n := range rolledBack {
			require.NoError(t, n.WaitReady(e2e.Context(t, time.Minute)))
		}
	}

	out, err := exec.CommandContext(e2e.Context(t, 30*time.Second), e2e.Binary(t), "serve", "--config", holder.ConfigFile()).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "the other nodes were rolled back or restored")

	dump := e2e.At(t).CLI("log", "dump", holder.DataDir()+"/orders-0", "--records").RequireExit(0)
	require.Contains(t, dump.Stdout, "only on node 3")
	e2e.At(t).CLI("node", "reset", "--yes", "--data", holder.DataDir()).RequireExit(0)
	e2e.StartNode(t, holder)
	c.AwaitInSync("orders")
}

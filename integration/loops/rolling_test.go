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

// TestRollingRestartShowsNoErrorToClients stops each node in turn with SIGTERM under load, and starts it again.
func TestRollingRestartShowsNoErrorToClients(t *testing.T) {
	e2e.Parallel(t)
	table := resultTable(t, "round", "node", "stopped in", "longest gap", "acknowledged", "verdict")
	var all []time.Duration
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("loop", 6)
	ctx := e2e.Context(t, 10*time.Minute)
	for round := range e2e.Rounds(2) {
		w := c.StartWriter("loop", fmt.Sprintf("r%d", round), 500)
		require.NoError(t, w.WaitAcked(ctx, 100))
		for _, n := range c.Nodes {
			c.AwaitInSync("loop")
			since := time.Now()
			require.NoError(t, n.Stop(30*time.Second))
			stopped := time.Since(since)
			require.NoError(t, w.WaitAcked(ctx, 200))
			e2e.StartNode(t, n)
			c.AwaitInSync("loop")
			g := w.LongestGap(since)
			all = append(all, g)
			table.Add(round, n.ID, stopped, g, w.Acked(), "")
		}
		e2e.StopWriter(t, w, 30*time.Second)
		v := c.Verify("loop", w.File)
		table.Add(round, "all", "", "", v.Acknowledged, v.Verdict)
		v.RequireOK(t)
	}
	t.Logf("gaps, rolling restart: %s", Spread(all))
}

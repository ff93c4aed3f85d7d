//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
	"cordwood/transport/console"
)

// reasonsOf asks the cluster for its health and returns the reasons.
func reasonsOf(t *testing.T, c *e2e.Cluster) map[string]client.Reason {
	t.Helper()
	var h client.Health
	c.CLI("health", "-o", "json").RequireExit(0, 10).DecodeJSON(&h)
	reasons := map[string]client.Reason{}
	for _, r := range h.Reasons {
		reasons[r.Kind] = r
	}
	require.Equal(t, h.Healthy, len(reasons) == 0, "%+v", h)
	return reasons
}

// TestHealthNamesNodeWithFullDisk fills the disk of one node and sets its clock wrong. Health must name that node and nothing else,
// until both are right again.
func TestHealthNamesNodeWithFullDisk(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("orders", 3)
	c.AwaitInSync("orders")
	awaitHealthy := func(limit time.Duration) {
		e2e.Await(t, limit, "a healthy cluster", func() error {
			reasons := reasonsOf(t, c)
			return e2e.Check(len(reasons) == 0, reasons)
		})
	}
	awaitHealthy(30 * time.Second)
	bad := c.Node(2)
	w := c.StartWriter("orders", "a", 200)
	require.NoError(t, vfs.WriteRules(bad.DataDir(), vfs.Rule{Op: vfs.OpWrite, Path: "*.log", Error: "ENOSPC"},
		vfs.Rule{Op: vfs.OpWrite, Path: "cordwood-reserve", Error: "ENOSPC"}))
	require.NoError(t, vfs.WriteClock(bad.DataDir(), time.Minute))
	for _, kind := range []string{client.DiskFull, client.ClocksDiffer} {
		e2e.Await(t, 30*time.Second, kind, func() error {
			r, found := reasonsOf(t, c)[kind]
			return e2e.Check(found && r.Count == 1 && strings.Contains(r.Details[0], "node 2 "), r)
		})
	}
	require.NoError(t, vfs.WriteRules(bad.DataDir()))
	require.NoError(t, vfs.WriteClock(bad.DataDir(), 0))
	awaitHealthy(60 * time.Second)
	c.StopAndVerify("orders", w).RequireOK(t)
}

// TestStoppingDrainedNodeFailsNoWrite drains the preferred leader of partitions of each rule. It must lead nothing for longer than the
// controller waits before it gives leaderships back, stay in sync, and then stop without a single error in a produce response.
func TestStoppingDrainedNodeFailsNoWrite(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 4*time.Minute)
	c := e2e.Start(t, 3, harness.Options{})
	node := c.Node(1)
	writers := writeToReplicas(c, []int32{1, 2, 3}, []int32{1, 3, 2}, []int32{2, 1, 3})
	writers.AwaitAcked(ctx, t, 200)
	led := func(by *harness.Node, is func(leader int) bool) {
		for _, name := range bothRules {
			e2e.AwaitPartitions(t, by, name, 30*time.Second, "the leaders", func(v client.Partition) bool { return is(int(v.Leader)) })
		}
	}
	byOthers := func(leader int) bool { return leader > 0 && leader != node.ID }

	t.Log(c.CLI("node", "drain", "1").RequireExit(0).Stdout)
	led(c.Node(3), byOthers)
	writers.AwaitAcked(ctx, t, 200) // producers know the new leaders
	before := produceErrors(t, c.Nodes...)
	for began := time.Now(); time.Since(began) < 12*time.Second; { // two rounds of preferred leaders
		require.NoError(t, writers["isr"].WaitAcked(ctx, 100))
		for _, name := range bothRules {
			all, err := e2e.FetchPartitions(ctx, c.Node(3), name)
			require.NoError(t, err)
			for _, p := range all {
				require.True(t, byOthers(int(p.Leader)) && len(p.ISR) == 3, "%+v", p)
			}
		}
	}
	require.Equal(t, before, produceErrors(t, c.Nodes...))

	before = produceErrors(t, c.Node(2), c.Node(3))
	require.NoError(t, node.Stop(30*time.Second))
	writers.AwaitAcked(ctx, t, 200)
	require.Equal(t, before, produceErrors(t, c.Node(2), c.Node(3)))

	e2e.StartNode(t, node)
	preferred := func(v client.Partition) bool { return v.Leader == v.Replicas[0] }
	for _, name := range bothRules {
		e2e.AwaitPartitions(t, c.Node(3), name, 60*time.Second, "preferred leaders after a restart", preferred)
		c.AwaitInSync(name)
	}
	c.CLI("node", "drain", "1").RequireExit(0)
	led(c.Node(3), byOthers)
	c.CLI("node", "drain", "1", "--cancel").RequireExit(0)
	for _, name := range bothRules {
		e2e.AwaitPartitions(t, c.Node(3), name, 60*time.Second, "preferred leaders after a cancelled drain", preferred)
	}
	for rule, w := range writers {
		c.StopAndVerify(rule, w).RequireOK(t)
	}
}

// produceErrors returns the errors that nodes have returned to producers, by series.
func produceErrors(t *testing.T, nodes ...*harness.Node) (lines []string) {
	t.Helper()
	for _, n := range nodes {
		b, err := n.Get(t.Context(), "/metrics")
		require.NoError(t, err)
		for line := range strings.Lines(string(b)) {
			if strings.HasPrefix(line, "cordwood_request_errors_total{") && strings.Contains(line, `"Produce"`) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// Only the fenced node knows that it cannot reach the controller, and Metadata does not list it.
func TestHealthDoctorAndConsoleExplainAFencedNode(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{}})
	controller := c.Nodes[c.Info().Controller-1]
	fenced := c.Others(controller)[0]
	for _, to := range c.Others(fenced) {
		require.NoError(t, c.Edges.Block(harness.Block{From: fenced.ID, To: to.ID, Port: harness.InterBrokerPort, Refuse: true}))
	}
	e2e.AwaitFenced(t, controller, fenced, time.Minute)
	want := fmt.Sprintf("node %d cannot reach the inter-broker listener of node %d", fenced.ID, controller.ID)
	e2e.Await(t, 30*time.Second, want, func() error {
		var page console.Cluster
		consoleClient{}.must(t, controller.HTTP, "GET", "/v1/cluster", nil, &page)
		at := e2e.At(t, controller.External)
		reports := []string{at.CLI("health", "-o", "json").Stdout, at.CLI("doctor", "-o", "json").Stdout, fmt.Sprint(page.Health)}
		wrong := slices.DeleteFunc(reports, func(report string) bool { return strings.Contains(report, want) })
		return e2e.Check(len(wrong) == 0, len(wrong), wrong)
	})
}

//go:build integration && linux

package loops

import (
	"flag"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

var slowFor = flag.Duration("slow-for", time.Minute, "how long a slow node must live without being fenced")

const (
	slowNode  = 3
	slowDelay = 200 * time.Millisecond // each way
	slowLoss  = 0.2                    // of its datagrams
)

// TestSlowNodeIsNotFenced delays everything between one node and the others by 200 ms, and drops a fifth of its datagrams. The
// node must stay a member under load. Another node may become the controller.
func TestSlowNodeIsNotFenced(t *testing.T) {
	e2e.Exclusive(t, "the delay leaves little of the heartbeat timeout")
	table := resultTable(t, "slow for", "connections", "bytes late", "datagrams", "dropped", "fences", "controllers", "acknowledged",
		"verdict")

	c := e2e.Prepare(t, 3, harness.Options{Edges: &harness.EdgeOptions{Seed: e2e.Seed(t)}})
	for _, n := range c.Nodes {
		if n.ID == slowNode {
			continue
		}
		for _, edge := range [][2]int{{slowNode, n.ID}, {n.ID, slowNode}} {
			require.NoError(t, c.Edges.Set(edge[0], edge[1], harness.Policy{Delay: slowDelay, Loss: slowLoss}))
		}
	}
	c.StartAll(60 * time.Second)
	c.CreateTopic("loop", 3)
	c.AwaitInSync("loop")

	mark := c.MarkLogs()
	w := c.StartWriter("loop", "slow", 100)
	began := time.Now()
	fences, controllers := 0, 1
	e2e.Await(t, *slowFor+10*time.Second, "the time of the slow road", func() error {
		fences, controllers = 0, 1
		for _, l := range c.LogsSince(mark) {
			if l.Kind == "BrokerFenced" {
				fences++
			}
			if l.Msg == logmsg.BecameController {
				controllers++
			}
		}
		return e2e.Check(fences > 0 || time.Since(began) > *slowFor, time.Since(began))
	})
	took := time.Since(began)
	require.NoError(t, w.Stop(30*time.Second))
	var n harness.EdgeState
	for _, s := range c.Edges.State() {
		if s.Delay > 0 {
			n.Conns, n.Bytes, n.Datagrams, n.Dropped = n.Conns+s.Conns, n.Bytes+s.Bytes, n.Datagrams+s.Datagrams, n.Dropped+s.Dropped
		}
	}
	v := c.Verify("loop", w.File)
	table.Add(took, n.Conns, n.Bytes, n.Datagrams, n.Dropped, fences, controllers, v.Acknowledged, v.Verdict)
	require.Zero(t, fences, "nobody is fenced for a slow road")
	require.Positive(t, n.Conns)
	require.Positive(t, n.Dropped)
	v.RequireOK(t)
	require.Empty(t, w.Errors())
	t.Logf("no fence in %v behind a road that is %v late each way and loses %d of %d datagrams", took.Round(time.Second), slowDelay,
		n.Dropped, n.Datagrams)
}

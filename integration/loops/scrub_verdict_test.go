//go:build integration

package loops

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// The bytes that remain of a cut log are all valid, but it lacks an acknowledged record until its leader returns.
func TestScrubReportsAReplicaUntilItIsRepaired(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	intact, damaged := c.Node(1), c.Node(2)
	c.CreateTopicOn("orders", [][]int32{{1, 2}}, "min.insync.replicas=2")
	c.AwaitInSync("orders")
	c.Send("orders", 0, "first")
	const segment = "/orders-0/00000000000000000000.log"
	acknowledged, err := os.ReadFile(damaged.DataDir() + segment)
	require.NoError(t, err)
	require.NoError(t, c.Kill(intact, damaged))
	require.NoError(t, os.Truncate(damaged.DataDir()+segment, 30))
	e2e.StartNode(t, damaged)
	e2e.AwaitFenced(t, damaged, intact, time.Minute)

	var view struct{ Nodes []client.NodeScrub }
	e2e.Await(t, time.Minute, "the cut log is open, and was read", func() error {
		c.CLIf("cluster scrub orders -o json --timeout 5s").DecodeJSON(&view)
		return e2e.Check(view.Nodes[1].Verdict != client.ScrubUnknown, view)
	})
	require.Equal(t, client.ScrubDamaged, view.Nodes[1].Verdict)

	require.NoError(t, damaged.Kill())
	e2e.StartNode(t, damaged)
	c.CLIf("cluster scrub orders -o json --timeout 5s").DecodeJSON(&view)
	require.Equal(t, client.ScrubUnknown, view.Nodes[1].Verdict, "a restart forgets the damage, but proves no repair")

	e2e.StartNode(t, intact)
	c.AwaitInSync("orders")
	c.AwaitMetadata()
	c.CLIf("cluster scrub orders --timeout 1m").RequireExit(0)
	repaired, err := os.ReadFile(damaged.DataDir() + segment)
	require.NoError(t, err)
	require.Equal(t, acknowledged, repaired)
}

//go:build integration

package loops

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestTruncatedTailOfKilledNodeLosesNothing cuts the last byte off the logs of one of the two nodes that have the newest records, which
// looks like a torn write above the checkpoint. It returns first, together with a stale node.
func TestTruncatedTailOfKilledNodeLosesNothing(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 2*time.Minute)
	c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}})
	cut, intact, stale := c.Node(1), c.Node(2), c.Node(3)
	writers := writeToReplicas(c, []int32{1, 2, 3})
	require.NoError(t, stale.Stop(30*time.Second))
	writers.AwaitAcked(ctx, t, 100)
	for _, w := range writers {
		require.NoError(t, w.Stop(30*time.Second))
	}
	require.NoError(t, c.Kill(cut, intact))
	for _, rule := range bothRules {
		segment := filepath.Join(cut.DataDir(), rule+"-0", "00000000000000000000.log")
		info, err := os.Stat(segment)
		require.NoError(t, err)
		require.NoError(t, os.Truncate(segment, info.Size()-1))
	}
	require.NoError(t, cut.Start())
	e2e.StartNode(t, stale)
	require.NoError(t, cut.WaitReady(ctx))
	e2e.StartNode(t, intact)
	for rule, w := range writers {
		c.AwaitInSync(rule)
		c.Verify(rule, w.File).RequireOK(t)
	}
}

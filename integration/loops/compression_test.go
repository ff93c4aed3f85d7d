//go:build integration

package loops

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

// TestKilledLeaderLosesNoRecompressedBatch kills leaders of a topic that stores zstd, under an idempotent writer that sends
// uncompressed batches. Retries must be found although they are stored in another form, and replicas must hold the same bytes.
func TestKilledLeaderLosesNoRecompressedBatch(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("loop", 1, "compression.type=zstd", "segment.jitter.ms=1000")
	w := c.StartWriterWith(workload.WriterOptions{Topic: "loop", Tag: "zstd", Rate: 1000, Size: 500})
	ctx := e2e.Context(t, 2*time.Minute)
	for range 3 {
		require.NoError(t, w.WaitAcked(ctx, 500))
		c.AwaitInSync("loop")
		leader := c.Leader("loop", 0)
		require.NoError(t, c.Kill(leader))
		require.NoError(t, w.WaitAcked(ctx, 500))
		require.NoError(t, leader.Start())
		require.NoError(t, c.WaitReady(ctx, 30*time.Second))
	}
	e2e.StopWriter(t, w, 30*time.Second)
	v := c.Verify("loop", w.File)
	v.RequireOK(t)
	c.AwaitInSync("loop")
	require.Contains(t, c.CLI("topic", "describe", "loop").RequireExit(0).Stdout, "segment.jitter.ms=1000 has no effect")

	type batch struct {
		BaseOffset, Size, ProducerID, Sequence int64
		Codec                                  string
		Control                                *string
	}
	var first []batch
	for _, n := range c.Nodes {
		require.NoError(t, n.Stop(30*time.Second))
		var all []batch
		out := c.CLI("log", "dump", filepath.Join(n.DataDir(), "loop-0"), "-o", "json").RequireExit(0).Stdout
		for d := json.NewDecoder(strings.NewReader(out)); d.More(); {
			var b batch
			require.NoError(t, d.Decode(&b), out)
			all = append(all, b)
			require.True(t, b.Codec == "zstd" || b.Control != nil, "node %d has %+v", n.ID, b)
		}
		require.NotEmpty(t, all)
		if first == nil {
			first = all
		}
		require.Equal(t, first, all, "node %d", n.ID)
	}
}

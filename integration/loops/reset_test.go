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
	"cordwood/transport/client"
)

func TestResetNamesWhatNoOtherNodeHas(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("replicated", 1)
	c.CreateTopicOn("single", [][]int32{{2}, {1}})
	c.AwaitInSync("replicated")
	c.AwaitMetadata()
	require.NoError(t, c.Kill())
	warnings := func(n *harness.Node) string {
		out := e2e.At(t).CLI("node", "reset", "--yes", "--data", n.DataDir()).RequireExit(0)
		require.NoDirExists(t, filepath.Join(n.DataDir(), "replicated-0"))
		return out.Stderr
	}

	require.NoError(t, os.Mkdir(filepath.Join(c.Node(1).DataDir(), "old-0.id-stray"), 0o755))
	require.Equal(t, "warning: by this node's metadata, no other replica is in sync for 1 partition: single/1\n"+
		"warning: stray directories are not replicated: old-0.id-stray\n", warnings(c.Node(1)))

	require.NoError(t, os.Truncate(filepath.Join(c.Node(2).DataDir(), "raft", "raft.db"), 10000))
	require.Contains(t, warnings(c.Node(2)), "warning: it is unknown whether other nodes have this node's partitions")

	require.Empty(t, warnings(c.Node(3)))
}

func TestResetNamesTheLastOfAnISRAndSetAsideSegments(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	last, stale := c.Node(1), c.Node(2)
	c.CreateTopicOn("shrunk", [][]int32{{1, 2}}, "min.insync.replicas=1")
	c.CreateTopicOn("with-elr", [][]int32{{1, 2}}, "min.insync.replicas=2")
	c.CreateTopicOn("cut", [][]int32{{1}})
	c.Send("cut", 0, "first")
	require.NoError(t, last.Kill())
	require.NoError(t, os.Truncate(filepath.Join(last.DataDir(), "cut-0", "00000000000000000000.log"), 30))
	e2e.StartNode(t, last)
	c.AwaitInSync("shrunk")
	c.AwaitInSync("with-elr")
	c.AwaitInSync("cut")
	require.NoError(t, stale.Kill())
	for _, topic := range []string{"shrunk", "with-elr"} {
		e2e.AwaitPartitions(t, last, topic, time.Minute, "an ISR of one", func(p client.Partition) bool { return len(p.ISR) == 1 })
	}
	require.NoError(t, c.Kill())

	out := e2e.At(t).CLI("node", "reset", "--yes", "--data", last.DataDir()).RequireExit(0)
	require.Equal(t, "warning: by this node's metadata, no other replica is in sync for 3 partitions: cut/0, shrunk/0, with-elr/0\n"+
		"warning: set-aside segments are not replicated: cut-0/cordwood-aside-0-1\n", out.Stderr)
}

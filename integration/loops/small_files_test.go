//go:build integration

package loops

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/logstore"
	"cordwood/logstore/vfs"
)

// smallFiles are what a node keeps beside its records.
var smallFiles = []string{"cordwood-checkpoint", "hosted", "session.json", "marks.json", "meta.properties", "original.json",
	"replication-offset-checkpoint", "isr-0/partition.metadata", "quorum-0/leader-epoch-checkpoint", "isr-1/cordwood-state"}

// smallFilesEach is how many of them are damaged in each round, one after the other.
const smallFilesEach = 4

// TestDamagedSmallFilesLoseNothing damages or removes one small file of a node after all nodes were killed or stopped. The node must
// start by itself, name the file, and serve. No acknowledged record may be lost.
func TestDamagedSmallFilesLoseNothing(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "nodes", "round", "file", "how", "ended by", "ready in", "said to be lost", "acknowledged", "lost", "verdict")
	for _, nodes := range []int{3, 1} {
		damageSmallFiles(t, rng, table, nodes)
	}
}

func damageSmallFiles(t *testing.T, rng *rand.Rand, table *Table, nodes int) {
	t.Helper()
	c := e2e.Start(t, nodes, harness.Options{})
	for _, rule := range bothRules {
		c.CreateTopic(rule, 2, "commit.rule="+rule, "segment.bytes=1048576")
		c.AwaitInSync(rule)
	}
	files := map[string][]string{}
	for round := range e2e.Rounds(1) {
		for _, i := range rng.Perm(len(smallFiles))[:smallFilesEach] {
			name := smallFiles[i]
			ctx := e2e.Context(t, 2*time.Minute)
			writers := e2e.Writers{}
			for _, rule := range bothRules {
				w := c.StartWriterWith(workload.WriterOptions{Topic: rule, Tag: fmt.Sprintf("r%dc%d", round, i), Rate: 500, Size: 1000})
				files[rule] = append(files[rule], w.File)
				writers[rule] = w
			}
			writers.AwaitAcked(ctx, t, 300+rng.IntN(500))
			victim, by := c.Nodes[rng.IntN(nodes)], "SIGKILL"
			if rng.IntN(3) > 0 {
				require.NoError(t, c.Kill())
			} else {
				by = "SIGTERM"
				e2e.StopNodes(t, c.Nodes...)
			}
			writers.Abandon()
			mark := c.MarkLogs()
			how := corruptSmallFile(t, rng, filepath.Join(victim.DataDir(), name))
			began := time.Now()
			require.NoError(t, c.Start())
			require.NoError(t, c.WaitReady(ctx, 60*time.Second), "%s %s", name, how)
			awaitTrusted := func() {
				for _, rule := range bothRules {
					c.AwaitInSync(rule)
					c.AwaitCertified(rule)
				}
			}
			awaitTrusted()
			took := time.Since(began)
			if name == "marks.json" && nodes > 1 {
				// If no peer responded in time, the node looks rolled back only at its next start. That must not coincide with the next damage.
				e2e.RestartAs(t, victim, e2e.Binary(t))
				awaitTrusted()
			}
			lines := c.LogsSince(mark)
			named := false
			for _, l := range lines {
				if strings.Contains(l.Msg, "missing or damaged") {
					require.Contains(t, l.Raw, name, "nothing else is")
					named = true
				}
			}
			// Nobody reads the first one, the second one is written again, and the third one need not exist.
			silent := strings.HasPrefix(name, "replication-") || strings.HasPrefix(name, "original") || strings.HasPrefix(name, "isr-1/")
			// Until a log is synced, its epoch file need not exist either.
			silent = silent || strings.HasSuffix(name, "leader-epoch-checkpoint") && by == "SIGKILL"
			require.True(t, named || silent, "no warning names %s, which was %s", name, how)
			possible := len(e2e.Events(lines, "DataLossPossible"))
			require.True(t, possible == 0 || nodes == 1, "%s %s: other nodes can confirm that nothing is lost", name, how)
			for _, rule := range bothRules {
				v := c.Verify(rule, files[rule]...)
				table.Add(nodes, round, name, how, by, took, possible, v.Acknowledged, v.Lost, v.Verdict)
				require.Equal(t, "ok", v.Verdict, "%s %s: %+v", name, how, v)
			}
		}
	}
}

// corruptSmallFile removes a file, empties it or changes its first byte. It returns which.
func corruptSmallFile(t *testing.T, rng *rand.Rand, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) {
		return "never written" // cordwood-state, or an epoch file
	}
	require.NoError(t, err)
	switch rng.IntN(3) {
	case 0:
		require.NoError(t, os.Remove(name))
		return "removed"
	case 1:
		require.NoError(t, os.Truncate(name, 0))
		return "emptied"
	}
	b[0] ^= 0x10
	require.NoError(t, os.WriteFile(name, b, 0o644))
	return "changed"
}

// TestNodeWithVolumeOfAnotherClusterStops starts a node with the data directory of another cluster. It must stop and say whose data that
// is, and the others must go on. With its own data it comes back.
func TestNodeWithVolumeOfAnotherClusterStops(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 3*time.Minute)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("loop", 3)
	c.AwaitInSync("loop")
	w := c.StartWriter("loop", "loop", 200)
	for _, size := range []int{1, 3} { // the only voter of its cluster leads itself
		other := e2e.Start(t, size, harness.Options{})
		require.NoError(t, other.Close())
		n, foreign := c.Nodes[size-1], other.Nodes[size-1]
		require.NoError(t, n.Stop(30*time.Second))
		own := n.DataDir() + ".own"
		require.NoError(t, os.Rename(n.DataDir(), own))
		require.NoError(t, os.Rename(foreign.DataDir(), n.DataDir()))
		mark := c.MarkLogs()
		require.NoError(t, n.Start())
		code, err := n.Wait(ctx)
		require.NoError(t, err, "it stays up")
		require.Equal(t, 1, code)
		output := n.LogTail(5)
		require.Contains(t, output, "data in "+n.DataDir()+" belongs to cluster "+clusterOf(t, n.DataDir()))
		require.Contains(t, output, "belongs to cluster "+clusterOf(t, own))
		for _, healthy := range c.Others(n) {
			require.Contains(t, output, healthy.Gossip)
			require.True(t, healthy.Ready(ctx), "node %d", healthy.ID)
		}
		require.False(t, slices.ContainsFunc(c.LogsSince(mark), func(l e2e.LogLine) bool {
			return l.Node == n && l.Msg == "ready: accepting clients"
		}))
		require.DirExists(t, filepath.Join(n.DataDir(), "raft"), "nothing is wiped")

		require.NoError(t, os.RemoveAll(n.DataDir()))
		require.NoError(t, os.Rename(own, n.DataDir()))
		e2e.StartNode(t, n)
		c.AwaitInSync("loop")
	}
	c.StopAndVerify("loop", w).RequireOK(t)
}

// clusterOf reads to which cluster a data directory belongs.
func clusterOf(t *testing.T, dir string) string {
	t.Helper()
	owner, err := logstore.ReadOwner(vfs.OS{}, dir)
	require.NoError(t, err)
	require.NotEmpty(t, owner.ClusterID)
	return owner.ClusterID
}

//go:build integration

package loops

import (
	"bytes"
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
)

const (
	// quietFor is longer than the interval of a node's checkpoints. A checkpoint records up to where the log must be complete.
	quietFor = 6 * time.Second
	cutMost  = 200 // bytes
)

// damage is one case: how one node is stopped, and what is then done to the files of one partition.
type damage struct {
	what   string
	leader bool // the damaged node led the partition, and all nodes were down with it
	killed bool // with SIGKILL, after the writer was quiet for a checkpoint interval; else stopped with SIGTERM
	do     func(t *testing.T, rng *rand.Rand, dir string) string
}

var damages = []damage{
	{"cut", false, false, cutSegment},
	{"cut", false, true, cutSegment},
	{"cut", true, false, cutSegment},
	{"cut", true, true, cutSegment},
	{"index removed", false, true, eachIndex(func(t *testing.T, name string) { require.NoError(t, os.Remove(name)) })},
	{"index zeroed", true, true, eachIndex(zero)},
	{"index swapped", true, false, swapIndexes},
}

// TestDamagedReplicaIsRepairedFromItsLeader truncates segments and damages index files of stopped nodes. The node must start,
// serve, and copy its leader's bytes again. No acknowledged record may be lost.
func TestDamagedReplicaIsRepairedFromItsLeader(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "damage", "role", "ended by", "files", "whole again in", "bytes", "acknowledged", "lost", "verdict")
	const partitions = 3
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("loop", partitions, "segment.bytes=1048576")
	var files []string
	for round := range e2e.Rounds(1) {
		for _, d := range damages {
			ctx := e2e.Context(t, 2*time.Minute)
			w := c.StartWriterWith(workload.WriterOptions{Topic: "loop", Tag: fmt.Sprintf("r%dc%d", round, len(files)), Rate: 500, Size: 5000})
			require.NoError(t, w.WaitAcked(ctx, 500+rng.IntN(500)))
			e2e.StopWriter(t, w, 30*time.Second)
			files = append(files, w.File)
			lastWrite := time.Now()
			c.AwaitInSync("loop")

			p := rng.IntN(partitions)
			victim := replicaOf(t, c, p, d.leader, rng)
			down := []*harness.Node{victim}
			role := "follower"
			if d.leader {
				role = "leader, all down"
				down = c.Others(victim)
				down = append(down, victim) // stop it last, so that it stays the leader
			}
			by := "SIGTERM"
			if d.killed {
				by = "SIGKILL"
				require.NoError(t, harness.Sleep(ctx, quietFor-time.Since(lastWrite)))
				require.NoError(t, c.Kill(down...))
			} else {
				e2e.StopNodes(t, down...)
			}
			spoiled := d.do(t, rng, filepath.Join(victim.DataDir(), fmt.Sprintf("loop-%d", p)))
			began := time.Now()
			c.StartAll(30 * time.Second)
			c.AwaitInSync("loop")
			size := sameBytes(t, c, partitions)
			took := time.Since(began)
			v := c.Verify("loop", files...)
			table.Add(round, d.what, role, by, spoiled, took, size, v.Acknowledged, v.Lost, v.Verdict)
			v.RequireOK(t)
		}
	}
}

// replicaOf returns the leader of a partition, or one of its followers.
func replicaOf(t *testing.T, c *e2e.Cluster, p int, leader bool, rng *rand.Rand) *harness.Node {
	t.Helper()
	d := c.Partitions("loop")[p]
	if leader {
		return c.Node(int(d.Leader))
	}
	followers := slices.DeleteFunc(slices.Clone(d.Replicas), func(id int32) bool { return id == d.Leader })
	return c.Node(int(followers[rng.IntN(len(followers))]))
}

// sameBytes waits until the segments of every replica are equal to those of the leader, and returns their length.
func sameBytes(t *testing.T, c *e2e.Cluster, partitions int) (size int) {
	t.Helper()
	for p := range partitions {
		leader := c.Leader("loop", p)
		for _, n := range c.Nodes {
			e2e.Await(t, 15*time.Second, fmt.Sprintf("partition %d of node %d has the bytes of node %d", p, n.ID, leader.ID), func() error {
				want, got := segments(t, leader, p), segments(t, n, p) // the leader may be the one that repairs
				return e2e.Check(bytes.Equal(want, got), len(got), "bytes of", len(want))
			})
		}
		size += len(segments(t, leader, p))
	}
	return size
}

func segments(t *testing.T, n *harness.Node, p int) (all []byte) {
	t.Helper()
	names := filesOf(t, filepath.Join(n.DataDir(), fmt.Sprintf("loop-%d", p)), ".log")
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		all = append(all, b...)
	}
	return all
}

// filesOf lists the files of a directory with a suffix, by base offset.
func filesOf(t *testing.T, dir, suffix string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*"+suffix))
	require.NoError(t, err)
	require.NotEmpty(t, names, "files %s of %s", suffix, dir)
	slices.Sort(names)
	return names
}

// cutSegment removes up to 200 bytes from the end of a random segment.
func cutSegment(t *testing.T, rng *rand.Rand, dir string) string {
	t.Helper()
	var full []string
	for _, name := range filesOf(t, dir, ".log") {
		if info, err := os.Stat(name); err == nil && info.Size() > cutMost {
			full = append(full, name)
		}
	}
	require.NotEmpty(t, full)
	i := rng.IntN(len(full))
	if rng.IntN(2) == 0 {
		i = len(full) - 1
	}
	info, err := os.Stat(full[i])
	require.NoError(t, err)
	n := 1 + rng.Int64N(cutMost)
	require.NoError(t, os.Truncate(full[i], info.Size()-n))
	return fmt.Sprintf("%d bytes of segment %d of %d", n, i+1, len(full))
}

// eachIndex changes one or more index files.
func eachIndex(do func(t *testing.T, name string)) func(*testing.T, *rand.Rand, string) string {
	return func(t *testing.T, rng *rand.Rand, dir string) string {
		t.Helper()
		all := append(filesOf(t, dir, ".index"), filesOf(t, dir, ".timeindex")...)
		must := rng.IntN(len(all))
		n := 0
		for i, name := range all {
			if i == must || rng.IntN(2) == 0 {
				do(t, name)
				n++
			}
		}
		return fmt.Sprintf("%d of %d", n, len(all))
	}
}

// zero overwrites a file with zeros.
func zero(t *testing.T, name string) {
	t.Helper()
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, make([]byte, info.Size()), 0o644))
}

// swapIndexes exchanges the index files of two segments, or those of one segment if there is no second.
func swapIndexes(t *testing.T, rng *rand.Rand, dir string) string {
	t.Helper()
	all := filesOf(t, dir, ".index")
	a, b := all[0], strings.TrimSuffix(all[0], ".index")+".timeindex"
	if len(all) > 1 {
		i := rng.IntN(len(all) - 1)
		a, b = all[i], all[i+1]
	}
	tmp := a + ".swap"
	require.NoError(t, os.Rename(a, tmp))
	require.NoError(t, os.Rename(b, a))
	require.NoError(t, os.Rename(tmp, b))
	return "2 of " + fmt.Sprint(len(all))
}

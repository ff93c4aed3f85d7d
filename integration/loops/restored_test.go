//go:build integration && linux

package loops

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/torture/workload"
)

// restoreSuspected is what /readyz says of a node that waits because its data directory is not as it left it.
const restoreSuspected = "the data directory is not as this node left it"

// TestRestoredNodeLosesNothing restores the data directory of one node from a copy that was taken while it ran, and starts it with
// a node that was away since. These two are a majority without the newest records, topics and leader epochs. They must wait for the
// third, which has everything.
func TestRestoredNodeLosesNothing(t *testing.T) {
	rng := random(t)
	table := NewTable("round", "restored from", "waited", "ready in", "acknowledged", "lost", "verdict")
	defer table.Print(os.Stdout)
	for round := range *rounds {
		for _, from := range []string{lastProcess, earlierProcess, inPlace, volume} {
			c := prepare(t, 3, harness.Options{})
			if from == volume && !volumes(t, c) {
				continue
			}
			r := restoredOf(t, c, rng)
			r.run(t, from)
			for _, rule := range bothRules {
				v := verify(t, r.c, rule, r.writers[rule].File)
				table.Add(round, from, r.waited, r.ready, v.Acknowledged, v.Lost, v.Verdict)
				require.Equal(t, "ok", v.Verdict, "%+v", v)
				require.Equal(t, r.writers[rule].Acked(), v.Acknowledged)
			}
			require.Empty(t, events(logsSince(t, r.c, r.mark), "DataLossPossible"), "nothing is lost, and nothing is said to be")
			require.NoError(t, r.c.Close())
		}
	}
}

// Where a restored directory comes from.
const (
	lastProcess    = "a copy of its last process"
	earlierProcess = "a copy of an earlier process"
	inPlace        = "a copy over its files"
	volume         = "a snapshot of its volume"
)

// restored is one round.
type restored struct {
	c                    *harness.Cluster
	mark                 logMark
	writers              map[string]*workload.Writer // by rule
	away, copied, holder *harness.Node
	waited, ready        time.Duration
}

func newRestored(t *testing.T, rng *rand.Rand) *restored {
	t.Helper()
	return restoredOf(t, prepare(t, 3, harness.Options{}), rng)
}

// restoredOf starts a cluster and writes to it.
func restoredOf(t *testing.T, c *harness.Cluster, rng *rand.Rand) *restored {
	t.Helper()
	require.NoError(t, c.Start())
	require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))
	r := &restored{c: c, writers: map[string]*workload.Writer{}}
	for _, rule := range bothRules {
		topic(t, r.c, rule, 3, "commit.rule="+rule, "commit.durability=disk")
		inSync(t, r.c, rule)
		r.writers[rule] = write(t, r.c, rule, rule, 200)
	}
	order := rng.Perm(3)
	r.away, r.copied, r.holder = r.c.Nodes[order[0]], r.c.Nodes[order[1]], r.c.Nodes[order[2]]
	r.mark = markLogs(t, r.c)
	return r
}

func (r *restored) run(t *testing.T, from string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	acked := func(n int) {
		for _, w := range r.writers {
			require.NoError(t, w.WaitAcked(ctx, n))
		}
	}
	acked(100)
	require.NoError(t, r.away.Kill())
	acked(100)
	take := copyData
	if from == volume {
		take = snapshot
	}
	copied, age := take(t, r.copied), marksOf(t, r.copied.DataDir()).Age
	if from == earlierProcess {
		require.NoError(t, r.copied.Kill())
		require.NoError(t, r.copied.Start())
		require.NoError(t, r.copied.WaitReady(ctx))
		inISR(t, r.holder, r.copied, bothRules...)
	}
	acked(300)
	if from == inPlace || from == volume {
		seenAt(t, r.holder, r.copied, age)
	}
	topic(t, r.c, "late", 1)
	require.NoError(t, r.c.Kill(r.copied, r.holder))
	for _, w := range r.writers {
		_ = w.Stop(time.Millisecond) // open requests have no outcome
	}

	// The node that comes last: with the other one the restored one would be a majority.
	first, last := r.away, r.holder
	switch from {
	case inPlace:
		restoreOver(t, r.copied, copied)
	case volume:
		rollBack(t, r.copied, copied)
	default:
		restore(t, r.copied, copied)
	}
	if from == inPlace || from == volume {
		first, last = r.holder, r.away // only the holder can tell that it was rolled back
	}
	require.NoError(t, first.Start())
	eventually(t, 10*time.Second, "its raft port answers", func() bool { return !harness.PortsFree(port(t, first.Raft)) })
	require.NoError(t, r.copied.Start())
	began := time.Now()
	eventually(t, 10*time.Second, "the restored node says why it waits", func() bool { return waits(r.copied) })
	eventually(t, 2*watchedFor, "the time in which the two must not go on", func() bool {
		require.False(t, first.Ready(ctx), "node %d serves without node %d", first.ID, last.ID)
		return time.Since(began) > watchedFor
	})
	r.waited = time.Since(began)

	began = time.Now()
	require.NoError(t, last.Start())
	require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
	r.ready = time.Since(began)
	for _, name := range append([]string{"late"}, bothRules...) {
		inSync(t, r.c, name)
		allTrusted(t, r.c, name)
	}
}

// TestClusterRestoredFromDifferentMoments restores all nodes from copies that were taken one after the other while they ran. No node
// may believe its own before an operator has adopted them, and then the events must name every record that is gone.
func TestClusterRestoredFromDifferentMoments(t *testing.T) {
	rng := random(t)
	table := NewTable("round", "topic", "ready in", "loss from", "acknowledged", "lost", "verdict")
	defer table.Print(os.Stdout)
	for round := range *rounds {
		r := newRestored(t, rng)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		copies := map[*harness.Node]string{}
		for _, i := range rng.Perm(3) {
			for _, w := range r.writers {
				require.NoError(t, w.WaitAcked(ctx, 100+rng.IntN(300)))
			}
			copies[r.c.Nodes[i]] = copyData(t, r.c.Nodes[i])
		}
		for _, w := range r.writers {
			require.NoError(t, w.WaitAcked(ctx, 100))
		}
		require.NoError(t, r.c.Kill())
		for _, w := range r.writers {
			_ = w.Stop(time.Millisecond)
		}
		for _, n := range r.c.Nodes {
			restore(t, n, copies[n])
			require.NoError(t, n.Start())
		}
		for _, n := range r.c.Nodes {
			eventually(t, 10*time.Second, fmt.Sprintf("node %d waits", n.ID), func() bool { return waits(n) })
		}
		began := time.Now()
		for _, n := range r.c.Nodes {
			out, err := exec.Command(*binary, "node", "adopt", "--yes", "--data", n.DataDir()).CombinedOutput()
			require.NoError(t, err, string(out))
		}
		require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
		for _, rule := range bothRules {
			inSync(t, r.c, rule)
			allTrusted(t, r.c, rule)
		}
		ready := time.Since(began)
		from := map[string]map[int]int64{}
		for _, l := range events(logsSince(t, r.c, r.mark), "DataLossPossible") {
			if from[l.Topic] == nil {
				from[l.Topic] = map[int]int64{}
			}
			from[l.Topic][l.Partition] = l.MayBeGoneFrom
		}
		for _, rule := range bothRules {
			w := r.writers[rule]
			lost := lostFrom(t, w.File, from[rule])
			v := verifyTimeout(t, r.c, 3*time.Second, rule, w.File)
			table.Add(round, rule, ready, fmt.Sprint(from[rule]), v.Acknowledged, v.Lost, v.Verdict)
			require.Equal(t, lost, v.Lost, "gone is what the events named: %v", from[rule])
			require.Zero(t, v.Duplicated+v.Reordered, "%+v", v)
		}
		// No node suspects a restore again, although the copies are younger than the others remember them.
		require.NoError(t, r.c.Kill())
		require.NoError(t, r.c.Start())
		require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
		require.NoError(t, r.c.Close())
	}
}

// TestRestoredClusterGoesOnAfterOrderlyStop moves all data directories to other disks after an orderly stop. That must not count as a
// restore.
func TestRestoredClusterGoesOnAfterOrderlyStop(t *testing.T) {
	r := newRestored(t, random(t))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for rule, w := range r.writers {
		require.NoError(t, w.WaitAcked(ctx, 300))
		require.NoError(t, w.Stop(30*time.Second), rule)
	}
	for _, by := range r.c.Nodes {
		for _, n := range r.c.Nodes {
			seenAt(t, by, n, 0)
		}
	}
	for _, n := range r.c.Nodes {
		require.NoError(t, n.Stop(30*time.Second))
	}
	for _, n := range r.c.Nodes {
		restore(t, n, copyData(t, n))
		require.NoError(t, n.Start())
	}
	require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
	for _, rule := range bothRules {
		inSync(t, r.c, rule)
		require.Equal(t, "ok", verify(t, r.c, rule, r.writers[rule].File).Verdict)
	}
	lines := logsSince(t, r.c, r.mark)
	require.Empty(t, events(lines, "DataLossPossible"))
	require.False(t, slices.ContainsFunc(lines,
		func(l logLine) bool { return strings.Contains(l.Msg, restoreSuspected) && l.Level == "WARN" }),
		"no node joined again")
}

// TestRestoredNodeThatNobodyNoticedIsReported rolls a node back while the only one that knows better is away. The others go on
// without the records that it has. When it comes back it must say so, and nothing more may be committed until an operator has decided.
func TestRestoredNodeThatNobodyNoticedIsReported(t *testing.T) {
	r := newRestored(t, random(t))
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	r.rollBackUnnoticed(t)
	unwell := func() string { return cordwood(t, r.c, []int{0, 10}, "health", "-o", "json") }
	eventually(t, 20*time.Second, "health names the records", func() bool { return strings.Contains(unwell(), "committed-records-missing") })
	require.NotEmpty(t, events(logsSince(t, r.c, r.mark), "CommittedRecordsMissing"))

	// The operator gives up what only this node has.
	require.NoError(t, r.holder.Stop(30*time.Second))
	out, err := exec.Command(*binary, "node", "reset", "--yes", "--data", r.holder.DataDir()).CombinedOutput()
	require.NoError(t, err, string(out))
	require.NoError(t, r.holder.Start())
	require.NoError(t, r.holder.WaitReady(ctx))
	for _, rule := range bothRules {
		inSync(t, r.c, rule)
		w := write(t, r.c, rule, "last", 100)
		require.NoError(t, w.WaitAcked(ctx, 50))
		require.NoError(t, w.Stop(30*time.Second))
	}
	require.NotContains(t, unwell(), "committed-records-missing")
}

// rollBackUnnoticed lets a node that was rolled back and one that was away elect leaders, and then starts the node that has every record.
func (r *restored) rollBackUnnoticed(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	acked := func() {
		for _, w := range r.writers {
			require.NoError(t, w.WaitAcked(ctx, 200))
		}
	}
	acked()
	require.NoError(t, r.away.Kill())
	acked()
	copied := copyConsistent(t, r.copied)
	acked()
	checkpointed(t, r.holder) // only then it knows after its restart that these records were committed
	require.NoError(t, r.c.Kill(r.copied, r.holder))
	for _, w := range r.writers {
		_ = w.Stop(time.Millisecond)
	}
	restoreOver(t, r.copied, copied)
	require.NoError(t, r.away.Start())
	require.NoError(t, r.copied.Start())
	require.NoError(t, r.away.WaitReady(ctx))
	require.NoError(t, r.copied.WaitReady(ctx))
	for _, rule := range bothRules {
		waitPartitions(t, r.away, rule, 30*time.Second, "a leader", func(v partitionView) bool { return v.leader >= 0 })
		w := write(t, r.c, rule, "later", 100)
		require.NoError(t, w.WaitAcked(ctx, 50), "nobody knows of a loss")
		require.NoError(t, w.Stop(30*time.Second))
	}

	require.NoError(t, r.holder.Start())
	require.NoError(t, r.holder.WaitReady(ctx))
}

// TestCopyBesideItsOriginalDoesNotStart starts a copy of a node's data directory while the node runs.
func TestCopyBesideItsOriginalDoesNotStart(t *testing.T) {
	c := start(t, 3, harness.Options{})
	n := c.Nodes[1]
	twin := copyData(t, n)
	config, err := os.ReadFile(n.ConfigFile())
	require.NoError(t, err)
	text := strings.ReplaceAll(string(config), n.DataDir(), twin)
	for _, address := range []string{n.External, n.Internal, n.Raft, n.Gossip, n.HTTP} {
		free, err := harness.FreeAddress()
		require.NoError(t, err)
		text = strings.ReplaceAll(text, address, free)
	}
	file := filepath.Join(t.TempDir(), "twin.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, *binary, "serve", "--config", file).CombinedOutput()
	require.Error(t, err)
	require.NoError(t, ctx.Err(), string(out))
	require.Contains(t, string(out), "another process runs on the original of this data directory at "+n.Raft)
	require.True(t, n.Ready(t.Context()))
}

// waits reports whether a node suspects that its data directory was restored.
func waits(n *harness.Node) bool {
	_, err := n.Get(context.Background(), "/readyz")
	return err != nil && strings.Contains(err.Error(), restoreSuspected)
}

// copyData copies the data directory of a node, which may run, and returns the copy.
func copyData(t *testing.T, n *harness.Node) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), fmt.Sprintf("copy-%d", n.ID))
	out, err := exec.Command("cp", "-a", n.DataDir(), to).CombinedOutput()
	require.NoError(t, err, string(out))
	return to
}

// checkpointed waits until a node has written down how far its replicas are committed now.
func checkpointed(t *testing.T, n *harness.Node) {
	t.Helper()
	changed := func() time.Time {
		info, err := os.Stat(filepath.Join(n.DataDir(), "cordwood-checkpoint"))
		if err != nil {
			return time.Time{}
		}
		return info.ModTime()
	}
	now := changed()
	eventually(t, 20*time.Second, "a checkpoint of the high watermarks", func() bool { return changed().After(now) })
}

// copyConsistent is copyData, but every log in it goes at least as far as the files beside the logs say, as in a snapshot of the volume.
// A plain copy of a node under load may hold a log from before them. That looks damaged, and then it is noticed.
func copyConsistent(t *testing.T, n *harness.Node) string {
	t.Helper()
	first := t.TempDir()
	entries, err := os.ReadDir(n.DataDir())
	require.NoError(t, err)
	for _, e := range entries {
		// directories, and what was replaced meanwhile, cannot be read
		if b, err := os.ReadFile(filepath.Join(n.DataDir(), e.Name())); err == nil {
			require.NoError(t, os.WriteFile(filepath.Join(first, e.Name()), b, 0o600))
		}
	}
	to := copyData(t, n)
	out, err := exec.Command("cp", "-a", first+"/.", to).CombinedOutput()
	require.NoError(t, err, string(out))
	return to
}

// restore replaces the data directory of a stopped node by a copy.
func restore(t *testing.T, n *harness.Node, from string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(n.DataDir()))
	out, err := exec.Command("cp", "-a", from, n.DataDir()).CombinedOutput()
	require.NoError(t, err, string(out))
}

// directoryMarks is marks.json.
type directoryMarks struct {
	Age   int64
	Nodes []struct {
		NodeID int
		Age    int64
	}
}

func marksOf(t *testing.T, dataDir string) (m directoryMarks) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dataDir, "marks.json"))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &m))
	return m
}

// seenAt waits until a node has durably noted that the directory of another one is older than age.
func seenAt(t *testing.T, by, n *harness.Node, age int64) {
	t.Helper()
	eventually(t, 30*time.Second, fmt.Sprintf("node %d has seen node %d at more than age %d", by.ID, n.ID, age), func() bool {
		for _, m := range marksOf(t, by.DataDir()).Nodes {
			if m.NodeID == n.ID && m.Age > age {
				return true
			}
		}
		return by == n
	})
}

// restoreOver writes a copy over the files of a stopped node's data directory, as a snapshot of its volume does.
func restoreOver(t *testing.T, n *harness.Node, from string) {
	t.Helper()
	entries, err := os.ReadDir(n.DataDir())
	require.NoError(t, err)
	for _, e := range entries {
		if e.Name() != "original.json" {
			require.NoError(t, os.RemoveAll(filepath.Join(n.DataDir(), e.Name())))
		}
	}
	out, err := exec.Command("cp", "-a", from+"/.", n.DataDir()).CombinedOutput()
	require.NoError(t, err, string(out))
}

func port(t *testing.T, address string) int {
	t.Helper()
	_, p, err := net.SplitHostPort(address)
	require.NoError(t, err)
	n, err := strconv.Atoi(p)
	require.NoError(t, err)
	return n
}

// inISR waits until a node is in sync in every partition of the topics, in the image of another one.
func inISR(t *testing.T, by, n *harness.Node, topics ...string) {
	t.Helper()
	for _, name := range topics {
		waitPartitions(t, by, name, 30*time.Second, fmt.Sprintf("node %d in sync", n.ID),
			func(v partitionView) bool { return slices.Contains(v.isr, n.ID) })
	}
}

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
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// restoreSuspected is what /readyz says of a node that waits because its data directory is not as it left it.
const restoreSuspected = "the data directory is not as this node left it"

// TestRestoredNodeLosesNothing restores the data directory of one node from a copy that was taken while it ran, and starts it with
// a node that was away since. These two are a majority without the newest records, topics and leader epochs. They must wait for the
// third, which has everything.
func TestRestoredNodeLosesNothing(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "restored from", "waited", "ready in", "acknowledged", "lost", "verdict")
	for round := range e2e.Rounds(1) {
		for _, from := range []string{lastProcess, earlierProcess, inPlace, volume} {
			c := e2e.Prepare(t, 3, harness.Options{})
			if from == volume && !volumes(t, c, 2<<30) {
				continue
			}
			r := restoredOf(t, c, rng)
			r.run(t, from)
			for _, rule := range bothRules {
				v := r.c.Verify(rule, r.writers[rule].File)
				table.Add(round, from, r.waited, r.ready, v.Acknowledged, v.Lost, v.Verdict)
				v.RequireOK(t)
				require.Equal(t, r.writers[rule].Acked(), v.Acknowledged)
			}
			require.Empty(t, e2e.Events(r.c.LogsSince(r.mark), "DataLossPossible"), "nothing is lost, and nothing is said to be")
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
	c                    *e2e.Cluster
	mark                 e2e.LogMark
	writers              e2e.Writers // by rule
	away, copied, holder *harness.Node
	waited, ready        time.Duration
}

func newRestored(t *testing.T, rng *rand.Rand) *restored {
	t.Helper()
	return restoredOf(t, e2e.Prepare(t, 3, harness.Options{}), rng)
}

// restoredOf starts a cluster and writes to it.
func restoredOf(t *testing.T, c *e2e.Cluster, rng *rand.Rand) *restored {
	t.Helper()
	c.StartAll(30 * time.Second)
	r := &restored{c: c, writers: writeUnderBothRules(c, "commit.durability=disk")}
	order := rng.Perm(3)
	r.away, r.copied, r.holder = r.c.Nodes[order[0]], r.c.Nodes[order[1]], r.c.Nodes[order[2]]
	r.mark = r.c.MarkLogs()
	return r
}

func (r *restored) run(t *testing.T, from string) {
	t.Helper()
	ctx := e2e.Context(t, 3*time.Minute)
	r.writers.AwaitAcked(ctx, t, 100)
	require.NoError(t, r.away.Kill())
	r.writers.AwaitAcked(ctx, t, 100)
	take := copyData
	if from == volume {
		take = snapshot
	}
	copied, age := take(t, r.copied), marksOf(t, r.copied.DataDir()).Age
	if from == earlierProcess {
		require.NoError(t, r.copied.Kill())
		e2e.StartNode(t, r.copied)
		inISR(t, r.holder, r.copied, bothRules...)
	}
	r.writers.AwaitAcked(ctx, t, 300)
	if from == inPlace || from == volume {
		seenAt(t, r.holder, r.copied, age)
	}
	r.c.CreateTopic("late", 1)
	require.NoError(t, r.c.Kill(r.copied, r.holder))
	r.writers.Abandon()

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
	e2e.Await(t, 10*time.Second, "its raft port answers", func() error {
		return e2e.Check(!harness.PortsFree(port(t, first.Raft)), "a free port")
	})
	require.NoError(t, r.copied.Start())
	began := time.Now()
	awaitRestoreSuspected(t, r.copied)
	e2e.During(t, watchedFor, func() { require.False(t, first.Ready(ctx), "node %d serves without node %d", first.ID, last.ID) })
	r.waited = time.Since(began)

	began = time.Now()
	require.NoError(t, last.Start())
	require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
	r.ready = time.Since(began)
	for _, name := range append([]string{"late"}, bothRules...) {
		r.c.AwaitInSync(name)
		r.c.AwaitCertified(name)
	}
}

// TestClusterRestoredFromDifferentMoments restores all nodes from copies that were taken one after the other while they ran. No node
// may believe its own before an operator has adopted them, and then the events must name every record that is gone.
func TestClusterRestoredFromDifferentMoments(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "topic", "ready in", "loss from", "acknowledged", "lost", "verdict")
	for round := range e2e.Rounds(1) {
		r := newRestored(t, rng)
		ctx := e2e.Context(t, 3*time.Minute)
		copies := map[*harness.Node]string{}
		for _, i := range rng.Perm(3) {
			r.writers.AwaitAcked(ctx, t, 100+rng.IntN(300))
			copies[r.c.Nodes[i]] = copyData(t, r.c.Nodes[i])
		}
		forgotten := newProducerIDs(t, r.c)
		r.writers.AwaitAcked(ctx, t, 100)
		require.NoError(t, r.c.Kill())
		r.writers.Abandon()
		for _, n := range r.c.Nodes {
			restore(t, n, copies[n])
			require.NoError(t, n.Start())
		}
		for _, n := range r.c.Nodes {
			awaitRestoreSuspected(t, n)
		}
		began := time.Now()
		for _, n := range r.c.Nodes {
			e2e.At(t).CLI("node", "adopt", "--yes", "--data", n.DataDir()).RequireExit(0)
		}
		require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
		for _, rule := range bothRules {
			r.c.AwaitInSync(rule)
			r.c.AwaitCertified(rule)
		}
		ready := time.Since(began)
		require.Greater(t, slices.Min(newProducerIDs(t, r.c)), slices.Max(forgotten))
		from := map[string]map[int]int64{}
		for _, l := range e2e.Events(r.c.LogsSince(r.mark), "DataLossPossible") {
			if from[l.Topic] == nil {
				from[l.Topic] = map[int]int64{}
			}
			from[l.Topic][l.Partition] = electedLogEnd(t, l)
		}
		for _, rule := range bothRules {
			w := r.writers[rule]
			lost := lostFrom(t, w.File, from[rule])
			v := r.c.VerifyWithin(3*time.Second, rule, w.File)
			table.Add(round, rule, ready, fmt.Sprint(from[rule]), v.Acknowledged, v.Lost, v.Verdict)
			require.Equal(t, lost, v.Lost, "gone is what the elected logs lack: %v", from[rule])
			require.Zero(t, v.Duplicated+v.Reordered, "%+v", v)
		}
		// No node suspects a restore again, although the copies are younger than the others remember them.
		require.NoError(t, r.c.Kill())
		r.c.StartAll(60 * time.Second)
		require.NoError(t, r.c.Close())
	}
}

// TestRestoredClusterGoesOnAfterOrderlyStop moves all data directories to other disks after an orderly stop. That must not count as a
// restore.
func TestRestoredClusterGoesOnAfterOrderlyStop(t *testing.T) {
	e2e.Parallel(t)
	r := newRestored(t, e2e.Random(t))
	ctx := e2e.Context(t, 2*time.Minute)
	for rule, w := range r.writers {
		require.NoError(t, w.WaitAcked(ctx, 300))
		require.NoError(t, w.Stop(30*time.Second), rule)
	}
	for _, by := range r.c.Nodes {
		for _, n := range r.c.Nodes {
			seenAt(t, by, n, 0)
		}
	}
	e2e.StopNodes(t, r.c.Nodes...)
	for _, n := range r.c.Nodes {
		restore(t, n, copyData(t, n))
		require.NoError(t, n.Start())
	}
	require.NoError(t, r.c.WaitReady(ctx, 60*time.Second))
	for _, rule := range bothRules {
		r.c.AwaitInSync(rule)
		r.c.Verify(rule, r.writers[rule].File).RequireOK(t)
	}
	lines := r.c.LogsSince(r.mark)
	require.Empty(t, e2e.Events(lines, "DataLossPossible"))
	require.False(t, slices.ContainsFunc(lines,
		func(l e2e.LogLine) bool { return strings.Contains(l.Msg, restoreSuspected) && l.Level == "WARN" }),
		"no node joined again")
}

// TestRestoredNodeThatNobodyNoticedIsReported rolls a node back while the only one that knows better is away. The others go on
// without the records that it has. When it comes back it must say so, and nothing more may be committed until an operator has decided.
func TestRestoredNodeThatNobodyNoticedIsReported(t *testing.T) {
	e2e.Parallel(t)
	r := newRestored(t, e2e.Random(t))
	ctx := e2e.Context(t, 3*time.Minute)
	r.rollBackUnnoticed(t)
	unwell := func() string { return r.c.CLI("health", "-o", "json").RequireExit(0, 10).Stdout }
	e2e.AwaitValue(t, 20*time.Second, "health names the records", unwell,
		func(health string) bool { return strings.Contains(health, "committed-records-missing") })
	require.NotEmpty(t, e2e.Events(r.c.LogsSince(r.mark), "CommittedRecordsMissing"))

	// The operator gives up what only this node has.
	require.NoError(t, r.holder.Stop(30*time.Second))
	e2e.At(t).CLI("node", "reset", "--yes", "--data", r.holder.DataDir()).RequireExit(0)
	e2e.StartNode(t, r.holder)
	for _, rule := range bothRules {
		r.c.AwaitInSync(rule)
		w := r.c.StartWriter(rule, "last", 100)
		require.NoError(t, w.WaitAcked(ctx, 50))
		require.NoError(t, w.Stop(30*time.Second))
	}
	require.NotContains(t, unwell(), "committed-records-missing")
}

// rollBackUnnoticed lets a node that was rolled back and one that was away elect leaders, and then starts the node that has every record.
func (r *restored) rollBackUnnoticed(t *testing.T) {
	t.Helper()
	ctx := e2e.Context(t, 3*time.Minute)
	r.writers.AwaitAcked(ctx, t, 200)
	require.NoError(t, r.away.Kill())
	r.writers.AwaitAcked(ctx, t, 200)
	copied := copyConsistent(t, r.copied)
	r.writers.AwaitAcked(ctx, t, 200)
	checkpointed(t, r.holder) // only then it knows after its restart that these records were committed
	require.NoError(t, r.c.Kill(r.copied, r.holder))
	r.writers.Abandon()
	restoreOver(t, r.copied, copied)
	require.NoError(t, r.away.Start())
	require.NoError(t, r.copied.Start())
	require.NoError(t, r.away.WaitReady(ctx))
	require.NoError(t, r.copied.WaitReady(ctx))
	for _, rule := range bothRules {
		e2e.AwaitPartitions(t, r.away, rule, 30*time.Second, "a leader", func(v client.Partition) bool { return v.Leader >= 0 })
		w := r.c.StartWriter(rule, "later", 100)
		require.NoError(t, w.WaitAcked(ctx, 50), "nobody knows of a loss")
		require.NoError(t, w.Stop(30*time.Second))
	}

	e2e.StartNode(t, r.holder)
}

// TestCopyBesideItsOriginalDoesNotStart starts a copy of a node's data directory while the node runs.
func TestCopyBesideItsOriginalDoesNotStart(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	n := c.Nodes[1]
	twin := copyData(t, n)
	text := strings.ReplaceAll(e2e.ReadFile(t, n.ConfigFile()), n.DataDir(), twin)
	for _, address := range []string{n.External, n.Internal, n.Raft, n.Gossip, n.HTTP} {
		free, err := harness.FreeAddress()
		require.NoError(t, err)
		text = strings.ReplaceAll(text, address, free)
	}
	file := filepath.Join(t.TempDir(), "twin.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, e2e.Binary(t), "serve", "--config", file).CombinedOutput()
	require.Error(t, err)
	require.NoError(t, ctx.Err(), string(out))
	require.Contains(t, string(out), "another process runs on the original of this data directory at "+n.Raft)
	require.True(t, n.Ready(t.Context()))
}

// awaitRestoreSuspected waits until a node suspects that its data directory was restored.
func awaitRestoreSuspected(t *testing.T, n *harness.Node) {
	t.Helper()
	e2e.Await(t, 10*time.Second, fmt.Sprintf("node %d says why it waits", n.ID), func() error {
		_, err := n.Get(t.Context(), "/readyz")
		return e2e.Check(err != nil && strings.Contains(err.Error(), restoreSuspected), err)
	})
}

// copyData copies the data directory of a node, which may run, and returns the copy.
func copyData(t *testing.T, n *harness.Node) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), fmt.Sprintf("copy-%d", n.ID))
	e2e.Await(t, 10*time.Second, "a copy during which the node renames no temporary file", func() error {
		require.NoError(t, os.RemoveAll(to))
		out, err := exec.Command("cp", "-a", n.DataDir(), to).CombinedOutput()
		return e2e.Check(err == nil, err, string(out))
	})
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
	e2e.AwaitValue(t, 20*time.Second, "a checkpoint of the high watermarks", changed, now.Before)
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
	e2e.Exec(t, "cp", "-a", first+"/.", to)
	return to
}

// restore replaces the data directory of a stopped node by a copy.
func restore(t *testing.T, n *harness.Node, from string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(n.DataDir()))
	e2e.Exec(t, "cp", "-a", from, n.DataDir())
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
	e2e.Await(t, 30*time.Second, fmt.Sprintf("node %d has seen node %d at more than age %d", by.ID, n.ID, age), func() error {
		marks := marksOf(t, by.DataDir()).Nodes
		for _, m := range marks {
			if m.NodeID == n.ID && m.Age > age {
				return nil
			}
		}
		return e2e.Check(by == n, marks)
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
	e2e.Exec(t, "cp", "-a", from+"/.", n.DataDir())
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
		e2e.AwaitPartitions(t, by, name, 30*time.Second, fmt.Sprintf("node %d in sync", n.ID),
			func(v client.Partition) bool { return slices.Contains(v.ISR, int32(n.ID)) })
	}
}

// newProducerIDs requests a producer id from each node.
func newProducerIDs(t *testing.T, c *e2e.Cluster) (ids []int64) {
	for _, n := range c.Nodes {
		e2e.Await(t, e2e.LongWait, "a producer id", func() error {
			r, err := e2e.TryRequest(e2e.Context(t, 10*time.Second), n, 4, kmsg.NewPtrInitProducerIDRequest())
			if err != nil {
				return err
			}
			resp := r.(*kmsg.InitProducerIDResponse)
			if resp.ErrorCode == 0 {
				ids = append(ids, resp.ProducerID)
			}
			return e2e.Check(resp.ErrorCode == 0, resp)
		})
	}
	return ids
}

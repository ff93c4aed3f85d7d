//go:build integration

package loops

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

const (
	changeTimeout   = 30 * time.Second // after all nodes are back
	livePartitions  = 2
	acceptTimeout   = 15 * time.Second
	liveSpare       = 4 // the node that holds no replica at first
	liveReplication = 3
)

// TestLiveChangesUnderFaultsLoseNothing changes a topic under load: the commit rule, the durability and the place of one
// replica, each there and back. At each step a node is killed before, during or after the request, and comes back.
func TestLiveChangesUnderFaultsLoseNothing(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "change", "killed", "what it was", "when", "finished in", "longest gap", "acknowledged", "lost",
		"duplicated", "reordered", "verdict")
	took := map[string][]time.Duration{}
	for round := range e2e.Rounds(2) {
		l := newLive(t, e2e.Context(t, 5*time.Minute), round)
		for _, change := range l.changes(rng) {
			s := l.step(t, rng, change)
			took[change.what] = append(took[change.what], s.took)
			table.Add(round, change.what, s.victim.ID, s.was, s.when, s.took, s.gap, l.w.Acked(), "", "", "", "")
		}
		v := l.c.StopAndVerify("loop", l.w)
		table.Add(round, "all", "", "", "", "", "", v.Acknowledged, v.Lost, v.Duplicated, v.Reordered, v.Verdict)
		v.RequireOK(t)
		require.Equal(t, l.w.Acked(), v.Acknowledged)
		lines := l.c.LogsSince(l.mark)
		require.Empty(t, e2e.Events(lines, "DataLossPossible"))
		require.Empty(t, e2e.Events(lines, "PartitionOfflineUnsafe"))
		require.Zero(t, l.c.MetricSum("cordwood_replicas_quarantined"))
		require.NoError(t, l.c.Close())
	}
	for _, what := range slices.Sorted(maps.Keys(took)) {
		t.Logf("finished, %s: %s", what, Spread(took[what]))
	}
}

// live is a cluster of four with a topic of three replicas under load.
type live struct {
	c    *e2e.Cluster
	ctx  context.Context
	w    *workload.Writer
	mark e2e.LogMark
}

func newLive(t *testing.T, ctx context.Context, round int) *live {
	t.Helper()
	l := &live{c: e2e.Start(t, 4, harness.Options{}), ctx: ctx}
	l.mark = l.c.MarkLogs()
	l.c.CreateTopicOn("loop", [][]int32{{1, 2, 3}, {2, 3, 1}})
	l.c.AwaitInSync("loop")
	l.w = l.c.StartWriter("loop", fmt.Sprintf("r%d", round), 300)
	require.NoError(t, l.w.WaitAcked(ctx, 100))
	return l
}

// change is one change of the topic: how to request it, and when it is done.
type change struct {
	what    string
	request func(t *testing.T, l *live) error // retried until it is accepted
	done    func(client.Partition) bool
}

func setting(key, value string, done func(client.Partition) bool) change {
	return change{key + " " + value, func(t *testing.T, l *live) error {
		result := l.c.CLI("topic", "alter", "loop", "-c", key+"="+value)
		return e2e.Check(result.Code == 0, result.Output())
	}, done}
}

// changes returns the steps of a round. The replica to move is random, and its position in the list stays.
func (l *live) changes(rng *rand.Rand) []change {
	gone := int32(1 + rng.IntN(3))
	p := rng.IntN(livePartitions)
	replace := func(from, to int32) func(t *testing.T, l *live) error {
		return func(t *testing.T, l *live) error { return l.replace(t, p, from, to) }
	}
	onIt := func(id int32, is bool) func(client.Partition) bool {
		return func(v client.Partition) bool {
			return int(v.Number) != p || slices.Contains(v.Replicas, id) == is && len(v.Replicas) == liveReplication
		}
	}
	rule := func(r string) change {
		return setting("commit.rule", r, func(v client.Partition) bool { return string(v.Info.Rule) == r })
	}
	durability := func(d string) change {
		return setting("commit.durability", d, func(v client.Partition) bool { return string(v.Info.Durability) == d })
	}
	away := change{"replica away", replace(gone, liveSpare), onIt(gone, false)}
	back := change{"replica back", replace(liveSpare, gone), onIt(gone, true)}
	if rng.IntN(2) == 0 { // so that each rule and each durability is combined with a move
		return []change{rule("quorum"), durability("disk"), away, rule("isr"), back, durability("memory")}
	}
	return []change{durability("disk"), away, rule("quorum"), durability("memory"), back, rule("isr")}
}

// step is the outcome of one change.
type step struct {
	victim    *harness.Node
	was, when string
	took, gap time.Duration
}

func (l *live) step(t *testing.T, rng *rand.Rand, change change) (s step) {
	t.Helper()
	l.c.AwaitInSync("loop")
	s.was = []string{"leader", "follower", "controller", "any"}[rng.IntN(4)]
	s.victim = l.c.Nodes[rng.IntN(len(l.c.Nodes))]
	if s.was != "any" {
		s.victim = pick(t, l.c, s.was, rng.IntN(livePartitions))[0]
	}
	since := time.Now()
	s.when = []string{"before", "during", "after"}[rng.IntN(3)]
	if s.when == "before" {
		require.NoError(t, s.victim.Kill())
	}
	var dying sync.WaitGroup
	var killed error
	if s.when == "during" {
		moment := time.NewTimer(time.Duration(rng.IntN(50)) * time.Millisecond)
		dying.Go(func() { <-moment.C; killed = s.victim.Kill() })
	}
	l.request(t, change)
	dying.Wait()
	require.NoError(t, killed)
	require.NoError(t, s.victim.Kill()) // no error if it is dead already
	began := time.Now()
	require.NoError(t, l.w.WaitAcked(l.ctx, 100+rng.IntN(200)), "the others go on: %s", change.what)
	require.NoError(t, s.victim.Start())
	require.NoError(t, l.c.WaitReady(l.ctx, 30*time.Second))
	for _, n := range l.c.Nodes {
		e2e.AwaitPartitions(t, n, "loop", changeTimeout, change.what, func(v client.Partition) bool { return e2e.Settled(v) && change.done(v) })
	}
	s.took = time.Since(began)
	require.NoError(t, l.w.WaitAcked(l.ctx, 50))
	s.gap = l.w.LongestGap(since)
	v := l.c.Verify("loop", e2e.AckedSoFar(t, l.w))
	require.Equal(t, "ok", v.Verdict, "after %s: %+v", change.what, v)
	return s
}

// request requests a change until it is accepted: some requests are rejected while a leader is being replaced.
func (l *live) request(t *testing.T, change change) {
	t.Helper()
	logged := map[string]bool{}
	e2e.Await(t, acceptTimeout, change.what+" is accepted", func() error {
		err := change.request(t, l)
		if err != nil && !logged[err.Error()] {
			logged[err.Error()] = true
			t.Logf("%s: %s", change.what, err)
		}
		return err
	})
}

// replace moves one replica of a partition to another node, in the same position of the list.
func (l *live) replace(t *testing.T, partition int, from, to int32) error {
	t.Helper()
	all, err := e2e.FetchPartitions(l.ctx, l.c.Answering()[0], "loop")
	if err != nil {
		return err
	}
	now := all[partition]
	if slices.Contains(now.Replicas, to) || slices.Contains(now.Info.Adding, to) || slices.Contains(now.Info.NewReplicas, to) {
		return nil // accepted before; its answer was lost
	}
	var target []int32
	for _, id := range now.Replicas {
		if id == from {
			id = to
		}
		target = append(target, id)
	}
	result := l.c.CLI("partition", "move", fmt.Sprintf("loop/%d", partition), "--to", list(target))
	return e2e.Check(result.Code == 0, result.Output())
}

//go:build integration && linux

package nemesis

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/history"
)

var (
	size = flag.Int("nodes", 5, "nodes of schedules")
	long = flag.Duration("for", time.Minute, "how long schedules run")
)

const (
	shortSession = 2 * time.Second
	wholeWithin  = 60 * time.Second
)

// realTopics are the names and settings of the tested topics.
var realTopics = map[string][]string{
	"isr":    {"commit.rule=isr"},
	"quorum": {"commit.rule=quorum"},
	"synced": {"commit.rule=isr", "commit.durability=disk"},
}

// real is a cluster of child processes, with clients that write to every topic.
type real struct {
	c       *e2e.Cluster
	p       *Processes
	site    *Site
	writers e2e.Writers
	seed    uint64
}

func newReal(t *testing.T, nodes int) *real {
	t.Helper()
	r := &real{writers: e2e.Writers{}, seed: e2e.Seed(t)}
	r.c = e2e.Prepare(t, nodes, harness.Options{Edges: &harness.EdgeOptions{Seed: r.seed},
		ClusterSettings: []string{"session_timeout: " + shortSession.String()},
		RaftSettings:    []string{"snapshot_threshold: 16", "snapshot_interval: 2s"}})
	r.c.StartAll(wholeWithin)
	r.p = NewProcesses(r.c.Cluster)
	var names []string
	for name, settings := range realTopics {
		r.c.CreateTopic(name, 3, settings...)
		names = append(names, name)
	}
	r.site = NewSite(r.p, Options{Topics: names, Session: shortSession, Lag: 2 * time.Second})
	r.whole(t)
	for _, name := range names {
		r.writers[name] = r.c.StartWriter(name, name, 100)
	}
	r.acked(t, 50)
	return r
}

// whole waits until the cluster is intact again.
func (r *real) whole(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wholeWithin)
	defer cancel()
	soon, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	err := r.site.Settle(soon)
	if err != nil {
		t.Logf("not whole after 4 s: %v", err)
		err = r.site.Settle(ctx)
	}
	require.NoError(t, err)
}

// acked waits until every writer has got this many more acknowledgements.
func (r *real) acked(t *testing.T, more int) {
	t.Helper()
	r.writers.AwaitAcked(e2e.Context(t, wholeWithin), t, more)
}

// verified stops the writers and checks that every acknowledged record is still there.
func (r *real) verified(t *testing.T) {
	t.Helper()
	for name, w := range r.writers {
		require.NoError(t, w.Stop(wholeWithin), name)
		r.c.Verify(name, w.File).RequireOK(t)
	}
}

// done starts one fault, waits for its expected effect, heals it, and waits until the cluster is intact and accepts writes.
func (r *real) done(t *testing.T, name string, effect func(nodes []int, v View) error) {
	t.Helper()
	n, err := r.site.Nemesis(name)
	require.NoError(t, err)
	require.NoError(t, n.Check())
	r.seed++
	rng := seeded(r.seed)
	ctx, cancel := context.WithTimeout(t.Context(), 2*wholeWithin)
	defer cancel()
	began := time.Now()
	nodes, what, err := n.Start(ctx, rng)
	require.NoError(t, err, "%s: %s", name, what)
	started := time.Since(began)
	bounded, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if effect != nil {
		require.NoError(t, eventually(bounded, func() error { return effect(nodes, r.view(bounded, nodes)) }), "%s: %s", name, what)
	}
	seen := time.Since(began)
	require.NoError(t, eventually(ctx, func() error { return n.Heal(ctx) }), "%s: %s", name, what)
	healed := time.Since(began)
	require.NoError(t, n.Heal(ctx), "%s: %s", name, what)
	r.whole(t)
	whole := time.Since(began)
	r.acked(t, 20)
	t.Logf("%s: %s; started in %v, seen after %v, healed after %v, whole after %v, written to after %v", name, what,
		started.Round(time.Millisecond), seen.Round(time.Millisecond),
		healed.Round(time.Millisecond), whole.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
}

// heldBack returns an error unless every cut connection has held back or dropped something.
func (r *real) heldBack([]int, View) error {
	cuts := 0
	for _, s := range r.c.Edges.State() {
		if !s.Cut {
			continue
		}
		cuts++
		if s.Held == 0 && s.Dropped == 0 {
			return fmt.Errorf("nothing was held back from node %d to node %d", s.From, s.To)
		}
	}
	if cuts == 0 {
		return errors.New("nothing is cut")
	}
	return nil
}

// view returns the state of the cluster according to the first node that answers and was not hit, or nothing if none answers.
func (r *real) view(ctx context.Context, hit []int) View {
	for _, n := range r.c.Answering() {
		if !slices.Contains(hit, n.ID) {
			if v, err := Look(ctx, n.External); err == nil {
				return v
			}
		}
	}
	return View{}
}

// fenced returns an error unless the controller has fenced all these nodes.
func fenced(nodes []int, v View) error {
	for _, id := range nodes {
		i := slices.IndexFunc(v.Nodes, func(m Member) bool { return m.ID == id })
		if i < 0 || !v.Nodes[i].Fenced {
			return fmt.Errorf("node %d is not fenced", id)
		}
		if slices.Contains(v.leaders(nil), id) {
			return fmt.Errorf("node %d still leads a partition", id)
		}
	}
	return nil
}

// notLeading returns an error unless every tested partition has a leader, and none of these nodes is one.
func notLeading(nodes []int, v View) error {
	if len(v.Partitions) == 0 {
		return errors.New("no node responds")
	}
	for _, p := range v.Partitions {
		if p.Leader < 0 || slices.Contains(nodes, p.Leader) {
			return fmt.Errorf("the leader of %s/%d is node %d", p.Topic, p.ID, p.Leader)
		}
	}
	return nil
}

// down returns an error unless the nodes are stopped.
func down(r *real) func([]int, View) error {
	return func(nodes []int, _ View) error {
		for _, id := range nodes {
			if r.p.Running(id) {
				return fmt.Errorf("node %d is still running", id)
			}
		}
		return nil
	}
}

func TestProcessFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 3)
	r.done(t, "kill", down(r))
	r.done(t, "killall", down(r))
	r.done(t, "pause", nil) // a short one is over
	r.done(t, "restart", nil)
	r.verified(t)
}

func TestNetworkFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 5)
	r.done(t, "isolate", fenced)
	r.done(t, "halves", func(cut []int, v View) error {
		if fenced(cut, v) == nil {
			return nil
		}
		// Two of five nodes can be two of three voters. Their controller then fences the others.
		rest := slices.DeleteFunc([]int{1, 2, 3, 4, 5}, func(id int) bool { return slices.Contains(cut, id) })
		return fenced(rest, r.view(t.Context(), rest))
	})
	r.done(t, "ring", r.heldBack)
	r.done(t, "bridge", r.heldBack)
	r.done(t, "oneway", r.heldBack)
	r.done(t, "primaries", r.heldBack)
	r.done(t, "uncontrolled", fenced)
	r.done(t, "slowlink", func([]int, View) error {
		for _, s := range r.c.Edges.State() {
			if s.Delay > 0 && s.Changed > 0 {
				return nil
			}
		}
		return errors.New("nothing was late")
	})
	r.done(t, "loss", func([]int, View) error {
		for _, s := range r.c.Edges.State() {
			if s.Loss > 0 && s.Dropped > 0 {
				return nil
			}
		}
		return errors.New("nothing was lost")
	})
	r.verified(t)
}

// The test first cuts what a node sends and then what it receives. The node must be fenced in both cases.
func TestNodeCutInOneDirectionIsFenced(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 3)
	for _, way := range []string{"says", "hears"} {
		for _, o := range []int{2, 3} {
			x := [2]int{1, o}
			if way == "hears" {
				x = [2]int{o, 1}
			}
			require.NoError(t, r.c.Edges.Cut(x[0], x[1]))
		}
		e2e.Await(t, 20*time.Second, "what node 1 "+way+" is cut", func() error { return fenced([]int{1}, r.view(t.Context(), []int{1})) })
		r.acked(t, 20)
		r.c.Edges.Heal()
		r.whole(t)
	}
	r.verified(t)
}

func TestDiskFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 3)
	r.done(t, "full", notLeading)
	r.done(t, "slowdisk", nil)
	r.done(t, "power", down(r))
	r.done(t, "eio", notLeading)
	r.done(t, "bitflip", nil)
	r.done(t, "bitrot", nil)
	r.done(t, "helical", nil)
	r.done(t, "truncate", nil)
	r.done(t, "indexrot", nil)
	r.done(t, "amnesia", nil)
	r.verified(t)
}

// Nodes must use the clocks that the test gives them, and wrong clocks must lose nothing.
func TestClockFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 3)
	r.c.CreateTopic("told", 1, "message.timestamp.type=LogAppendTime")
	client := r.c.Client(kgo.ConsumeTopics("told"))
	const ahead = 5 * time.Hour
	for _, n := range r.c.Nodes {
		require.NoError(t, n.SetClock(ahead))
	}
	e2e.Await(t, wholeWithin, "a record's time is its leader's", func() error {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "told", Value: []byte("x")}).FirstErr(); err != nil {
			return err
		}
		got := client.PollFetches(t.Context()).Records()
		return e2e.Check(len(got) > 0 && (time.Until(got[len(got)-1].Timestamp)-ahead).Abs() < time.Minute, got)
	})
	for _, n := range r.c.Nodes {
		require.NoError(t, n.SetClock(0))
	}
	r.done(t, "jump", nil)
	r.done(t, "strobe", nil)
	r.done(t, "jump", nil)
	r.verified(t)
}

func TestMetadataFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 3)
	for _, n := range r.c.Nodes {
		e2e.Await(t, wholeWithin, fmt.Sprintf("node %d has a snapshot", n.ID), func() error {
			snapshots, err := snapshotsIn(n.DataDir())
			return e2e.Check(err == nil && len(snapshots) > 0, err)
		})
	}
	r.done(t, "snapshot", nil)
	for range 3 {
		r.done(t, "checkpoints", nil)
		r.done(t, "raftstore", nil)
	}
	r.verified(t)
}

func TestMembershipFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, 4)
	r.done(t, "elect", nil)
	r.done(t, "rule", func(_ []int, v View) error {
		for _, p := range v.Partitions {
			if r, _, _ := strings.Cut(strings.TrimPrefix(realTopics[p.Topic][0], "commit.rule="), ","); p.Rule != r || p.Changing {
				return nil
			}
		}
		return errors.New("no rule was changed")
	})
	r.done(t, "reassign", func(nodes []int, v View) error {
		for _, p := range v.Partitions {
			if !slices.Contains(p.Replicas, nodes[0]) && slices.Contains(p.Replicas, nodes[1]) && !p.Changing {
				return nil
			}
		}
		return errors.New("nothing was moved")
	})
	r.done(t, "wipe", nil)
	r.done(t, "replace", func(nodes []int, v View) error {
		for _, p := range v.Partitions {
			if slices.Contains(p.Replicas, nodes[0]) {
				return fmt.Errorf("node %d still has a replica of %s/%d", nodes[0], p.Topic, p.ID)
			}
		}
		return nil
	})
	r.verified(t)
}

// After a schedule with all faults, the cluster must be intact and nothing may be lost.
func TestScheduleOfAllFaultsOnRealNodes(t *testing.T) {
	e2e.Parallel(t)
	r := newReal(t, *size)
	all, err := Parse("all")
	require.NoError(t, err)
	classes := map[string]int{}
	s, err := NewSchedule(r.site, all, ScheduleOptions{Seed: r.seed, Faults: 5 * time.Second, Quiet: 5 * time.Second, Began: time.Now(),
		Ended: func(f history.Fault) {
			t.Logf("%v to %v: %s: %s %s", f.Start.Round(time.Second), f.End.Round(time.Second), f.Name, f.What, f.Failed)
			require.Empty(t, f.Failed)
			classes[ClassOf(f.Name)]++
		}})
	require.NoError(t, err)
	require.NoError(t, s.Run(e2e.Context(t, *long)))
	r.whole(t)
	r.acked(t, 50)
	r.verified(t)
	t.Logf("faults by class: %v", classes)
}

//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/wait"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

const (
	failoverTimeout = time.Second // a killed process whose host answers; 0.2 s if the machine has time
	oneElection     = time.Second // a controller is not replaced earlier than this after the last one
	pollInterval    = 20 * time.Millisecond
)

// failoverKinds are the kinds of nodes that fail.
var failoverKinds = []string{"leader", "follower", "controller", "leader and controller"}

// TestKilledLeaderIsReplacedInTime kills each kind of node. The node is replaced once every live node knows a live leader in a
// higher epoch for every partition that the killed node led, and the killed node is in no ISR. Meanwhile a writer with acks=all
// writes to one partition, which the killed node led if it led any.
func TestKilledLeaderIsReplacedInTime(t *testing.T) {
	e2e.Exclusive(t, "it asserts failoverTimeout")
	rng := e2e.Random(t)
	table := resultTable(t, "round", "killed", "node", "partitions led", "replaced in", "no acknowledgement for")
	took, gaps := map[string][]time.Duration{}, map[string][]time.Duration{}
	c := e2e.Start(t, 3, harness.Options{})
	settled := time.Now()
	c.CreateTopic("loop", 3)
	for round := range e2e.Rounds(1) {
		for _, kind := range failoverKinds {
			c.AwaitInSync("loop")
			f := armed(t, c, kind, rng.IntN(3))
			victim := f.victim
			w := f.writer(t, c)
			require.NoError(t, harness.Sleep(t.Context(), oneElection-time.Since(settled)))
			began := time.Now()
			require.NoError(t, victim.Kill())
			f.await(t)
			settled = time.Now()
			d := settled.Sub(began)
			took[kind] = append(took[kind], d)
			acked(t, w)
			gap := w.LongestGap(began)
			gaps[kind] = append(gaps[kind], gap)
			require.NoError(t, w.Stop(30*time.Second))
			table.Add(round, kind, victim.ID, len(f.led), d, gap)
			require.LessOrEqual(t, max(d, gap), failoverTimeout, "%s killed", kind)
			f.close()
			require.NoError(t, victim.Start())
			require.NoError(t, c.WaitReady(t.Context(), 30*time.Second))
		}
	}
	for _, kind := range failoverKinds {
		t.Logf("replaced, %s killed: %s; no acknowledgement: %s", kind, Spread(took[kind]), Spread(gaps[kind]))
	}
}

// writer starts a writer to a partition that the victim leads, or to the first one.
func (f *failover) writer(t *testing.T, c *e2e.Cluster) *workload.Writer {
	t.Helper()
	var p int32
	for led := range f.led {
		p = int32(led)
	}
	w := c.StartWriterWith(workload.WriterOptions{Topic: "loop", Tag: "failover", Rate: 500, Partition: &p})
	acked(t, w)
	return w
}

// acked waits until some more records are acknowledged.
func acked(t *testing.T, w *workload.Writer) {
	t.Helper()
	require.NoError(t, w.WaitAcked(e2e.Context(t, 30*time.Second), 100))
}

// candidate returns the node to fail, starting the search at partition p. It first waits until the preferred replicas lead, so
// that with three partitions every node leads one.
func candidate(t *testing.T, c *e2e.Cluster, kind string, p int) (n *harness.Node) {
	t.Helper()
	e2e.Await(t, 30*time.Second, "a node that is "+kind, func() error {
		controller := int32(c.Info().Controller)
		partitions := c.Partitions("loop")
		for i := range partitions {
			d := partitions[(p+i)%len(partitions)]
			switch {
			case kind == "controller":
				n = c.Node(int(controller))
			case kind == "leader" && d.Leader != controller, kind == "leader and controller" && d.Leader == controller:
				n = c.Node(int(d.Leader))
			case kind == "follower":
				for _, r := range d.Replicas {
					if r != d.Leader && r != controller {
						n = c.Node(int(r))
					}
				}
			}
			if n != nil {
				return nil
			}
		}
		return fmt.Errorf("controller %d, partitions %+v", controller, partitions)
	})
	return n
}

// failover watches how the live nodes learn of new leaders.
type failover struct {
	victim    *harness.Node
	led       map[int]int // partitions that the victim led, and in which epoch
	all       map[int]int // all of them
	member    bool        // the victim is in every ISR
	observers []*observer
}

// observer polls one node, through its own listener and over a connection that stays open, so that the measured time has no dial in it.
type observer struct {
	node *harness.Node
	conn *client.Conn
}

// armed picks a victim that leads something. A node that was cut off a moment ago may still report a leadership that it has
// lost, so the nodes that stay have to agree.
func armed(t *testing.T, c *e2e.Cluster, kind string, p int) (f *failover) {
	t.Helper()
	e2e.Await(t, 30*time.Second, "a node that is "+kind+" in the others' images", func() error {
		f = newFailover(t, c, candidate(t, c, kind, p))
		if f.member && (len(f.led) > 0 || !strings.HasPrefix(kind, "leader")) {
			return nil
		}
		f.close()
		return fmt.Errorf("node %d leads %v; in every ISR: %t", f.victim.ID, f.led, f.member)
	})
	return f
}

func newFailover(t *testing.T, c *e2e.Cluster, victim *harness.Node) *failover {
	t.Helper()
	f := &failover{victim: victim, led: map[int]int{}, all: map[int]int{}}
	for _, n := range c.Others(victim) {
		conn, err := client.Open(n.External)
		require.NoError(t, err)
		f.observers = append(f.observers, &observer{n, conn})
	}
	seen, err := f.observers[0].fetchView(t.Context())
	require.NoError(t, err)
	f.member = true
	for _, p := range seen {
		f.member = f.member && slices.Contains(p.ISR, int32(victim.ID))
		f.all[int(p.Number)] = int(p.LeaderEpoch)
		if int(p.Leader) == victim.ID {
			f.led[int(p.Number)] = int(p.LeaderEpoch)
		}
	}
	for _, e := range f.observers { // every connection is open before anything fails
		_, err := e.fetchView(t.Context())
		require.NoError(t, err)
	}
	return f
}

func (f *failover) close() {
	for _, e := range f.observers {
		e.conn.Close()
	}
}

// fetchView returns the topic's partitions as this node's clients see them.
func (e *observer) fetchView(ctx context.Context) ([]client.Partition, error) {
	ctx, cancel := context.WithTimeout(ctx, e2e.ViewTimeout)
	defer cancel()
	return e.conn.Partitions(ctx, "loop")
}

// await returns when every observer sees the victim replaced.
func (f *failover) await(t *testing.T) {
	t.Helper()
	waiting := f.observers
	err := wait.For(t.Context(), 20*time.Second, pollInterval, func() error {
		for ; len(waiting) > 0; waiting = waiting[1:] {
			seen, err := waiting[0].fetchView(t.Context())
			if err != nil || !f.replaced(seen) {
				return e2e.Check(false, waiting[0].node.ID, seen, err)
			}
		}
		return nil
	})
	require.NoError(t, err, "node %d is replaced", f.victim.ID)
}

// awaitRejoined returns when a victim that was cut off knows that it was replaced. Until then it redirects clients and shows a stale ISR.
func (f *failover) awaitRejoined(t *testing.T) {
	t.Helper()
	conn, err := client.Open(f.victim.External)
	require.NoError(t, err)
	defer conn.Close()
	victim := observer{f.victim, conn}
	e2e.Await(t, 30*time.Second, "the node that was cut off has new metadata", func() error {
		seen, err := victim.fetchView(t.Context())
		stale := slices.ContainsFunc(seen, func(p client.Partition) bool {
			epoch, led := f.led[int(p.Number)]
			return led && int(p.LeaderEpoch) <= epoch
		})
		return e2e.Check(err == nil && !stale, seen, err)
	})
}

// replaced reports whether others lead what the victim led, in higher epochs, and the victim is in no ISR.
func (f *failover) replaced(seen []client.Partition) bool {
	if len(seen) != len(f.all) {
		return false
	}
	for _, p := range seen {
		epoch, led := f.led[int(p.Number)]
		if int(p.Leader) == f.victim.ID || p.Leader < 0 || led && int(p.LeaderEpoch) <= epoch {
			return false
		}
		for _, r := range p.ISR {
			if int(r) == f.victim.ID {
				return false
			}
		}
	}
	return true
}

//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/rpc"
)

// committer commits rising offsets for a group of its own, and fetches them.
type committer struct {
	group       string
	nodes       *rpc.Pool
	names       int // of nodes: 1 to this
	sent, acked atomic.Int64
	done        atomic.Int64  // when the last request succeeded, Unix nanoseconds
	at          int32         // its coordinator; -1: unknown
	timeout     time.Duration // of one request
}

// run goes on until ctx ends. It returns an error if it fetches an older offset than it has committed.
func (g *committer) run(ctx context.Context) error {
	g.at = -1
	for n := 0; ctx.Err() == nil; n++ {
		var err error
		switch {
		case g.at < 0:
			err = g.find(ctx)
		case n%3 == 0:
			err = g.fetch(ctx, g.at)
		default:
			err = g.commit(ctx)
		}
		var old *oldOffsetError
		switch {
		case errors.As(err, &old):
			return err
		case err != nil:
			g.at = -1
			_ = harness.Sleep(ctx, 20*time.Millisecond)
		}
	}
	return nil
}

// find asks any node for the coordinator.
func (g *committer) find(ctx context.Context) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKeys = 4, []string{g.group}
	resp, err := g.request(ctx, 1+rand.Int32N(int32(g.names)), req)
	if err != nil {
		return err
	}
	found := resp.(*kmsg.FindCoordinatorResponse).Coordinators[0]
	if found.ErrorCode == 0 {
		g.at = found.NodeID
	}
	return kerr.ErrorForCode(found.ErrorCode)
}

// request sends a request to a node, and gives up early: the node may be frozen.
func (g *committer) request(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	conn, err := g.nodes.Get(ctx, node, "groups")
	if err != nil {
		return nil, err
	}
	return conn.Do(ctx, req)
}

func (g *committer) commit(ctx context.Context) error {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = g.sent.Add(1)
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = "loop", append(topic.Partitions, p)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Topics = 9, g.group, append(req.Topics, topic)
	resp, err := g.request(ctx, g.at, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	if err == nil {
		g.acked.Store(p.Offset)
		g.done.Store(time.Now().UnixNano())
	}
	return err
}

// fetch asks a node for the offset, whether it is the coordinator or not.
func (g *committer) fetch(ctx context.Context, node int32) error {
	acked := g.acked.Load()
	topic := kmsg.NewOffsetFetchRequestGroupTopic()
	topic.Topic, topic.Partitions = "loop", []int32{0}
	requested := kmsg.NewOffsetFetchRequestGroup()
	requested.Group, requested.Topics = g.group, append(requested.Topics, topic)
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.Groups = 9, append(req.Groups, requested)
	resp, err := g.request(ctx, node, req)
	if err != nil {
		return err
	}
	response := resp.(*kmsg.OffsetFetchResponse).Groups[0]
	if response.ErrorCode != 0 {
		return kerr.ErrorForCode(response.ErrorCode)
	}
	got := response.Topics[0].Partitions[0].Offset
	if got < acked && (acked > 0 || got != -1) || got > g.sent.Load() {
		return &oldOffsetError{fmt.Sprintf("node %d says that group %s has committed %d, but %d was acknowledged and %d sent",
			node, g.group, got, acked, g.sent.Load())}
	}
	g.done.Store(time.Now().UnixNano())
	return nil
}

type oldOffsetError struct{ text string }

func (e *oldOffsetError) Error() string { return e.text }

// TestCommittedOffsetsNeverGoBack kills and freezes nodes that coordinate groups, while all groups commit. A node that was frozen for
// longer than its session wakes up as the coordinator that it was: it must not return stale offsets.
func TestCommittedOffsetsNeverGoBack(t *testing.T) {
	e2e.Parallel(t)
	const groups = 24
	rng := e2e.Random(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("loop", 1)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	faults := make(chan error, groups)
	var all []*committer
	for i := range groups {
		nodes := rpc.NewPool(rpc.PoolOptions{Address: func(id int32) (string, error) { return c.Node(int(id)).External, nil }})
		defer nodes.Close()
		g := &committer{group: fmt.Sprint("group-", i), nodes: nodes, names: len(c.Nodes), timeout: time.Second}
		all = append(all, g)
		wg.Go(func() {
			if err := g.run(ctx); err != nil {
				faults <- err
			}
		})
	}
	defer wg.Wait()
	defer cancel()
	// working waits until every group has had a response since a time, and returns how long the last one took.
	working := func(since time.Time) (longest time.Duration) {
		e2e.Await(t, 60*time.Second, "a response for every group", func() error {
			longest = 0
			for _, g := range all {
				longest = max(longest, time.Unix(0, g.done.Load()).Sub(since))
				if g.done.Load() < since.UnixNano() {
					return fmt.Errorf("none for %s", g.group)
				}
			}
			return e2e.Check(len(faults) == 0, "a stale offset")
		})
		return longest
	}
	working(time.Now())
	table := resultTable(t, "round", "node", "fault", "last group after")
	for round := range 2 * e2e.Rounds(1) {
		n, fault := c.Nodes[rng.IntN(len(c.Nodes))], []string{"killed", "frozen"}[round%2]
		if controller := c.Info().Controller; fault == "frozen" && controller > 0 {
			n = c.Node(controller) // it would also tell itself that it is not fenced
		}
		if fault == "killed" {
			require.NoError(t, n.Kill())
		} else {
			require.NoError(t, n.Pause())
		}
		table.Add(round, n.ID, fault, working(time.Now()))
		if fault == "killed" {
			require.NoError(t, n.Start())
		} else {
			require.NoError(t, n.Resume())
		}
		for woken := time.Now(); time.Since(woken) < time.Second; {
			for _, g := range all {
				var old *oldOffsetError
				if err := g.fetch(ctx, int32(n.ID)); errors.As(err, &old) {
					require.NoError(t, err)
				}
			}
		}
		require.NoError(t, c.WaitReady(ctx, 30*time.Second))
		working(time.Now())
	}
	cancel()
	wg.Wait()
	close(faults)
	require.NoError(t, <-faults)
}

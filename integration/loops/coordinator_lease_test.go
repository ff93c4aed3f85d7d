//go:build integration

package loops

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/rpc"
)

// TestCoordinatorLease checks both sides of the lease: lagging metadata causes no error, and a deposed coordinator serves no stale offset.
func TestCoordinatorLease(t *testing.T) {
	e2e.Parallel(t)
	// Frequent heartbeats often overtake the metadata that they announce.
	c := e2e.Start(t, 3, harness.Options{Production: true, ClusterSettings: []string{"heartbeat_interval: 100ms"}})
	c.CreateTopic("loop", 1)
	nodes := rpc.NewPool(rpc.PoolOptions{Address: func(id int32) (string, error) { return c.Node(int(id)).External, nil }})
	defer func() { _ = nodes.Close() }()
	byNode, tried := map[int32]*committer{}, 0
	e2e.Await(t, time.Minute, "a group on every node", func() error {
		tried++
		g := &committer{group: fmt.Sprint("group-", tried), nodes: nodes, names: len(c.Nodes), timeout: 15 * time.Second}
		if g.find(t.Context()) == nil && g.commit(t.Context()) == nil {
			byNode[g.at] = g
		}
		return e2e.Check(len(byNode) == len(c.Nodes), byNode)
	})

	t.Run("topic churn", func(t *testing.T) {
		const minFetches, minTopics = 20_000, 50
		var fetches, topics atomic.Int64
		workers, ctx := errgroup.WithContext(t.Context())
		repeat := func(count *atomic.Int64, f func() error) {
			workers.Go(func() error {
				for ; fetches.Load() < minFetches || topics.Load() < minTopics; count.Add(1) {
					if err := f(); err != nil {
						return err
					}
				}
				return nil
			})
		}
		for node, g := range byNode {
			repeat(&fetches, func() error { return g.fetch(ctx, node) })
		}
		repeat(&topics, func() error { return createAndDelete(ctx, c.Nodes[0], fmt.Sprint("churn-", topics.Load())) })
		err := workers.Wait()
		t.Logf("%d OffsetFetch requests, %d topics created and deleted", fetches.Load(), topics.Load())
		require.NoError(t, err)
	})

	t.Run("deposed coordinator", func(t *testing.T) {
		deposed := c.Nodes[e2e.Random(t).IntN(len(c.Nodes))]
		id := int32(deposed.ID)
		g := byNode[id]
		g.timeout = time.Second
		require.NoError(t, deposed.Pause())
		e2e.Await(t, time.Minute, "a commit at the next coordinator", func() error {
			if err := g.find(t.Context()); err != nil {
				return err
			}
			if g.at == id {
				return errors.New("the paused node is still the coordinator")
			}
			return g.commit(t.Context())
		})
		require.NoError(t, deposed.Resume())
		g.timeout = 15 * time.Second
		for range 1000 { // fetch fails with another error on a stale offset
			if err := g.fetch(t.Context(), id); !errors.Is(err, kerr.NotCoordinator) && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
				require.NoError(t, err)
			}
		}
	})
}

func createAndDelete(ctx context.Context, n *harness.Node, name string) error {
	resp, err := e2e.TryRequest(ctx, n, 5, &kmsg.CreateTopicsRequest{
		TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 3}},
	})
	if err != nil {
		return err
	}
	created := kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	if resp, err = e2e.TryRequest(ctx, n, 5, &kmsg.DeleteTopicsRequest{TimeoutMillis: 10_000, TopicNames: []string{name}}); err != nil {
		return err
	}
	return errors.Join(created, kerr.ErrorForCode(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode))
}

package console

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/client"
)

const (
	sizesMaxAge  = 5 * time.Second
	sizesTimeout = 3 * time.Second
)

// topicSizes holds the sizes of the topics that the principal may describe.
type topicSizes struct {
	Topics map[string]topicSize `json:"topics"`
}

// topicSize is in bytes. A sum is -1 if one of its terms is unknown.
type topicSize struct {
	Bytes      int64 `json:"bytes"`      // the largest reachable replica of each partition, or both tiers of a tiered one
	Replicated int64 `json:"replicated"` // all replicas
}

type partitionKey struct {
	topic  string
	number int32
}

func serveSizes(q *apiRequest) (any, error) {
	return q.sizes.get(q, sizesMaxAge, func(ctx context.Context, _ *topicSizes) (*topicSizes, error) {
		p, err := q.loadSnapshot(ctx)
		if err != nil {
			return nil, err
		}
		sizes := sumSizes(p.view.Topics, q.replicaSizes(ctx, p.view.Nodes))
		q.addRemoteSizes(ctx, p.view.Topics, sizes)
		return sizes, ctx.Err()
	})
}

// addRemoteSizes replaces the sizes of tiered topics by those of both tiers, which only their leaders know.
func (a *session) addRemoteSizes(ctx context.Context, topics []client.Topic, sizes *topicSizes) {
	var tiered []string
	for i := range topics {
		if t := &topics[i]; len(t.Partitions) > 0 && t.Partitions[0].Info.Remote != nil {
			tiered = append(tiered, t.Name)
			sizes.Topics[t.Name] = topicSize{Bytes: unknown, Replicated: sizes.Topics[t.Name].Replicated}
		}
	}
	if len(tiered) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	status, err := a.client.TierStatus(ctx, tiered...)
	if err != nil {
		a.opt.Logger.Debug("cannot describe tiered partitions", "err", err)
		return
	}
	totals := map[string]int64{}
	for i := range status.Partitions {
		p := &status.Partitions[i]
		size := max(p.TotalBytes, p.RemoteBytes, p.LocalBytes) // older nodes report no total
		if p.Unknown != "" {
			size = unknown
		}
		totals[p.Topic] = addSizes(totals[p.Topic], size)
		sizes.Topics[p.Topic] = topicSize{Bytes: totals[p.Topic], Replicated: sizes.Topics[p.Topic].Replicated}
	}
}

func addSizes(a, b int64) int64 {
	if a == unknown || b == unknown {
		return unknown
	}
	return a + b
}

// replicaSizes returns the size of each replica, by node. A node that does not respond has no entries.
func (a *session) replicaSizes(ctx context.Context, nodes []client.Node) map[int32]map[partitionKey]int64 {
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	byNode := map[int32]map[partitionKey]int64{}
	var wg sync.WaitGroup
	for i := range nodes {
		if !nodes[i].Up() {
			continue
		}
		id, sizes := nodes[i].ID, map[partitionKey]int64{}
		byNode[id] = sizes
		wg.Go(func() {
			resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, a.client.Broker(int(id)))
			if err != nil {
				a.opt.Logger.Debug("cannot describe log directories", "peer", id, "err", err)
				return
			}
			for _, dir := range resp.Dirs {
				for _, t := range dir.Topics {
					for _, p := range t.Partitions {
						sizes[partitionKey{t.Topic, p.Partition}] = p.Size
					}
				}
			}
		})
	}
	wg.Wait()
	return byNode
}

// sumSizes covers only the given topics, because DescribeLogDirs also returns those that the principal may not describe.
func sumSizes(topics []client.Topic, byNode map[int32]map[partitionKey]int64) *topicSizes {
	out := &topicSizes{Topics: map[string]topicSize{}}
	for i := range topics {
		var sum topicSize
		for j := range topics[i].Partitions {
			p, largest := &topics[i].Partitions[j], int64(unknown)
			for _, node := range p.Replicas {
				size, found := byNode[node][partitionKey{p.Topic, p.Number}]
				if !found {
					size = unknown
				}
				largest, sum.Replicated = max(largest, size), addSizes(sum.Replicated, size)
			}
			sum.Bytes = addSizes(sum.Bytes, largest)
		}
		out.Topics[topics[i].Name] = sum
	}
	return out
}

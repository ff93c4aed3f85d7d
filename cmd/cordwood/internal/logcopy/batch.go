package logcopy

import (
	"context"
	"errors"
	"iter"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// The batched calls send one request to each leader and do not retry, so that a failing partition delays no other. Each item gets its own
// result. A failure drops the partition's leader from the cache, and FindLeaders looks it up again.

var errNotInResponse = errors.New("the response lacks the partition")

// Item is one partition of a batched call.
type Item struct {
	Partition
	LeaderEpoch int32 // result: the epoch of the leader that responded
	Err         error // result
}

func (i *Item) item() *Item { return i }

type batchItem interface{ item() *Item }

// Leader returns the cached leader of a partition.
func (c *Conn) Leader(p Partition) (node, epoch int32, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, known := c.leaders[p]
	return l.node, l.epoch, known
}

// ForgetLeader drops a leader that is known to be deposed.
func (c *Conn) ForgetLeader(p Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.leaders, p)
}

// FindLeaders looks up the leaders that are not cached, in one attempt. Those of offline partitions stay unknown.
func (c *Conn) FindLeaders(ctx context.Context, partitions []Partition) error {
	req, requested := kmsg.NewPtrMetadataRequest(), map[string]bool{}
	req.AllowAutoTopicCreation = false
	for _, p := range partitions {
		if _, _, known := c.Leader(p); !known && !requested[p.Topic] {
			req.Topics, requested[p.Topic] = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.Topic}), true
		}
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for i := range resp.Topics {
		c.cacheLeaders(&resp.Topics[i])
	}
	return nil
}

// cacheLeaders never replaces a leader by an older one, because the responding node may be behind.
func (c *Conn) cacheLeaders(t *kmsg.MetadataResponseTopic) {
	if t.Topic == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range t.Partitions {
		p := Partition{*t.Topic, t.TopicID, x.Partition}
		if old, known := c.leaders[p]; x.Leader >= 0 && (!known || x.LeaderEpoch >= old.epoch) {
			c.leaders[p] = leader{x.Leader, x.LeaderEpoch}
		}
	}
}

// leaderItems holds the items of one request.
type leaderItems[T batchItem] struct {
	to     kmsg.Requestor
	topics []string // in the order of their first items
	items  map[string][]T
	names  map[record.TopicID]string
	index  map[Partition]T // without topic ids
}

func (b *leaderItems[T]) add(x T) {
	p := x.item().Partition
	if b.items[p.Topic] == nil {
		b.topics, b.names[p.TopicID] = append(b.topics, p.Topic), p.Topic
	}
	b.items[p.Topic], b.index[Partition{Topic: p.Topic, Number: p.Number}] = append(b.items[p.Topic], x), x
}

// byTopic yields the items of each topic, with the partition of the first.
func (b *leaderItems[T]) byTopic() iter.Seq2[Partition, []T] {
	return func(yield func(Partition, []T) bool) {
		for _, name := range b.topics {
			if !yield(b.items[name][0].item().Partition, b.items[name]) {
				return
			}
		}
	}
}

// result sets the error of the item that a response names, by topic name or else by id, and returns it.
func (b *leaderItems[T]) result(topic string, id record.TopicID, number int32, err error) (x T, found bool) {
	if topic == "" {
		topic = b.names[id]
	}
	if x, found = b.index[Partition{Topic: topic, Number: number}]; found {
		x.item().Err = err
	}
	return x, found
}

// atLeaders calls request for each leader's items, concurrently. Its error becomes that of all its items. As in atLeader, only
// its connection limits the time.
func atLeaders[T batchItem](ctx context.Context, c *Conn, items []T, request func(context.Context, *leaderItems[T]) error) {
	batches := map[int32]*leaderItems[T]{}
	for _, x := range items {
		i := x.item()
		node, epoch, known := c.Leader(i.Partition)
		if i.LeaderEpoch, i.Err = epoch, errNotInResponse; !known {
			i.Err = kerr.LeaderNotAvailable
			continue
		}
		if batches[node] == nil {
			batches[node] = &leaderItems[T]{
				to: c.Broker(int(node)), items: map[string][]T{}, names: map[record.TopicID]string{}, index: map[Partition]T{},
			}
		}
		batches[node].add(x)
	}
	var requests sync.WaitGroup
	for _, b := range batches {
		requests.Go(func() {
			err := request(ctx, b)
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, x := range b.index {
				i := x.item()
				if err != nil {
					i.Err = err
				}
				if i.Err != nil && !errors.Is(i.Err, kerr.OffsetOutOfRange) {
					delete(c.leaders, i.Partition)
				}
			}
		})
	}
	requests.Wait()
}

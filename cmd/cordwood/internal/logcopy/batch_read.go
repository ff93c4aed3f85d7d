package logcopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// ErrUnreadable means that a batch is corrupt.
var ErrUnreadable = errors.New("unreadable batch")

// ErrThrottled means that a fetch has returned nothing because of a quota.
var ErrThrottled = errors.New("a quota throttles the fetches")

// Bound selects an offset of a partition.
type Bound int

// The bounds.
const (
	LogStart Bound = iota
	HighWatermark
	LastStable
	FirstRecord // the first with a timestamp; the offset is -1 if there is none
)

// firstRecordMillis limits a search that may need the object store. Later requests wait behind it, even if its caller has given up.
const firstRecordMillis = 5000

// Listed is an item of ListOffsets.
type Listed struct {
	Item
	Offset    int64 // result
	Timestamp int64 // result for FirstRecord; record.NoTimestamp if there is none
}

// ListOffsets returns one bound of each partition, in the same order. It is a batched call.
func (c *Conn) ListOffsets(ctx context.Context, partitions []Partition, bound Bound) []*Listed {
	items, timestamp := make([]*Listed, len(partitions)), client.End
	for i, p := range partitions {
		items[i] = &Listed{Item: Item{Partition: p}}
	}
	switch bound {
	case LogStart:
		timestamp = client.First
	case FirstRecord:
		timestamp = 0
	}
	atLeaders(ctx, c, items, func(ctx context.Context, b *leaderItems[*Listed]) error {
		req := kmsg.NewPtrListOffsetsRequest()
		if req.ReplicaID = -1; bound == LastStable {
			req.IsolationLevel = 1
		}
		if bound == FirstRecord {
			req.TimeoutMillis = firstRecordMillis
		}
		for first, items := range b.byTopic() {
			t := kmsg.ListOffsetsRequestTopic{Topic: first.Topic}
			for _, x := range items {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Partition, p.CurrentLeaderEpoch, p.Timestamp = x.Number, x.LeaderEpoch, timestamp
				t.Partitions = append(t.Partitions, p)
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, b.to)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if x, ok := b.result(t.Topic, record.TopicID{}, p.Partition, kerr.ErrorForCode(p.ErrorCode)); ok {
					x.Offset, x.Timestamp = p.Offset, p.Timestamp
					if x.Err == nil && p.Offset < 0 && bound != FirstRecord {
						x.Err = kerr.OffsetNotAvailable
					}
				}
			}
		}
		return nil
	})
	return items
}

// EpochEnd is an item of EpochEnds.
type EpochEnd struct {
	Item
	Epoch int32
	// End is the result: where the highest epoch up to Epoch ends.
	End Position
}

// Covers reports whether the leader's log has the requested epoch up to an offset. A copy of that range is then a prefix of it.
func (e *EpochEnd) Covers(offset int64) bool { return e.End.Epoch == e.Epoch && e.End.Offset >= offset }

// EpochEnds looks up where leader epochs end (KIP-320). It is a batched call.
func (c *Conn) EpochEnds(ctx context.Context, items []*EpochEnd) {
	atLeaders(ctx, c, items, func(ctx context.Context, b *leaderItems[*EpochEnd]) error {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID = -1
		for first, items := range b.byTopic() {
			t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: first.Topic}
			for _, x := range items {
				t.Partitions = append(t.Partitions,
					kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: x.Number, CurrentLeaderEpoch: x.LeaderEpoch, LeaderEpoch: x.Epoch})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, b.to)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if x, ok := b.result(t.Topic, record.TopicID{}, p.Partition, kerr.ErrorForCode(p.ErrorCode)); ok {
					x.End = Position{p.EndOffset, p.LeaderEpoch}
				}
			}
		}
		return nil
	})
}

// Fetched is an item of Fetch.
type Fetched struct {
	Item
	Position Position // moves past Chunk

	Chunk                   Chunk // results
	LogStart, HighWatermark int64
}

// Fetch reads up to maxBytes from each leader as a read_uncommitted consumer, preferring the first items. It is a batched call. Errors
// include kerr.OffsetOutOfRange, ErrDiverged and ErrUnreadable.
func (c *Conn) Fetch(ctx context.Context, items []*Fetched, maxBytes int32, maxWait time.Duration) {
	atLeaders(ctx, c, items, func(ctx context.Context, b *leaderItems[*Fetched]) error {
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.SessionEpoch = -1, -1
		req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, maxBytes, int32(maxWait.Milliseconds())
		for first, items := range b.byTopic() {
			t := kmsg.FetchRequestTopic{Topic: first.Topic, TopicID: first.TopicID}
			for _, x := range items {
				p := kmsg.NewFetchRequestTopicPartition()
				p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = x.Number, x.Position.Offset, x.LeaderEpoch, maxBytes
				t.Partitions = append(t.Partitions, p)
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := sendFetch(ctx, b.to, req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				if x, ok := b.result(t.Topic, t.TopicID, p.Partition, kerr.ErrorForCode(p.ErrorCode)); ok {
					x.read(p)
				}
			}
		}
		if len(resp.Topics) == 0 && resp.ThrottleMillis > 0 {
			return ErrThrottled
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func (f *Fetched) read(p *kmsg.FetchResponseTopicPartition) {
	if errors.Is(f.Err, kerr.CorruptMessage) {
		f.Err = fmt.Errorf("%w: offset %d: %w", ErrUnreadable, f.Position.Offset, f.Err)
	}
	if f.Err != nil {
		return
	}
	if f.LogStart, f.HighWatermark = p.LogStartOffset, p.HighWatermark; f.LogStart >= f.Position.Offset {
		f.Position.Epoch = record.NoEpoch // the log may start inside a batch
	}
	if f.Chunk, f.Err = f.Position.advance(p.RecordBatches); f.Err != nil && !errors.Is(f.Err, ErrDiverged) {
		f.Err = fmt.Errorf("%w: %w", ErrUnreadable, f.Err)
	}
}

package logcopy

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// Imported is an item of Import.
type Imported struct {
	Item
	ImportEpoch int32
	// Chunk begins where the log is expected to end. An empty one only confirms that, and waits until the log is committed.
	Chunk Chunk
	// End is the result: the log end offset, after success or kerr.OffsetOutOfRange, which means that the log ended elsewhere.
	End int64

	batches []byte // of the current request
	next    int64  // where they end
}

// Import appends chunks to claimed topics. It is a batched call. After an error, any part of a chunk may have been appended.
func (c *Conn) Import(ctx context.Context, items []*Imported) {
	for _, x := range items {
		x.End = x.Chunk.From
	}
	for len(items) > 0 { // a chunk may need several requests
		for _, x := range items {
			x.batches, x.next = x.Chunk.contiguous(x.End)
		}
		atLeaders(ctx, c, items, c.produce)
		var unfinished []*Imported
		for _, x := range items {
			if x.batches = nil; x.Err == nil && x.End < x.Chunk.End {
				unfinished = append(unfinished, x)
			}
		}
		items = unfinished
	}
}

func (c *Conn) produce(ctx context.Context, b *leaderItems[*Imported]) error {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = partition.AcksAll, c.requestTimeoutMillis()
	for first, items := range b.byTopic() {
		t := kmsg.ProduceRequestTopic{Topic: first.Topic, TopicID: first.TopicID}
		for _, x := range items {
			p := kmsg.ProduceRequestTopicPartition{Partition: x.Number, Records: x.batches}
			dialect.SetImportWriter(&p.UnknownTags, partition.Import{Epoch: x.ImportEpoch, End: x.End})
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, b.to)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			switch x, ok := b.result(t.Topic, t.TopicID, p.Partition, client.Refused("", p.ErrorCode, p.ErrorMessage)); {
			case !ok:
			case x.Err == nil:
				x.End = x.next
			case errors.Is(x.Err, kerr.OffsetOutOfRange):
				x.End = p.BaseOffset
			case errors.Is(x.Err, kerr.InvalidRecord), errors.Is(x.Err, kerr.CorruptMessage):
				x.Err = fmt.Errorf("%w: %w", ErrUnreadable, x.Err)
			}
		}
	}
	return nil
}

package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// Read returns the chunk at an offset, which the caller expects to exist. Unlike a Cursor it does not check for divergence. If committed
// is set, it reads below the last stable offset and leaves out markers and aborted batches, which do not make the chunk sparse.
//
// Errors: ErrTopicGone, *DeletedError, and those of the request and of an unreadable batch.
func (c *Conn) Read(ctx context.Context, p Partition, offset int64, committed bool) (chunk Chunk, err error) {
	var unreadable error // retrying does not help
	err = c.atLeader(ctx, p, func(ctx context.Context, to kmsg.Requestor, l leader) error {
		req := c.newFetch(p, offset, l)
		if committed {
			req.IsolationLevel = 1
		}
		fetched, err := fetchPartition(ctx, to, req)
		if err != nil {
			return err
		}
		at := Position{offset, record.NoEpoch}
		if chunk, unreadable = at.advance(fetched.RecordBatches); unreadable == nil && chunk.End == offset {
			// A new leader's high watermark may be behind.
			return fmt.Errorf("the leader returns nothing at offset %d%s", offset, c.NoRecordsHint())
		}
		if committed {
			chunk.keepCommitted(fetched.AbortedTransactions)
		}
		return nil
	})
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if cause := c.Cursor(p, Position{offset, record.NoEpoch}).explainOutOfRange(ctx); !errors.Is(cause, ErrDiverged) {
			err = cause
		}
	}
	return chunk, cmp.Or(err, unreadable)
}

// newFetch returns a request for records that are known to exist, so the leader normally responds at once. It still allows a wait, which
// Kafka 3.6 and 3.7 use as the time limit for reading from tiered storage.
func (c *Conn) newFetch(p Partition, offset int64, l leader) *kmsg.FetchRequest {
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.FetchOffset, rp.CurrentLeaderEpoch, rp.PartitionMaxBytes = p.Number, offset, l.epoch, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.MinBytes, req.MaxBytes = -1, -1, 1, fetchBytes
	req.MaxWaitMillis = c.requestTimeoutMillis() / 4
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: p.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{rp}}}
	return req
}

// fetchPartition sends a request for one partition.
func fetchPartition(ctx context.Context, to kmsg.Requestor, req *kmsg.FetchRequest) (*kmsg.FetchResponseTopicPartition, error) {
	resp, err := sendFetch(ctx, to, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	t, err := only(resp.Topics)
	if err != nil {
		return nil, err
	}
	p, err := only(t.Partitions)
	if err != nil {
		return nil, err
	}
	return p, kerr.ErrorForCode(p.ErrorCode)
}

type abortedTxn = kmsg.FetchResponseTopicPartitionAbortedTransaction

// keepCommitted removes markers and the batches of aborted transactions, as a read_committed consumer does.
func (c *Chunk) keepCommitted(aborted []abortedTxn) {
	slices.SortFunc(aborted, func(a, b abortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	kept, aborting := c.Batches[:0], map[int64]bool{}
	for h, batch := range c.All() {
		for ; len(aborted) > 0 && aborted[0].FirstOffset < h.EndOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		if h.IsControl() {
			delete(aborting, h.ProducerID)
		} else if !h.IsTransactional() || !aborting[h.ProducerID] {
			kept = append(kept, batch...)
		}
	}
	c.Batches = kept
}

// EpochStart returns the offset at which a leader epoch above 0 began, or the log start offset if that is higher.
func (c *Conn) EpochStart(ctx context.Context, p Partition, epoch int32) (int64, error) {
	previous := &EpochEnd{Item: Item{Partition: p}, Epoch: epoch - 1}
	err := c.atLeader(ctx, p, func(ctx context.Context, _ kmsg.Requestor, _ leader) error {
		if c.EpochEnds(ctx, []*EpochEnd{previous}); previous.Err == nil && (previous.LeaderEpoch < epoch || previous.End.Offset < 0) {
			return kerr.UnknownLeaderEpoch // the leader has not reached that epoch
		}
		return previous.Err
	})
	return previous.End.Offset, err
}

package logcopy

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// Limits of one import request. It always holds at least one batch.
const (
	importBytes   = 4 << 20
	importOffsets = 1 << 35
)

// ErrRewound means that the target has lost records in an unsafe election. Copy again from Writer.End.
var ErrRewound = errors.New("the target has lost imported records")

// Writer imports into one partition of a claimed topic. Every request names the offset at which it expects the log to end, so a retry
// never duplicates a record.
type Writer struct {
	End       int64 // log end offset of the target, as last seen
	conn      *Conn
	partition Partition
	epoch     int32
}

// Writer returns a writer that assumes an empty log, until a response corrects it.
func (c *Conn) Writer(p Partition, importEpoch int32) *Writer {
	return &Writer{conn: c, partition: p, epoch: importEpoch}
}

// Append writes the part of a chunk that the target lacks.
func (w *Writer) Append(ctx context.Context, chunk Chunk) error {
	for w.End < chunk.End {
		if w.End < chunk.From {
			return ErrRewound
		}
		batches, end := chunk.contiguous(w.End)
		if err := w.sendWhenAdmitted(ctx, batches, end); err != nil {
			return err
		}
	}
	return nil
}

// backlogTimeout is how long a target may hold back an import until it has uploaded earlier records to its object store.
const backlogTimeout = 30 * time.Minute

func (w *Writer) sendWhenAdmitted(ctx context.Context, batches []byte, end int64) error {
	for began := time.Now(); ; {
		_, err := w.send(ctx, batches, end)
		if !errors.Is(err, kerr.ThrottlingQuotaExceeded) || time.Since(began) > backlogTimeout || ctx.Err() != nil {
			return err
		}
	}
}

// Sync updates End, and waits until everything below it is committed.
func (w *Writer) Sync(ctx context.Context) error {
	for {
		if matched, err := w.send(ctx, []byte{}, w.End); matched || err != nil {
			return err
		}
	}
}

// contiguous returns one request's batches from an offset on, with fillers in the gaps, and their end offset. The first may
// begin below that offset, which only an empty log accepts.
func (c *Chunk) contiguous(from int64) (batches []byte, end int64) {
	if len(c.Batches) > 0 && len(c.Batches) <= importBytes && c.gapless(from) {
		return c.Batches, c.End
	}
	batches, end = make([]byte, 0, min(len(c.Batches), importBytes)), from
	fill := func(to int64) (reached bool) {
		for end < to && end-from < importOffsets {
			last := min(to-1, end+math.MaxInt32-1)
			batches, end = append(batches, record.NewFiller(end, last, record.NoEpoch)...), last+1
		}
		return end-from < importOffsets
	}
	for h, batch := range c.All() {
		switch {
		case h.EndOffset() <= from:
			continue
		case len(batches) > 0 && len(batches)+len(batch) > importBytes, !fill(h.BaseOffset):
			return batches, end
		}
		batches, end = append(batches, batch...), h.EndOffset()
	}
	fill(c.End)
	return batches, end
}

// gapless reports whether the batches cover exactly the offsets from one on, so that they can be sent without a copy.
func (c *Chunk) gapless(from int64) bool {
	end := from
	for h := range c.All() {
		if h.BaseOffset != end {
			return false
		}
		end = h.EndOffset()
	}
	return end == c.End && end-from < importOffsets
}

// send imports batches that reach from End to end. If the log ends elsewhere it only updates End.
func (w *Writer) send(ctx context.Context, batches []byte, end int64) (matched bool, err error) {
	rp := kmsg.ProduceRequestTopicPartition{Partition: w.partition.Number, Records: batches}
	dialect.SetImportWriter(&rp.UnknownTags, partition.Import{Epoch: w.epoch, End: w.End})
	err = w.conn.atLeader(ctx, w.partition, func(ctx context.Context, to kmsg.Requestor, _ leader) error {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = partition.AcksAll, w.conn.requestTimeoutMillis()
		req.Topics = []kmsg.ProduceRequestTopic{
			{Topic: w.partition.Topic, TopicID: w.partition.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{rp}},
		}
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return err
		}
		t, err := only(resp.Topics)
		if err != nil {
			return err
		}
		p, err := only(t.Partitions)
		switch {
		case err != nil:
			return err
		case p.ErrorCode == kerr.OffsetOutOfRange.Code:
			w.End = p.BaseOffset
			return nil
		case p.ErrorCode == 0:
			w.End, matched = end, true
		}
		return client.Refused("", p.ErrorCode, p.ErrorMessage)
	})
	return matched, err
}

// DeleteBefore raises the log start offset on all live replicas. The offset must be committed.
func (w *Writer) DeleteBefore(ctx context.Context, offset int64) error {
	return w.conn.atLeader(ctx, w.partition, func(ctx context.Context, to kmsg.Requestor, _ leader) error {
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = w.conn.requestTimeoutMillis()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: w.partition.Topic,
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: w.partition.Number, Offset: offset}}}}
		dialect.SetImportWriter(&req.UnknownTags, partition.Import{Epoch: w.epoch})
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return err
		}
		t, err := only(resp.Topics)
		if err != nil {
			return err
		}
		p, err := only(t.Partitions)
		if err != nil {
			return err
		}
		if p.ErrorCode == kerr.OffsetOutOfRange.Code { // a new leader's high watermark may be behind
			return kerr.OffsetNotAvailable
		}
		return kerr.ErrorForCode(p.ErrorCode)
	})
}

package logcopy

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

const fetchBytes = 2 << 20

// ErrDiverged means that the source no longer has the records that a cursor has read.
var ErrDiverged = errors.New("the source's log was truncated below what has been copied")

// DeletedError reports offsets that the source deleted before a cursor had read them.
type DeletedError struct{ From, LogStart int64 }

func (e *DeletedError) Error() string {
	return fmt.Sprintf("the source deleted offsets %d to %d before they were copied", e.From, e.LogStart-1)
}

// Chunk is the content of the offsets [From, End) of a partition.
type Chunk struct {
	From, End int64
	// Batches are complete and unchanged. Empty batches and epoch markers are left out, since consumers get nothing from them. The first
	// batch may begin below From if the log starts there.
	Batches []byte
	Sparse  bool // some offsets have no record
	// Compacted is set if Sparse has another cause than epoch markers, or the empty batches that replace them in a copy.
	Compacted bool
	// Converted is set if some of the batches were messages of format v0 or v1.
	Converted bool
}

// All yields each batch with its header.
func (c *Chunk) All() iter.Seq2[record.Header, []byte] {
	return func(yield func(record.Header, []byte) bool) {
		for rest := c.Batches; ; {
			h, err := record.ParseHeader(rest)
			if err != nil || h.Size() > int64(len(rest)) || !yield(h, rest[:h.Size()]) {
				return
			}
			rest = rest[h.Size():]
		}
	}
}

// Position is how far a partition has been read. It can be stored, to continue later.
type Position struct {
	Offset int64
	Epoch  int32 // leader epoch of the batch before Offset; record.NoEpoch if none was read
}

// Cursor reads one partition as a read_uncommitted consumer, and notices when the source's log diverges from what it has read.
type Cursor struct {
	Position
	conn      *Conn
	partition Partition
	checkedIn int32 // leader epoch in which the position is known to be valid
}

// Cursor returns a cursor at a position.
func (c *Conn) Cursor(p Partition, at Position) *Cursor {
	return &Cursor{Position: at, conn: c, partition: p, checkedIn: record.NoEpoch}
}

// LeaderEpoch returns the epoch of the leader that served the last chunk.
func (c *Cursor) LeaderEpoch() int32 { return c.checkedIn }

// Next returns the next chunk, which the caller expects to exist. Errors: ErrDiverged, ErrTopicGone, *DeletedError,
// record.ErrCorruptBatch, and those of the request.
func (c *Cursor) Next(ctx context.Context) (Chunk, error) {
	for began := time.Now(); ; {
		records, epoch, err := c.fetch(ctx)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			err = c.explainOutOfRange(ctx)
		}
		if err == nil && epoch != c.checkedIn {
			err = c.Check(ctx)
		}
		if err != nil {
			return Chunk{}, err
		}
		if c.Epoch == record.NoEpoch || epoch == c.checkedIn { // else the leader changed between the two requests
			c.checkedIn = epoch
			if chunk, err := c.advance(records); err != nil || chunk.End > chunk.From {
				return chunk, err
			}
		}
		if time.Since(began) > c.conn.timeout {
			return Chunk{}, fmt.Errorf("the source has returned nothing at offset %d for %s%s", c.Offset, c.conn.timeout, c.conn.NoRecordsHint())
		}
		if !client.Pause(ctx, retryInterval) {
			return Chunk{}, ctx.Err()
		}
	}
}

// atCurrentLeader is atLeader, but waits out metadata that names a deposed leader, which would deny the cursor's epoch. If the epoch stays
// lower, the source has returned to an earlier state, and the error is ErrDiverged.
func (c *Cursor) atCurrentLeader(ctx context.Context, request func(context.Context, kmsg.Requestor, leader) error) error {
	return c.conn.atLeader(ctx, c.partition, func(ctx context.Context, to kmsg.Requestor, l leader) error {
		if seen := max(c.Epoch, c.checkedIn); l.epoch != record.NoEpoch && l.epoch < seen {
			return fmt.Errorf("%w: its leader epoch is %d, and was %d", ErrDiverged, l.epoch, seen)
		}
		return request(ctx, to, l)
	})
}

// fetch returns the bytes at the position, and the leader epoch in which they were read.
func (c *Cursor) fetch(ctx context.Context) (records []byte, epoch int32, err error) {
	err = c.atCurrentLeader(ctx, func(ctx context.Context, to kmsg.Requestor, l leader) error {
		p, err := fetchPartition(ctx, to, c.conn.newFetch(c.partition, c.Offset, l))
		if err == nil {
			records, epoch = p.RecordBatches, l.epoch
		}
		return err
	})
	return records, epoch, err
}

func (c *Cursor) explainOutOfRange(ctx context.Context) error {
	starts, err := c.conn.AllOffsets(ctx, c.partition.Topic, []int32{c.partition.Number}, client.First)
	if err != nil {
		return err
	}
	if start := starts[c.partition.Number]; start > c.Offset {
		return &DeletedError{From: c.Offset, LogStart: start}
	}
	return ErrDiverged
}

// Check returns ErrDiverged unless the leader's log still has the epoch of the position, up to its offset (KIP-320).
func (c *Cursor) Check(ctx context.Context) error {
	if c.Epoch == record.NoEpoch {
		return nil
	}
	var end *kmsg.OffsetForLeaderEpochResponseTopicPartition
	var epoch int32
	err := c.atCurrentLeader(ctx, func(ctx context.Context, to kmsg.Requestor, l leader) error {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID, epoch = -1, l.epoch
		req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: c.partition.Topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
				{Partition: c.partition.Number, CurrentLeaderEpoch: l.epoch, LeaderEpoch: c.Epoch},
			}}}
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return err
		}
		t, err := only(resp.Topics)
		if err != nil {
			return err
		}
		if end, err = only(t.Partitions); err != nil {
			return err
		}
		return kerr.ErrorForCode(end.ErrorCode)
	})
	if err != nil {
		return err
	}
	if end.LeaderEpoch != c.Epoch || end.EndOffset < c.Offset {
		return ErrDiverged
	}
	c.checkedIn = epoch
	return nil
}

// advance moves past the complete batches of a fetch response, and returns them. It reuses the response's memory.
func (p *Position) advance(records []byte) (_ Chunk, err error) {
	legacy := hasLegacy(records)
	if legacy {
		if records, err = convertLegacy(records); err != nil {
			return Chunk{}, err
		}
	}
	next, chunk := *p, Chunk{From: p.Offset, End: p.Offset, Batches: records[:0], Converted: legacy}
	for len(records) > magicOffset {
		h, err := record.NextBatch(records)
		if errors.Is(err, record.ErrShortBatch) { // a response may end inside a batch
			break
		}
		if err != nil {
			return Chunk{}, fmt.Errorf("offset %d: %w", next.Offset, err)
		}
		batch := records[:h.Size()]
		records = records[h.Size():]
		if h.EndOffset() <= next.Offset {
			continue
		}
		if h.Count == 0 || h.IsControl() && !h.HasProducer() {
			chunk.Sparse = true
		} else if h.BaseOffset < next.Offset && (next.Epoch != record.NoEpoch || len(chunk.Batches) > 0) {
			return Chunk{}, ErrDiverged
		} else {
			chunk.Sparse = chunk.Sparse || h.BaseOffset > next.Offset || h.Count <= h.LastOffsetDelta
			chunk.Batches = append(chunk.Batches, batch...)
		}
		lacksRecords := h.Count <= h.LastOffsetDelta && (h.LastOffsetDelta > 0 || h.HasProducer())
		chunk.Compacted = chunk.Compacted || lacksRecords || h.BaseOffset > next.Offset
		next = Position{h.EndOffset(), h.LeaderEpoch}
	}
	*p, chunk.End = next, next.Offset
	return chunk, nil
}

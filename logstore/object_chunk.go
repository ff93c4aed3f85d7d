package logstore

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"

	"cordwood/logstore/record"
)

// Chunk is a verified chunk of a remote object, in memory. It is immutable.
type Chunk struct {
	ChunkInfo
	Batches []byte

	txns []AbortedTxn
}

// DecodeChunk verifies the bytes of a chunk. The result refers to b.
func DecodeChunk(info ChunkInfo, b []byte) (*Chunk, error) {
	corrupt := func(reason string) error {
		return fmt.Errorf("%w: the chunk of offsets %d to %d %s", ErrCorruptObject, info.Base, info.End-1, reason)
	}
	if int64(len(b)) != info.Size() {
		return nil, corrupt("is cut off")
	}
	if crc32.Checksum(b, record.Castagnoli) != info.crc {
		return nil, corrupt("fails its checksum")
	}
	txns, err := decodeTxnIndex(b[info.BatchBytes:], info.Base, math.MaxInt64)
	if err != nil {
		return nil, corrupt("has malformed aborted transactions")
	}
	c := &Chunk{ChunkInfo: info, Batches: b[:info.BatchBytes], txns: txns}
	for rest, end := c.Batches, info.Base; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > int64(len(rest)) || h.EndOffset() <= end || h.EndOffset() > info.End {
			return nil, corrupt("has a malformed batch")
		}
		rest, end = rest[h.Size():], h.EndOffset()
	}
	return c, nil
}

// header returns the header at a batch boundary. DecodeChunk has checked all of them.
func (c *Chunk) header(pos int64) record.Header {
	h, _ := record.ParseHeader(c.Batches[pos:])
	return h
}

// locate returns the position of the first batch that ends after offset, or BatchBytes.
func (c *Chunk) locate(offset int64) (pos int64) {
	for pos < c.BatchBytes {
		h := c.header(pos)
		if h.EndOffset() > offset {
			break
		}
		pos += h.Size()
	}
	return pos
}

// ChunkRead has the arguments of Log.ReadVisible or, with HideMarkers, of Log.ReadWithoutMarkers.
type ChunkRead struct {
	Offset      int64
	MaxBytes    int64
	Bound       int64
	MinOneBatch bool
	HideMarkers bool
	NodeID      int32 // for the epoch marker that stands for invisible batches
}

// Read serves a consumer from the chunk, which holds q.Offset. It returns whole batches, and End is exact. span returns a range of
// Batches. If the rest of the chunk is invisible, the result is a control batch that moves the consumer past it.
func (c *Chunk) Read(q ChunkRead, span func(position, size int64) record.Span) (ReadInfo, error) {
	from, err := c.firstVisible(q)
	if err != nil {
		return ReadInfo{}, err
	}
	if from == c.BatchBytes || c.header(from).BaseOffset >= q.Bound {
		last := record.Header{BaseOffset: min(c.End, q.Bound) - 1, LeaderEpoch: c.epochBefore(from)}
		return skipBatch(q.Offset, &last, q.HideMarkers, q.NodeID), nil
	}
	to, end := from, q.Offset
	for to < c.BatchBytes {
		h := c.header(to)
		fits := to+h.Size()-from <= q.MaxBytes || to == from && q.MinOneBatch
		if !fits || h.EndOffset() > q.Bound {
			break
		}
		to, end = to+h.Size(), h.EndOffset()
	}
	if to == from {
		return ReadInfo{End: q.Offset}, nil
	}
	info, _, _, err := filterSpan(span(from, to-from), q.HideMarkers)
	if info.End == 0 {
		info.End = end
	}
	return info, err
}

// firstVisible returns the position of the first batch that a consumer gets or that reaches the bound, or BatchBytes.
func (c *Chunk) firstVisible(q ChunkRead) (int64, error) {
	pos := c.locate(q.Offset)
	for pos < c.BatchBytes {
		h := c.header(pos)
		visible := h.Count > 0 && !(q.HideMarkers && isEpochMarker(&h))
		if visible && q.HideMarkers && h.BaseOffset < q.Offset { // see Log.dropIfConsumed
			rest, err := firstInBatch(bytes.NewReader(c.Batches), &h, pos, q.Offset, func(int64) bool { return true })
			if err != nil {
				return 0, c.unreadable(err)
			}
			visible = rest.found
		}
		if visible || h.BaseOffset >= q.Bound {
			break
		}
		pos += h.Size()
	}
	return pos, nil
}

// epochBefore returns the leader epoch of the batch that ends at a position; at position 0, that of the first batch.
func (c *Chunk) epochBefore(position int64) int32 {
	h := c.header(0)
	for pos := h.Size(); pos < position; pos += h.Size() {
		h = c.header(pos)
	}
	return h.LeaderEpoch
}

// unreadable reports a batch whose records cannot be decoded. It does not wrap err, which would pass for damage to the local log.
func (c *Chunk) unreadable(err error) error {
	return fmt.Errorf("%w: the chunk of offsets %d to %d: %s", ErrCorruptObject, c.Base, c.End-1, err.Error())
}

// Aborted lists the aborted transactions that overlap [from, end) within the chunk.
func (c *Chunk) Aborted(from, end int64) []AbortedTxn { return abortedOverlapping(c.txns, from, end) }

// TimedOffset is a record that a lookup has found.
type TimedOffset struct {
	Offset    int64
	Timestamp int64
	Epoch     int32
}

func (c *Chunk) timedOffset(info timeInfo, err error) (TimedOffset, bool, error) {
	if err != nil {
		return TimedOffset{}, false, c.unreadable(err)
	}
	return TimedOffset{Offset: info.offset, Timestamp: info.timestamp, Epoch: info.epoch}, info.found, nil
}

// OffsetForTime finds the first record in [start, bound) whose timestamp is at least ts.
func (c *Chunk) OffsetForTime(ts, start, bound int64) (at TimedOffset, found bool, err error) {
	w := newWalker(bytes.NewReader(c.Batches), c.locate(start), c.BatchBytes)
	defer w.close()
	return c.timedOffset(firstAtTime(w.r, w, ts, start, bound))
}

// MaxTime finds the first record in [start, bound) with the greatest timestamp.
func (c *Chunk) MaxTime(start, bound int64) (at TimedOffset, found bool, err error) {
	w := newWalker(bytes.NewReader(c.Batches), c.locate(start), c.BatchBytes)
	defer w.close()
	return c.timedOffset(firstAtMaxTime(w.r, w, record.NoTimestamp-1, start, bound))
}

// NextRecord is Log.NextRecord within the chunk; with committed, it skips aborted batches too. If it finds none, next is End.
func (c *Chunk) NextRecord(offset int64, committed bool) (next, timestamp int64, found bool) {
	for pos := c.locate(offset); pos < c.BatchBytes; {
		h := c.header(pos)
		if h.Count > 0 && !h.IsControl() && !(committed && h.IsTransactional() && isAborted(c.txns, &h)) {
			return max(offset, h.BaseOffset), h.MaxTimestamp, true
		}
		pos += h.Size()
	}
	return c.End, record.NoTimestamp, false
}

// IsAborted reports whether a batch of the chunk holds records of an aborted transaction.
func (c *Chunk) IsAborted(h *record.Header) bool {
	return h.IsTransactional() && !h.IsControl() && isAborted(c.txns, h)
}

package record

import (
	"encoding/binary"
	"errors"
)

// Rewriting says what compaction changes in a batch.
type Rewriting struct {
	// Keep selects the records to retain; nil retains all.
	Keep []bool
	// Plain clears the transactional bit of a committed batch.
	Plain bool
	// Horizon is the new delete horizon in Unix milliseconds; 0 leaves it unchanged.
	Horizon int64
}

// Rewrite appends the reader's batch to dst with the given changes. Offsets, epoch, producer, sequence and codec are preserved. Call
// Reset first. Header-only changes work even if Reset could not decompress the records.
func (r *RecordReader) Rewrite(dst []byte, w Rewriting) ([]byte, error) {
	h := r.h
	if w.Plain {
		h.Attributes &^= AttrTransactional
	}
	shift := int64(0)
	if w.Horizon > 0 {
		shift = h.BaseTimestamp - w.Horizon
		h.BaseTimestamp, h.Attributes = w.Horizon, h.Attributes|AttrDeleteHorizon
	}
	if w.Keep == nil && shift == 0 {
		return AppendBatch(dst, h, r.compressed), nil
	}
	h.Count = 0
	newest := NoTimestamp
	r.kept = r.kept[:0]
	rest := r.all
	for i := range r.h.Count {
		n, m := binary.Varint(rest)
		if m <= 0 || n < 2 || n > int64(len(rest)-m) {
			return dst, ErrInvalidRecord
		}
		delta, _ := binary.Varint(rest[m+1:]) // after the attributes
		if w.Keep == nil || w.Keep[i] {
			h.Count++
			newest = max(newest, r.h.BaseTimestamp+delta)
			r.kept = appendShifted(r.kept, rest[:m+int(n)], shift)
		}
		rest = rest[m+int(n):]
	}
	records := r.kept
	if h.Count == 0 {
		if _, hasHorizon := h.DeleteHorizon(); hasHorizon {
			h.BaseTimestamp = h.MaxTimestamp
		}
		h.Attributes &^= AttrCodecMask | AttrDeleteHorizon
		return AppendBatch(dst, h, nil), nil
	}
	if !h.HasLogAppendTime() {
		h.MaxTimestamp = newest
	}
	if h.Codec() == CodecNone {
		return AppendBatch(dst, h, records), nil
	}
	compressed, err := Compress(nil, h.Codec(), records)
	if err != nil {
		return dst, errors.Join(ErrInvalidRecord, err)
	}
	return AppendBatch(dst, h, compressed), nil
}

// appendShifted appends a record in its stored form, with its time moved by shift milliseconds against the batch's base.
func appendShifted(dst, raw []byte, shift int64) []byte {
	if shift == 0 {
		return append(dst, raw...)
	}
	_, n := binary.Varint(raw) // length
	body := raw[n:]
	delta, m := binary.Varint(body[1:]) // after the attributes
	rest := body[1+m:]
	dst = binary.AppendVarint(dst, int64(1+varintLen(delta+shift)+len(rest)))
	dst = append(dst, body[0])
	dst = binary.AppendVarint(dst, delta+shift)
	return append(dst, rest...)
}

// Compacted is one replica's compaction state. Replicas compact independently, so their values differ.
type Compacted struct {
	Cleaned int64 // this replica has compacted up to here; at least the log start
	Whole   int64 // complete-at offset: a shorter log may lack keys, because records below it superseded removed ones
	Gone    int64 // tombstones or transaction markers were removed below this offset

	// Applied is set by a repair, which may lower Cleaned: the log has no value whose tombstone lies below it. Other nodes do not get it.
	Applied int64
}

// NewFiller builds an empty batch that covers the compacted offsets [first, last] of one leader epoch, at most 2^31 - 1 of them.
func NewFiller(first, last int64, epoch int32) []byte {
	h := NewHeader(first, nil)
	h.LastOffsetDelta, h.LeaderEpoch = int32(last-first), epoch
	return AppendBatch(nil, h, nil)
}

// IsFiller reports whether a batch only covers compacted offsets. A producer's emptied last batch is not a filler.
func (h *Header) IsFiller() bool { return h.Count == 0 && !h.HasProducer() && !h.IsControl() }

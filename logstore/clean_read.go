package logstore

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"

	"cordwood/logstore/record"
)

// maxSpans limits the file ranges of one read. A more fragmented result is copied into one buffer of at most copyMax bytes.
const (
	maxSpans = 4
	copyMax  = 1 << 20
)

// ReadVisible is Read for consumers. It omits empty batches, both fillers and those that preserve a producer's sequence: some
// clients hang on one, step through it offset by offset, or rewind. If nothing else follows below bound, it returns an epoch marker
// at the last offset, which clients skip, so that the consumer reaches the end.
func (l *Log) ReadVisible(offset int64, maxBytes int32, bound int64, minOneBatch bool) (ReadInfo, error) {
	return l.readFiltered(offset, maxBytes, bound, minOneBatch, false)
}

func (l *Log) readFiltered(fetchOffset int64, maxBytes int32, bound int64, minOneBatch, hideMarkers bool) (ReadInfo, error) {
	for offset := fetchOffset; ; {
		info, err := l.Read(offset, maxBytes, bound, minOneBatch)
		// After a gap the batches are examined too, or RecordsInRead would count its offsets.
		if err != nil || len(info.Spans) == 0 || !hideMarkers && offset == fetchOffset && !info.hasEmpty && !l.mayHaveFillers(offset) {
			return info, err
		}
		visible, last, lastVisible, err := filterSpan(info.Spans[0], hideMarkers)
		if err != nil {
			return ReadInfo{End: -1}, l.wrapErr("read", l.checkDamage(err))
		}
		if hideMarkers && len(visible.Spans) > 0 && lastVisible < offset { // the only batch starts below offset
			if visible, err = l.dropIfConsumed(visible, offset); err != nil {
				return visible, err
			}
		}
		if len(visible.Spans) > 0 {
			if visible.End == 0 {
				visible.End = info.End
			}
			return visible, nil
		}
		if offset = last.EndOffset(); offset >= bound {
			return skipBatch(fetchOffset, &last, hideMarkers, l.dir.opt.NodeID), nil
		}
	}
}

// skipBatch returns a control batch that moves a consumer from fetchOffset to the end of last without a message.
func skipBatch(fetchOffset int64, last *record.Header, hideMarkers bool, nodeID int32) ReadInfo {
	if hideMarkers {
		return gapBatch(fetchOffset, last)
	}
	b := record.NewEpochMarker(nodeID)
	record.SetOffset(b, last.LastOffset(), last.LeaderEpoch)
	return ReadInfo{Spans: []record.Span{memorySpan(b)}, Bytes: int64(len(b)), End: last.EndOffset(), filtered: true}
}

// filterSpan returns the consumer-visible batches of a span, or a prefix of them. last is the last batch examined, and lastVisible
// the base offset of the last one returned.
func filterSpan(s record.Span, hideMarkers bool) (info ReadInfo, last record.Header, lastVisible int64, err error) {
	type byteRange struct{ from, to int64 }
	var ranges []byteRange
	info.filtered = true
	end := s.Off + s.Len
	w := newWalker(s.Src, s.Off, end)
	defer w.close()
	add := func(from, to int64) {
		info.Bytes += to - from
		if n := len(ranges); n > 0 && ranges[n-1].to == from {
			ranges[n-1].to = to
			return
		}
		ranges = append(ranges, byteRange{from, to})
	}
	for {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) || errors.Is(err, record.ErrShortBatch) && pos > s.Off { // the range may end inside a batch
			break
		}
		if err != nil {
			s.Release()
			return info, last, 0, err
		}
		if last = h; h.Count == 0 || hideMarkers && isEpochMarker(&h) {
			continue
		}
		if len(ranges) >= maxSpans && info.Bytes+h.Size() > copyMax {
			if !hideMarkers {
				info.End = h.BaseOffset
			}
			break // the next fetch gets the rest
		}
		add(pos, pos+h.Size())
		if !h.IsControl() {
			info.records += int64(h.Count)
		}
		lastVisible = h.BaseOffset
		if hideMarkers {
			info.End = h.EndOffset()
		}
	}
	switch {
	case len(ranges) == 0:
		s.Release()
	case len(ranges) <= maxSpans:
		open := new(atomic.Int32)
		open.Store(int32(len(ranges)))
		for _, p := range ranges {
			info.Spans = append(info.Spans, record.NewSpan(s.Src, p.from, p.to-p.from, func() {
				if open.Add(-1) == 0 {
					s.Release()
				}
			}))
		}
	default:
		defer s.Release()
		b := make([]byte, 0, info.Bytes)
		for _, p := range ranges {
			b = b[:len(b)+int(p.to-p.from)]
			if err := readFull(s.Src, b[len(b)-int(p.to-p.from):], p.from); err != nil {
				return ReadInfo{}, last, 0, err
			}
		}
		info.Spans = []record.Span{memorySpan(b)}
	}
	return info, last, lastVisible, nil
}

func memorySpan(b []byte) record.Span {
	return record.NewSpan(bytes.NewReader(b), 0, int64(len(b)), nil)
}

// ReadReplica is Read for a follower whose log ends at offset. If that is inside a filler batch, because the replicas were compacted
// differently, the result starts with the rest of that filler.
func (l *Log) ReadReplica(offset int64, maxBytes int32, bound int64) (ReadInfo, error) {
	info, err := l.Read(offset, maxBytes, bound, true)
	if err != nil {
		return info, err
	}
	return l.startAt(offset, info), nil
}

// ReadReplicaBatches is ReadReplica without a partial batch at the end, so ReadInfo.End is exact and the next read can continue there.
func (l *Log) ReadReplicaBatches(offset int64, maxBytes int32, bound int64) (info ReadInfo, err error) {
	err = l.withView("read", func(v *view) error {
		info, err = l.readView(v, offset, maxBytes, bound, true)
		if err != nil {
			return err
		}
		if info.End < 0 {
			err = cutPartialBatch(&info)
		}
		if err == nil && l.rewrites.Load() != v.rewrites {
			err = errLogChanged
		}
		if err != nil {
			for _, s := range info.Spans {
				s.Release()
			}
		}
		return err
	})
	if err != nil {
		return ReadInfo{End: -1}, err
	}
	return l.startAt(offset, info), nil
}

// cutPartialBatch shortens a read that the size limit has ended, and whose first batch is whole, to its last whole batch.
func cutPartialBatch(info *ReadInfo) error {
	s := info.Spans[0]
	w := newWalker(s.Src, s.Off, s.Off+s.Len)
	defer w.close()
	for {
		h, _, err := w.next()
		if errors.Is(err, io.EOF) || errors.Is(err, record.ErrShortBatch) {
			break
		}
		if err != nil {
			return err
		}
		info.End = h.EndOffset()
	}
	info.Bytes = w.pos - s.Off
	info.Spans[0] = record.NewSpan(s.Src, s.Off, info.Bytes, s.Release)
	return nil
}

// startAt replaces a filler batch that begins before offset with the rest of it.
func (l *Log) startAt(offset int64, info ReadInfo) ReadInfo {
	if len(info.Spans) == 0 || !info.hasEmpty {
		return info
	}
	s := info.Spans[0]
	w := newWalker(s.Src, s.Off, s.Off+s.Len)
	defer w.close()
	h, _, err := w.next()
	if err != nil || !h.IsFiller() || h.BaseOffset >= offset {
		return info // the follower checks what it gets
	}
	rest := memorySpan(record.NewFiller(offset, h.LastOffset(), h.LeaderEpoch))
	if s.Len == h.Size() {
		s.Release()
		return ReadInfo{Spans: []record.Span{rest}, Bytes: rest.Len, End: h.EndOffset()}
	}
	info.Spans = []record.Span{rest, record.NewSpan(s.Src, s.Off+h.Size(), s.Len-h.Size(), s.Release)}
	return info
}

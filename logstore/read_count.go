package logstore

import "cordwood/logstore/record"

// RecordsInRead counts the records that ReadVisible or ReadWithoutMarkers returned for offset, in complete batches. To avoid reading every
// batch header it counts offsets where the log has no gaps, which includes control records. It is for metrics, so an error counts as 0
// and is left to the reader of the spans.
func (l *Log) RecordsInRead(offset int64, read ReadInfo) int64 {
	switch {
	case read.filtered || read.Gap || len(read.Spans) == 0:
		return read.records
	case read.End >= 0:
		return read.End - offset
	}
	end, _ := spanEnd(l.indexedTail(offset, read.Spans[0]))
	return max(0, end-offset)
}

// Append adds the result of a Chunk.Read that continues r.
func (r *ReadInfo) Append(next ReadInfo) {
	r.Spans = append(r.Spans, next.Spans...)
	r.Bytes += next.Bytes
	r.records += next.records
	r.End, r.Gap, r.filtered = next.End, next.Gap, true
}

// indexedTail returns a short suffix of a span that was read at offset, starting at or before its last complete batch. It shares the
// span's reference to the file.
func (l *Log) indexedTail(offset int64, s record.Span) record.Span {
	if s.Len <= maxCopiedSpan { // it may be a copy, whose Off is not a file position
		return s
	}
	v, limit := l.view.Load(), s.Off+s.Len
	i := v.find(offset)
	for before := limit; ; {
		e := l.floor(v, i, func(e indexEntry) bool { return int64(e.pos) >= before })
		pos := int64(e.pos)
		if pos <= s.Off || pos >= before {
			return s
		}
		w := newWalker(s.Src, pos, limit)
		h, _, err := w.next()
		w.close()
		switch {
		case err == nil && h.LastOffset() == v.segs[i].base+int64(e.rel):
			return record.NewSpan(s.Src, pos, limit-pos, nil)
		case before < limit:
			return s // the index does not match, as after a concurrent compaction
		}
		before = pos // the span ends inside this batch
	}
}

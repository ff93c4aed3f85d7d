package logstore

import (
	"errors"
	"io"
	"time"

	"cordwood/logstore/record"
)

// freshFor is how long after its append a batch may be sent unverified. It was verified then and is still in the page cache, and readers
// at the tail need not copy it.
const freshFor = 5 * time.Second

// appendMark says that the batches from offset on were appended no earlier than at.
type appendMark struct {
	offset int64
	at     time.Time
}

// markAppend records an append at the log end. Two marks, half of freshFor apart, keep a batch fresh for at least that half. The caller
// holds mu.
func (l *Log) markAppend(offset int64, now time.Time) {
	mark := appendMark{offset, now}
	marks := l.fresh.Load()
	if marks == nil {
		l.fresh.Store(&[2]appendMark{mark, mark})
	} else if now.Sub(marks[1].at) >= freshFor/2 {
		l.fresh.CompareAndSwap(marks, &[2]appendMark{marks[1], mark})
	}
}

// isFresh reports whether a read from offset on needs no verification.
func (l *Log) isFresh(offset int64) bool {
	marks := l.fresh.Load()
	if _, damaged := l.FirstDamaged(offset); marks == nil || damaged {
		return false
	}
	now := l.dir.now()
	for _, m := range marks {
		if offset >= m.offset && now.Sub(m.at) < freshFor {
			return true
		}
	}
	return false
}

// VerifyAllReads makes reads verify every batch that is in the log now, however recent.
func (l *Log) VerifyAllReads() { l.fresh.Store(nil) }

// readLimits are the arguments of Log.Read.
type readLimits struct {
	offset, bound int64
	maxBytes      int64
	minOneBatch   bool
}

// selection is the part of a segment that a read returns.
type selection struct {
	pos, bytes int64
	end        int64 // see ReadInfo.End
	hasEmpty   bool
}

// selectBatches selects what a read returns of segment i.
func (l *Log) selectBatches(v *view, i int, file io.ReaderAt, q readLimits) (selection, error) {
	if _, missing := file.(missingFile); !missing && l.isFresh(q.offset) {
		if s, err := l.selectFresh(v, i, file, q); err == nil {
			return s, nil
		}
	}
	return l.selectVerified(v, i, file, q)
}

// selectVerified selects whole, verified batches of segment i. It ends before a damaged range, and fails if it begins in one.
func (l *Log) selectVerified(v *view, i int, file io.ReaderAt, q readLimits) (selection, error) {
	r, err := l.batchesFrom(v, i, file, q.offset)
	if err != nil {
		return selection{}, err
	}
	defer r.close()
	s := selection{pos: r.at.pos, end: q.offset}
	r.win.expect(s.pos + q.maxBytes + record.HeaderSize)
	exceeds := func(size int64) bool { return s.bytes+size > q.maxBytes && (s.bytes > 0 || !q.minOneBatch) }
	for r.at.offset < q.bound {
		// A wrong length here ends the read early, and a later one verifies the batch as its first.
		if h, err := r.headerAt(r.at); err == nil && exceeds(h.Size()) && h.Size() <= r.maxBatch {
			break
		}
		h, _, err := r.next()
		if errors.Is(err, io.EOF) || err != nil && s.bytes > 0 {
			break
		}
		if err != nil {
			return selection{}, err
		}
		if h.EndOffset() > q.bound || exceeds(h.Size()) {
			break
		}
		s.bytes += h.Size()
		s.end = h.EndOffset()
		s.hasEmpty = s.hasEmpty || h.Count == 0
	}
	return s, nil
}

// selectFresh selects batches of segment i without reading them.
func (l *Log) selectFresh(v *view, i int, file io.ReaderAt, q readLimits) (selection, error) {
	from, err := l.locate(v, i, file, q.offset)
	if err != nil {
		return selection{}, err
	}
	to, err := l.locate(v, i, file, q.bound) // the batch that holds bound, or begins there, is the first that must not be seen
	if err != nil {
		return selection{}, err
	}
	size, end := v.extent(i)
	s := selection{pos: from.pos, bytes: to.pos - from.pos, end: min(end, q.bound)}
	if s.bytes <= max(q.maxBytes, 0) {
		return s, nil
	}
	w := newWalker(file, s.pos, size)
	defer w.close()
	first, _, err := w.next()
	switch {
	case err != nil:
		return selection{}, err
	case first.Size() <= q.maxBytes:
		s.bytes, s.end = q.maxBytes, -1
	case q.minOneBatch:
		s.bytes, s.end = first.Size(), first.EndOffset()
	default:
		s.bytes = 0
	}
	return s, nil
}

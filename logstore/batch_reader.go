package logstore

import (
	"errors"
	"io"
	"io/fs"
	"slices"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// batchSource is a walker or a batchReader.
type batchSource interface {
	next() (h record.Header, pos int64, err error)
}

// batchReader reads the verified batches of a segment in order, and records the damaged ranges between them.
type batchReader struct {
	verifier
	l        *Log
	segment  *segment
	tail     *indexTail // nil if all index entries are in the files
	rewrites uint64     // see view
	at       boundary
	recheck  bool // read known ranges again instead of skipping them
}

// newBatchReader reads a segment of size bytes that ends at the offset end. The caller holds maintenanceMu, or the log is not open yet.
func (l *Log) newBatchReader(s *segment, file io.ReaderAt, size, end int64) *batchReader {
	state := l.state.Load()
	c := newVerifier(file, s.base, size)
	c.end = end
	c.gapsBelow = state.gapsBelow
	c.epochs = *l.epochs.Load()
	c.epochsFrom = max(state.start, state.gapsBelow)
	c.maxBatch = max(c.maxBatch, int64(l.config.Load().MaxMessageBytes))
	r := &batchReader{verifier: c, l: l, segment: s, rewrites: l.rewrites.Load(), at: boundary{offset: s.base}}
	r.index = func() []indexEntry { return l.wholeIndex(s, r.tail) }
	return r
}

// batches reads segment i of a view. It needs no lock.
func (l *Log) batches(v *view, i int, file io.ReaderAt) *batchReader {
	size, end := v.extent(i)
	r := l.newBatchReader(v.segs[i], file, size, end)
	r.rewrites = v.rewrites
	r.tail = v.tailOf(i)
	return r
}

// batchesFrom is batches from the first one on that ends after offset.
func (l *Log) batchesFrom(v *view, i int, file io.ReaderAt, offset int64) (*batchReader, error) {
	at, err := l.locate(v, i, file, offset)
	if err != nil {
		return nil, err
	}
	r := l.batches(v, i, file)
	r.at = at
	return r, nil
}

// readIndex returns the entries of an index file up to its first fault. They are hints, which count only if their batch agrees.
func readIndex(fsys vfs.FS, name string) []indexEntry {
	b, err := readFile(fsys, name, indexBytesMax)
	if err != nil {
		return nil
	}
	entries, _ := decodeIndex(b)
	return entries
}

// next verifies the next batch. It returns io.EOF at the end of the segment. At a damaged range it returns that DamagedRange as its error,
// and the following call continues after it.
func (r *batchReader) next() (h record.Header, pos int64, err error) {
	at := r.at
	for _, d := range r.l.knownRanges() {
		if !r.recheck && d.version == r.segment.version && d.covers(at) {
			r.at = d.after()
			return h, at.pos, d
		}
	}
	if r.atEnd(at) {
		return h, at.pos, io.EOF
	}
	r.win.unreadable = false
	h, err = r.batchAt(at)
	if err == nil {
		r.at = boundaryAfter(&h, at.pos)
		return h, at.pos, nil
	}
	if !isDamage(err) {
		return h, at.pos, err
	}
	r.at, _ = r.resume(at)
	if r.l.rewrites.Load() != r.rewrites {
		return h, at.pos, errLogChanged
	}
	d := DamagedRange{
		From: at.offset, End: r.at.offset, Unreadable: r.win.unreadable,
		segment: r.base, version: r.segment.version, pos: at.pos, limit: r.at.pos,
	}
	r.l.noteRange(d)
	return h, at.pos, d
}

// skipDamage calls f for the remaining intact batches, and returns the ranges between them.
func (r *batchReader) skipDamage(f func(h *record.Header, pos int64) error) (skipped []DamagedRange, err error) {
	var h record.Header
	for {
		var pos int64
		h, pos, err = r.next()
		if d, damaged := errors.AsType[DamagedRange](err); damaged {
			skipped = append(skipped, d)
			continue
		}
		if errors.Is(err, io.EOF) {
			return skipped, nil
		}
		if err == nil {
			err = f(&h, pos)
		}
		if err != nil {
			return skipped, err
		}
	}
}

// each calls f with the remaining batches below bound, and fails at a damaged range. f must not retain the bytes.
func (r *batchReader) each(bound int64, f func(h *record.Header, batch []byte) error) (err error) {
	var h record.Header
	var batch []byte
	for r.at.offset < bound {
		var pos int64
		h, pos, err = r.next()
		if errors.Is(err, io.EOF) || err == nil && h.BaseOffset >= bound {
			return nil
		}
		if err != nil {
			return err
		}
		if batch, err = r.appendBatch(batch[:0], &h, pos); err != nil {
			return r.l.checkDamage(err)
		}
		if err := f(&h, batch); err != nil {
			return err
		}
	}
	return nil
}

// seek moves to the first batch that ends after offset, trusting only verified batches on the way. If a damaged range holds the offset,
// that is the error.
func (r *batchReader) seek(offset int64) error {
	r.skipToIndexed(offset)
	for {
		at := r.at
		_, _, err := r.next()
		_, damaged := errors.AsType[DamagedRange](err)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && !damaged:
			return err
		case r.at.offset > offset:
			r.at = at
			return err
		}
	}
}

// skipToIndexed moves to the last indexed batch that is intact and ends at or below offset, if there is one.
func (r *batchReader) skipToIndexed(offset int64) {
	above := func(e indexEntry) bool { return r.base+int64(e.rel) >= offset }
	e, err := r.l.searchOffsets(r.segment, r.tail, above)
	if err == nil && e.pos == 0 {
		return
	}
	if at, ok := r.indexed(e); ok {
		r.at = at
		return
	}
	for _, e := range slices.Backward(r.index()) {
		if above(e) {
			continue
		}
		if at, ok := r.indexed(e); ok {
			r.at = at
			return
		}
	}
}

// skipToTime moves to the batch of the last time index entry that is not above the target, and returns its header. All earlier batches
// have lower timestamps. If there is no such entry, or its batch does not agree, ok is false and r has not moved.
func (r *batchReader) skipToTime(above func(timeEntry) bool) (h record.Header, ok bool) {
	e, ok, _ := r.l.searchTimes(r.segment, r.tail, above) // a scrub rebuilds an unreadable index
	before, offset := r.at, r.base+int64(e.rel)
	if !ok || offset < before.offset || offset >= r.end {
		return h, false
	}
	err := r.seek(offset)
	if err == nil {
		h, err = r.headerAt(r.at)
	}
	if err != nil || h.LastOffset() != offset || h.MaxTimestamp != e.ts {
		r.at = before
		return h, false
	}
	return h, true
}

// missingFile stands for a segment file that has vanished. It is empty, so its offsets become a damaged range.
type missingFile struct{ vfs.File }

func (missingFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }
func (missingFile) Close() error                      { return nil }

// orMissing completes the opening of a segment file that must exist.
func orMissing(f vfs.File, err error) (vfs.File, error) {
	if errors.Is(err, fs.ErrNotExist) {
		return missingFile{}, nil
	}
	return f, err
}

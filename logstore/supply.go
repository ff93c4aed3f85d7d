package logstore

import (
	"errors"
	"slices"

	"cordwood/logstore/record"
)

// BatchQuery selects contiguous batches of one leader epoch for the repair of a damaged range. The first holds the offset From.
type BatchQuery struct {
	From, End int64
	Epoch     int32
	MaxBytes  int32 // the first batch may exceed it
}

// Supply returns verified batches from the log or its set-aside files, committed or not. Without any, the error is the DamagedRange that
// holds q.From, or record.ErrOffsetOutOfRange if the log does not have that offset in q.Epoch. Any other error proves nothing.
func (l *Log) Supply(q BatchQuery) (batches []byte, err error) {
	err = l.withView("read", func(v *view) error {
		batches, err = l.supplyFromView(v, q)
		if l.rewrites.Load() != v.rewrites {
			return errLogChanged
		}
		return err
	})
	if err == nil {
		return batches, nil
	}
	batches, asideErr := l.supplyFromAside(q)
	if asideErr != nil || len(batches) > 0 {
		return batches, asideErr
	}
	return nil, err
}

func (l *Log) supplyFromView(v *view, q BatchQuery) ([]byte, error) {
	if q.From < v.start || q.From >= v.end || l.EpochAt(q.From) != q.Epoch {
		return nil, record.ErrOffsetOutOfRange
	}
	i := v.find(q.From)
	h, err := l.open(v, i)
	if err != nil {
		return nil, err
	}
	defer h.release()
	r := l.batches(v, i, h.f)
	defer r.close()
	// Even the front of a damaged range may be readable: it was hidden, the error was transient, or the page cache still has it.
	seekErr := r.seek(q.From)
	batches, err := r.collect(r.at, q)
	switch {
	case len(batches) > 0:
		return batches, nil
	case seekErr != nil:
		return nil, seekErr
	case r.atEnd(r.at): // Kafka's compaction has removed the end of the segment
		return record.NewFiller(q.From, min(r.end, q.End)-1, q.Epoch), nil
	}
	return nil, errors.Join(errCorrupt, err)
}

// collect copies the batches that q selects, from a boundary at or below q.From on. It also returns the error that has ended them.
func (c *verifier) collect(at boundary, q BatchQuery) (batches []byte, err error) {
	for at.offset < q.End && !c.atEnd(at) {
		h, err := c.batchAt(at)
		if err != nil {
			return batches, err
		}
		if next := max(at.offset, q.From); h.BaseOffset > next { // a gap that Kafka's compaction has left
			return append(batches, record.NewFiller(next, min(h.BaseOffset, q.End)-1, q.Epoch)...), nil
		}
		if h.EndOffset() > q.From {
			full := len(batches) > 0 && int64(len(batches))+h.Size() > int64(q.MaxBytes)
			if full || h.LeaderEpoch != q.Epoch {
				break
			}
			if batches, err = c.appendBatch(batches, &h, at.pos); err != nil {
				return batches, err
			}
		}
		at = boundaryAfter(&h, at.pos)
	}
	return batches, nil
}

func (l *Log) supplyFromAside(q BatchQuery) (batches []byte, err error) {
	holder := BatchQuery{From: q.From, End: q.From + 1, Epoch: q.Epoch}
	err = l.searchSetAside(holder, func(c *verifier, at boundary) (err error) {
		if len(batches) == 0 {
			batches, err = c.collect(at, q)
		}
		return err
	})
	if len(batches) > 0 {
		return batches, nil
	}
	return nil, err
}

// NextSetAside returns the base offset of the first batch of q that the set-aside files can supply, or q.End if there is none.
func (l *Log) NextSetAside(q BatchQuery) (int64, error) {
	next := q.End
	err := l.searchSetAside(q, func(_ *verifier, at boundary) error {
		next = min(next, at.offset)
		return nil
	})
	return next, err
}

// searchSetAside calls found for each set-aside file, newest first, with its first intact batch that has offsets of q.
func (l *Log) searchSetAside(q BatchQuery, found func(c *verifier, at boundary) error) error {
	if l.config.Load().Compact || l.Compacted().Whole > 0 {
		return nil // how far those files were compacted is unknown
	}
	files, err := l.SetAsideFiles()
	for _, f := range slices.Backward(files) {
		overlaps := f.Base < q.End && (f.End == record.NoOffset || q.From < f.End)
		if overlaps {
			err = errors.Join(err, l.searchFile(f, q, found))
		}
	}
	return err
}

func (l *Log) searchFile(f SetAsideFile, q BatchQuery, found func(c *verifier, at boundary) error) error {
	file, err := l.dir.fs.Open(f.Path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // read-only
	c := newVerifier(file, f.Base, f.Bytes)
	defer c.close()
	for at, ok := (boundary{offset: f.Base}), true; ok && at.offset < q.End && !c.atEnd(at); {
		h, err := c.batchAt(at)
		switch {
		case err == nil && h.EndOffset() > q.From && h.LeaderEpoch == q.Epoch:
			return found(&c, at)
		case err == nil:
			at = boundaryAfter(&h, at.pos)
		case isDamage(err):
			at, ok = c.resume(at)
		default:
			return err
		}
	}
	return nil
}

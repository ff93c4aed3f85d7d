package logstore

import (
	"errors"
	"io"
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
	// How far set-aside files were compacted is unknown.
	if l.config.Load().Compact || l.Compacted().Whole > 0 {
		return nil, err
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

func (l *Log) supplyFromAside(q BatchQuery) ([]byte, error) {
	files, err := l.SetAsideFiles()
	if err != nil {
		return nil, err
	}
	for _, f := range slices.Backward(files) {
		if q.From < f.Base || f.End != record.NoOffset && q.From >= f.End {
			continue
		}
		file, err := l.dir.fs.Open(f.Path)
		if err != nil {
			return nil, err
		}
		batches, err := supplyFromFile(file, f, q)
		if err := errors.Join(err, file.Close()); err != nil || len(batches) > 0 {
			return batches, err
		}
	}
	return nil, nil
}

func supplyFromFile(file io.ReaderAt, f SetAsideFile, q BatchQuery) ([]byte, error) {
	c := newVerifier(file, f.Base, f.Bytes)
	defer c.close()
	for at, ok := (boundary{offset: f.Base}), true; ok && at.offset <= q.From && !c.atEnd(at); {
		h, err := c.batchAt(at)
		switch {
		case err == nil && h.EndOffset() > q.From:
			batches, err := c.collect(at, q)
			if len(batches) > 0 {
				return batches, nil
			}
			return nil, err
		case err == nil:
			at = boundaryAfter(&h, at.pos)
		case isDamage(err):
			at, ok = c.resume(at)
		default:
			return nil, err
		}
	}
	return nil, nil
}

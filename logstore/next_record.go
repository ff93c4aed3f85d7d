package logstore

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"cordwood/logstore/record"
)

// NextRecord finds the first data record in [offset, bound). Control and empty batches are skipped, so a caught-up consumer has
// none. timestamp is the max timestamp of the record's batch, in milliseconds.
func (l *Log) NextRecord(offset, bound int64) (next, timestamp int64, found bool, err error) {
	return l.findNext(offset, bound, 0)
}

// NextCommittedRecord is NextRecord that also skips aborted batches, up to 1,000 per call. bound is at most the last stable offset.
func (l *Log) NextCommittedRecord(offset, bound int64) (next, timestamp int64, found bool, err error) {
	return l.findNext(offset, bound, maxAbortedSkips)
}

const (
	maxAbortedSkips = 1000
	abortedWindow   = 4096 // offsets covered by one lookup in the transaction indexes
)

// abortedFilter recognizes aborted batches during a forward scan.
type abortedFilter struct {
	budget int          // batches that may still be skipped
	txns   []AbortedTxn // complete below end
	end    int64
}

func (f *abortedFilter) skips(l *Log, v *view, b *record.Header) (skip bool, err error) {
	if f.budget == 0 || !b.IsTransactional() {
		return false, nil
	}
	f.budget--
	if b.BaseOffset >= f.end {
		f.end = b.BaseOffset + abortedWindow
		if f.txns, err = l.abortedIn(v, b.BaseOffset, f.end); err != nil {
			return false, err
		}
	}
	return isAborted(f.txns, b), nil
}

// isAborted reports whether a transactional batch belongs to one of txns.
func isAborted(txns []AbortedTxn, b *record.Header) bool {
	return slices.ContainsFunc(txns, func(t AbortedTxn) bool {
		return t.ProducerID == b.ProducerID && t.FirstOffset <= b.BaseOffset && b.BaseOffset < t.LastOffset
	})
}

func (l *Log) findNext(offset, bound int64, abortedSkips int) (next, timestamp int64, found bool, err error) {
	var info timeInfo
	err = l.withView("find the next record in", func(v *view) (err error) {
		info, err = l.nextRecord(v, max(offset, v.start), bound, &abortedFilter{budget: abortedSkips})
		return err
	})
	next, timestamp, _, found, err = info.result(err)
	return next, timestamp, found, err
}

func (l *Log) nextRecord(v *view, offset, bound int64, aborted *abortedFilter) (timeInfo, error) {
	for i := v.find(offset); i < len(v.segs) && v.segs[i].base < bound; i++ {
		if _, end := v.extent(i); end <= offset {
			continue
		}
		info, err := l.nextInSegment(v, i, offset, bound, aborted)
		if err != nil || info.found {
			return info, err
		}
	}
	return timeInfo{}, nil
}

// nextInSegment decodes only a batch that contains offset: compaction may have removed its later records.
func (l *Log) nextInSegment(v *view, i int, offset, bound int64, aborted *abortedFilter) (timeInfo, error) {
	h, err := l.open(v, i)
	if err != nil {
		return timeInfo{}, err
	}
	defer h.release()
	w, err := l.batchesFrom(v, i, h.f, offset)
	if err != nil {
		return timeInfo{}, err
	}
	defer w.close()
	for {
		b, at, err := w.next()
		if errors.Is(err, io.EOF) || err == nil && b.BaseOffset >= bound {
			return timeInfo{}, nil
		}
		skip := err == nil && (b.IsControl() || b.Count == 0)
		if err == nil && !skip {
			skip, err = aborted.skips(l, v, &b)
		}
		if skip {
			continue
		}
		info := timeInfo{offset: b.BaseOffset, found: true}
		if err == nil && b.BaseOffset < offset {
			info, err = firstInBatch(h.f, &b, at, offset, func(int64) bool { return true })
		}
		if err != nil {
			return timeInfo{}, fmt.Errorf("segment %s at byte %d: %w", v.segs[i].file, at, err)
		}
		if info.found {
			info.timestamp, info.epoch = b.MaxTimestamp, b.LeaderEpoch
			return info, nil
		}
	}
}

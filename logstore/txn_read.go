package logstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"cordwood/logstore/record"
)

// AbortedInRead is Aborted for the batches that a read at offset returned. If retention has since deleted their segment, and with it
// the transaction index, it returns record.ErrOffsetOutOfRange.
func (l *Log) AbortedInRead(offset int64, read ReadInfo) (out []AbortedTxn, err error) {
	err = l.withView("read aborted transactions of", func(v *view) error {
		if offset < v.segs[0].base {
			return fmt.Errorf("%w: %d was deleted during the read", record.ErrOffsetOutOfRange, offset)
		}
		if err := l.checkTransactions(v); err != nil {
			return err
		}
		if len(read.Spans) == 0 || !v.hasAbortedFrom(offset) {
			return nil
		}
		end := read.End
		if end < 0 { // with a looser bound, each fetch of a lagging consumer would list every later abort
			if end, err = spanEnd(read.Spans[len(read.Spans)-1]); err != nil {
				return err
			}
		}
		out, err = l.abortedIn(v, offset, end)
		return err
	})
	return out, err
}

// hasAbortedFrom reports whether the segment that holds offset, or a later one, has an aborted transaction.
func (v *view) hasAbortedFrom(offset int64) bool {
	return len(v.txns.activeAborted()) > 0 ||
		slices.ContainsFunc(v.segs[v.find(offset):len(v.segs)-1], func(s *segment) bool { return s.aborted > 0 })
}

// spanEnd returns the offset after the last complete batch of a span, which must start with one.
func spanEnd(s record.Span) (end int64, err error) {
	w := newWalker(s.Src, s.Off, s.Off+s.Len)
	defer w.close()
	for {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) || errors.Is(err, record.ErrShortBatch) && pos > s.Off {
			return end, nil
		}
		if err != nil {
			return 0, err
		}
		end = h.EndOffset()
	}
}

// checkTransactions returns an error unless the view's transactions and transaction indexes are complete.
func (l *Log) checkTransactions(v *view) error {
	if err := l.CheckProducerState(); err != nil {
		return err
	}
	if l.rewrites.Load() != v.rewrites { // RebuildState may just have ended
		return errLogChanged
	}
	return nil
}

// isBrokenFile reports whether err means that a file that can be rebuilt is wrong, unreadable or missing.
func isBrokenFile(err error) bool {
	return errors.Is(err, errTxnIndex) || errors.Is(err, fs.ErrNotExist) || isDamage(err)
}

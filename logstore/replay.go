package logstore

import (
	"cordwood/logstore/record"
)

// Replay calls f for every batch below bound, oldest first. It reads a snapshot of the log, unaffected by concurrent retention or
// compaction. f must not retain the batch.
func (l *Log) Replay(bound int64, f func(h *record.Header, batch []byte) error) error {
	var pinned []*handle // open even if they are renamed or deleted
	defer func() {
		for _, p := range pinned {
			p.release()
		}
	}()
	var replayed *view
	var es epochs
	if err := l.withView("replay", func(v *view) error {
		for _, p := range pinned {
			p.release()
		}
		pinned, replayed, es = nil, v, *l.epochs.Load()
		for i, s := range v.segs {
			if s.base >= bound {
				break
			}
			h, err := l.open(v, i)
			if err != nil {
				return err
			}
			pinned = append(pinned, h)
		}
		if l.rewrites.Load() != v.rewrites {
			return errLogChanged
		}
		return nil
	}); err != nil {
		return err
	}
	for i, p := range pinned {
		r := l.batches(replayed, i, p.f)
		r.epochs = es
		err := r.each(bound, func(h *record.Header, batch []byte) error {
			if h.EndOffset() <= replayed.start {
				return nil
			}
			return f(h, batch)
		})
		r.close()
		if err != nil {
			return err
		}
	}
	return nil
}

package logstore

import "cordwood/logstore/record"

// ProducerTxn is the transactional state of one producer.
type ProducerTxn struct {
	ProducerID       int64
	Epoch            int16
	CoordinatorEpoch int32 // of the latest marker; -1 without one

	FirstOffset int64 // of the open transaction; -1 without one, and then the next two fields are unset
	Since       int64 // local append time of its first batch, Unix milliseconds; may be later after a restart or truncation
	LeaderEpoch int32 // of its latest known batch; an upper bound if that batch is below the log start

	// These describe the latest marker of AppendTxnMarker. They are not stored: a restart or truncation resets them to 0.
	MarkerEnd      int64 // offset after the latest marker that did not bump the epoch
	MarkerSequence int64
}

// ProducerTxn returns a producer's transactional state. For an unknown producer, its epochs and FirstOffset are -1.
func (l *Log) ProducerTxn(producerID int64) ProducerTxn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producerTxn(producerID)
}

// HasOpenTxns reports whether a transaction lacks its marker. It takes no lock.
func (l *Log) HasOpenTxns() bool { return l.view.Load().hasOpenTxns() }

func (v *view) hasOpenTxns() bool { return v.txns != nil && v.txns.open >= 0 }

// OldestTxn returns the oldest open transaction. It takes no lock, so it sets only ProducerID, FirstOffset, Since, and the LeaderEpoch
// of the first batch.
func (l *Log) OldestTxn() (ProducerTxn, bool) {
	v := l.view.Load()
	t := v.txns
	if t == nil || t.open < 0 {
		return ProducerTxn{}, false
	}
	return ProducerTxn{
		ProducerID: t.openProducer, FirstOffset: t.open, Since: t.openSince, LeaderEpoch: l.EpochAt(max(t.open, v.start-1)),
	}, true
}

// OpenTxns returns the producers with an open transaction, sorted by its first offset.
func (l *Log) OpenTxns() []ProducerTxn {
	if !l.HasOpenTxns() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]ProducerTxn, len(l.producers.open))
	for i, o := range l.producers.open {
		out[i] = l.producerTxn(o.pid)
	}
	return out
}

// producerTxn is ProducerTxn with mu held.
func (l *Log) producerTxn(id int64) ProducerTxn {
	p := l.producers.byID[id]
	if p == nil {
		return ProducerTxn{ProducerID: id, Epoch: record.NoProducerEpoch, CoordinatorEpoch: -1, FirstOffset: -1}
	}
	t := ProducerTxn{ProducerID: id, Epoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch, FirstOffset: p.txnFirst,
		MarkerEnd: p.markerEnd, MarkerSequence: p.markerSequence}
	if p.txnFirst >= 0 {
		latest := max(p.txnFirst, l.state.Load().start-1)
		if n := len(p.batches); n > 0 {
			latest = max(latest, p.batches[n-1].lastOffset)
		}
		t.Since, t.LeaderEpoch = p.txnSince, l.EpochAt(latest)
	}
	return t
}

package logstore

import (
	"fmt"
	"slices"
	"sort"

	"cordwood/logstore/record"
)

// batchesKept is how many of a producer's last batches are remembered: as many as a client may have in flight.
const batchesKept = 5

// producedBatch is one remembered batch. Its first sequence and offset follow from delta.
type producedBatch struct {
	lastSeq    int32
	delta      int32
	lastOffset int64
	timestamp  int64
}

func (b producedBatch) firstSeq() int32    { return record.IncrementSequence(b.lastSeq, -b.delta) }
func (b producedBatch) firstOffset() int64 { return b.lastOffset - int64(b.delta) }

// asDuplicate returns the result of a retry of the batch, in a log that ends at end.
func (b producedBatch) asDuplicate(end int64) AppendInfo {
	return AppendInfo{Base: b.firstOffset(), Last: b.lastOffset, End: end, Duplicate: true, AppendTime: b.timestamp}
}

// producer is the state of one producer id.
type producer struct {
	epoch            int16
	endIsExact       bool            // a snapshot has no offsets of markers, so it only bounds the end of a transactional producer
	coordinatorEpoch int32           // of the newest marker; -1 before the first; see also promotionMarker
	end              int64           // no batch or marker of it lies at or above this offset
	batches          []producedBatch // oldest first, at most batchesKept
	txnFirst         int64           // first offset of the open transaction; -1 without one
	timestamp        int64           // of the newest batch or marker, milliseconds
	appendedAt       int64           // local append time in milliseconds; expiry uses it because backfills have old timestamps
	txnSince         int64           // see ProducerTxn for these three
	markerEnd        int64
	markerSequence   int64
}

func (p *producer) lastSeq() int32 {
	if n := len(p.batches); n > 0 {
		return p.batches[n-1].lastSeq
	}
	return record.NoSequence
}

// openTxn is a transaction without a marker.
type openTxn struct {
	first int64
	pid   int64
}

// producers is the state of a log's idempotent and transactional producers, computed from its batches in order. Not safe
// for concurrent use: the log's mu guards it.
type producers struct {
	byID map[int64]*producer
	open []openTxn      // by first offset
	done []completedTxn // sorted by marker offset; immutable elements, shared with views
	// changes counts the transactions that began or ended. After each, readers need a new transactions value.
	changes uint64
}

// check compares a client's batch with the producer state: it is a duplicate of a remembered batch, in order (nil, nil), or
// rejected. fromZero requires a first sequence of 0 from an unknown producer. A transactional batch without a sequence, which
// validation accepts from no client, is a coordinator's: only its epoch is checked.
func (s *producers) check(h *record.Header, fromZero bool) (dup *producedBatch, err error) {
	p := s.byID[h.ProducerID]
	if p == nil {
		if fromZero && h.BaseSequence != 0 {
			return nil, fmt.Errorf("%w: unknown producer %d begins at %d", record.ErrOutOfOrder, h.ProducerID, h.BaseSequence)
		}
		return nil, nil
	}
	if h.IsTransactional() && h.BaseSequence == record.NoSequence && h.ProducerEpoch >= p.epoch {
		return nil, nil
	}
	if p.epoch == h.ProducerEpoch {
		for i := range p.batches {
			if b := &p.batches[i]; b.firstSeq() == h.BaseSequence && b.lastSeq == h.LastSequence() {
				return b, nil
			}
		}
	}
	switch {
	case h.ProducerEpoch < p.epoch:
		return nil, fmt.Errorf("%w: producer %d epoch %d, known %d", record.ErrProducerEpoch, h.ProducerID, h.ProducerEpoch, p.epoch)
	case h.ProducerEpoch > p.epoch:
		if h.BaseSequence != 0 && p.epoch != record.NoProducerEpoch {
			return nil, fmt.Errorf("%w: producer %d begins epoch %d at %d", record.ErrOutOfOrder, h.ProducerID, h.ProducerEpoch, h.BaseSequence)
		}
	case h.BaseSequence != record.IncrementSequence(p.lastSeq(), 1) && p.epoch != record.NoProducerEpoch:
		return nil, fmt.Errorf("%w: producer %d epoch %d sends %d after %d", record.ErrOutOfOrder, h.ProducerID, h.ProducerEpoch,
			h.BaseSequence, p.lastSeq())
	}
	if !h.IsTransactional() && p.txnFirst >= 0 {
		return nil, fmt.Errorf("%w: producer %d writes outside its open transaction", record.ErrInvalidTxnState, h.ProducerID)
	}
	return nil, nil
}

// checkMarker rejects a transaction marker from a fenced producer or coordinator.
func (s *producers) checkMarker(h *record.Header, b []byte) error {
	m, ok := parseTxnMarker(h, b)
	if !ok {
		return fmt.Errorf("%w: control batch of producer %d ends no transaction", record.ErrInvalidRecord, h.ProducerID)
	}
	p := s.byID[h.ProducerID]
	switch {
	case p == nil:
		return nil
	case h.ProducerEpoch < p.epoch:
		return fmt.Errorf("%w: marker of producer %d epoch %d, known %d", record.ErrProducerEpoch, h.ProducerID, h.ProducerEpoch, p.epoch)
	case m.coordinatorEpoch < p.coordinatorEpoch:
		return fmt.Errorf("%w: marker of coordinator epoch %d, known %d", record.ErrCoordinatorEpoch, m.coordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}

// apply adds a batch that was appended at appendedAt, in milliseconds. m is its transaction marker, or nil for a data batch or an
// emptied control batch. It returns the aborted transaction that the batch ends, if any.
func (s *producers) apply(h *record.Header, m *txnMarker, appendedAt int64) (aborted AbortedTxn, isAborted bool) {
	if !h.HasProducer() {
		return AbortedTxn{}, false
	}
	p := s.byID[h.ProducerID]
	if p == nil {
		if s.byID == nil {
			s.byID = map[int64]*producer{}
		}
		p = &producer{epoch: h.ProducerEpoch, coordinatorEpoch: -1, txnFirst: -1}
		s.byID[h.ProducerID] = p
	}
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.batches = h.ProducerEpoch, nil
	}
	p.timestamp, p.appendedAt = h.MaxTimestamp, appendedAt
	p.end, p.endIsExact = h.EndOffset(), true
	if h.IsControl() {
		return s.end(p, h, m)
	}
	if len(p.batches) == batchesKept {
		p.batches = append(p.batches[:0], p.batches[1:]...)
	}
	p.batches = append(p.batches, producedBatch{lastSeq: h.LastSequence(), delta: h.LastOffsetDelta, lastOffset: h.LastOffset(),
		timestamp: h.MaxTimestamp})
	// Compaction empties batches only of transactions that are over: an empty one begins none.
	if h.IsTransactional() && p.txnFirst < 0 && h.Count > 0 {
		p.txnFirst, p.txnSince = h.BaseOffset, appendedAt
		s.open = append(s.open, openTxn{h.BaseOffset, h.ProducerID})
		s.changes++
	}
	return AbortedTxn{}, false
}

// end closes the producer's transaction. An emptied marker closes it without an outcome, because all its data was removed.
func (s *producers) end(p *producer, h *record.Header, m *txnMarker) (aborted AbortedTxn, isAborted bool) {
	if m != nil {
		if p.coordinatorEpoch != m.coordinatorEpoch {
			p.markerSequence = 0
		}
		p.coordinatorEpoch = m.coordinatorEpoch
	}
	if p.txnFirst < 0 {
		return AbortedTxn{}, false
	}
	first := p.txnFirst
	p.txnFirst = -1
	s.open = slices.DeleteFunc(s.open, func(o openTxn) bool { return o.pid == h.ProducerID })
	s.done = append(s.done, completedTxn{first, h.LastOffset()})
	s.changes++
	if m == nil || m.commit {
		return AbortedTxn{}, false
	}
	stable := h.EndOffset()
	if len(s.open) > 0 {
		stable = s.open[0].first
	}
	return AbortedTxn{ProducerID: h.ProducerID, FirstOffset: first, LastOffset: h.LastOffset(), LastStableOffset: stable}, true
}

// list returns all producers, sorted by id.
func (s *producers) list() []ProducerInfo {
	out := make([]ProducerInfo, 0, len(s.byID))
	for id, p := range s.byID {
		info := ProducerInfo{ProducerID: id, Epoch: p.epoch, LastSequence: p.lastSeq(), LastTimestamp: p.timestamp,
			CoordinatorEpoch: p.coordinatorEpoch, TxnStartOffset: p.txnFirst}
		if p.imported() {
			info.CoordinatorEpoch = -1
		}
		out = append(out, info)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].ProducerID < out[j].ProducerID })
	return out
}

package sim

import (
	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// localTxn is a transaction in the one partition. Each has a producer of its own, so that no sequence has to be known of earlier ones.
type localTxn struct {
	id         int // determines the record id of its marker
	producerID int64
	seq        int32
	commit     bool // how it ends is decided at its beginning
	allAcked   bool // every batch so far was acknowledged
	ended      bool // its marker was sent, and may have been lost
}

// firstPID is the producer id of the first transaction.
const firstPID = 100

// marker is the record id of the transaction marker. Records have ids above 0, and an epoch marker has -1.
func (t *localTxn) marker() int { return -2 - t.id }

// txns are all transactions that have begun.
type txns struct {
	all        []*localTxn
	byRecordID map[int]*localTxn // by the ids of its records and its marker
}

func (t *txns) of(recordID int) *localTxn { return t.byRecordID[recordID] }

// begin notes a transaction of a producer, and how it will end.
func (t *txns) begin(pid int64, commit bool) *localTxn {
	if t.byRecordID == nil {
		t.byRecordID = map[int]*localTxn{}
	}
	x := &localTxn{id: len(t.all), producerID: pid, commit: commit}
	t.all = append(t.all, x)
	t.byRecordID[x.marker()] = x
	return x
}

// transact begins, continues or ends a transaction at a node that leads.
func (w *World) transact(n *node) {
	t := &w.txns
	var open *localTxn
	for _, x := range t.all {
		if !x.ended && w.rng.IntN(2) == 0 {
			open = x
		}
	}
	switch {
	case open == nil && len(t.all) < 12:
		w.produceInTxn(n, t.begin(int64(firstPID+len(t.all)), w.rng.IntN(2) == 0))
	case open == nil:
		if x := w.openTxn(); x != nil {
			w.writeTxnMarker(n, x)
		}
	case open.allAcked && w.rng.IntN(2) == 0:
		w.produceInTxn(n, open)
	default:
		w.writeTxnMarker(n, open)
	}
}

// produceInTxn writes a batch of a transaction. Without record ids its records are new.
func (w *World) produceInTxn(n *node, t *localTxn, recordIDs ...int) *produceCall {
	if recordIDs == nil {
		recordIDs = w.newRecordIDs()
	}
	s := &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: partition.AcksAll, recordIDs: recordIDs, txn: t}
	t.allAcked = false
	for _, recordID := range s.recordIDs {
		w.txns.byRecordID[recordID] = t
	}
	w.sendProduce(n, s, w.transactionalBatch(txn.Producer{ID: t.producerID}, t.seq, s.recordIDs))
	t.seq += int32(len(s.recordIDs))
	return s
}

func (w *World) transactionalBatch(p txn.Producer, sequence int32, recordIDs []int) []byte {
	plain := w.newBatch(recordIDs...)
	h, _ := record.ParseHeader(plain)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = p.ID, p.Epoch, sequence
	h.Attributes |= record.AttrTransactional
	return record.AppendBatch(nil, h, plain[record.HeaderSize:])
}

// writeTxnMarker writes the marker of a transaction.
func (w *World) writeTxnMarker(n *node, t *localTxn) {
	t.ended = true
	w.sendProduce(n, &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: partition.AcksAll, recordIDs: []int{t.marker()}},
		record.NewEndMarker(record.EndMarker{ProducerID: t.producerID, Commit: t.commit, Timestamp: epochMilli}))
	w.count("transaction ended")
}

// openTxn returns a transaction of which records are committed, and no marker; nil without one.
func (w *World) openTxn() *localTxn {
	v, _ := w.committedView(0, int64(len(w.shadow.committed)))
	for _, t := range w.txns.all {
		if len(v.open[t.producerID]) > 0 {
			return t
		}
	}
	return nil
}

// endOpenTxns ends what is still open once the cluster has healed, as transaction coordinators do.
func (w *World) endOpenTxns(dead []int32) {
	for t := w.openTxn(); t != nil; t = w.openTxn() {
		for _, n := range w.nodes {
			if n.leader() != nil && n.id == w.partitionState().Leader && !n.replica().Paused() {
				w.writeTxnMarker(n, t)
			}
		}
		for range 3 {
			w.runHealthy(dead)
		}
	}
}

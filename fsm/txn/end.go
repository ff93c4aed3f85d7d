package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bumpingEndVersion is the first version of EndTxn that uses transaction version 2.
const bumpingEndVersion = 5

// epochAction says what the end of a transaction does to the producer epoch.
type epochAction uint8

const (
	keepEpoch epochAction = iota // transaction version 1
	bumpEpoch                    // transaction version 2, and every forced abort
)

func (s *Shard) endTxn(req *kmsg.EndTxnRequest) (kmsg.Response, *kerr.Error) {
	e, err := s.find(req.TransactionalID)
	if err != nil {
		return nil, err
	}
	p := Producer{req.ProducerID, req.ProducerEpoch}
	next := noProducer
	if req.Version < bumpingEndVersion {
		err = s.endV1(e, p, req.Commit)
	} else {
		err = s.endV2(e, p, req.Commit)
		next = e.producer
		if e.nextID >= 0 {
			next = Producer{ID: e.nextID}
		}
	}
	return &kmsg.EndTxnResponse{Version: req.Version, ProducerID: next.ID, ProducerEpoch: next.Epoch}, err
}

// endV1 keeps the epoch, so any request that finds no ongoing transaction counts as a retry.
func (s *Shard) endV1(e *entry, p Producer, commit bool) *kerr.Error {
	switch err := e.checkProducer(p); {
	case err != nil:
		return err
	case e.prepared():
		return kerr.ConcurrentTransactions
	case e.state == Ongoing:
		return s.end(e, commit, keepEpoch)
	case e.DataLost && !commit: // the producer has learned of the failure, and may begin its next transaction
		next := e.durable
		next.DataLost = false
		s.write(e.id, next)
	}
	return e.checkOutcome(commit)
}

// endV2 bumps the epoch, so a retry carries the previous one.
func (s *Shard) endV2(e *entry, p Producer, commit bool) *kerr.Error {
	switch err := e.checkProducer(p); {
	case e.prepared():
		return kerr.ConcurrentTransactions
	case e.isRetry(p) && e.state != Empty:
		return s.retryEndV2(e, commit)
	case err != nil:
		return err
	case commit && e.state != Ongoing:
		return kerr.InvalidTxnState
	}
	// An abort needs no ongoing transaction: the client cannot know whether a failed Produce began one.
	return s.end(e, commit, bumpEpoch)
}

func (s *Shard) retryEndV2(e *entry, commit bool) *kerr.Error {
	if commit && e.Forced {
		return kerr.ProducerFenced // INVALID_TXN_STATE would be fatal to Kafka Streams (KAFKA-20785)
	}
	if err := e.checkOutcome(commit); err != nil {
		return err
	}
	if e.producer.Epoch <= maxClientEpoch {
		return nil
	}
	next := e.durable // forceAbort took the last epoch
	if err := s.reserveProducerID(&next); err != nil {
		return err
	}
	next.rotate()
	s.write(e.id, next)
	return nil
}

// checkOutcome compares a retried EndTxn with the completed transaction.
func (d *durable) checkOutcome(commit bool) *kerr.Error {
	switch {
	case commit && d.state == CompleteCommit, !commit && d.state == CompleteAbort:
		return nil
	case d.DataLost:
		return kerr.TransactionAbortable
	}
	return kerr.InvalidTxnState
}

// end decides the outcome at the producer's request.
func (s *Shard) end(e *entry, commit bool, epoch epochAction) *kerr.Error {
	if commit && s.now.Image.Index() < e.MetadataIndex {
		return kerr.CoordinatorLoadInProgress // metadata older than the previous coordinator's could hide a loss
	}
	next := e.durable
	if e.state != Ongoing {
		next.begin(s.now.Wall)
	}
	next.DataLost = commit && slices.ContainsFunc(e.partitions, s.lostData)
	outcome := PrepareAbort
	if commit && !next.DataLost {
		outcome = PrepareCommit
	}
	next.decide(outcome, epoch)
	if err := s.reserveProducerID(&next); err != nil {
		return err
	}
	var err *kerr.Error
	if next.DataLost {
		s.event(EventDataLost, e.id, e.producer)
		err = kerr.TransactionAbortable
	}
	s.prepare(e, next)
	return err
}

// lostData reports whether p had an unclean election after it joined. As in Kafka, a deleted topic does not prevent a commit.
func (s *Shard) lostData(p Partition) bool {
	current := s.now.Image.Partition(p.ID)
	return current != nil && current.LossEpoch > p.LossEpoch
}

// forceAbort aborts an ongoing transaction without its producer. The epoch bump keeps the producer from committing the remainder as a new
// transaction. The client that holds retry, if any, may recover. It needs no new producer id, so it cannot fail.
func (s *Shard) forceAbort(e *entry, cause EventKind, retry Producer) {
	s.event(cause, e.id, e.producer)
	next := e.durable
	next.decide(PrepareAbort, bumpEpoch)
	if s.predatesLoss(e) {
		next.Aborted = e.Aborted // a lost record may have committed the transaction
	}
	next.Retry = retry
	next.Forced = true
	s.prepare(e, next)
}

// decide moves from Ongoing to outcome, which is PrepareCommit or PrepareAbort. If the transaction was the only one in its epoch, it also
// records the producer under that outcome, for Resolve.
func (d *durable) decide(outcome State, epoch epochAction) {
	d.state = outcome
	if epoch == keepEpoch {
		d.version = 0
		d.EpochShared = true
		return
	}
	if !d.EpochShared && len(d.partitions) > 0 {
		if outcome == PrepareCommit {
			d.Committed = d.producer
		} else {
			d.Aborted = d.producer
		}
	}
	d.version = bumpingVersion
	d.bumpEpoch(d.producer)
}

func (s *Shard) prepare(e *entry, next durable) {
	kind := EventAborted
	if next.state == PrepareCommit {
		kind = EventCommitted
	}
	s.event(kind, e.id, e.producer)
	s.write(e.id, next)
	s.sendMarkers(e)
}

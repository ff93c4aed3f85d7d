package api

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// verifyTransaction guards the transactional batches and rejects those that belong to no ongoing transaction (KIP-890). Only a
// transaction's first batch in a partition needs the coordinator, which verifies the partition or, from v12, adds it. The wait blocks
// the connection's later requests, which keeps their sequences in order.
func (p *produceOp) verifyTransaction(ctx context.Context, r *transport.Request) {
	var (
		producer   *record.Header
		unverified []*partitionEntry
		ids        []record.PartitionID
	)
	for i := range p.entries {
		e := &p.entries[i]
		if e.err != nil || !p.replicaReq.Partitions[e.appendIndex].Header.IsTransactional() {
			continue
		}
		batch := &p.replicaReq.Partitions[e.appendIndex]
		if producer == nil {
			producer = &batch.Header
		}
		if e.err = p.guard(batch, producer); e.err == nil && !batch.Guard.Open {
			unverified, ids = append(unverified, e), append(ids, e.id)
		}
	}
	if len(ids) == 0 {
		return
	}
	var errs []error
	verifyOnly := p.req.Version < 12
	if verifyOnly {
		errs = p.h.addToTransaction(ctx, *p.req.TransactionID, producer.ProducerID, producer.ProducerEpoch, verifyOnly, ids)
	} else {
		errs = p.addAfterPreviousTxn(ctx, r, txn.Producer{ID: producer.ProducerID, Epoch: producer.ProducerEpoch}, ids)
	}
	for i, err := range errs {
		unverified[i].err = produceTxnError(err, p.req.Version)
	}
}

// guard sets the guard of a transactional batch. first is the request's first such batch.
func (p *produceOp) guard(batch *partition.ProducePartition, first *record.Header) error {
	h := &batch.Header
	switch {
	case p.req.Acks == partition.AcksNone:
		return partition.ErrInvalidAcks
	case !h.HasProducer() || h.ProducerID != first.ProducerID || h.ProducerEpoch != first.ProducerEpoch:
		return &record.BatchError{Err: kerr.InvalidProducerIDMapping,
			Message: "the transactional batches of a request must have one producer id and epoch"}
	}
	if err := p.h.checkTxnLogs(); err != nil {
		return &record.BatchError{Err: produceTxnError(kerr.TransactionAbortable, p.req.Version), Message: err.Error()}
	}
	guard, err := p.h.TxnLogs.GuardTxn(batch.ID, h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	batch.Guard, batch.FromZero = &guard, p.req.Version >= 12
	return err
}

// produceTxnError maps a coordinator's error to one that clients handle in a Produce response.
func produceTxnError(err error, version int16) error {
	switch {
	case err == nil, errors.Is(err, kerr.ConcurrentTransactions) && version >= 12:
		return err
	case errors.Is(err, kerr.ProducerFenced):
		return kerr.InvalidProducerEpoch
	case errors.Is(err, kerr.TransactionAbortable) && version < 11:
		return &record.BatchError{Err: kerr.InvalidTxnState, Message: "the partition is not part of an ongoing transaction"}
	case errors.Is(err, kerr.ConcurrentTransactions), kerr.IsRetriable(kerr.ErrorForCode(code(err))):
		// Every client retries this error, and knows that nothing was written.
		return &record.BatchError{Err: kerr.NotEnoughReplicas, Message: "cannot verify the transaction with its coordinator: " + err.Error()}
	}
	return err
}

// joinTxn is verifyTransaction for a batch that a coordinator writes. It returns the transaction coordinator's errors unmapped.
func (h *Handlers) joinTxn(
	ctx context.Context, txnID string, producerID int64, epoch int16, id record.PartitionID, add bool,
) (partition.TxnGuard, error) {
	if err := h.checkTxnLogs(); err != nil {
		return partition.TxnGuard{}, err
	}
	guard, err := h.TxnLogs.GuardTxn(id, producerID, epoch, record.NoSequence)
	if err != nil || guard.Open {
		return guard, err
	}
	return guard, h.addToTransaction(ctx, txnID, producerID, epoch, !add, []record.PartitionID{id})[0]
}

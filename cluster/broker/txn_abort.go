package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// AbortForOperator implements api.TxnLogs.
func (l *txnLogs) AbortForOperator(ctx context.Context, id record.PartitionID, m record.EndMarker) error {
	if m.Commit {
		return kerr.InvalidRequest
	}
	all, err := l.OpenTxnsOf(id)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(t partition.OpenTxn) bool { return t.ProducerID == m.ProducerID }); i >= 0 {
		return l.abortOpen(ctx, all[i], m)
	}
	return l.abortWithoutRecords(ctx, id, m)
}

// abortOpen aborts a transaction that is open in the partition. The coordinator decides first, for all partitions.
func (l *txnLogs) abortOpen(ctx context.Context, open partition.OpenTxn, m record.EndMarker) error {
	switch {
	case m.ProducerEpoch != open.ProducerEpoch:
		return record.ErrProducerEpoch
	case m.CoordinatorEpoch >= 0 && m.CoordinatorEpoch < open.CoordinatorEpoch:
		return record.ErrCoordinatorEpoch
	}
	status, err := l.query(ctx, txn.Query{Op: txn.OpAbort, Producer: txn.ProducerOf(open)})
	if err != nil {
		return err
	}
	unknownOutcome := txn.Resolve(open, status, afterFence) == txn.ResolveAbort && txn.MayLoseData(open, status)
	appended, err := l.writeOwnMarker(ctx, open.Partition, open.Marker(false, m.Timestamp), unknownOutcome)
	if err == nil && !appended && unknownOutcome {
		return kerr.InvalidTxnState // another marker came first, and may have been a COMMIT
	}
	return err
}

// abortWithoutRecords handles a producer that has no open transaction in the partition, but may have one at its coordinator.
func (l *txnLogs) abortWithoutRecords(ctx context.Context, id record.PartitionID, m record.EndMarker) error {
	producer := txn.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
	status, err := l.query(ctx, txn.Query{Op: txn.OpLookup, Producer: producer})
	if err == nil && status.Known && status.State == txn.Ongoing && status.Producer == producer {
		status, err = l.query(ctx, txn.Query{Op: txn.OpAbort, Producer: producer})
	}
	switch {
	case err != nil:
		return err
	case !status.Known:
		// As in Kafka, the marker is written although it ends nothing. It must not fence a coordinator that assigns this id later.
		m.CoordinatorEpoch = min(m.CoordinatorEpoch, 0)
		_, err = l.writeOwnMarker(ctx, id, partition.TxnMarker{EndMarker: m}, false)
		return err
	case status.Aborted == producer:
		return nil
	case status.State == txn.Ongoing || producer.Epoch > status.Producer.Epoch || producer.Epoch < status.Producer.Epoch-1:
		return record.ErrProducerEpoch
	case status.Committed != producer && (status.State == txn.PrepareAbort || status.State == txn.CompleteAbort):
		return nil
	}
	return kerr.InvalidTxnState
}

package api

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/txn"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// A coordinator rejects a producer's next transaction until the markers of the previous one are committed. It lets the request wait only
// briefly, because that occupies one of the few connections between two nodes (fsm/txn/park.go). Markers that need a slow follower take
// longer, and franz-go repeats a rejected Produce request only after its next refresh of the metadata: each of its transactions would
// take 5 s.
//
// So the partition leader repeats its own request, and occupies no connection in between. To the coordinator, that is the same as a retry
// of the producer: the request carries the producer's epoch, so it cannot act on a later transaction.
//
// Markers for an offline partition can take any time, and the waiting request holds its frame and blocks its connection. Therefore a
// connection waits only once for each transaction, and all waiting requests together are limited by txnMemory.

const (
	// previousTxnTimeout is how long a leader repeats its request, or half of the Produce request's timeout if that is less.
	previousTxnTimeout = 3 * time.Second
	// previousTxnInterval is the default retry.backoff.ms, so that a coordinator gets no more requests than a Java producer would cause.
	previousTxnInterval = 100 * time.Millisecond
)

// addAfterPreviousTxn adds partitions to a producer's transaction as addToTransaction does, but waits for its previous one to complete.
func (p *produceOp) addAfterPreviousTxn(
	ctx context.Context, r *transport.Request, producer txn.Producer, ids []record.PartitionID,
) []error {
	const verifyOnly = false
	deadline := time.Now().Add(min(previousTxnTimeout, p.replicaReq.Timeout/2))
	errs := p.h.addToTransaction(ctx, *p.req.TransactionID, producer.ID, producer.Epoch, verifyOnly, ids)
	if !errors.Is(errs[0], kerr.ConcurrentTransactions) {
		return errs
	}

	conn := connStateOf(p.conn)
	waitedBefore := conn.delayedProducer != nil && *conn.delayedProducer == producer
	weight := p.waitingMemory(r)
	if waitedBefore || !p.h.txnMemory.TryAcquire(weight) {
		return errs
	}
	defer p.h.txnMemory.Release(weight)
	conn.delayedProducer = &producer

	waiting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(p.h.open, cancel)()
	for errors.Is(errs[0], kerr.ConcurrentTransactions) && sleep(waiting, previousTxnInterval) {
		// The deadline does not cut an attempt short: one that succeeds waits for a commit, which is as slow as the markers were.
		errs = p.h.addToTransaction(ctx, *p.req.TransactionID, producer.ID, producer.Epoch, verifyOnly, ids)
	}
	return errs
}

// waitingMemory estimates what the request holds while it waits. Records stay in the frame, but everything else is decoded too.
func (p *produceOp) waitingMemory(r *transport.Request) int64 {
	decoded := len(r.Frame)
	for _, topic := range p.req.Topics {
		for _, batch := range topic.Partitions {
			decoded -= len(batch.Records)
		}
	}
	return int64(len(r.Frame)) + int64(max(0, decoded))*waitingWeight + waitingOverhead
}

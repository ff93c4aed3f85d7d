package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"cordwood/cluster/loop"
	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
)

const (
	overdueScanInterval   = 5 * time.Second
	txnResolveRetry       = 250 * time.Millisecond
	txnResolveTimeout     = 10 * time.Second // of one attempt
	txnResolveConcurrency = 32
)

// Values of txn.Resolve's argument fenced.
const (
	beforeFence = false
	afterFence  = true
)

// resolveLoop ends the orphaned and overdue transactions of the partitions that this node leads, so that none blocks consumers
// indefinitely.
func (l *txnLogs) resolveLoop(ctx context.Context) {
	warnings := loop.NewLogLimiter(time.Minute)
	for {
		next := overdueScanInterval
		if failed, err := l.resolveDue(ctx); err != nil && ctx.Err() == nil {
			next = txnResolveRetry
			if suppressed, ok := warnings.Pass("", time.Now()); ok {
				l.log.Warn("failed to resolve open transactions, which block read_committed consumers: retrying",
					"transactions", failed, "err", err, "suppressed", suppressed)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-l.OrphansFound():
		case <-time.After(next):
		}
	}
}

// resolveDue makes one attempt for each transaction that is due. It returns the number of failures and the first error.
func (l *txnLogs) resolveDue(ctx context.Context) (int64, error) {
	var (
		attempts errgroup.Group
		failed   atomic.Int64
	)
	attempts.SetLimit(txnResolveConcurrency)
	now := l.expiryTime()
	for _, open := range l.OpenTxns() {
		if !open.Due(now, l.maxTimeout.Milliseconds()) {
			continue
		}
		attempts.Go(func() error {
			if err := l.resolve(ctx, open); err != nil {
				failed.Add(1)
				return fmt.Errorf("producer %d in %s/%d: %w", open.ProducerID, topicName(l.image(), open.Partition), open.Partition.Partition, err)
			}
			return nil
		})
	}
	err := attempts.Wait()
	if err == nil {
		l.granted.endScan()
	}
	return failed.Load(), err
}

// expiryTime returns the Unix milliseconds against which the age of a transaction is measured. While the clock is unchecked it is 0, so
// only orphans are due.
func (l *txnLogs) expiryTime() int64 {
	if now, ok := l.checked(); ok {
		return now.UnixMilli()
	}
	return 0
}

// resolve carries out txn.Resolve. Without a response from the coordinator, the transaction stays open.
func (l *txnLogs) resolve(ctx context.Context, open partition.OpenTxn) error {
	ctx, cancel := context.WithTimeout(ctx, txnResolveTimeout)
	defer cancel()
	status, err := l.query(ctx, txn.Query{Op: txn.OpLookup, Producer: txn.ProducerOf(open)})
	if err != nil {
		return err
	}
	if txn.Running(open, status) {
		l.granted.observe(time.Duration(status.TimeoutMillis) * time.Millisecond)
	}
	resolution := txn.Resolve(open, status, beforeFence)
	if resolution == txn.ResolveFence {
		if !l.stillOpen(open) { // its marker arrived after the scan, and the producer may be in its next transaction
			return nil
		}
		if status, err = l.query(ctx, txn.Query{Op: txn.OpFence, Producer: txn.ProducerOf(open)}); err != nil {
			return err
		}
		resolution = txn.Resolve(open, status, afterFence)
	}
	if resolution == txn.ResolveWait {
		return nil
	}
	commit := resolution == txn.ResolveCommit
	mayLoseData := !commit && txn.MayLoseData(open, status)
	appended, err := l.writeOwnMarker(ctx, open.Partition, open.Marker(commit, l.wall().UnixMilli()), mayLoseData)
	if appended && !mayLoseData {
		l.log.Info("ended an open transaction with the outcome that its coordinator recorded", "topic", topicName(l.image(), open.Partition),
			"partition", open.Partition.Partition, "producerId", open.ProducerID, "firstOffset", open.FirstOffset, "commit", commit)
	}
	return err
}

// stillOpen reports whether this node still leads the partition of a transaction that has no marker.
func (l *txnLogs) stillOpen(open partition.OpenTxn) bool {
	all, err := l.OpenTxnsOf(open.Partition)
	return err == nil && slices.ContainsFunc(all, func(t partition.OpenTxn) bool {
		return t.ProducerID == open.ProducerID && t.FirstOffset == open.FirstOffset
	})
}

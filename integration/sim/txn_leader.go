package sim

import (
	"cmp"
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
)

// txnPartition is a partition that transactions write to. With Profile.Groups it belongs to __consumer_offsets, and a record is an offset
// commit for a group of its own.
type txnPartition struct {
	*World
	topic   string
	records map[int]*txnRecord  // by record id
	losses  []partition.OpenTxn // aborted by a leader with a data-loss event

	produceTo *node // set by a script; nil: any leader
}

// handleProduce takes the steps of the Produce and TxnOffsetCommit handlers: guard, verification, append.
func (c *txnCluster) handleProduce(r *txnRecord, respond func(error)) {
	d, t := r.partition, r.txn
	n := cmp.Or(d.produceTo, d.anyLeader())
	if n == nil {
		return
	}
	guard, err := n.replicas.GuardTxn(d.id, t.identity.ID, t.identity.Epoch, r.sequence)
	process := n.replicas
	verified := func(_ kmsg.Response, err error) {
		switch {
		case err != nil:
			respond(err)
		case n.replicas != process || n.leader() == nil || n.replica().Paused() || r.undetectableDuplicate(n):
		case d.Profile.Groups:
			d.appendOffset(n, r, guard, respond)
		default:
			d.appendRecord(n, r, guard, respond)
		}
	}
	if err != nil || guard.Open {
		verified(nil, err)
		return
	}
	req := &kmsg.AddPartitionsToTxnRequest{Version: 5, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: t.id, ProducerID: t.identity.ID, ProducerEpoch: t.identity.Epoch, VerifyOnly: t.version == 1,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{txn.LeaderTopic(d.topic, 0, n.replica().Record().LossEpoch)},
	}}}
	what := sprintf("verify %v", r)
	c.send(what, func() { c.sendToCoordinator(what, req, verified) })
}

// undetectableDuplicate reports an anomaly of transaction version 1 that schedules leave out. Only its sequence keeps a delayed batch out
// of the next transaction in the same epoch. An offset commit has none, and a log that lost or deleted the batch may not know it.
func (r *txnRecord) undetectableDuplicate(n *node) bool {
	d := r.partition
	return r.txn.version == 1 && r.txn.ending && (d.Profile.Groups || r.exposedToLoss() || n.replica().Log().StartOffset() > r.offset)
}

func (d *txnPartition) appendRecord(n *node, r *txnRecord, guard partition.TxnGuard, respond func(error)) {
	s := &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: r.acks, recordIDs: []int{r.recordID}, guard: &guard,
		fromZero: r.txn.version == 2}
	s.onResult = func(res partition.ProduceResult) {
		if res.Err == nil && !r.acked {
			r.acked, r.offset, r.leaderEpoch = true, res.BaseOffset, s.epoch
		}
		respond(res.Err)
	}
	d.sendProduce(n, s, d.transactionalBatch(r.txn.identity, r.sequence, s.recordIDs))
	d.check()
}

func (d *txnPartition) appendOffset(n *node, r *txnRecord, guard partition.TxnGuard, respond func(error)) {
	if n.groups.shard == nil {
		return
	}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: 4, TransactionalID: r.txn.id, Group: strconv.Itoa(r.recordID),
		ProducerID: r.txn.identity.ID, ProducerEpoch: r.txn.identity.Epoch,
		Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}},
	}
	n.groups.shard.PostTxnOffsets(req, func(_ context.Context, epoch int32, batch []byte, committed func(error)) error {
		return n.replicas.AppendTransactional(expired, d.id, epoch, batch, guard, committed)
	}, func(resp kmsg.Response, err error) {
		if err == nil {
			err = kerr.ErrorForCode(errorCode(resp))
		}
		if err == nil && !r.acked {
			r.acked, r.leaderEpoch = true, guard.LeaderEpoch
		}
		respond(err)
	})
}

// writeMarker writes a marker if n leads in the given epoch. done may never be called.
func (d *txnPartition) writeMarker(n *node, epoch int32, m partition.TxnMarker, done func(error)) {
	write := func(_ context.Context, shardEpoch int32, committed func(error)) (bool, error) {
		if err := partition.CheckEpoch(shardEpoch, epoch); err != nil {
			return false, err
		}
		appended, err := n.replicas.AppendTxnMarker(expired, d.id, epoch, m, committed)
		switch {
		case appended:
			d.note("node %d appends a marker {%d %d} commit %v at %d", n.id, m.ProducerID, m.ProducerEpoch, m.Commit, n.logEnd()-1)
			if m.Resolves != nil {
				d.count(map[bool]string{true: "orphan committed", false: "orphan aborted"}[m.Commit])
			}
		case err == nil:
			d.count("redundant marker")
		}
		return appended, err
	}
	switch {
	case !n.up():
	case !d.Profile.Groups:
		if _, err := write(expired, epoch, done); err != nil {
			done(err)
		}
		n.sendSessionUpdates()
		d.check()
	case n.groups.shard != nil:
		n.groups.shard.PostMarker(m.EndMarker, write, done)
	}
}

// resolveDue starts a pass of a leader's resolver for orphaned and overdue transactions.
func (c *txnCluster) resolveDue(d *txnPartition) {
	if n := d.anyLeader(); n != nil {
		for _, open := range n.replicas.OpenTxns() {
			if open.Due(d.now.UnixMilli(), c.options.MaxTimeout.Milliseconds()) {
				c.resolve(d, n, open, txn.OpLookup)
			}
		}
	}
}

func (c *txnCluster) resolve(d *txnPartition, n *node, open partition.OpenTxn, op txn.QueryOp) {
	c.query(op, txn.ProducerOf(open), func(status txn.Status) {
		switch resolution := txn.Resolve(open, status, op == txn.OpFence); resolution {
		case txn.ResolveWait:
		case txn.ResolveFence:
			c.resolve(d, n, open, txn.OpFence)
		case txn.ResolveAbort, txn.ResolveCommit:
			if resolution == txn.ResolveAbort && txn.MayLoseData(open, status) {
				d.losses = append(d.losses, open)
			}
			d.writeMarker(n, open.LeaderEpoch, open.Marker(resolution == txn.ResolveCommit, d.now.UnixMilli()), func(error) {})
		}
	})
}

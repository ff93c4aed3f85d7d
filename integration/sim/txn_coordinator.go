package sim

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/coordinator"
	"cordwood/cluster/replica"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// txnShard is the shipped transaction coordinator in one process, for one leadership of __transaction_state.
type txnShard struct {
	*coordinator.TransactionShard
	log   txnLog
	ended bool
}

// txnLog is groupLog without other steps during a load.
type txnLog struct{ *groupLog }

func (l txnLog) Replay(_ context.Context, id record.PartitionID, epoch int32, f func(*record.Header, []byte) error) error {
	err := l.n.replicas.Replay(expired, id, epoch, f)
	if err == nil {
		l.n.w.count("transactions loaded")
	}
	return err
}

func (c *txnCluster) onLeadership(n *node, l replica.Leadership) {
	for _, s := range c.servingShards() {
		switch {
		case s.log.n != n:
		case l.Change == replica.Continued:
			s.Continue(l.Epoch)
		default:
			s.End()
			s.ended = true
		}
	}
	if l.Change != replica.Gained {
		return
	}
	c.refreshImage()
	s := &txnShard{log: txnLog{&groupLog{n, n.brokerEpoch}}}
	opt := &coordinator.TransactionOptions{Options: c.state.newGroupCoordinator(n).opt, Txn: c.options}
	opt.Log, opt.Image = s.log, func() *metadata.Image { return c.image }
	s.TransactionShard = coordinator.NewTransactionShard(opt, l.Partition, l.Epoch,
		func() (int64, bool) { c.nextProducerID++; return c.nextProducerID, true },
		func(job *coordinator.MarkerJob) {
			t := &markerTask{job, s, slices.Clone(job.Partitions)}
			c.markers = append(c.markers, t)
			c.attempt(t)
		})
	c.shards = append(c.shards, s)
}

// storeIdleProducer writes the state of a transactional id before the first load, so that a schedule can reach epoch exhaustion.
func (c *txnCluster) storeIdleProducer(id string, epoch int16) {
	w, n := c.state, c.state.anyLeader()
	if n == nil {
		return // it was killed at its start
	}
	s := txn.NewShard(c.options, func() (int64, bool) { return firstPID, true })
	s.Handle(txn.Moment{Now: w.now, Wall: epochMilli, Image: c.image}, 1,
		&kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 1})
	r := s.Take().Records[0]
	var value kmsg.TxnMetadataValue
	if err := value.ReadFrom(r.Value); err != nil {
		w.fail("decode a producer: %v", err)
	}
	value.ProducerEpoch = epoch
	batch := record.NewBatch(0, record.NewRecord{Timestamp: epochMilli, Key: r.Key, Value: value.AppendTo(nil)})
	if err := n.replicas.Append(expired, w.id, w.partitionState().LeaderEpoch, batch, func(error) {}); err != nil {
		w.fail("store a producer: %v", err)
	}
}

// servingShards lists the shards that accept requests. All but one are deposed and do not know it.
func (c *txnCluster) servingShards() []*txnShard {
	return slices.DeleteFunc(slices.Clone(c.shards), func(s *txnShard) bool { return s.ended || !s.log.alive() })
}

func (c *txnCluster) stepShards() {
	c.shards = slices.DeleteFunc(c.shards, func(s *txnShard) bool {
		if !s.log.alive() {
			return true
		}
		_, alive := s.Step(context.Background())
		s.log.n.sendSessionUpdates()
		return !alive
	})
	c.state.check()
}

// sendToCoordinator hands a request that has arrived to any coordinator, and sends the response.
func (c *txnCluster) sendToCoordinator(what string, req kmsg.Request, respond func(kmsg.Response, error)) {
	if shards := c.servingShards(); len(shards) > 0 {
		pick(c.rng, shards...).Post(req, func() bool { return false }, func(resp kmsg.Response) {
			code := errorCode(resp)
			if code != 0 {
				c.state.count(kerr.TypedErrorForCode(code).Message)
			}
			c.send(sprintf("response to %s: %d", what, code), func() { respond(resp, kerr.ErrorForCode(code)) })
		})
	}
}

func errorCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode
	case *kmsg.EndTxnResponse:
		return r.ErrorCode
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode
	case *kmsg.TxnOffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.AddPartitionsToTxnResponse:
		switch {
		case r.ErrorCode != 0:
			return r.ErrorCode
		case r.Version >= 4:
			return r.Transactions[0].Topics[0].Partitions[0].ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	}
	panic(sprintf("unexpected %T", resp))
}

// query sends a query by producer id. respond is called only on success.
func (c *txnCluster) query(op txn.QueryOp, p txn.Producer, respond func(txn.Status)) {
	what := sprintf("%s %v", op, p)
	c.send(what, func() {
		if shards := c.servingShards(); len(shards) > 0 {
			pick(c.rng, shards...).Query(txn.Query{Op: op, Producer: p}, func(s txn.Status, err error) {
				if err == nil {
					c.send(sprintf("response to %s: %v %v", what, s.Producer, s.State), func() { respond(s) })
				}
			})
		}
	})
}

// markerTask stands in for the coordinator's marker sender, which has goroutines.
type markerTask struct {
	job       *coordinator.MarkerJob
	shard     *txnShard
	remaining []txn.Partition
}

// sendMarkers retries every marker that is not acknowledged.
func (c *txnCluster) sendMarkers() {
	c.markers = slices.DeleteFunc(c.markers, func(t *markerTask) bool {
		return len(t.remaining) == 0 || !t.shard.log.alive() || t.job.Canceled()
	})
	for _, t := range c.markers {
		c.attempt(t)
	}
}

func (c *txnCluster) attempt(t *markerTask) {
	m := partition.TxnMarker{EndMarker: t.job.Marker, EpochBumped: t.job.Version >= 2, Sequence: t.job.Sequence}
	for _, p := range t.remaining {
		d := c.data[slices.IndexFunc(c.data, func(d *txnPartition) bool { return d.id == p.ID })]
		leader, epoch := c.image.Partition(p.ID).Leader, c.image.Partition(p.ID).LeaderEpoch
		if leader == metadata.NoNode {
			continue
		}
		what := sprintf("marker %s {%d %d} commit %v, sequence %d, coordinator epoch %d, leader epoch %d",
			d.topic, m.ProducerID, m.ProducerEpoch, m.Commit, m.Sequence, m.CoordinatorEpoch, epoch)
		c.send(what, func() {
			d.writeMarker(d.node(leader), epoch, m, func(err error) {
				if err == nil || errors.Is(err, record.ErrProducerEpoch) {
					c.send(sprintf("response to %s: %v", what, err), func() { t.finish(p) })
				}
			})
		})
	}
}

func (t *markerTask) finish(p txn.Partition) {
	if i := slices.Index(t.remaining, p); i >= 0 {
		if t.remaining = slices.Delete(t.remaining, i, i+1); len(t.remaining) == 0 {
			t.job.Done()
		}
	}
}

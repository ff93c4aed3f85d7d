package sim

import (
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// txnProducer is a transactional client with one request outstanding.
type txnProducer struct {
	c        *txnCluster
	id       string
	versions []int // the transaction versions that it alternates between
	rival    bool  // it shares its id with another producer, and rarely initializes

	identity    txn.Producer
	ready       bool // identity needs no InitProducerId
	epochShared bool // a version 1 transaction has used identity
	sequences   map[*txnPartition]int32
	current     *transaction
	pending     *txnRequest
}

// txnRequest is retried until it has a final result or the producer gives up.
type txnRequest struct {
	send     func()
	rejected bool // the latest attempt got a retriable error
}

var noIdentity = txn.Producer{ID: -1, Epoch: -1}

func (c *txnCluster) newProducer(id string, versions ...int) *txnProducer {
	p := &txnProducer{c: c, id: id, versions: versions, identity: noIdentity}
	c.producers = append(c.producers, p)
	return p
}

// step takes a random next step.
func (p *txnProducer) step() {
	rng, t := p.c.rng, p.current
	switch {
	case p.pending != nil && rng.IntN(100) == 0:
		p.giveUp()
	case p.pending != nil:
		if p.pending.rejected || rng.IntN(6) == 0 {
			p.pending.send()
		}
	case !p.ready:
		if !p.rival || rng.IntN(150) == 0 {
			p.init()
		}
	case t == nil:
		p.write(pick(rng, p.c.data...))
	case len(t.records) == 1 && rng.IntN(4) > 0, rng.IntN(4) == 0:
		p.write(pick(rng, p.c.data...))
	default:
		p.end(rng.IntN(3) > 0)
	}
}

// giveUp recovers from a failed request. Either way the epoch is bumped, because a batch may still be in flight.
func (p *txnProducer) giveUp() {
	if t := p.current; t != nil && t.version == 2 && !t.ending {
		p.end(false)
		return
	}
	p.pending, p.current, p.ready = nil, nil, false
}

// request sends a request that handle receives. done gets the first final result.
func (p *txnProducer) request(what string, handle func(respond func(kmsg.Response, error)), done func(kmsg.Response, error)) {
	r := &txnRequest{}
	respond := func(resp kmsg.Response, err error) {
		if r.rejected = retriable(err); p.pending == r && !r.rejected {
			p.pending = nil
			done(resp, err)
		}
	}
	r.send = func() {
		r.rejected = false
		p.c.send(what, func() { handle(respond) })
	}
	p.pending = r
	r.send()
}

func retriable(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable || errors.Is(err, kerr.ConcurrentTransactions)
	}
	return err != nil && !errors.Is(err, record.ErrProducerEpoch) && !errors.Is(err, record.ErrOutOfOrder)
}

func (p *txnProducer) call(what string, req kmsg.Request, done func(kmsg.Response, error)) {
	p.request(what, func(respond func(kmsg.Response, error)) { p.c.sendToCoordinator(what, req, respond) }, done)
}

func (p *txnProducer) adopt(id int64, epoch int16) {
	if p.identity != noIdentity && p.identity.ID != id {
		p.c.state.count("producer id changed")
	}
	p.epochShared = false
	p.identity, p.ready, p.sequences = txn.Producer{ID: id, Epoch: epoch}, true, map[*txnPartition]int32{}
}

func (p *txnProducer) init() {
	p.call(sprintf("InitProducerId %s %v", p.id, p.identity), &kmsg.InitProducerIDRequest{
		Version: 5, TransactionalID: &p.id, TransactionTimeoutMillis: int32(txnTimeout.Milliseconds()),
		ProducerID: p.identity.ID, ProducerEpoch: p.identity.Epoch,
	}, func(resp kmsg.Response, err error) {
		if r := resp.(*kmsg.InitProducerIDResponse); err == nil {
			p.adopt(r.ProducerID, r.ProducerEpoch)
		} else {
			p.identity = noIdentity // the application restarts
		}
	})
}

// write adds a record to the current transaction, which it begins if necessary.
func (p *txnProducer) write(d *txnPartition) *txnRecord {
	c := p.c
	if p.current == nil {
		p.current = &transaction{number: len(c.transactions), id: p.id, identity: p.identity, version: pick(c.rng, p.versions...)}
		c.transactions = append(c.transactions, p.current)
	}
	t := p.current
	added := slices.ContainsFunc(t.records, func(r *txnRecord) bool { return r.partition == d })
	d.clients.lastRecordID++
	r := &txnRecord{txn: t, partition: d, recordID: d.clients.lastRecordID, sequence: p.sequences[d], acks: pick(c.rng, 1, partition.AcksAll)}
	p.sequences[d]++
	t.records, d.records[r.recordID] = append(t.records, r), r
	var add kmsg.Request = &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: p.id, ProducerID: p.identity.ID, ProducerEpoch: p.identity.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: d.topic, Partitions: []int32{0}}},
	}
	if d.Profile.Groups {
		r.sequence = record.NoSequence
		add = &kmsg.AddOffsetsToTxnRequest{
			Version: 3, TransactionalID: p.id, ProducerID: p.identity.ID, ProducerEpoch: p.identity.Epoch, Group: strconv.Itoa(r.recordID),
		}
	}
	// After a version 1 transaction only an explicit add waits for its markers. Without it, the batch could join that transaction.
	if p.epochShared = p.epochShared || t.version == 1; added || !p.epochShared {
		p.produce(r)
	} else {
		p.call(sprintf("AddPartitionsToTxn %v", r), add, p.onSuccess(func() { p.produce(r) }))
	}
	return r
}

func (p *txnProducer) onSuccess(next func()) func(kmsg.Response, error) {
	return func(_ kmsg.Response, err error) {
		if err != nil {
			p.giveUp()
		} else {
			next()
		}
	}
}

func (p *txnProducer) produce(r *txnRecord) {
	c, what := p.c, sprintf("Produce %v", r)
	p.request(what, func(respond func(kmsg.Response, error)) {
		c.handleProduce(r, func(err error) { c.send(sprintf("response to %s: %v", what, err), func() { respond(nil, err) }) })
	}, p.onSuccess(func() { r.knownLoss = c.image.Partition(r.partition.id).LossEpoch }))
}

func (p *txnProducer) end(commit bool) {
	c, t := p.c, p.current
	t.ending = true
	t.mayCommit = commit && !slices.ContainsFunc(t.records, func(r *txnRecord) bool {
		return c.image.Partition(r.partition.id).LossEpoch > r.knownLoss
	})
	what := sprintf("EndTxn %v commit %v", t, commit)
	req := &kmsg.EndTxnRequest{
		Version: int16(3 + t.version), TransactionalID: p.id, ProducerID: t.identity.ID, ProducerEpoch: t.identity.Epoch, Commit: commit,
	}
	p.request(what, func(respond func(kmsg.Response, error)) {
		// Under version 1 no broker can keep a delayed EndTxn from ending the next transaction in the same epoch.
		if t.version == 2 || p.current == t || p.identity != t.identity && p.ready {
			c.sendToCoordinator(what, req, respond)
		}
	}, func(resp kmsg.Response, err error) {
		c.checkEnd(t, commit, err)
		p.current, p.ready = nil, err == nil
		if r := resp.(*kmsg.EndTxnResponse); err == nil && t.version == 2 {
			p.adopt(r.ProducerID, r.ProducerEpoch)
		}
	})
}

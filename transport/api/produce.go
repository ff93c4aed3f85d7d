package api

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
	"cordwood/transport/internal/limit"
)

const (
	firstProduceWithHint = 10 // the lowest version whose response names the new leader (KIP-951)
	firstProduceByID     = 13 // the lowest version that names topics by id
)

// partitionEntry is one partition of a Produce request.
type partitionEntry struct {
	topic       int // index of the request's topic, the first of that name
	partition   int32
	id          record.PartitionID
	err         error
	appendIndex int // index among the partitions that reach the log; -1 for none

	followsRejected bool // an earlier batch of its producer has yet to be retried
}

// outcome returns the error of the entry's checks or of its append.
func (e *partitionEntry) outcome(results []partition.ProduceResult) error {
	if e.appendIndex < 0 {
		return e.err
	}
	return results[e.appendIndex].Err
}

// topicKey names a topic as the request's version does: by name or by id.
type topicKey struct {
	name string
	id   record.TopicID
}

// produceOp is the state of one Produce request.
type produceOp struct {
	h          *Handlers
	req        *kmsg.ProduceRequest
	img        *metadata.Image
	conn       *transport.ConnInfo
	entries    []partitionEntry
	first      map[topicKey]int
	now        time.Time // on the wall clock
	topics     topicSum
	replicaReq partition.ProduceRequest
	recompress map[record.PartitionID]recompression // batches whose topic stores them in another codec; nil: none

	rejectionExpiry *rejectionExpiry // nil unless a rejection of this request is remembered
	admitted        []admittedBatch
}

// handleProduce appends. All checks that need no log come first, batch by batch; a batch that fails one is not appended at
// all. The append is done when the handler returns, and only the acknowledgement is waited for. So the batches of a
// connection follow each other into the log while their acknowledgements overlap, as far as its limit.Window allows.
//
// v5 returns the log start offset.
// v7 allows zstd.
// v8 explains a rejected batch, with the invalid records (KIP-467).
// v10 returns the new leader and its endpoint with NOT_LEADER_OR_FOLLOWER (KIP-951).
// v11 allows TRANSACTION_ABORTABLE as an error (KIP-890).
// v12 adds partitions to the transaction implicitly (transaction version 2).
// v13 names topics by id.
func handleProduce(h *Handlers, ctx context.Context, r *transport.Request) transport.Response {
	p := &produceOp{h: h, req: r.Body.(*kmsg.ProduceRequest), img: h.Metadata.Image(), conn: r.Conn, now: h.wall()}
	p.locate(r)
	h.topicClients.observe(r, true, p.now, p.topics, len(p.entries), func(i int) record.TopicID { return p.entries[i].id.Topic })
	if err := p.checkRequest(r); err != nil {
		for i := range p.entries {
			p.entries[i].err, p.entries[i].appendIndex = err, -1
		}
		p.replicaReq.Partitions = nil // nothing of the request may reach a log
	} else {
		p.check(ctx, r)
	}
	p.count()
	p.findEarlierRejections()
	if len(p.replicaReq.Partitions) == 0 {
		p.withdrawRejectedClaims(r)
		if p.req.Acks == partition.AcksNone {
			return p.finishAcksZero(nil)
		}
		p.rememberRejections()
		return p.respond(nil)
	}
	limit.ReleaseSlot(ctx) // the append waits for the disk, and for a leadership transfer
	window, timeout := limit.WindowOf(ctx), p.replicaReq.Timeout
	p.replicaReq.Timeout -= min(window.Held(), timeout/2)
	pending := p.append(ctx)
	p.withdrawRejectedClaims(r)
	if p.req.Acks == partition.AcksNone {
		return p.finishAcksZero(pending.Wait(ctx))
	}
	p.rememberRejections()
	if pending.Ready() { // even acks=1 waits if the topic's min.acks is higher
		return p.respond(pending.Wait(ctx))
	}
	flight := window.Add(int64(len(r.Frame)), timeout)
	return transport.Response{FrameDone: true, Wait: func(ctx context.Context) transport.Response {
		results := pending.Wait(ctx)
		window.Done(flight, windowOutcome(results))
		return p.respondInOrder(ctx, results)
	}}
}

// respond returns the response to a request that awaits no acknowledgement. It releases the frame, because the response may queue
// behind one that does.
func (p *produceOp) respond(results []partition.ProduceResult) transport.Response {
	if p.rejectionExpiry == nil && !p.h.leadersChanging(p.leadersToHint(results)) {
		return transport.Response{FrameDone: true, Body: p.response(results)}
	}
	return transport.Response{FrameDone: true, Wait: func(ctx context.Context) transport.Response {
		return p.respondInOrder(ctx, results)
	}}
}

// respondInOrder returns the response once it can name the new leaders. It runs when all earlier responses were sent.
func (p *produceOp) respondInOrder(ctx context.Context, results []partition.ProduceResult) transport.Response {
	p.h.awaitLeaderChanges(ctx, p.leadersToHint(results)...)
	if p.rejectionExpiry != nil {
		p.rejectionExpiry.start(p.h.now())
	}
	return body(p.response(results))
}

// leadersToHint lists the leaders that the response has to name.
func (p *produceOp) leadersToHint(results []partition.ProduceResult) (leaders []awaitedLeader) {
	for i := range p.entries {
		if e := &p.entries[i]; p.needsHint(e.outcome(results)) {
			leaders = append(leaders, awaitedLeader{e.id, record.NoEpoch})
		}
	}
	return leaders
}

func (p *produceOp) needsHint(err error) bool {
	return errors.Is(err, partition.ErrNotLeader) && p.req.Version >= firstProduceWithHint
}

// windowOutcome returns the worst outcome among the batches of a request.
func windowOutcome(results []partition.ProduceResult) limit.Outcome {
	outcome := limit.Acknowledged
	for i := range results {
		switch err := results[i].Err; {
		case err == nil:
		case errors.Is(err, partition.ErrTimedOut):
			return limit.TimedOut
		default:
			outcome = limit.Rejected
		}
	}
	return outcome
}

// locate resolves the partitions. If one is named twice, each batch is appended and gets its own entry in the response. (Kafka
// acknowledges such a request but stores only the last batch.)
func (p *produceOp) locate(r *transport.Request) {
	total := 0
	for i := range p.req.Topics {
		total += len(p.req.Topics[i].Partitions)
	}
	p.entries = make([]partitionEntry, 0, total)
	p.replicaReq.Partitions = make([]partition.ProducePartition, 0, total)
	for i := range p.req.Topics {
		t := &p.req.Topics[i]
		topic, unknown := p.h.topicFor(r, toWrite, p.img, t.Topic, t.TopicID, p.req.Version >= firstProduceByID)
		if topic != nil {
			p.topics.add(topic.ID)
		}
		first := p.firstOf(i)
		for j := range t.Partitions {
			e := partitionEntry{topic: first, partition: t.Partitions[j].Partition, appendIndex: -1, err: unknown}
			if topic != nil {
				e.id = record.PartitionID{Topic: topic.ID, Partition: e.partition}
				switch {
				case e.partition < 0 || int(e.partition) >= len(topic.Partitions):
					e.err = partition.ErrUnknownPartition
				case metadata.InternalTopic(topic.Name) && !(r.Conn.Internal && topic.Name == metadata.AuditTopic):
					e.err = metadata.ErrInvalidTopic // only the cluster writes there
				}
			}
			batch := partition.ProducePartition{ID: e.id, Records: t.Partitions[j].Records}
			if tags := &t.Partitions[j].UnknownTags; e.err == nil && tags.Len() > 0 {
				batch.Import, e.err = p.h.importWriter(r, tags)
			}
			if e.err == nil && batch.Import == nil {
				batch.Condition, e.err = appendCondition(r, topic, &t.Partitions[j].UnknownTags)
			}
			if e.err == nil {
				e.appendIndex = len(p.replicaReq.Partitions)
				p.replicaReq.Partitions = append(p.replicaReq.Partitions, batch)
			}
			p.entries = append(p.entries, e)
		}
	}
}

// firstOf is the index of the first topic in the request that is the same as the i-th.
func (p *produceOp) firstOf(i int) int {
	if len(p.req.Topics) == 1 {
		return 0
	}
	if p.first == nil {
		p.first = make(map[topicKey]int, len(p.req.Topics))
	}
	k := topicKey{p.req.Topics[i].Topic, p.req.Topics[i].TopicID}
	if first, ok := p.first[k]; ok {
		return first
	}
	p.first[k] = i
	return i
}

// findTopic finds a topic by id or by name. The error depends on which.
func findTopic(img *metadata.Image, name string, id [16]byte, byID bool) (*metadata.Topic, error) {
	if byID {
		if t := img.TopicByID(id); t != nil {
			return t, nil
		}
		return nil, metadata.ErrUnknownTopicID
	}
	if t := img.Topic(name); t != nil {
		return t, nil
	}
	return nil, metadata.ErrUnknownTopic
}

// checkRequest checks what applies to the whole request. A transactional batch without a transactional id is an authorization
// error, as in Kafka.
func (p *produceOp) checkRequest(r *transport.Request) error {
	if p.req.Acks < partition.AcksAll {
		return partition.ErrInvalidAcks
	}
	id := p.req.TransactionID
	if p.claimsTransaction() && (id == nil || !p.h.authorize(r, toWrite, onTxn, *id)) {
		return errTxnAuthorization
	}
	return nil
}

func (p *produceOp) claimsTransaction() bool {
	for i := range p.req.Topics {
		for j := range p.req.Topics[i].Partitions {
			rp := &p.req.Topics[i].Partitions[j]
			if !record.ClaimsTransaction(rp.Records) {
				continue
			}
			if _, imported := dialect.Field(&rp.UnknownTags, dialect.TagImportWriter); !imported {
				return true
			}
		}
	}
	return false
}

// check validates every batch and keeps those that passed.
func (p *produceOp) check(ctx context.Context, r *transport.Request) {
	p.replicaReq.Acks = p.req.Acks
	p.replicaReq.Timeout = time.Duration(p.req.TimeoutMillis) * time.Millisecond
	rules := record.ProduceRules{
		Now: p.now.UnixMilli(), RequestVersion: p.req.Version, Transactional: p.req.TransactionID != nil,
	}
	for i := range p.entries {
		if e := &p.entries[i]; e.err == nil {
			e.err = p.checkOne(ctx, &p.replicaReq.Partitions[e.appendIndex], rules)
		}
	}
	p.admitBatches(ctx, r)
	if rules.Transactional {
		limit.ReleaseSlot(ctx)
		p.verifyTransaction(ctx, r)
	}
	kept := p.replicaReq.Partitions[:0]
	for i := range p.entries {
		if e := &p.entries[i]; e.err != nil {
			e.appendIndex = -1
		} else {
			kept = append(kept, p.replicaReq.Partitions[e.appendIndex])
			e.appendIndex = len(kept) - 1
		}
	}
	p.replicaReq.Partitions = kept
}

func (p *produceOp) checkOne(ctx context.Context, batch *partition.ProducePartition, rules record.ProduceRules) error {
	if batch.Import != nil {
		return p.checkImport(ctx, batch)
	}
	t := p.img.TopicByID(batch.ID.Topic)
	config := p.h.config(p.img, t)
	rules.MaxBytes, rules.SegmentBytes, rules.MaxRecord = config.MaxMessageBytes, config.SegmentBytes, config.MaxRecordBytes
	compression, recompress := config.Compression.For(record.CodecOf(batch.Records))
	if recompress {
		rules.SegmentBytes = math.MaxInt64 // the log checks the recompressed size
	}
	rules.LogAppendTime, rules.Compacted = config.LogAppendTime, config.Compact
	rules.BeforeMaxMS, rules.AfterMaxMS = config.TimestampBeforeMaxMS, config.TimestampAfterMaxMS
	rules.Expected = expectedOffsetRule(&config)
	h, err := p.h.validate(ctx, p.conn, batch.Records, rules)
	if err != nil {
		return err
	}
	batch.Header, batch.Records = h, batch.Records[:h.Size()]
	if err := p.setCondition(batch, rules.Expected); err != nil {
		return err
	}
	batch.FromZero = t.Import.RequiresSequenceZero(rules.Now)
	if recompress {
		p.markForRecompression(batch.ID, recompression{compression, config.MaxMessageBytes})
	}
	return nil
}

// validate checks a batch. Large and compressed ones wait for a CPU slot.
func (h *Handlers) validate(
	ctx context.Context, from *transport.ConnInfo, records []byte, rules record.ProduceRules,
) (head record.Header, err error) {
	if record.CodecOf(records) == record.CodecNone {
		from.WithCPUSlot(len(records), func() { head, err = record.ValidateProduce(records, rules) })
		return head, err
	}
	err = h.withCodecSlot(ctx, func(pause func() error) (err error) {
		rules.Pause = pause
		head, err = record.ValidateProduce(records, rules)
		return err
	})
	return head, err
}

// append appends the valid batches in request order. Each recompressed batch is appended before the next is compressed, so a request holds
// one buffer at a time and cannot deadlock on recompressMemory.
func (p *produceOp) append(ctx context.Context) partition.PendingProduce {
	if p.recompress == nil {
		return p.h.Replicas.Produce(ctx, &p.replicaReq)
	}
	var all pendingAppends
	subRequest := func(l []partition.ProducePartition) *partition.ProduceRequest {
		return &partition.ProduceRequest{Acks: p.replicaReq.Acks, Timeout: p.replicaReq.Timeout, Partitions: l}
	}
	rest := p.replicaReq.Partitions
	for i := 0; i < len(rest); {
		target, recompress := p.recompress[rest[i].ID]
		if !recompress {
			i++
			continue
		}
		if i > 0 {
			all = append(all, p.h.Replicas.Produce(ctx, subRequest(rest[:i])))
		}
		all = append(all, p.h.appendRecompressed(ctx, subRequest(rest[i:i+1]), target))
		rest, i = rest[i+1:], 0
	}
	if len(rest) > 0 {
		all = append(all, p.h.Replicas.Produce(ctx, subRequest(rest)))
	}
	return all
}

// finishAcksZero completes a request with acks=0. There is no response, so an error closes the connection.
func (p *produceOp) finishAcksZero(results []partition.ProduceResult) transport.Response {
	for i := range p.entries {
		if p.entries[i].outcome(results) != nil {
			p.countUnsent(p.response(results))
			return transport.Response{Close: true, Reason: "acks-0"}
		}
	}
	return transport.Response{None: true}
}

// response builds the response, with one entry for each batch.
func (p *produceOp) response(results []partition.ProduceResult) *kmsg.ProduceResponse {
	resp := p.req.ResponseKind().(*kmsg.ProduceResponse)
	hints := hintedLeaders{img: p.h.Metadata.Image(), listener: p.conn.Listener}
	resp.Topics = make([]kmsg.ProduceResponseTopic, 0, len(p.req.Topics))
	entry := make([]int, len(p.req.Topics)) // index in the response plus one
	for i := range p.entries {
		e := &p.entries[i]
		if entry[e.topic] == 0 {
			t := kmsg.NewProduceResponseTopic()
			t.Topic, t.TopicID = p.req.Topics[e.topic].Topic, p.req.Topics[e.topic].TopicID
			t.Partitions = make([]kmsg.ProduceResponseTopicPartition, 0, len(p.req.Topics[e.topic].Partitions))
			resp.Topics = append(resp.Topics, t)
			entry[e.topic] = len(resp.Topics)
		}
		rp := kmsg.NewProduceResponseTopicPartition()
		rp.Partition = e.partition
		p.fill(&rp, e, results, &hints)
		t := &resp.Topics[entry[e.topic]-1]
		t.Partitions = append(t.Partitions, rp)
	}
	hints.each(func(node int32, to metadata.Endpoint, rack *string) {
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = node, to.Host, to.Port, rack
		resp.Brokers = append(resp.Brokers, b)
	})
	return resp
}

func (p *produceOp) fill(
	rp *kmsg.ProduceResponseTopicPartition, e *partitionEntry, results []partition.ProduceResult, hints *hintedLeaders,
) {
	rp.BaseOffset, rp.LogAppendTime, rp.LogStartOffset = -1, -1, -1
	err := e.err
	if e.appendIndex >= 0 {
		a := &results[e.appendIndex]
		err = p.applyHold(e.id, a.Err)
		if err == nil {
			rp.BaseOffset, rp.LogAppendTime, rp.LogStartOffset = a.BaseOffset, a.AppendTime, a.LogStart
			return
		}
		if rp.LogStartOffset = a.LogStart; errors.Is(err, partition.ErrImportOffset) {
			rp.BaseOffset = a.BaseOffset
		}
	}
	if p.needsHint(err) {
		hint := p.h.hintLeader(e.id, hints)
		rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = hint.id, hint.epoch
	}
	rp.ErrorCode = code(err)
	refusedByLimit := errors.Is(err, record.ErrProducerLimit) || errors.Is(err, errTopicStopped)
	if isImportError(err) || isRegistryError(err) || refusedByLimit || errors.Is(err, partition.ErrAppendCondition) {
		rp.ErrorMessage = message(err)
	}
	var batch *record.BatchError
	if !errors.As(err, &batch) {
		return
	}
	if batch.LogStart {
		rp.LogStartOffset = p.logStart(e.id)
	}
	if !batch.Silent {
		rp.ErrorMessage = &batch.Message
	}
	for _, f := range batch.Records {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = f.Index, &f.Message
		rp.ErrorRecords = append(rp.ErrorRecords, e)
	}
}

// logStart returns the log start offset, for a batch that was rejected before the append.
func (p *produceOp) logStart(id record.PartitionID) int64 {
	if s, ok := p.h.Replicas.State(id); ok {
		return s.LogStartOffset
	}
	return -1
}

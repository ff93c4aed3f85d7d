package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	scenarios["12-init-producer-id"] = initProducerID
	scenarios["12-commit-and-abort"] = commitAndAbort
	scenarios["12-refusals"] = txnErrors
	scenarios["12-offsets-in-transactions"] = txnOffsets
	scenarios["12-newest-versions"] = txnNewest
	scenarios["12-timeout"] = txnTimeout
}

// A producer is a response to InitProducerId.
type producer struct {
	txn   string
	id    int64
	epoch int16
}

func initProducerID(r *run) {
	for v := int16(0); v <= 5; v++ {
		txn := r.topic(fmt.Sprintf("v%d", v))
		r.awaitTxnCoordinator()
		p := r.initTxnProducer(fmt.Sprintf("the first time, v%d", v), v, initTxnProducerRequest(txn, 60000))
		r.initTxnProducer(fmt.Sprintf("the second time, v%d", v), v, initTxnProducerRequest(txn, 60000))
		if v >= 3 { // older versions lack the field
			old := initTxnProducerRequest(txn, 60000)
			old.ProducerID, old.ProducerEpoch = p.id, p.epoch
			r.initTxnProducer(fmt.Sprintf("the third time with what the first gave, v%d", v), v, old)
		}
	}
	txn := r.topic("a")
	r.awaitTxnCoordinator()
	for _, v := range []int16{0, 4, 5} {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		r.initTxnProducer(stepName("a timeout of 0"), v, initTxnProducerRequest(txn, 0))
		r.initTxnProducer(stepName("a negative timeout"), v, initTxnProducerRequest(txn, -1))
		r.initTxnProducer(stepName("a timeout of 15 minutes and 1 ms"), v, initTxnProducerRequest(txn, 900001))
		r.initTxnProducer(stepName("the largest timeout"), v, initTxnProducerRequest(txn, math.MaxInt32))
		r.initTxnProducer(stepName("an empty transactional id"), v, initTxnProducerRequest("", 60000))
		plain := initTxnProducerRequest("", 60000)
		plain.TransactionalID = nil
		r.initTxnProducer(stepName("no transactional id"), v, plain)
		plain.TransactionTimeoutMillis = 0
		r.initTxnProducer(stepName("no transactional id and a timeout of 0"), v, plain)
	}
	p := r.initTxnProducer("a good one", 4, initTxnProducerRequest(txn, 60000))
	with := func(id int64, epoch int16) *kmsg.InitProducerIDRequest {
		req := initTxnProducerRequest(txn, 60000)
		req.ProducerID, req.ProducerEpoch = id, epoch
		return req
	}
	p = r.initTxnProducer("with its producer id and epoch", 4, with(p.id, p.epoch))
	r.initTxnProducer("with its producer id and a later epoch", 4, with(p.id, p.epoch+1))
	r.initTxnProducer("with its producer id and the last epoch again", 4, with(p.id, p.epoch-1))
	r.initTxnProducer("with a producer id nobody has", 4, with(p.id+777777, 0))
	r.initTxnProducer("with a producer id and no epoch", 4, with(p.id, -1))
	r.initTxnProducer("with an epoch and no producer id", 4, with(-1, 3))
	r.query("a description of an idle transactional id", 0, describeTransactions(txn))
}

func commitAndAbort(r *run) {
	topic, _ := r.newTopic("t", 1, infiniteRetention)
	txn := r.topic("a")
	r.awaitTxnCoordinator()
	r.query("an unknown transactional id is described", 0, describeTransactions(txn))
	r.query("an empty partition has no producers", 0, describeProducersRequest(topic, 0))
	p := r.initTxnProducer("a producer starts", 4, initTxnProducerRequest(txn, 60000))
	r.query("a description before anything is added", 0, describeTransactions(txn))
	r.addPartitionsToTxn("adds a partition", 3, p, topic, 0)
	r.query("a description before anything is written", 0, describeTransactions(txn))
	r.produceInTxn("writes two records", 9, p, topic, txnBatch(p, 0, "a", "b"))
	r.recordBothIsolationLevels("while it is open", topic)
	r.query("while it is open: the newest record", 7, listOffsetsWithIsolation(topic, readUncommitted, maxTimestamp))
	r.query("while it is open: the newest stable record", 7, listOffsetsWithIsolation(topic, readCommitted, maxTimestamp))
	r.query("a description while it is open", 0, describeTransactions(txn))
	r.query("the producers of the partition while it is open", 0, describeProducersRequest(topic, 0))
	list := func(step string, v int16, states []string, filters ...int64) {
		req := kmsg.NewPtrListTransactionsRequest()
		req.StateFilters, req.ProducerIDFilters, req.DurationFilterMillis = states, filters, -1
		r.query(step, v, req)
	}
	list("transactions while it is open", 0, nil)
	list("transactions while it is open, v1", 1, nil)
	list("transactions while it is open, v2", 2, nil)
	list("transactions that are ongoing", 0, []string{"Ongoing"})
	list("transactions that are complete", 0, []string{"CompleteCommit", "CompleteAbort"})
	list("transactions in an unknown state", 0, []string{"Sleepy", "Ongoing"})
	list("transactions of its producer", 0, nil, p.id)
	list("transactions of an unknown producer", 0, nil, p.id+777777)
	r.produceUnrecorded(topic, batchSpec{values: []string{"plain"}})
	r.recordBothIsolationLevels("with a plain record behind", topic)
	r.endTxn("commits", 3, p, true)
	r.waitForLastStableOffset(topic, 4)
	r.recordBothIsolationLevels("after the commit", topic)
	r.query("committed records from the marker on", 11, fetchWithIsolation(topic, readCommitted, 3))
	r.await("a description after the commit", 0, func() kmsg.Request { return describeTransactions(txn) }, noTxnCompleting)
	r.query("the producers of the partition after the commit", 0, describeProducersRequest(topic, 0))
	list("transactions after the commit", 0, nil)
	r.endTxn("commits again", 3, p, true)
	r.endTxn("aborts what is committed", 3, p, false)

	r.addPartitionsToTxn("adds the partition for a second transaction", 3, p, topic, 0)
	r.produceInTxn("writes for a second transaction", 9, p, topic, txnBatch(p, 2, "c", "d"))
	r.endTxn("aborts", 3, p, false)
	r.waitForLastStableOffset(topic, 7)
	r.recordBothIsolationLevels("after the abort", topic)
	r.query("committed records from inside the aborted ones", 11, fetchWithIsolation(topic, readCommitted, 5))
	r.await("a description after the abort", 0, func() kmsg.Request { return describeTransactions(txn) }, noTxnCompleting)
	r.endTxn("aborts again", 3, p, false)
	r.endTxn("commits what is aborted", 3, p, true)

	r.addPartitionsToTxn("adds the partition for a third transaction", 3, p, topic, 0)
	r.produceInTxn("writes for a third transaction", 9, p, topic, txnBatch(p, 4, "e"))
	r.query("a second producer comes while a transaction is open, the first answer", 4, initTxnProducerRequest(txn, 60000))
	p2 := r.initTxnProducer("a second producer fences the first with an open transaction", 4, initTxnProducerRequest(txn, 60000))
	r.waitForLastStableOffset(topic, 9)
	r.recordBothIsolationLevels("after the fencing", topic)
	r.produceInTxn("the fenced producer writes", 9, p, topic, txnBatch(p, 5, "f"))
	r.endTxn("the fenced producer commits", 3, p, true)
	r.endTxn("the fenced producer commits, v1", 1, p, true)
	r.query("the fenced producer adds a partition", 3, addPartitionsToTxnRequest(p, topic, 0))
	r.query("the fenced producer adds a partition, v1", 1, addPartitionsToTxnRequest(p, topic, 0))
	r.addPartitionsToTxn("the second producer adds a partition", 3, p2, topic, 0)
	r.produceInTxn("the second producer writes", 9, p2, topic, txnBatch(p2, 0, "g"))
	r.endTxn("the second producer commits", 3, p2, true)
	r.waitForLastStableOffset(topic, 11)
	r.recordBothIsolationLevels("at the end", topic)
}

func txnErrors(r *run) {
	topic, _ := r.newTopic("t", 2, infiniteRetention)
	txn, other := r.topic("a"), r.topic("b")
	r.awaitTxnCoordinator()
	r.initTxnProducer("a producer starts", 4, initTxnProducerRequest(txn, 60000))
	p := r.initTxnProducer("it starts again, so that there is an earlier epoch", 4, initTxnProducerRequest(txn, 60000))
	q := r.initTxnProducer("another producer starts", 4, initTxnProducerRequest(other, 60000))
	for v := int16(0); v <= 3; v++ {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		r.query(stepName("adds an unknown partition"), v, addPartitionsToTxnRequest(p, topic, 7))
		r.query(stepName("adds an unknown topic"), v, addPartitionsToTxnRequest(p, r.topic("missing"), 0))
		r.query(stepName("adds a good and an unknown partition"), v, addPartitionsToTxnRequest(p, topic, 0, 7))
		r.query(stepName("adds with a later epoch"), v, addPartitionsToTxnRequest(producer{txn, p.id, p.epoch + 1}, topic, 0))
		r.query(stepName("adds with an earlier epoch"), v, addPartitionsToTxnRequest(producer{txn, p.id, p.epoch - 1}, topic, 0))
		r.query(stepName("adds with another producer's id"), v, addPartitionsToTxnRequest(producer{txn, q.id, q.epoch}, topic, 0))
		r.query(stepName("adds to an unknown transactional id"), v,
			addPartitionsToTxnRequest(producer{r.topic("missing"), p.id, p.epoch}, topic, 0))
		r.query(stepName("adds to an empty transactional id"), v, addPartitionsToTxnRequest(producer{"", p.id, p.epoch}, topic, 0))
	}
	for v := int16(0); v <= 5; v++ {
		for _, commit := range []bool{true, false} {
			verb := map[bool]string{true: "commits", false: "aborts"}[commit]
			fresh := r.topic(fmt.Sprintf("fresh-%s-v%d", verb, v))
			var f producer
			r.unrecorded(func() { f = r.initTxnProducer("set-up", 4, initTxnProducerRequest(fresh, 60000)) })
			r.endTxn(fmt.Sprintf("%s nothing of a fresh producer, v%d", verb, v), v, f, commit)
			r.await(fmt.Sprintf("a description of a fresh producer that %s nothing, v%d", verb, v), 0,
				func() kmsg.Request { return describeTransactions(fresh) }, noTxnCompleting)
		}
	}
	r.query("adds nothing", 3, addPartitionsToTxnRequest(p, topic))
	r.query("a description after adding nothing", 0, describeTransactions(txn))
	verify := addPartitionsToTxnRequest(p, topic, 0)
	verify.Transactions[0].VerifyOnly = true
	r.query("asks in the shape for brokers whether a partition was added, v4", 4, verify)
	r.query("asks in the shape for brokers whether a partition was added, v5", 5, verify)
	for v := int16(0); v <= 4; v++ {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		r.endTxn(stepName("commits after adding nothing"), v, p, true)
		r.endTxn(stepName("aborts after committing that"), v, p, false)
		r.query(stepName("ends with a later epoch"), v, endTxnRequest(producer{txn, p.id, p.epoch + 1}, true))
		r.query(stepName("ends with another producer's id"), v, endTxnRequest(producer{txn, q.id, q.epoch}, true))
		r.query(stepName("ends an unknown transactional id"), v, endTxnRequest(producer{r.topic("missing"), p.id, p.epoch}, true))
		r.query(stepName("ends an empty transactional id"), v, endTxnRequest(producer{"", p.id, p.epoch}, true))
	}
	r.produceInTxn("writes without adding the partition, v3", 3, p, topic, txnBatch(p, 0, "a"))
	r.produceInTxn("writes without adding the partition, v9", 9, p, topic, txnBatch(p, 0, "a"))
	r.produceInTxn("writes without adding the partition, v11", 11, p, topic, txnBatch(p, 0, "a"))
	r.produceInTxn("writes under another transactional id", 9, producer{other, p.id, p.epoch}, topic, txnBatch(p, 0, "a"))
	r.query("writes a transactional batch without a transactional id", 9, produceBatchesRequest(topic, nil, txnBatch(p, 0, "a")))
	r.produceInTxn("writes a plain batch with a transactional id", 9, p, topic, batchSpec{values: []string{"a"}})
	r.produceInTxn("writes a transactional batch without a producer id", 9, p, topic, batchSpec{values: []string{"a"}, attrs: 0x10})
	r.produceInTxn("writes a marker without adding the partition", 9, p, topic,
		batchSpec{values: []string{"a"}, attrs: 0x30, producerID: p.id, hasProducer: true,
			producerEpoch: p.epoch})
	few := produceBatchesRequest(topic, kmsg.StringPtr(txn), txnBatch(p, 0, "a"))
	few.Acks = 1
	r.query("writes with acks 1 without adding the partition", 9, few)
	r.query("the partition after these", 4, listOffsetsWithIsolation(topic, readUncommitted, latest))
	r.addPartitionsToTxn("adds one partition", 3, p, topic, 0)
	r.addPartitionsToTxn("adds the same partition again", 3, p, topic, 0)
	r.unordered("Partitions")
	r.produceInTxn("writes to the partition added and to one that is not", 9, p, topic, txnBatch(p, 0, "a"), txnBatch(p, 0, "a"))
	r.endTxn("ends with a later epoch while open", 3, producer{txn, p.id, p.epoch + 1}, true)

	// A refused batch may change the state of its partition. So each case has its own partition, in the open transaction of a
	// third producer; most already contain one batch.
	var c producer
	r.unrecorded(func() {
		r.initTxnProducer("set-up", 4, initTxnProducerRequest(r.topic("c"), 60000))
		c = r.initTxnProducer("set-up", 4, initTxnProducerRequest(r.topic("c"), 60000))
	})
	epoch := func(more int16) []byte {
		return batchSpec{values: []string{"a"}, attrs: 0x10, producerID: c.id, hasProducer: true, producerEpoch: c.epoch + more, seq: 1}.bytes()
	}
	trials := []struct {
		step    string
		plain   bool // no transactional id
		acks    int16
		empty   bool // no batch before it
		records []byte
	}{
		{"writes with a later epoch", false, -1, false, epoch(1)},
		{"writes with an earlier epoch", false, -1, false, epoch(-1)},
		{"writes the same batch again", false, -1, false, txnBatch(c, 0, "a").bytes()},
		{"writes with a gap", false, -1, false, txnBatch(c, 5, "a").bytes()},
		{"writes a plain batch of the same producer in between", true, -1, false,
			batchSpec{values: []string{"z"}, producerID: c.id, hasProducer: true, producerEpoch: c.epoch, seq: 1}.bytes()},
		{"writes a marker", false, -1, true,
			batchSpec{values: []string{"a"}, attrs: 0x30, producerID: c.id, hasProducer: true, producerEpoch: c.epoch}.bytes()},
		{"writes with acks 1", false, 1, true, txnBatch(c, 0, "a").bytes()},
		{"writes from sequence 5", false, -1, true, txnBatch(c, 5, "a").bytes()},
	}
	u := r.createTopic("u", int32(len(trials)))
	r.unrecorded(func() { r.addPartitionsToTxn("set-up", 3, c, u.name, int32Range(0, int32(len(trials))-1)...) })
	for i, validateOnly := range trials {
		into := func(acks int16, records []byte, plain bool) *kmsg.ProduceRequest {
			req := produce(acks, u, int32(i), records)
			if !plain {
				req.TransactionID = &c.txn
			}
			return req
		}
		if !validateOnly.empty {
			r.requestUnrecorded(9, into(-1, txnBatch(c, 0, "a").bytes(), false))
		}
		r.query(validateOnly.step, 9, into(validateOnly.acks, validateOnly.records, validateOnly.plain))
		r.query(validateOnly.step+": what the log holds", 11, fetchOf(u, int32(i), 0))
	}
	r.unrecorded(func() { r.endTxn("set-up", 3, c, false) })
	r.waitForTxnMarkers(c.txn)
	r.query("a description after refusals", 0, describeTransactions(txn, other, r.topic("missing"), ""), func(resp kmsg.Response) {
		sortByName(resp.(*kmsg.DescribeTransactionsResponse).TransactionStates,
			func(s kmsg.DescribeTransactionsResponseTransactionState) string {
				return s.TransactionalID
			})
	})
	r.endTxn("commits what is left", 3, p, true)
	r.query("producers of an unknown partition", 0, describeProducersRequest(topic, 7))
	r.query("producers of an unknown topic", 0, describeProducersRequest(r.topic("missing"), 0))
	r.query("producers of an illegal topic", 0, describeProducersRequest("bad/name", 0))
	r.query("transactions with a bad pattern", 2, func() kmsg.Request {
		req := kmsg.NewPtrListTransactionsRequest()
		req.DurationFilterMillis, req.TransactionalIDPattern = -1, kmsg.StringPtr("(")
		return req
	}())
	r.await("transactions by pattern", 2, func() kmsg.Request {
		req := kmsg.NewPtrListTransactionsRequest()
		req.DurationFilterMillis, req.TransactionalIDPattern = -1, kmsg.StringPtr(r.topic("a"))
		return req
	}, func(resp kmsg.Response) bool {
		for _, t := range resp.(*kmsg.ListTransactionsResponse).TransactionStates {
			if strings.HasPrefix(t.TransactionState, "Prepare") {
				return false
			}
		}
		return true
	})
	r.query("transactions that run for an hour", 1, func() kmsg.Request {
		req := kmsg.NewPtrListTransactionsRequest()
		req.DurationFilterMillis = 3600000
		return req
	}())
}

func addOffsetsToTxnRequest(p producer, group string) *kmsg.AddOffsetsToTxnRequest {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.txn, p.id, p.epoch, group
	return req
}

func txnOffsetCommitRequest(p producer, group, member string, generation int32, m committedOffset) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.txn, p.id, p.epoch, group
	req.MemberID, req.Generation = member, generation
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic, t.TopicID = m.topic, m.id
	x := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	x.Partition, x.Offset, x.Metadata = m.partition, m.offset, kmsg.StringPtr(m.metadata)
	t.Partitions = append(t.Partitions, x)
	req.Topics = append(req.Topics, t)
	return req
}

func txnOffsets(r *run) {
	topic, id := r.newTopic("t", 2)
	txn, g := r.topic("a"), r.topic("g")
	r.awaitTxnCoordinator()
	r.awaitGroupCoordinator()
	r.initTxnProducer("a producer starts", 4, initTxnProducerRequest(txn, 60000))
	p := r.initTxnProducer("it starts again, so that there is an earlier epoch", 4, initTxnProducerRequest(txn, 60000))
	settledAdd := func(step string, v int16, p producer, group string) {
		r.await(step, v, func() kmsg.Request { return addOffsetsToTxnRequest(p, group) }, func(resp kmsg.Response) bool {
			return !notReady(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
		})
	}
	fetch := func(step string, v int16, stable bool, partitions ...int32) {
		req := offsetFetchRequest(g, topic, id, partitions...)
		req.RequireStable = stable
		r.query(step, v, req)
	}
	// committed waits until the group coordinator knows that the transaction has ended.
	committed := func() {
		r.waitFor(7, func() kmsg.Request {
			req := offsetFetchRequest(g, topic, id, 0)
			req.RequireStable = true
			return req
		}, func(resp kmsg.Response) bool {
			a := resp.(*kmsg.OffsetFetchResponse)
			return a.ErrorCode == 0 && len(a.Topics) == 1 && a.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	for v := int16(0); v <= 3; v++ {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		settledAdd(stepName("adds a group"), v, p, g)
		r.query(stepName("pledges an offset"), v, txnOffsetCommitRequest(p, g, "", -1, committedOffset{topic, id, 0, 10 + int64(v), "pledged"}))
		fetch(stepName("a fetch while it is pending"), 7, false, 0, 1)
		fetch(stepName("a stable fetch while it is pending"), 7, true, 0, 1)
		fetch(stepName("a stable fetch by group while it is pending"), 8, true, 0, 1)
		r.endTxn(stepName("commits"), v, p, true)
		committed()
		fetch(stepName("a stable fetch after the commit"), 7, true, 0, 1)
	}
	settledAdd("adds a group to abort", 3, p, g)
	r.query("pledges an offset to abort", 3, txnOffsetCommitRequest(p, g, "", -1, committedOffset{topic, id, 0, 99, "never"}))
	r.query("a description with a group", 0, describeTransactions(txn))
	r.query("a plain commit while a pledge is pending", 8, offsetCommitRequest(g, "", -1, committedOffset{topic, id, 1, 5, "plain"}))
	r.query("deletes the group while a pledge is pending", 2, deleteGroupsRequest(g))
	r.query("deletes an offset while a pledge is pending", 0, deleteOffsets(g, topic, 0))
	r.endTxn("aborts", 3, p, false)
	r.waitForTxnMarkers(txn)
	fetch("a stable fetch after the abort", 7, true, 0, 1)
	r.query("pledges without adding the group", 3, txnOffsetCommitRequest(p, g, "", -1, committedOffset{topic, id, 0, 1, ""}))
	settledAdd("adds a group for refusals", 3, p, g)
	r.query("pledges to another group", 3, txnOffsetCommitRequest(p, r.topic("h"), "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with an unknown member of a group that is gone", 3,
		txnOffsetCommitRequest(p, g, "nobody", 1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with a generation and no member to a group that is gone", 3,
		txnOffsetCommitRequest(p, g, "", 5, committedOffset{topic, id, 0, 1, ""}))
	k := r.topic("k")
	r.requestUnrecorded(8, offsetCommitRequest(k, "", -1, committedOffset{topic, id, 0, 1, ""}))
	settledAdd("adds a group that a plain commit made", 3, p, k)
	r.query("pledges with an unknown member", 3, txnOffsetCommitRequest(p, k, "nobody", 1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with a generation and no member", 3, txnOffsetCommitRequest(p, k, "", 5, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with a member and no generation", 3, txnOffsetCommitRequest(p, k, "nobody", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with a later epoch", 3,
		txnOffsetCommitRequest(producer{txn, p.id, p.epoch + 1}, g, "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges with an earlier epoch", 3,
		txnOffsetCommitRequest(producer{txn, p.id, p.epoch - 1}, g, "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("pledges to an unknown topic", 3, txnOffsetCommitRequest(p, g, "", -1, committedOffset{r.topic("missing"), id, 0, 1, ""}))
	r.query("pledges to an unknown partition", 3, txnOffsetCommitRequest(p, g, "", -1, committedOffset{topic, id, 7, 1, ""}))
	r.query("pledges to an empty group", 3, txnOffsetCommitRequest(p, "", "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("adds an empty group", 3, addOffsetsToTxnRequest(p, ""))
	r.query("adds a group with a later epoch", 3, addOffsetsToTxnRequest(producer{txn, p.id, p.epoch + 1}, g))
	r.query("adds a group with an earlier epoch", 3, addOffsetsToTxnRequest(producer{txn, p.id, p.epoch - 1}, g))
	r.query("adds a group to an unknown transactional id", 3, addOffsetsToTxnRequest(producer{r.topic("missing"), p.id, p.epoch}, g))
	r.query("adds a group to an empty transactional id", 3, addOffsetsToTxnRequest(producer{"", p.id, p.epoch}, g))
	r.endTxn("ends the refusals", 3, p, false)
	committed()
	fetch("a stable fetch at the end", 7, true, 0, 1)
}

func txnNewest(r *run) {
	topic, id := r.newTopic("t", 1, infiniteRetention)
	txn, g := r.topic("a"), r.topic("g")
	r.awaitTxnCoordinator()
	r.awaitGroupCoordinator()
	p := r.initTxnProducer("a producer starts", 5, initTxnProducerRequest(txn, 60000))
	next := func(step string, commit bool) {
		if a := r.endTxn(step, 5, p, commit); a != nil && a.ErrorCode == 0 && a.ProducerID >= 0 {
			p.id, p.epoch = a.ProducerID, a.ProducerEpoch
		}
	}
	r.await("writes without adding the partition", 12,
		func() kmsg.Request { return produceBatchesRequest(topic, &txn, txnBatch(p, 0, "a")) }, noPartitionRetriable)
	r.query("a description after an implicit add", 0, describeTransactions(txn))
	next("commits and gets a new epoch", true)
	r.waitForLastStableOffset(topic, 2)
	r.recordBothIsolationLevels("after the commit", topic)
	r.query("the producers of the partition after the commit", 0, describeProducersRequest(topic, 0))
	next("commits nothing with the new epoch", true)
	next("aborts nothing with the new epoch", false)
	r.await("writes with the new epoch from sequence 0", 12,
		func() kmsg.Request { return produceBatchesRequest(topic, &txn, txnBatch(p, 0, "b")) }, noPartitionRetriable)
	old := p
	next("aborts and gets a new epoch", false)
	r.waitForLastStableOffset(topic, 4)
	r.recordBothIsolationLevels("after the abort", topic)
	r.query("the old epoch aborts again", 5, endTxnRequest(old, false))
	r.query("the old epoch commits", 5, endTxnRequest(old, true))
	r.produceInTxn("the old epoch writes", 12, old, topic, txnBatch(old, 1, "c"))
	r.produceInTxn("writes with a later epoch", 12, p, topic,
		batchSpec{values: []string{"a"}, attrs: 0x10, producerID: p.id, hasProducer: true,
			producerEpoch: p.epoch + 1})
	r.await("pledges an offset without adding the group", 5,
		func() kmsg.Request {
			return txnOffsetCommitRequest(p, g, "", -1, committedOffset{topic, id, 0, 5, "x"})
		},
		func(resp kmsg.Response) bool {
			t := resp.(*kmsg.TxnOffsetCommitResponse).Topics
			return len(t) == 0 || len(t[0].Partitions) == 0 || !notReady(t[0].Partitions[0].ErrorCode)
		})
	r.query("a description after an implicit add of a group", 0, describeTransactions(txn))
	next("commits the offset", true)
	r.waitFor(7, func() kmsg.Request {
		req := offsetFetchRequest(g, topic, id, 0)
		req.RequireStable = true
		return req
	}, func(resp kmsg.Response) bool {
		a := resp.(*kmsg.OffsetFetchResponse)
		return len(a.Topics) == 1 && a.Topics[0].Partitions[0].ErrorCode == 0
	})
	r.query("the offset after the commit", 8, offsetFetchRequest(g, topic, id, 0))
}

// noPartitionRetriable reports whether no partition asks the producer to wait for an earlier transaction.
func noPartitionRetriable(resp kmsg.Response) bool {
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if notReady(p.ErrorCode) {
				return false
			}
		}
	}
	return true
}

func txnTimeout(r *run) {
	topic, _ := r.newTopic("t", 1, infiniteRetention)
	txn := r.topic("a")
	r.awaitTxnCoordinator()
	p := r.initTxnProducer("a producer with a timeout of 1 s", 4, initTxnProducerRequest(txn, 1000))
	r.addPartitionsToTxn("adds a partition", 3, p, topic, 0)
	r.produceInTxn("writes", 9, p, topic, txnBatch(p, 0, "a"))
	// Brokers check for expired transactions every ten seconds.
	poll(20*time.Second, 200*time.Millisecond, func() bool {
		a, ok := r.requestUnrecorded(0, describeTransactions(txn)).(*kmsg.DescribeTransactionsResponse)
		return !ok || len(a.TransactionStates) != 1 || !slices.Contains([]string{"Ongoing", "PrepareAbort"}, a.TransactionStates[0].State)
	})
	r.waitForLastStableOffset(topic, 2)
	r.query("a description after the timeout", 0, describeTransactions(txn))
	r.recordBothIsolationLevels("after the timeout", topic)
	r.query("the late producer commits", 3, endTxnRequest(p, true))
	r.produceInTxn("the late producer writes", 9, p, topic, txnBatch(p, 1, "b"))
	r.query("the late producer adds a partition", 3, addPartitionsToTxnRequest(p, topic, 0))
	late := initTxnProducerRequest(txn, 1000)
	late.ProducerID, late.ProducerEpoch = p.id, p.epoch
	r.initTxnProducer("the late producer starts again with its epoch", 4, late)
}

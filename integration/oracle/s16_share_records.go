package main

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// awaitsLockExpiry is the scenario that waits for Kafka's shortest lock, 15 s. It starts first, so that the others run meanwhile.
const awaitsLockExpiry = "16-share-locks"

func init() {
	scenarios["16-share-sessions"] = shareSessions
	scenarios["16-share-acknowledge"] = shareAcknowledgements
	scenarios["16-share-limits"] = shareLimits
	scenarios["16-share-suspects"] = shareRedeliveries
	scenarios[awaitsLockExpiry] = shareLocks
	scenarios["16-share-isolation"] = shareIsolation
	scenarios["16-share-dead-letters"] = shareDeadLetters
}

func numbered(first, n int) batchSpec {
	b := batchSpec{}
	for i := range n {
		b.values = append(b.values, fmt.Sprint(first+i))
	}
	return b
}

func shareSessions(r *run) {
	r.unordered("Topics", "Partitions")
	t := r.createTopic("t", 2)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 2)
	fetchStep := func(step string, v int16, req *kmsg.ShareFetchRequest, edits ...func(*kmsg.ShareFetchRequest)) {
		for _, e := range edits {
			e(req)
		}
		r.query(step, v, req)
	}
	none := func(req *kmsg.ShareFetchRequest) { req.Topics = nil }
	fetchStep("epoch 1 without a session", 2, shareFetch(g, memberA, 1, t, 0))
	fetchStep("epoch -1 without a session", 2, shareFetch(g, memberA, -1, t))
	fetchStep("epoch -2 without a session", 2, shareFetch(g, memberA, -2, t, 0))
	r.query("acknowledges without a session", 2, shareAcknowledge(g, memberA, 1, t, 0, ackOf(0, 0, accept)))
	r.query("acknowledges with epoch 0", 2, shareAcknowledge(g, memberA, 0, t, 0, ackOf(0, 0, accept)))
	r.query("acknowledges with epoch -1 without a session", 2, shareAcknowledge(g, memberA, -1, t, 0, ackOf(0, 0, accept)))
	fetchStep("no group id", 2, shareFetch(g, memberA, 0, t, 0), func(req *kmsg.ShareFetchRequest) { req.GroupID = nil })
	fetchStep("an empty group id", 2, shareFetch("", memberA, 0, t, 0), withLongWait)
	fetchStep("no member id", 2, shareFetch(g, memberA, 0, t, 0), func(req *kmsg.ShareFetchRequest) { req.MemberID = nil })
	fetchStep("an empty member id", 2, shareFetch(g, "", 0, t, 0))
	fetchStep("a member id that is no id", 2, shareFetch(g, "nobody", 0, t, 0))
	fetchStep("an unknown group", 2, shareFetch(r.topic("missing"), memberA, 0, t, 0), withLongWait)
	r.reconnect()
	fetchStep("a member that never joined", 2, shareFetch(g, memberB, 0, t, 0))
	r.reconnect()
	fetchStep("a session without partitions", 2, shareFetch(g, memberA, 0, t))
	fetchStep("its next epoch without partitions", 2, shareFetch(g, memberA, 1, t))
	r.reconnect()
	fetchStep("an unknown topic id", 2, shareFetch(g, memberA, 0, r.unknownTopic(), 0))
	r.reconnect()
	fetchStep("an unknown partition", 2, shareFetch(g, memberA, 0, t, 7))
	r.reconnect()
	fetchStep("acknowledgements in the first request", 2, withAcks(shareFetch(g, memberA, 0, t, 0), ackOf(0, 0, accept)))
	r.reconnect()

	for v := int16(1); v <= 2; v++ {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		t := r.createTopic(fmt.Sprintf("v%d", v), 2)
		g := r.topic(fmt.Sprintf("v%d", v))
		r.prepareShareGroup(g, memberA, t, 2, config{"share.delivery.count.limit", "10"})
		r.produceBatches(t, 0, numbered(0, 4))
		r.produceBatches(t, 1, numbered(0, 1))
		fetchStep(stepName("opens a session"), v, shareFetch(g, memberA, 0, t, 0), withLongWait)
		fetchStep(stepName("nothing new, its partitions not repeated"), v, shareFetch(g, memberA, 1, t))
		fetchStep(stepName("the same epoch again"), v, shareFetch(g, memberA, 1, t))
		fetchStep(stepName("an epoch too far"), v, shareFetch(g, memberA, 5, t))
		fetchStep(stepName("the right epoch after wrong ones"), v, shareFetch(g, memberA, 2, t))
		fetchStep(stepName("another partition joins"), v, shareFetch(g, memberA, 3, t, 1), withLongWait)
		fetchStep(stepName("a partition is forgotten"), v, shareFetch(g, memberA, 4, t), func(req *kmsg.ShareFetchRequest) {
			f := kmsg.NewShareFetchRequestForgottenTopicsData()
			f.TopicID, f.Partitions = t.id, []int32{1}
			req.ForgottenTopicsData = append(req.ForgottenTopicsData, f)
		})
		fetchStep(stepName("another member in the same connection"), v, shareFetch(g, memberB, 0, t, 0))
		fetchStep(stepName("the first member continues"), v, shareFetch(g, memberA, 5, t, 0))
		r.queryOn(r.secondConn(), stepName("the same session on another connection"), v, shareFetch(g, memberA, 6, t, 0))
		fetchStep(stepName("epoch 0 reopens it"), v, shareFetch(g, memberA, 0, t, 0))
		fetchStep(stepName("the epoch before that"), v, shareFetch(g, memberA, 7, t, 0))
		fetchStep(stepName("the new session continues"), v, shareFetch(g, memberA, 1, t, 0))
		fetchStep(stepName("closes the session"), v, shareFetch(g, memberA, -1, t))
		fetchStep(stepName("closes it again"), v, shareFetch(g, memberA, -1, t))
		fetchStep(stepName("continues after it closed"), v, shareFetch(g, memberA, 2, t))
		r.closeShareSession(g, memberA)
		fetchStep(stepName("a new connection: what nobody acknowledged comes again"), v, shareFetch(g, memberA, 0, t, 0), withLongWait)
		r.closeShareSession(g, memberA)
		fetchStep(stepName("a new connection does not know the session"), v, shareFetch(g, memberA, 1, t, 0))
		fetchStep(stepName("a new connection: it comes once more"), v, shareFetch(g, memberA, 0, t, 0, 1), withLongWait)
		fetchStep(stepName("closes the session with an acknowledgement"), v, withAcks(shareFetch(g, memberA, -1, t, 0), ackOf(0, 1, accept)))
		fetchStep(stepName("after these were accepted"), v, shareFetch(g, memberA, 0, t, 0), withLongWait)
		fetchStep(stepName("closes the session and asks for records"), v, shareFetch(g, memberA, -1, t, 0), none)
		r.reconnect()
	}
}

func shareAcknowledgements(r *run) {
	t := r.createTopic("t", 1)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 1, config{"share.delivery.count.limit", "10"})
	r.produceBatches(t, 0, numbered(0, 20))
	k := r.shareConsumer(g, memberA, t)
	k.fetch("takes twenty records of one batch")
	k.acknowledge("accepts one", ackOf(0, 0, accept))
	k.acknowledge("accepts it again", ackOf(0, 0, accept))
	k.acknowledge("releases one that was accepted", ackOf(0, 0, release))
	k.acknowledge("accepts two of the three next", ackOf(1, 3, accept, release, accept))
	k.fetch("the released one comes again")
	k.acknowledge("rejects one", ackOf(4, 4, reject))
	k.acknowledge("accepts one that was rejected", ackOf(4, 4, accept))
	k.acknowledge("calls one a gap", ackOf(5, 5, gap))
	k.acknowledge("accepts one that was called a gap", ackOf(5, 5, accept))
	k.acknowledge("a type of acknowledgement too many", ackOf(6, 6, accept, accept))
	k.acknowledge("a type of acknowledgement too few", ackOf(6, 8, accept, accept))
	k.acknowledge("no type at all", ackOf(6, 6))
	k.acknowledge("type 5", ackOf(6, 6, 5))
	k.acknowledge("type -1", ackOf(6, 6, -1))
	k.acknowledge("first behind last", ackOf(7, 6, accept))
	k.acknowledge("a negative offset", ackOf(-1, -1, accept))
	k.acknowledge("a record behind the end", ackOf(100, 100, accept))
	k.acknowledge("from one it has to one behind the end", ackOf(18, 25, accept))
	k.acknowledge("batches out of order", ackOf(8, 8, accept), ackOf(7, 7, accept))
	k.acknowledge("batches that overlap", ackOf(7, 8, accept), ackOf(8, 9, accept))
	k.acknowledge("the same record twice", ackOf(9, 9, accept), ackOf(9, 9, release))
	k.acknowledge("one it has and one it does not", ackOf(9, 9, accept), ackOf(0, 0, accept))
	k.acknowledge("the one it had of these", ackOf(9, 9, accept))
	k.acknowledge("no batch at all")
	k.fetch("a fetch after these", withShortWait)
	k.send("an unknown topic id", shareAcknowledge(g, memberA, k.epoch, r.unknownTopic(), 0, ackOf(10, 10, accept)))
	k.send("an unknown partition", shareAcknowledge(g, memberA, k.epoch, t, 7, ackOf(10, 10, accept)))
	k.send("the same epoch again", shareAcknowledge(g, memberA, k.epoch-1, t, 0, ackOf(10, 10, accept)))
	k.send("an epoch too far", shareAcknowledge(g, memberA, k.epoch+1, t, 0, ackOf(10, 10, accept)))
	k.send("no member id", func() *kmsg.ShareAcknowledgeRequest {
		req := shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(10, 10, accept))
		req.MemberID = nil
		return req
	}())
	k.send("an empty group id", shareAcknowledge("", "CCCCCCCCCCCCCCCCCCCCCQ", k.epoch, t, 0, ackOf(10, 10, accept)))
	k.fetch("accepts with a fetch", withShortWait, andAcks(ackOf(10, 10, accept)))
	k.fetch("accepts with a fetch what was accepted", withShortWait, andAcks(ackOf(10, 10, accept)))
	k.fetch("releases with a fetch: it comes back in the same answer", andAcks(ackOf(11, 11, release)))
	k.fetch("an unknown type with a fetch", withShortWait, andAcks(ackOf(12, 12, 7)))

	other := r.secondShareConsumer(g, memberB, t)
	other.fetch("another member finds nothing", withShortWait)
	other.acknowledge("another member accepts a record that is not its own", ackOf(12, 12, accept))
	k.acknowledge("releases five", ackOf(12, 16, release))
	other.fetch("the other member takes the released ones", withMaxRecords(3))
	k.acknowledge("accepts a record that another member has", ackOf(12, 12, accept))
	other.conn.closeShareSession(g, memberB)
	other.conn.close()
	k.fetch("takes what the other member had when its connection closed")
	k.send("closes the session with an acknowledgement", shareAcknowledge(g, memberA, -1, t, 0, ackOf(17, 17, accept)))
	r.query("offsets at the end", 1, describeShareOffsets(g, shareOffsetsIn(t.name, 0)))
	last := r.shareConsumer(g, memberA, t)
	last.fetch("a new session gets what is left")
	last.acknowledge("accepts all that is left", ackOf(0, 19, accept))
}

func shareLimits(r *run) {
	t := r.createTopic("t", 1)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 1, config{"share.delivery.count.limit", "2"}, config{"share.partition.max.record.locks", "100"})
	r.produceBatches(t, 0, numbered(0, 10), numbered(10, 10), numbered(20, 5), numbered(25, 1))
	k := r.shareConsumer(g, memberA, t)
	back := func() { r.unrecorded(func() { k.send("", shareAcknowledge(g, memberA, -1, t, 0)) }); k.epoch = 0 }
	k.fetch("exactly 2 records", withRecordLimit(2))
	k.fetch("exactly 2 records more", withRecordLimit(2))
	k.fetch("at most 3 records: the rest of the batch", withMaxRecords(3))
	k.fetch("at most 12 records: two batches", withMaxRecords(12))
	k.fetch("at most 0 records", withShortWait, withMaxRecords(0))
	k.fetch("a batch size of 0", func(req *kmsg.ShareFetchRequest) { req.BatchSize = 0 })
	r.produceBatches(t, 0, numbered(26, 4))
	k.fetch("batches of 1", func(req *kmsg.ShareFetchRequest) { req.BatchSize = 1 })
	k.fetch("an unknown way to acquire", func(req *kmsg.ShareFetchRequest) { req.ShareAcquireMode = 9 })
	back()
	k.fetch("everything a second time", func(req *kmsg.ShareFetchRequest) { req.BatchSize = 4 })
	k.acknowledge("releases all: they were delivered twice, which is the limit", ackOf(0, 29, release))
	k.fetch("nothing comes a third time", withShortWait)
	r.query("offsets after the limit", 1, describeShareOffsets(g, shareOffsetsIn(t.name, 0)))
	for i := range 15 {
		r.produceBatches(t, 0, numbered(30+10*i, 10))
	}
	k.fetch("150 records while 100 may be locked")
	k.fetch("more while all locks are taken", withShortWait)
	k.acknowledge("accepts ten", ackOf(30, 39, accept))
	k.fetch("ten more")
	k.fetch("at most 1 byte", withShortWait, func(req *kmsg.ShareFetchRequest) { req.MaxBytes = 1 })
	k.fetch("at least 1 MiB", withShortWait, func(req *kmsg.ShareFetchRequest) { req.MinBytes = 1 << 20 })
	r.query("the log start moves into what is held", 2, deleteRecords(t, 0, 44))
	k.acknowledge("accepts a record that was deleted", ackOf(41, 41, accept))
	k.acknowledge("accepts records after it", ackOf(44, 49, accept))
	r.query("offsets after records were deleted", 1, describeShareOffsets(g, shareOffsetsIn(t.name, 0)))
}

// shareRedeliveries releases records again and again. They come in ever smaller sets, and at last alone.
func shareRedeliveries(r *run) {
	for _, limit := range []int64{5, 10} {
		t := r.createTopic(fmt.Sprint("t", limit), 1)
		g := r.topic(fmt.Sprint("g", limit))
		r.prepareShareGroup(g, memberA, t, 1, config{"share.delivery.count.limit", fmt.Sprint(limit)})
		r.produceBatches(t, 0, numbered(0, 8))
		k := r.shareConsumer(g, memberA, t)
		undelivered := 8 * limit // deliveries until every record is archived
		for i := range 40 {
			step := fmt.Sprintf("limit %d: fetch %d after all was released", limit, i+1)
			if undelivered == 0 {
				k.fetch(step, withShortWait)
				break
			}
			acquired := k.fetch(step)
			if len(acquired) == 0 {
				break
			}
			for _, x := range acquired {
				r.unrecorded(func() { k.acknowledge("", ackOf(x.FirstOffset, x.LastOffset, release)) })
				undelivered -= x.LastOffset - x.FirstOffset + 1
			}
		}
		k.conn.close()
	}
}

func shareLocks(r *run) {
	t := r.createTopic("t", 1)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 1, config{"share.record.lock.duration.ms", "15000"})
	r.produceBatches(t, 0, numbered(0, 6))
	k := r.shareConsumer(g, memberA, t)
	k.fetch("takes six records")
	began := time.Now()
	renewing := func(req *kmsg.ShareAcknowledgeRequest) *kmsg.ShareAcknowledgeRequest {
		req.IsRenewAck = true
		return req
	}
	k.acknowledge("renews without saying so", ackOf(0, 0, renew))
	k.send("renews two", renewing(shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(0, 1, renew))))
	k.send("renews and accepts", renewing(shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(2, 3, renew, accept))))
	k.send("says that it renews and does not", renewing(shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(4, 4, release))))
	k.fetch("renews with a fetch of records", andAcks(ackOf(2, 2, renew)), func(req *kmsg.ShareFetchRequest) { req.IsRenewAck = true })
	k.fetch("renews with a fetch that takes none", andAcks(ackOf(2, 2, renew)), func(req *kmsg.ShareFetchRequest) {
		req.IsRenewAck = true
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 0, 0, 0, 0, 0
		req.Topics[0].Partitions[0].PartitionMaxBytes = 0
	})
	k.fetch("renews with a fetch without saying so", andAcks(ackOf(2, 2, renew)))
	for time.Since(began) < 16*time.Second { // renewing often keeps these locks on a slow machine too
		time.Sleep(time.Second)
		r.unrecorded(func() {
			k.send("", renewing(shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(0, 2, renew), ackOf(4, 4, renew))))
		})
	}
	k.acknowledge("accepts one whose lock has run out", ackOf(5, 5, accept))
	k.acknowledge("accepts one that was renewed", ackOf(0, 0, accept))
	k.fetch("takes again what ran out")
	r.setGroupConfigs(g, config{"share.renew.acknowledge.enable", "false"})
	k.send("renews while that is switched off", renewing(shareAcknowledge(g, memberA, k.epoch, t, 0, ackOf(1, 1, renew))))
}

func shareIsolation(r *run) {
	t := r.createTopic("t", 1)
	txn := r.topic("a")
	r.awaitTxnCoordinator()
	all, committed := r.topic("all"), r.topic("committed")
	r.prepareShareGroup(all, memberA, t, 1)
	r.prepareShareGroup(committed, memberA, t, 1, config{"share.isolation.level", "read_committed"})
	var p producer
	r.unrecorded(func() {
		p = r.initTxnProducer("", 4, initTxnProducerRequest(txn, 60000))
		for i, commit := range []bool{true, false} {
			r.addPartitionsToTxn("", 3, p, t.name, 0)
			r.produceInTxn("", 9, p, t.name, txnBatch(p, int32(2*i), "a", "b"))
			r.endTxn("", 3, p, commit)
			r.waitForTxnMarkers(txn)
			r.waitForLastStableOffset(t.name, int64(3*i+3))
		}
		r.produceBatches(t, 0, numbered(0, 2))
		r.addPartitionsToTxn("", 3, p, t.name, 0)
		r.produceInTxn("", 9, p, t.name, txnBatch(p, 4, "e", "f"))
		r.produceBatches(t, 0, numbered(0, 2))
	})
	k, l := r.shareConsumer(all, memberA, t), r.secondShareConsumer(committed, memberA, t)
	k.fetch("a group that reads everything")
	l.fetch("a group that reads what is committed")
	l.acknowledge("accepts an aborted record", ackOf(3, 3, accept))
	l.acknowledge("accepts what it got, calling markers and aborted records gaps",
		ackOf(0, 2, accept, accept, gap), ackOf(5, 7, gap, accept, accept))
	r.query("offsets while a transaction is open", 1, describeShareOffsets(committed, shareOffsetsIn(t.name, 0)))
	k.acknowledge("accepts all with markers", ackOf(0, 11, accept))
	k.acknowledge("accepts a marker again", ackOf(2, 2, accept))
	r.query("offsets of the group that reads everything", 1, describeShareOffsets(all, shareOffsetsIn(t.name, 0)))
	l.fetch("nothing behind the open transaction", withShortWait)
	r.unrecorded(func() {
		r.endTxn("", 3, p, true)
		r.waitForTxnMarkers(txn)
		r.waitForLastStableOffset(t.name, 13)
	})
	l.fetch("the rest once it is committed")
	l.acknowledge("accepts the rest with the marker", ackOf(8, 12, accept))
	r.query("offsets at the end", 1, describeShareOffsets(committed, shareOffsetsIn(t.name, 0)))
}

// deadLetters waits until a topic has n records, and records their keys, values and headers.
func (r *run) deadLetters(step string, t topicRef, n int) {
	got := []any{}
	poll(r.wait, pollInterval, func() bool {
		a, ok := r.requestUnrecorded(11, fetchOf(t, 0, 0)).(*kmsg.FetchResponse)
		if ok && len(a.Topics) > 0 {
			got = r.recordsIn(a.Topics[0].Partitions[0].RecordBatches)
		}
		return len(got) >= n
	})
	r.record(Step{Name: step, API: "Fetch", Version: 11, Answer: got})
}

// recordsIn lists the records of uncompressed batches.
func (r *run) recordsIn(b []byte) []any {
	l := []any{}
	for len(b) >= 61 {
		var batch kmsg.RecordBatch
		if batch.ReadFrom(b) != nil {
			break
		}
		b = b[batch.Length+12:]
		for rest := batch.Records; len(rest) > 0; {
			size, n := kbin.Varint(rest)
			var x kmsg.Record
			if x.ReadFrom(rest[:int(size)+n]) != nil {
				break
			}
			rest = rest[int(size)+n:]
			hs := []any{}
			for _, h := range x.Headers {
				hs = append(hs, map[string]any{"Key": h.Key, "Value": r.token("Header", string(h.Value))})
			}
			l = append(l, map[string]any{"Key": stringOrNil(x.Key), "Value": stringOrNil(x.Value), "Headers": hs})
		}
	}
	return l
}

func stringOrNil(b []byte) any {
	if b == nil {
		return nil
	}
	return string(b)
}

func shareDeadLetters(r *run) {
	t := r.createTopic("t", 1)
	on := config{"errors.deadletterqueue.group.enable", "true"}
	named := func(name string, configs ...config) topicRef {
		r.requestUnrecorded(5, createTopics(topicCreation(name, 1, append(configs, infiniteRetention)...)))
		return topicRef{name, r.waitForLeaders(name, 1)}
	}
	dead := named("dlq."+r.topic("dead"), on)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 1, config{"share.delivery.count.limit", "2"}, config{"errors.deadletterqueue.topic.name", dead.name})
	r.produceBatches(t, 0, batchSpec{values: []string{"a", "b", "c", "d", "e", "f", "g"}, key: "k", header: [2]string{"h", "v"}})
	k := r.shareConsumer(g, memberA, t)
	k.fetch("takes seven records")
	k.acknowledge("rejects one", ackOf(0, 0, reject))
	r.deadLetters("what the dead letter topic got for a rejected record", dead, 1)
	k.acknowledge("releases one", ackOf(1, 1, release))
	k.fetch("takes it again")
	k.acknowledge("releases it a second time, which is the limit", ackOf(1, 1, release))
	r.deadLetters("what the dead letter topic got for a record at the limit", dead, 2)
	r.setGroupConfigs(g, config{"errors.deadletterqueue.copy.record.enable", "true"})
	k.acknowledge("rejects two, with copies switched on", ackOf(2, 3, reject))
	r.deadLetters("what the dead letter topic got with copies", dead, 4)
	plain := named("dlq." + r.topic("plain"))
	r.setGroupConfigs(g, config{"errors.deadletterqueue.topic.name", plain.name})
	k.acknowledge("rejects one while the topic is not meant for dead letters", ackOf(4, 4, reject))
	r.setGroupConfigs(g, config{"errors.deadletterqueue.topic.name", "dlq." + r.topic("missing")})
	k.acknowledge("rejects one while the topic does not exist", ackOf(5, 5, reject))
	bare := r.createTopic("bare", 1, on)
	r.setGroupConfigs(g, config{"errors.deadletterqueue.topic.name", bare.name})
	k.acknowledge("rejects one while the topic's name does not begin with dlq.", ackOf(6, 6, reject))
	time.Sleep(time.Second) // no dead letter is due, so a slow broker gives the same responses
	r.deadLetters("what the topic got that is not meant for them", plain, 0)
	r.deadLetters("what the topic got whose name is odd", bare, 0)
	r.query("the topic that did not exist", 12, metadataOf("dlq."+r.topic("missing")))
	r.query("offsets at the end", 1, describeShareOffsets(g, shareOffsetsIn(t.name, 0)))
}

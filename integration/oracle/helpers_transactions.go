package main

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func initTxnProducerRequest(txn string, timeout int32) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = kmsg.StringPtr(txn), timeout
	req.ProducerID, req.ProducerEpoch = -1, -1
	return req
}

// initTxnProducer gets a producer id and aliases it. It repeats the request while an earlier transaction is being finished.
func (r *run) initTxnProducer(step string, v int16, req *kmsg.InitProducerIDRequest) producer {
	p := producer{id: -1, epoch: -1}
	if req.TransactionalID != nil {
		p.txn = *req.TransactionalID
	}
	r.await(step, v, func() kmsg.Request { return req }, func(resp kmsg.Response) bool {
		return !notReady(resp.(*kmsg.InitProducerIDResponse).ErrorCode)
	}, func(resp kmsg.Response) {
		a := resp.(*kmsg.InitProducerIDResponse)
		p.id, p.epoch = a.ProducerID, a.ProducerEpoch
		if a.ProducerID >= 0 {
			r.aliasProducerID(a.ProducerID, "producer of "+p.txn)
		}
	})
	return p
}

func (r *run) aliasProducerID(id int64, token string) {
	if r.token("ProducerID", render(id)) == render(id) {
		r.aliasValue("ProducerID", id, token)
	}
}

func addPartitionsToTxnRequest(p producer, topic string, partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.txn, p.id, p.epoch
	t := kmsg.NewAddPartitionsToTxnRequestTopic()
	t.Topic, t.Partitions = topic, partitions
	req.Topics = append(req.Topics, t)
	x := kmsg.NewAddPartitionsToTxnRequestTransaction()
	x.TransactionalID, x.ProducerID, x.ProducerEpoch = p.txn, p.id, p.epoch
	u := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
	u.Topic, u.Partitions = topic, partitions
	x.Topics = append(x.Topics, u)
	req.Transactions = append(req.Transactions, x)
	return req
}

// addPartitionsToTxn adds partitions to a transaction. It repeats the request while an earlier transaction is being finished.
func (r *run) addPartitionsToTxn(step string, v int16, p producer, topic string, partitions ...int32) {
	r.await(step, v, func() kmsg.Request { return addPartitionsToTxnRequest(p, topic, partitions...) }, func(resp kmsg.Response) bool {
		for _, t := range resp.(*kmsg.AddPartitionsToTxnResponse).Topics {
			for _, x := range t.Partitions {
				if notReady(x.ErrorCode) {
					return false
				}
			}
		}
		return true
	})
}

func endTxnRequest(p producer, commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.txn, p.id, p.epoch, commit
	return req
}

func (r *run) endTxn(step string, v int16, p producer, commit bool) *kmsg.EndTxnResponse {
	resp, _ := r.await(step, v, func() kmsg.Request { return endTxnRequest(p, commit) }, func(resp kmsg.Response) bool {
		return !notReady(resp.(*kmsg.EndTxnResponse).ErrorCode)
	}, func(resp kmsg.Response) {
		if a := resp.(*kmsg.EndTxnResponse); a.ProducerID >= 0 {
			r.aliasProducerID(a.ProducerID, "producer of "+p.txn)
		}
	}).(*kmsg.EndTxnResponse)
	return resp
}

// txnBatch is a batch that belongs to the transaction of a producer.
func txnBatch(p producer, seq int32, values ...string) batchSpec {
	return batchSpec{values: values, attrs: 0x10, producerID: p.id, hasProducer: true, producerEpoch: p.epoch, seq: seq}
}

func (r *run) produceInTxn(step string, v int16, p producer, topic string, bs ...batchSpec) {
	r.query(step, v, produceBatchesRequest(topic, kmsg.StringPtr(p.txn), bs...))
}

// waitForTxnMarkers waits until the markers of a transaction are written to all its partitions.
func (r *run) waitForTxnMarkers(txn string) {
	r.waitFor(0, func() kmsg.Request { return describeTransactions(txn) }, func(resp kmsg.Response) bool {
		l := resp.(*kmsg.DescribeTransactionsResponse).TransactionStates
		return len(l) == 1 && !strings.HasPrefix(l[0].State, "Prepare")
	})
}

func fetchWithIsolation(topic string, isolation int8, from int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = 100, 0, 1<<20, isolation
	req.ReplicaID, req.SessionEpoch = -1, -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = from, 1<<20
	p.CurrentLeaderEpoch, p.LogStartOffset, p.LastFetchedEpoch = -1, -1, -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

func listOffsetsWithIsolation(topic string, isolation int8, timestamp int64) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = -1, isolation
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// waitForLastStableOffset waits until the last stable offset of partition 0 reaches offset. Markers are written after the response to
// EndTxn.
func (r *run) waitForLastStableOffset(topic string, offset int64) {
	r.waitFor(4, func() kmsg.Request { return listOffsetsWithIsolation(topic, readCommitted, latest) }, func(resp kmsg.Response) bool {
		t := resp.(*kmsg.ListOffsetsResponse).Topics
		return len(t) == 1 && len(t[0].Partitions) == 1 && t[0].Partitions[0].Offset >= offset
	})
}

// recordBothIsolationLevels records what partition 0 shows with and without uncommitted records.
func (r *run) recordBothIsolationLevels(step, topic string) {
	r.query(step+": all records", 11, fetchWithIsolation(topic, readUncommitted, 0))
	r.query(step+": committed records", 11, fetchWithIsolation(topic, readCommitted, 0))
	r.query(step+": committed records, v4", 4, fetchWithIsolation(topic, readCommitted, 0))
	r.query(step+": end of the log", 4, listOffsetsWithIsolation(topic, readUncommitted, latest))
	r.query(step+": end of what is stable", 4, listOffsetsWithIsolation(topic, readCommitted, latest))
}

func describeTransactions(ids ...string) *kmsg.DescribeTransactionsRequest {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	return req
}

// noTxnCompleting reports whether none of the described transactions is still being finished.
func noTxnCompleting(resp kmsg.Response) bool {
	for _, s := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		if strings.HasPrefix(s.State, "Prepare") {
			return false
		}
	}
	return true
}

func describeProducersRequest(topic string, partitions ...int32) *kmsg.DescribeProducersRequest {
	req := kmsg.NewPtrDescribeProducersRequest()
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic, t.Partitions = topic, partitions
	req.Topics = append(req.Topics, t)
	return req
}

package sim

import (
	"context"

	"cordwood/fsm/partition"
)

// The steps of scripts that produce and consume.

// produceOne sends a batch of one fresh record to a node that leads.
func (w *World) produceOne(id int32, acks int16) *produceCall {
	n := w.node(id)
	if n.leader() == nil {
		w.fail("node %d does not lead", id)
	}
	w.clients.lastRecordID++
	s := &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: acks, recordIDs: []int{w.clients.lastRecordID}}
	w.note("produce %d to node %d, acks %d", s.recordIDs[0], id, acks)
	w.sendProduce(n, s, w.newBatch(s.recordIDs...))
	w.check()
	return s
}

// produceAcksAll produces batches with acks=all.
func (w *World) produceAcksAll(id int32, batches int) (all []*produceCall) {
	for range batches {
		all = append(all, w.produceOne(id, partition.AcksAll))
	}
	return all
}

// produceIdempotent sends the idempotent producer's next batch, or again the one without a response.
func (w *World) produceIdempotent(id int32) *produceCall {
	n, c := w.node(id), &w.clients.idempotent
	if c.recordIDs == nil {
		w.clients.lastRecordID++
		c.recordIDs = []int{w.clients.lastRecordID}
	}
	c.waiting = false
	s := &produceCall{to: n, brokerEpoch: n.brokerEpoch, acks: partition.AcksAll, idempotent: true}
	batch := w.idemBatch(s)
	w.note("produce %v of the idempotent producer to node %d", s.recordIDs, id)
	w.sendProduce(n, s, batch)
	w.check()
	return s
}

// acked reports whether the produce was acknowledged, rejected whether its response is an error.
func (s *produceCall) acked() bool    { return s.done && s.result.Err == nil }
func (s *produceCall) rejected() bool { return s.done && s.result.Err != nil }

// consume reads everything that a node serves to a consumer.
func (w *World) consume(id int32) (recordIDs []int, err error) {
	n := w.node(id)
	for at := int64(0); ; {
		res := n.replicas.Fetch(context.Background(), &partition.FetchRequest{
			ReplicaID: -1, BrokerEpoch: -1, Sequence: -1, MinBytes: 0, MaxBytes: 1 << 20,
			Partitions: []partition.FetchPartition{{
				ID: w.id, FetchOffset: at, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, LogStartOffset: -1, AckOffset: -1, MaxBytes: 1 << 20,
			}},
		}).Wait(context.Background())
		a := res.Answers[0]
		if a.Err != nil {
			return recordIDs, a.Err
		}
		got, end, err := entriesOf(a.Spans, at)
		res.Release()
		if err != nil || end == at {
			return recordIDs, err
		}
		if end > a.HighWatermark {
			w.fail("a consumer reads up to %d at node %d, the high watermark is %d", end, id, a.HighWatermark)
		}
		for _, e := range got {
			if e.recordID >= 0 {
				recordIDs = append(recordIDs, e.recordID)
			}
		}
		at = end
	}
}

// latestOffset returns the newest offset that a node reports to a consumer.
func (w *World) latestOffset(id int32) (int64, error) {
	q := partition.ListOffsetsQuery{ID: w.id, Timestamp: partition.LatestTimestamp, CurrentLeaderEpoch: -1}
	a := w.node(id).replicas.ListOffsets(context.Background(), q)
	return a.Offset, a.Err
}

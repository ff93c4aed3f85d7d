package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

const (
	countBatchRecords = 1000
	countBatchBytes   = 512 << 10
	countQueue        = 4096 // records waiting per partition
)

// countSink produces with acks of 2 and more, which the library's producer does not support. It encodes its own batches and
// sends one at a time per partition, which keeps the order. It retries a batch only if the node cannot have written it.
type countSink struct {
	c           *client.Client
	opt         *ProduceOptions
	topicID     [16]byte
	partitions  []chan countRecord
	partitioner *partitioner
	workers     sync.WaitGroup
	stop        context.CancelFunc // fails what the workers still hold
	serial      sync.Mutex         // done is called from one goroutine at a time
}

// partitioner chooses partitions by key as Kafka's clients do, and in turn for records without one.
type partitioner struct {
	byKey       kgo.TopicPartitioner
	count, next int
}

func newPartitioner(topic string, partitions int) *partitioner {
	return &partitioner{byKey: kgo.StickyKeyPartitioner(nil).ForTopic(topic), count: partitions}
}

func (p *partitioner) choose(r *kgo.Record) int32 {
	if r.Key != nil {
		return int32(p.byKey.Partition(r, p.count))
	}
	chosen := p.next
	p.next = (p.next + 1) % p.count
	return int32(chosen)
}

type countRecord struct {
	r    *kgo.Record
	done func(*kgo.Record, error)
}

func newCountSink(c *client.Client, o *ProduceOptions, leaders *client.Leaders) *countSink {
	ctx, stop := context.WithCancel(context.Background())
	s := &countSink{c: c, opt: o, topicID: leaders.TopicID, partitioner: newPartitioner(o.Topic, len(leaders.Nodes)), stop: stop}
	for p := range leaders.Nodes {
		queue := make(chan countRecord, countQueue)
		s.partitions = append(s.partitions, queue)
		w := &countWorker{sink: s, partition: int32(p), leader: -1}
		s.workers.Go(func() { w.work(ctx, queue) })
	}
	return s
}

// Send puts the record into its partition's queue; it waits while that is full.
func (s *countSink) Send(ctx context.Context, r *kgo.Record, done func(*kgo.Record, error)) {
	if r.Partition < 0 {
		r.Partition = s.partitioner.choose(r)
	}
	if r.Timestamp.IsZero() {
		r.Timestamp = time.Now().Truncate(time.Millisecond)
	}
	select {
	case s.partitions[r.Partition] <- countRecord{r, done}:
	case <-ctx.Done():
		s.finished([]countRecord{{r, done}}, ctx.Err())
	}
}

// Finish closes the queues and waits for the workers, each bounded by --delivery-timeout. After an interrupt, records fail that are still
// pending after the grace period.
func (s *countSink) Finish(ctx context.Context) error {
	for _, q := range s.partitions {
		close(q)
	}
	done := make(chan struct{})
	go func() {
		s.workers.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-time.After(gracePeriod(ctx)):
	}
	s.stop()
	<-done
	return nil
}

func (s *countSink) Close() {
	s.stop()
	s.c.Close()
}

func (s *countSink) finished(batch []countRecord, err error) {
	s.serial.Lock()
	defer s.serial.Unlock()
	for _, c := range batch {
		c.done(c.r, err)
	}
}

// countWorker sends one partition's records. It is used by its own goroutine alone.
type countWorker struct {
	sink      *countSink
	partition int32
	leader    int32 // -1: to be looked up
}

// work sends the queued records in batches until the queue is closed and drained.
func (w *countWorker) work(ctx context.Context, queue chan countRecord) {
	for first := range queue {
		batch, bytes := []countRecord{first}, len(first.r.Value)
	fill:
		for len(batch) < countBatchRecords && bytes < countBatchBytes {
			select {
			case next, ok := <-queue:
				if !ok {
					break fill
				}
				batch, bytes = append(batch, next), bytes+len(next.r.Value)
			default:
				break fill
			}
		}
		w.deliverFitting(ctx, batch)
	}
}

// deliverFitting halves a batch that is too large for the topic, so that only records which are too large by themselves fail.
func (w *countWorker) deliverFitting(ctx context.Context, batch []countRecord) {
	err := w.deliver(ctx, batch)
	if len(batch) == 1 || !errors.Is(err, kerr.MessageTooLarge) {
		w.sink.finished(batch, err)
		return
	}
	w.deliverFitting(ctx, batch[:len(batch)/2])
	w.deliverFitting(ctx, batch[len(batch)/2:])
}

// deliver sends a batch until it is acknowledged, may have been written, or times out.
func (w *countWorker) deliver(ctx context.Context, batch []countRecord) error {
	ctx, cancel := context.WithTimeout(ctx, w.sink.opt.Delivery)
	defer cancel()
	var records []*kgo.Record
	for _, c := range batch {
		records = append(records, c.r)
	}
	encoded, err := client.EncodeRecords(records, codecs[w.sink.opt.Compression])
	if err != nil {
		return err
	}
	for {
		offset, err := w.try(ctx, encoded)
		if err == nil {
			for i, c := range batch {
				c.r.Offset = offset + int64(i)
			}
			return nil
		}
		w.leader = -1
		if !neverWritten(err) {
			return err
		}
		if !client.Pause(ctx, cli.RetryInterval) {
			return err
		}
	}
}

// neverWritten reports whether the node refused before it appended anything, so that a retry cannot write duplicates.
func neverWritten(err error) bool {
	var none *noLeaderError
	if errors.As(err, &none) {
		return true
	}
	for _, e := range []error{
		kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID,
		kerr.NotEnoughReplicas, kerr.ThrottlingQuotaExceeded,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// noLeaderError reports that a partition had no leader to send to.
type noLeaderError struct{ cause error }

func (e *noLeaderError) Error() string { return e.cause.Error() }
func (e *noLeaderError) Unwrap() error { return e.cause }

// lookUp finds the partition's leader.
func (w *countWorker) lookUp(ctx context.Context) error {
	leaders, err := w.sink.c.Leaders(ctx, w.sink.opt.Topic)
	if err != nil {
		return &noLeaderError{err}
	}
	if int(w.partition) < len(leaders.Nodes) {
		w.leader = leaders.Nodes[w.partition]
	}
	if w.leader < 0 {
		return &noLeaderError{client.Refused(fmt.Sprintf("%s/%d", w.sink.opt.Topic, w.partition), kerr.LeaderNotAvailable.Code, nil)}
	}
	return nil
}

// try sends a batch to the partition's current leader and returns the offset of its first record.
func (w *countWorker) try(ctx context.Context, records []byte) (int64, error) {
	if w.leader < 0 {
		if err := w.lookUp(ctx); err != nil {
			return 0, err
		}
	}
	return w.sink.c.ProduceBatch(ctx, w.leader, &client.Batch{
		Topic: w.sink.opt.Topic, TopicID: w.sink.topicID, Partition: w.partition,
		Acks: w.sink.opt.AcksCount, Wait: produceTimeout, Records: records,
	})
}

package audit

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cordwood/cluster/loop"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// Queue and batch limits.
const (
	queueMax      = 10_000
	queueMaxBytes = 8 << 20
	batchMax      = 1000
	batchMaxBytes = 256 << 10
	// writeTimeout bounds the retries of a batch. It is far longer than a leader election.
	writeTimeout = 2 * time.Minute
)

// Options configure a Recorder. Wall and Registerer are optional.
type Options struct {
	Node       int32
	Topic      Topic
	Wall       func() time.Time // for the records; nil: time.Now
	Registerer prometheus.Registerer
	Logger     *slog.Logger
}

// Recorder writes a node's audit log. Note and WriteNow are safe for concurrent use; Run and Flush must not run concurrently.
type Recorder struct {
	opt     Options
	woken   loop.Waker
	records *prometheus.CounterVec

	// Run's goroutine owns these.
	writer    writer
	unwritten []record.NewRecord // a batch that is still to be written

	mu         sync.Mutex // a leaf lock
	aggregator *aggregator
	queue      []record.NewRecord
	bytes      int // total size of the queued values
	overflowed int // records dropped because the queue was full, not logged yet
}

// New returns a recorder. Nothing is written before Run.
func New(opt Options) (*Recorder, error) {
	if opt.Wall == nil {
		opt.Wall = time.Now
	}
	r := &Recorder{
		opt: opt, writer: writer{topic: opt.Topic, id: record.NoProducerID}, woken: loop.NewWaker(),
		records: newRecords(), aggregator: newAggregator(),
	}
	if opt.Registerer == nil {
		return r, nil
	}
	return r, opt.Registerer.Register(r.records)
}

// Metrics returns this package's collectors for documentation. They must not be collected.
func Metrics() []prometheus.Collector { return []prometheus.Collector{newRecords()} }

func newRecords() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cordwood_audit_records_total", Help: "Audit records by result: written or dropped.",
	}, []string{"result"})
}

// Note queues an event. It never blocks.
func (r *Recorder) Note(e dialect.AuditRecord) {
	e.Node, e.Time = r.opt.Node, r.opt.Wall()
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Often && !r.aggregator.add(&e, time.Now()) {
		return
	}
	r.push(&e)
	r.woken.Wake()
}

// WriteNow writes an event that has its own time, past the queue. It retries until the record is committed or ctx ends.
func (r *Recorder) WriteNow(ctx context.Context, e dialect.AuditRecord) error {
	e.Node = r.opt.Node
	w := writer{topic: r.opt.Topic, id: record.NoProducerID}
	if err := w.write(ctx, []record.NewRecord{{Value: e.Encode(), Timestamp: r.opt.Wall().UnixMilli()}}); err != nil {
		return err
	}
	r.records.WithLabelValues("written").Inc()
	return nil
}

// push queues a record, or drops it if the queue is full. The caller holds mu.
func (r *Recorder) push(e *dialect.AuditRecord) {
	line := e.Encode()
	if len(r.queue) >= queueMax || r.bytes+len(line) > queueMaxBytes {
		r.overflowed++
		r.records.WithLabelValues("dropped").Inc()
		return
	}
	r.queue = append(r.queue, record.NewRecord{Value: line, Timestamp: e.Time.UnixMilli()})
	r.bytes += len(line)
}

// take dequeues the next batch. next is when aggregated events are due, or zero if there are none. With all, they are flushed early.
func (r *Recorder) take(now time.Time, all bool) (batch []record.NewRecord, next time.Time) {
	if batch, r.unwritten = r.unwritten, nil; batch != nil {
		return batch, next
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	lines, next := r.aggregator.due(now, all)
	for i := range lines {
		r.push(&lines[i])
	}
	n, size := 0, 0
	for ; n < len(r.queue) && n < batchMax && size < batchMaxBytes; n++ {
		size += len(r.queue[n].Value)
	}
	batch, r.queue, r.bytes = r.queue[:n:n], r.queue[n:], r.bytes-size
	if len(r.queue) == 0 {
		r.queue = nil
	}
	return batch, next
}

// Run writes queued events until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	for ctx.Err() == nil {
		batch, next := r.take(time.Now(), false)
		if len(batch) > 0 {
			r.write(ctx, batch)
		} else {
			r.wait(ctx, next)
		}
	}
}

// wait returns when there may be something to write.
func (r *Recorder) wait(ctx context.Context, due time.Time) {
	timer := time.NewTimer(aggregateInterval)
	defer timer.Stop()
	if !due.IsZero() {
		timer.Reset(time.Until(due))
	}
	select {
	case <-ctx.Done():
	case <-r.woken:
	case <-timer.C:
	}
}

// Flush writes the remaining events until ctx ends. Run must have returned. Events queued after Flush are lost.
func (r *Recorder) Flush(ctx context.Context) {
	for {
		batch, _ := r.take(time.Now(), true)
		if len(batch) == 0 {
			return
		}
		if r.write(ctx, batch); ctx.Err() != nil {
			r.mu.Lock()
			left := len(r.unwritten) + len(r.queue)
			r.mu.Unlock()
			r.dropped(left, ctx.Err())
			return
		}
	}
}

// write retries a batch for up to writeTimeout. If ctx ends, the next take returns the batch again.
func (r *Recorder) write(ctx context.Context, batch []record.NewRecord) {
	limited, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := r.writer.write(limited, batch)
	if err != nil && ctx.Err() != nil {
		r.unwritten = batch
		return
	}
	if err != nil {
		r.dropped(len(batch), err)
		return
	}
	r.records.WithLabelValues("written").Add(float64(len(batch)))
	r.mu.Lock()
	overflowed := r.overflowed
	r.overflowed = 0
	r.mu.Unlock()
	if overflowed > 0 {
		r.opt.Logger.Warn("audit records were lost: the queue was full", "records", overflowed)
	}
}

// dropped counts and logs lost records.
func (r *Recorder) dropped(records int, err error) {
	r.records.WithLabelValues("dropped").Add(float64(records))
	r.opt.Logger.Warn("audit records were lost: they could not be written to the topic "+metadata.AuditTopic, "records", records, "err", err)
}

package workload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Writer sends records at a steady rate with acks=all and idempotence. It writes each acknowledgement to a file for `cordwood
// verify`: partition, offset and id, separated by tabs.
type Writer struct {
	Tag  string // begins the id of each record
	File string // receives the acknowledgements

	client *kgo.Client
	out    *bufio.Writer
	file   *os.File
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex // guards all below, and out
	acked    int
	failed   []error
	last     time.Time
	gaps     []gap
	latency  []Took               // only with WriterOptions.Timed
	inFlight map[string]time.Time // send time, by record id
}

// shortestGap is the shortest time without an acknowledgement that is noted: well above the pace of a writer, well below any outage.
const shortestGap = 10 * time.Millisecond

type gap struct {
	at     time.Time // its end
	length time.Duration
}

// SoFar copies the acknowledgements until now to another file.
func (w *Writer) SoFar(name string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.out.Flush(); err != nil {
		return err
	}
	b, err := os.ReadFile(w.File)
	if err != nil {
		return err
	}
	return os.WriteFile(name, b, 0o644)
}

// WriterOptions configure a Writer.
type WriterOptions struct {
	Seeds []string
	Topic string
	Tag   string
	File  string
	Rate  int  // records per second
	Size  int  // bytes per record
	Timed bool // keep the latency of every record, for Times
	Ahead int  // maximum records in flight; 0: no limit

	// Acked is called with each acknowledged record, and how long it waited. It must return soon. May be nil.
	Acked func(partition int32, offset int64, id string, latency time.Duration)

	Partition *int32    // the only one to write to; nil: round-robin
	Client    []kgo.Opt // more settings of the client, such as TLS and SASL
}

// Took is the latency of one record.
type Took struct {
	At time.Time     // when the record was handed to the client
	D  time.Duration // from then to the acknowledgement
}

// StartWriter starts a writer. It sends until Stop, and retries every retriable error.
func StartWriter(opt WriterOptions) (*Writer, error) {
	partitioner := kgo.RoundRobinPartitioner()
	if opt.Partition != nil {
		partitioner = kgo.ManualPartitioner()
	}
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(opt.Seeds...),
		kgo.DefaultProduceTopic(opt.Topic),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(partitioner),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // so that records take as many bytes as Size says
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.RetryTimeout(60 * time.Second),
		kgo.RecordDeliveryTimeout(90 * time.Second),
		kgo.ProduceRequestTimeout(5 * time.Second),
		kgo.DialTimeout(time.Second),
		kgo.AlwaysRetryEOF(), // a node that is killed, or of an earlier release, may close a connection before its first response
	}, opt.Client...)...)
	if err != nil {
		return nil, err
	}
	f, err := os.Create(opt.File)
	if err != nil {
		client.Close()
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &Writer{Tag: opt.Tag, File: opt.File, client: client, file: f, out: bufio.NewWriter(f), cancel: cancel,
		done: make(chan struct{}), last: time.Now(), inFlight: map[string]time.Time{}}
	go w.run(ctx, opt)
	return w, nil
}

func (w *Writer) run(ctx context.Context, opt WriterOptions) {
	defer close(w.done)
	tick := time.NewTicker(time.Second / time.Duration(opt.Rate))
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if opt.Ahead > 0 && w.Under(time.Now()) >= opt.Ahead {
			continue
		}
		id := fmt.Sprintf("%s-%d", opt.Tag, n)
		value := id + " "
		value += strings.Repeat("x", max(0, opt.Size-len(value)))
		rec := &kgo.Record{Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}}
		if opt.Partition != nil {
			rec.Partition = *opt.Partition
		}
		at := time.Now()
		w.mu.Lock()
		w.inFlight[id] = at
		w.mu.Unlock()
		w.client.Produce(context.Background(), rec, func(r *kgo.Record, err error) {
			if err == nil && opt.Acked != nil {
				opt.Acked(r.Partition, r.Offset, id, time.Since(at))
			}
			w.note(id, at, opt.Timed, r, err)
		})
	}
}

func (w *Writer) note(id string, at time.Time, timed bool, r *kgo.Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.inFlight, id)
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			w.failed = append(w.failed, err)
		}
		return
	}
	now := time.Now()
	if d := now.Sub(w.last); d > shortestGap {
		w.gaps = append(w.gaps, gap{at: now, length: d})
	}
	w.last = now
	w.acked++
	if timed {
		w.latency = append(w.latency, Took{at, now.Sub(at)})
	}
	fmt.Fprintf(w.out, "%d\t%d\t%s\n", r.Partition, r.Offset, id)
}

// Acked returns the number of acknowledged records so far.
func (w *Writer) Acked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acked
}

// Errors returns the errors of records that failed permanently.
func (w *Writer) Errors() []error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.failed)
}

// LongestGap returns the longest time without an acknowledgement that ended after since or has not ended yet. It ignores times below
// shortestGap.
func (w *Writer) LongestGap(since time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := time.Since(w.last)
	for _, g := range w.gaps {
		if g.at.After(since) {
			longest = max(longest, g.length)
		}
	}
	return longest
}

// Times returns the sorted latencies of the records that were handed over in [from, to) and acknowledged so far. The writer must be
// Timed.
func (w *Writer) Times(from, to time.Time) []time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []time.Duration
	for _, t := range w.latency {
		if !t.At.Before(from) && t.At.Before(to) {
			out = append(out, t.D)
		}
	}
	slices.Sort(out)
	return out
}

// Under returns the number of in-flight records that were sent before the given time.
func (w *Writer) Under(before time.Time) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.inFlight {
		if at.Before(before) {
			n++
		}
	}
	return n
}

// WaitAcked waits until n more records are acknowledged.
func (w *Writer) WaitAcked(ctx context.Context, n int) error {
	want := w.Acked() + n
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for w.Acked() < want {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d of %d more records acknowledged: %w", w.Acked()-(want-n), n, ctx.Err())
		case <-tick.C:
		}
	}
	return nil
}

// Stop stops sending, waits for outstanding records, at most for the limit, and closes the file.
func (w *Writer) Stop(limit time.Duration) error {
	w.cancelSending()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := w.client.Flush(ctx)
	w.client.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(err, w.out.Flush(), w.file.Close())
}

// cancelSending stops the sender. Records that the client has already go on.
func (w *Writer) cancelSending() {
	w.cancel()
	<-w.done
}

package scenarios

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/transport/client"
)

// produceClient is the part of kgo.Client that a producer uses.
type produceClient interface {
	Produce(context.Context, *kgo.Record, func(*kgo.Record, error))
	Close()
}

// connectProducer returns a client that has written one unmeasured record, so its connection and its producer id exist before the fault.
// It retries without limit and after short pauses, so that an outage is the cluster's and not the client's.
func connectProducer(ctx context.Context, seeds []string, v variant) (*kgo.Client, error) {
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.DefaultProduceTopic(v.topic()),
		kgo.DisableClientMetrics(),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(1 << 20),
		kgo.MaxBufferedBytes(64 << 20),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.UnknownTopicRetries(-1),
		kgo.ProduceRequestTimeout(5 * time.Second),
		kgo.DialTimeout(time.Second),
	}
	if v.leaderAck {
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	// ProduceSync would ignore ctx once the record is in flight.
	done := make(chan error, 1)
	c.Produce(ctx, kgo.StringRecord("warm-up"), func(_ *kgo.Record, err error) { done <- err })
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("write to %s: %w", v.topic(), err)
	}
	return c, nil
}

// keyPrefix begins the key of every measured record. Its sequence number follows.
const keyPrefix = "bench-"

// sequenceOf returns the sequence number in a key, or false if the record is not a measured one.
func sequenceOf(key []byte) (int, bool) {
	digits, ok := strings.CutPrefix(string(key), keyPrefix)
	n, err := strconv.Atoi(digits)
	return n, ok && err == nil
}

// schedule says when each record is due. It is fixed in advance, so a stalled or blocked producer cannot thin out the records that would
// show the stall (coordinated omission).
type schedule struct {
	origin   time.Time // of all times in a scenario
	first    time.Duration
	interval time.Duration
}

func (s schedule) due(sequence int) time.Duration {
	return s.first + time.Duration(sequence)*s.interval
}

func (s schedule) now() time.Duration { return time.Since(s.origin) }

// producer writes records on a schedule and notes their acknowledgements.
type producer struct {
	schedule
	client produceClient
	cancel context.CancelFunc
	sent   chan struct{} // closed when the send loop has ended

	mu      sync.Mutex // guards the fields below; callbacks run on the client's goroutine
	writes  []write    // by sequence number
	stopped bool
	end     time.Duration // once stopped: records due from then on are not sent
}

func startProducer(ctx context.Context, client produceClient, s schedule, size int) *producer {
	ctx, cancel := context.WithCancel(ctx)
	p := &producer{schedule: s, client: client, cancel: cancel, sent: make(chan struct{})}
	go p.send(ctx, size)
	return p
}

func (p *producer) send(ctx context.Context, size int) {
	defer close(p.sent)
	for sequence := 0; ; sequence++ {
		if harness.Sleep(ctx, p.due(sequence)-p.now()) != nil || !p.admit(sequence) {
			return
		}
		record := &kgo.Record{Key: []byte(keyPrefix + strconv.Itoa(sequence)), Value: make([]byte, size)}
		_, _ = rand.Read(record.Value) // so that a client's compression does not lighten the load; it never fails
		p.client.Produce(ctx, record, func(r *kgo.Record, err error) { p.complete(sequence, r, err) })
	}
}

// admit adds the next record to the writes, unless it is due after the end.
func (p *producer) admit(sequence int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped && p.due(sequence) >= p.end {
		return false
	}
	p.writes = append(p.writes, write{due: p.due(sequence)})
	return true
}

// complete notes the outcome of a record.
func (p *producer) complete(sequence int, r *kgo.Record, err error) {
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.writes[sequence].err = err
		return
	}
	p.writes[sequence] = write{due: p.due(sequence), acked: true, ackedAt: now, partition: r.Partition, offset: r.Offset}
}

// caughtUp reports whether a record that was due at or after the given time has been acknowledged.
func (p *producer) caughtUp(since time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.writes) - 1; i >= 0 && p.writes[i].due >= since; i-- {
		if p.writes[i].acked {
			return true
		}
	}
	return false
}

// stop ends the schedule. Records that were due earlier are still sent.
func (p *producer) stop(end time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	p.end = end
}

// drain waits for the outstanding records of a stopped producer, or until ctx ends.
func (p *producer) drain(ctx context.Context) {
	select {
	case <-p.sent:
	case <-ctx.Done():
		return
	}
	for p.outstanding() {
		if !client.Pause(ctx, pollInterval) {
			return // what is still outstanding counts as unacknowledged
		}
	}
}

// outstanding reports whether the client has a record that it has neither acknowledged nor given up on.
func (p *producer) outstanding() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.writes, func(w write) bool { return !w.acked && w.err == nil })
}

// close abandons the outstanding records.
func (p *producer) close() {
	p.cancel()
	p.client.Close()
	<-p.sent
}

// result returns every record that was due before the end, including those that a blocked client never accepted.
func (p *producer) result() []write { return p.writesUntil(p.end) }

// writesUntil returns the records so far, and all others that were due before the given time.
func (p *producer) writesUntil(end time.Duration) []write {
	p.mu.Lock()
	defer p.mu.Unlock()
	writes := append([]write{}, p.writes...)
	for p.due(len(writes)) < end {
		writes = append(writes, write{due: p.due(len(writes))})
	}
	return writes
}

package scenarios

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Stream names a client and what it writes.
type Stream struct {
	Client  string
	Subject string // a commit rule, Uninvolved, OffsetCommits or Transactions
}

func (s Stream) String() string { return s.Client + ", " + s.Subject }

// HasConsumer reports whether a consumer reads what the stream writes.
func (s Stream) HasConsumer() bool { return s.Subject != OffsetCommits }

// consumption notes when a consumer got each record, and the errors that belong to no record.
type consumption struct {
	origin time.Time

	mu        sync.Mutex            // guards the fields below
	delivered map[int]time.Duration // the first delivery, by sequence number
	errs      []error
}

func (c *consumption) deliver(key []byte) {
	now := time.Since(c.origin)
	sequence, measured := sequenceOf(key)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, repeated := c.delivered[sequence]
	if measured && !repeated {
		c.delivered[sequence] = now
	}
}

func (c *consumption) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errs = append(c.errs, err)
}

// forgetErrors drops the errors of the clients' start.
func (c *consumption) forgetErrors() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errs = nil
}

// stream is a running producer and its consumer.
type stream struct {
	Stream
	*consumption
	producer *producer
	// countLost returns how many acknowledged writes no longer exist. An error means that this is unknown.
	countLost func(context.Context, []write) (int, error)
}

func newStream(name Stream, origin time.Time) *stream {
	return &stream{Stream: name, consumption: &consumption{origin: origin, delivered: map[int]time.Duration{}}}
}

func (s *stream) start(ctx context.Context, c produceClient, rate int) {
	due := schedule{origin: s.origin, first: time.Since(s.origin), interval: time.Second / time.Duration(rate)}
	s.producer = startProducer(ctx, c, due, recordBytes)
}

// observe returns what the clients have seen so far. It includes every record that was due before end.
func (s *stream) observe(end time.Duration) observation {
	writes := s.producer.writesUntil(end)
	s.mu.Lock()
	defer s.mu.Unlock()
	return observation{Stream: s.Stream, writes: writes, delivered: maps.Clone(s.delivered), errs: slices.Clone(s.errs)}
}

// checkComplete returns an error while a record that was due before end may still be acknowledged or delivered.
func (s *stream) checkComplete(end time.Duration) error {
	writes := s.producer.writesUntil(end)
	s.mu.Lock()
	defer s.mu.Unlock()
	for sequence, w := range writes {
		_, delivered := s.delivered[sequence]
		switch {
		case w.due >= end || w.err != nil:
		case !w.acked:
			return fmt.Errorf("%s: record %d is not acknowledged", s.Stream, sequence)
		case s.HasConsumer() && !delivered:
			return fmt.Errorf("%s: record %d is not delivered", s.Stream, sequence)
		}
	}
	return nil
}

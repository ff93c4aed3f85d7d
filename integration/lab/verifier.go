package lab

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// verifier compares what was acknowledged with what can be read.
type verifier struct {
	mu         sync.Mutex
	acked      map[int64]string // acknowledged and not yet verified, by offset
	read       map[int64]string // read and not acknowledged yet
	nextOffset int64            // the reader has passed all offsets below
	counters   counters
}

// counters are the verifier's results so far.
type counters struct {
	acked, found, lost int           // records
	last               time.Time     // of the newest acknowledgement
	latency            time.Duration // of that record
	longest            time.Duration // between two acknowledgements
}

func newVerifier() *verifier {
	return &verifier{acked: map[int64]string{}, read: map[int64]string{}, counters: counters{last: time.Now()}}
}

func (w *verifier) now() counters {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counters
}

// acknowledged registers an acknowledged record.
func (w *verifier) acknowledged(offset int64, id string, latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.counters.acked > 0 {
		w.counters.longest = max(w.counters.longest, now.Sub(w.counters.last))
	}
	w.counters.acked++
	w.counters.last, w.counters.latency = now, latency
	if offset >= w.nextOffset {
		w.acked[offset] = id
		return
	}
	w.count(w.read[offset] == id)
	delete(w.read, offset)
}

// consumed registers a consumed record. Offsets increase, so skipped offsets are missing from the log.
func (w *verifier) consumed(offset int64, id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for at := w.nextOffset; at < offset; at++ {
		if _, expected := w.acked[at]; expected {
			w.count(false)
			delete(w.acked, at)
		}
	}
	if want, acked := w.acked[offset]; acked {
		w.count(want == id)
		delete(w.acked, offset)
	} else {
		w.read[offset] = id
		delete(w.read, offset-unackedMax) // too old to be acknowledged
	}
	w.nextOffset = offset + 1
}

// unackedMax is how many offsets later an acknowledgement may come.
const unackedMax = 100_000

func (w *verifier) count(found bool) {
	if found {
		w.counters.found++
	} else {
		w.counters.lost++
	}
}

// consume reads the topic from the start until ctx ends.
func (w *verifier) consume(ctx context.Context, seeds []string, topic string) error {
	c, err := kgo.NewClient(
		kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.DialTimeout(time.Second), kgo.FetchMaxWait(100*time.Millisecond), kgo.RequestTimeoutOverhead(requestTimeoutOverhead),
		kgo.MetadataMaxAge(metadataMaxAge),
	)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fetches.EachRecord(func(r *kgo.Record) {
			id := ""
			for _, h := range r.Headers {
				if h.Key == "id" {
					id = string(h.Value)
				}
			}
			w.consumed(r.Offset, id)
		})
	}
}

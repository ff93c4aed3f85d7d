package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// fakeTopic keeps batches as a leader does: one that it has already is not appended again.
type fakeTopic struct {
	mu      sync.Mutex
	ids     int64
	next    map[int64]int32
	lines   []dialect.AuditRecord
	tries   int
	fail    func(try int) error // before the append
	losing  func(try int) bool  // the answer, after the append
	blocked atomic.Bool
}

func (f *fakeTopic) ProducerID(context.Context) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ids++
	return f.ids, nil
}

func (f *fakeTopic) Append(ctx context.Context, batch []byte) error {
	if f.blocked.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tries++
	if f.fail != nil {
		if err := f.fail(f.tries); err != nil {
			return err
		}
	}
	h, err := record.ValidateProduce(batch, record.ProduceRules{
		RequestVersion: 9, MaxBytes: 1 << 20, SegmentBytes: 1 << 30, MaxRecord: 1 << 20, Now: time.Now().UnixMilli(),
		BeforeMaxMS: 1 << 60, AfterMaxMS: 1 << 60,
	})
	if err != nil {
		return err
	}
	switch next := f.next[h.ProducerID]; {
	case h.BaseSequence < next:
		return nil // a duplicate
	case h.BaseSequence > next:
		return kerr.OutOfOrderSequenceNumber
	}
	if f.next == nil {
		f.next = map[int64]int32{}
	}
	f.next[h.ProducerID] += h.Count
	var records record.RecordReader
	if err := records.Reset(&h, batch); err != nil {
		return err
	}
	for records.Next() {
		line, err := dialect.DecodeAuditRecord(records.Record.Value)
		if err != nil {
			return err
		}
		f.lines = append(f.lines, line)
	}
	if f.losing != nil && f.losing(f.tries) {
		return errors.New("the connection is gone")
	}
	return nil
}

// written returns the lines that are in the topic.
func (f *fakeTopic) written() []dialect.AuditRecord {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.lines)
}

// running starts a recorder in a bubble of virtual time. stop ends it.
func running(t *testing.T, f *fakeTopic) (r *Recorder, log *bytes.Buffer, stop func()) {
	log = &bytes.Buffer{}
	r, err := New(Options{Node: 3, Topic: f, Logger: slog.New(slog.NewTextHandler(log, nil))})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { r.Run(ctx) })
	return r, log, func() { cancel(); wg.Wait() }
}

// lost counts the records that were dropped.
func lost(t *testing.T, r *Recorder) float64 {
	var m dto.Metric
	require.NoError(t, r.records.WithLabelValues("dropped").Write(&m))
	return m.GetCounter().GetValue()
}

// pass lets time go by, and the recorder do what it then does.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func refusal(topic string) dialect.AuditRecord {
	return dialect.AuditRecord{Principal: "User:bob", Address: "10.0.0.8", API: "Fetch", Action: "read",
		Resource: dialect.AuditResource{Type: "topic", Name: topic}, Outcome: dialect.AuditRefused, Often: true}
}

func TestEqualRefusalsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{}
		r, _, stop := running(t, f)
		defer stop()
		began := time.Now()
		for range 100 {
			r.Note(refusal("orders"))
		}
		synctest.Wait()
		require.Len(t, f.written(), 1, "the first is written at once")
		require.Zero(t, f.written()[0].Count)
		require.EqualValues(t, 3, f.written()[0].Node)
		r.Note(refusal("payments"))
		synctest.Wait()
		require.Len(t, f.written(), 2, "another topic is another refusal")
		pass(time.Minute + time.Second)
		require.Len(t, f.written(), 3)
		require.Equal(t, 99, f.written()[2].Count)
		require.WithinDuration(t, began, f.written()[2].Time, time.Second, "the time of the last one")
		pass(time.Hour)
		require.Len(t, f.written(), 3)
		stop()
		require.Empty(t, r.aggregator.byKey, "what has ended is forgotten")
		require.Empty(t, r.aggregator.addresses)
	})
}

func TestOnlyEndlessOffsetCommitsAreAggregated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{}
		r, _, stop := running(t, f)
		defer stop()
		for offset := range 30 {
			r.Note(dialect.AuditRecord{API: "OffsetCommit", Outcome: dialect.AuditDone, Often: true,
				After: map[string]string{"t/0": fmt.Sprint(offset)}})
		}
		pass(time.Minute + time.Second)
		var written []string
		for _, line := range f.written() {
			written = append(written, fmt.Sprint(line.After["t/0"], "x", line.Count))
		}
		require.Equal(t, []string{"0x0", "1x0", "2x0", "3x0", "4x0", "5x0", "6x0", "7x0", "8x0", "9x0", "29x20"}, written)
	})
}

func TestClientThatRequestsManyNamesCannotFillTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{}
		r, _, stop := running(t, f)
		defer stop()
		for i := range 50_000 {
			r.Note(refusal(fmt.Sprint("topic-", i)))
		}
		other := refusal("orders")
		other.Address = "10.0.0.9"
		r.Note(other)
		pass(2 * time.Minute)
		require.Len(t, f.written(), maxKeysPerAddress+3)
		require.Contains(t, fmt.Sprint(f.written()), "10.0.0.9", "others are still seen")
		require.Equal(t, 50_000-maxKeysPerAddress-1, f.written()[len(f.written())-1].Count)

		for i := range 50_000 {
			from := refusal("orders")
			from.Address = fmt.Sprint("host-", i)
			r.Note(from)
		}
		stop()
		require.LessOrEqual(t, len(r.aggregator.byKey), maxKeys+1)
	})
}

func TestRecordsAreThereOnceAfterLostResponsesAndLostLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{
			fail: func(try int) error {
				if try < 4 {
					return kerr.NotLeaderForPartition
				}
				return nil
			},
			losing: func(try int) bool { return try%2 == 0 },
		}
		r, log, stop := running(t, f)
		defer stop()
		for i := range 5 {
			r.Note(dialect.AuditRecord{Action: fmt.Sprint(i)})
			pass(time.Minute)
		}
		require.Len(t, f.written(), 5)
		require.Empty(t, log.String())

		f.mu.Lock()
		f.next = map[int64]int32{1: -1} // the log does not know the producer any more
		f.mu.Unlock()
		r.Note(dialect.AuditRecord{Action: "late"})
		pass(time.Minute)
		require.Len(t, f.written(), 6)
	})
}

func TestNeverWaitsAndReportsWhatWasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{}
		f.blocked.Store(true)
		r, log, stop := running(t, f)
		defer stop()
		began := time.Now()
		for range 3 * queueMax {
			r.Note(dialect.AuditRecord{Action: "create"})
		}
		require.Equal(t, began, time.Now())
		r.mu.Lock()
		require.LessOrEqual(t, len(r.queue), queueMax)
		r.mu.Unlock()
		pass(writeTimeout + time.Second)
		f.blocked.Store(false)
		pass(writeTimeout)
		dropped := lost(t, r)
		require.EqualValues(t, 3*queueMax, dropped+float64(len(f.written())), "every record is written or counted")
		require.Less(t, dropped, 3.0*queueMax)
		require.Contains(t, log.String(), "audit records were lost: they could not be written to the topic __audit")
		require.Contains(t, log.String(), "audit records were lost: the queue was full")
	})
}

func TestWritesTheRestBeforeTheNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeTopic{}
		f.blocked.Store(true)
		r, _, stop := running(t, f)
		r.Note(dialect.AuditRecord{Action: "create"})
		synctest.Wait()
		for range 3 {
			r.Note(refusal("orders"))
		}
		stop()
		f.blocked.Store(false)
		r.Flush(t.Context())
		require.Len(t, f.written(), 3, "the change, the first refusal, and the number of the others")
		require.Equal(t, 2, f.written()[2].Count)

		f.blocked.Store(true)
		r.Note(dialect.AuditRecord{Action: "create"})
		ended, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r.Flush(ended)
		require.EqualValues(t, 1, lost(t, r))
	})
}

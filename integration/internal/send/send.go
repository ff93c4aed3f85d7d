// Package send has the two ways in which the benchmarks produce records: on a schedule, and one at a time.
package send

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Schedule says when each record is due. Latencies count from that time, so that a blocked producer does not look fast.
type Schedule struct {
	Count      int
	Due        func(i int) time.Time
	SleepUntil func(time.Time) error // trades precision for CPU time
}

// Run calls send for each record once it is due, until that returns false. send must not wait for the acknowledgement.
func (s Schedule) Run(ctx context.Context, send func(i int, due time.Time) bool) error {
	for i := range s.Count {
		due := s.Due(i)
		if err := cmp.Or(s.SleepUntil(due), ctx.Err()); err != nil {
			return err
		}
		if !send(i, due) {
			break
		}
	}
	return nil
}

// Writer writes one record after another to one partition.
type Writer struct {
	*kgo.Client
	Partition int32
}

// Write returns when count records have been acknowledged.
func (w Writer) Write(ctx context.Context, count int) error {
	for range count {
		if err := w.ProduceSync(ctx, &kgo.Record{Partition: w.Partition, Value: []byte("next")}).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// LongestGap returns the longest time between two acknowledgements, from the start of a fault until well after its end.
func (w Writer) LongestGap(ctx context.Context, fault func() error) (longest time.Duration, err error) {
	const margin = 500 // records before and after
	if err := w.Write(ctx, margin); err != nil {
		return 0, err
	}
	injected := make(chan error, 1)
	last := time.Now()
	go func() { injected <- fault() }()
	for after := 0; after < margin && err == nil; {
		if len(injected) > 0 {
			after++
		}
		err = w.Write(ctx, 1)
		longest = max(longest, time.Since(last))
		last = time.Now()
	}
	return longest, errors.Join(err, <-injected)
}

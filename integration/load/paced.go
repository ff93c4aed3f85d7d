package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/send"
)

// Paced writes n records at a fixed rate, without waiting for acknowledgements. It returns the sorted latencies. They count from the time
// when a record was due, so that a blocked producer does not look fast.
func Paced(ctx context.Context, t Target, perSecond float64, n int) ([]time.Duration, error) {
	c, err := t.client(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := warm(ctx, c); err != nil {
		return nil, err
	}
	took, failures := make([]time.Duration, n), make([]error, n)
	v, start := value(), time.Now()
	err = send.Schedule{Count: n,
		Due:        func(i int) time.Time { return start.Add(time.Duration(float64(i) / perSecond * float64(time.Second))) },
		SleepUntil: func(due time.Time) error { return harness.Sleep(ctx, time.Until(due)) },
	}.Run(ctx, func(i int, due time.Time) bool {
		c.Produce(ctx, &kgo.Record{Value: v}, func(_ *kgo.Record, err error) { took[i], failures[i] = time.Since(due), err })
		return true
	})
	if err := cmp.Or(err, c.Flush(ctx)); err != nil {
		return nil, err
	}
	if err := cmp.Or(failures...); err != nil {
		return nil, fmt.Errorf("produce to %s: %w", t.Topic, err)
	}
	slices.Sort(took)
	return took, nil
}

package cli

import (
	"context"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cordwood/transport/client"
)

// pacer spreads records evenly over time; behind its schedule it does not wait.
type pacer struct {
	start time.Time
	every float64 // nanoseconds; 0: no limit
}

// NewPacer returns a schedule that starts now.
func NewPacer(perSecond float64) *pacer {
	p := &pacer{start: time.Now()}
	if perSecond > 0 {
		p.every = float64(time.Second) / perSecond
	}
	return p
}

// Due returns when record n should be sent.
func (p *pacer) Due(n int64) time.Time { return p.start.Add(time.Duration(float64(n) * p.every)) }

func (p *pacer) Wait(ctx context.Context, n int64) error {
	if p.every > 0 {
		if d := time.Until(p.Due(n)); d > 0 {
			client.Pause(ctx, d)
		}
	}
	return ctx.Err()
}

// NewHistogram returns a histogram for latencies of 1 µs to 10 min, with three digits.
func NewHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, (10 * time.Minute).Microseconds(), 3)
}

package logcopy

import (
	"context"
	"sync"
	"time"

	"cordwood/transport/client"
)

// Meter tracks the progress of a copy and limits its rate. The zero value has no limit. It is safe for concurrent use.
type Meter struct {
	Rate int64 // bytes per second; set it before use

	mu          sync.Mutex
	phase       string
	began, free time.Time // free: when the bytes so far are within the rate
	done, total int64
	bytes       int64
}

// Progress is the state of a Meter.
type Progress struct {
	Phase    string
	Fraction float64       // 0 if unknown
	Bytes    int64         // in this phase
	Left     time.Duration // an estimate; 0 if unknown
}

// Begin starts a phase with total units of work; 0 if unknown.
func (m *Meter) Begin(phase string, total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.phase, m.began, m.done, m.total, m.bytes = phase, time.Now(), 0, total, 0
}

// Add records work, and waits until its bytes are within the rate.
func (m *Meter) Add(ctx context.Context, units int64, bytes int) error {
	m.mu.Lock()
	m.done, m.bytes = m.done+units, m.bytes+int64(bytes)
	var wait time.Duration
	if m.Rate > 0 {
		if earliest := time.Now().Add(-retryInterval); m.free.Before(earliest) { // unused capacity hardly accumulates
			m.free = earliest
		}
		m.free = m.free.Add(time.Duration(float64(bytes) / float64(m.Rate) * float64(time.Second)))
		wait = time.Until(m.free)
	}
	m.mu.Unlock()
	if wait > 0 {
		client.Pause(ctx, wait)
	}
	return ctx.Err()
}

// Progress returns the current state.
func (m *Meter) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := Progress{Phase: m.phase, Bytes: m.bytes}
	if m.done > 0 && m.total > 0 {
		p.Fraction = min(1, float64(m.done)/float64(m.total))
		p.Left = time.Duration(float64(time.Since(m.began)) * (1/p.Fraction - 1))
	}
	return p
}

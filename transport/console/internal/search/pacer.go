package search

import (
	"sync"
	"time"
)

// What all searches of a node may use together, so that producers and consumers keep the rest.
const (
	bytesPerSecond = 64 << 20
	coreDivisor    = 2 // half of one core
)

// Pacer spreads the work of concurrent searches over time. The zero value is ready to use.
type Pacer struct {
	mu   sync.Mutex
	free time.Time // when all work that was charged is paid for
}

// charge accounts for work that ended at now, and returns how long its search must pause.
func (p *Pacer) charge(now time.Time, worked time.Duration, bytes int) time.Duration {
	cost := max(worked*coreDivisor, time.Duration(bytes)*time.Second/bytesPerSecond)
	p.mu.Lock()
	defer p.mu.Unlock()
	if began := now.Add(-worked); p.free.Before(began) {
		p.free = began
	}
	p.free = p.free.Add(cost)
	return p.free.Sub(now)
}

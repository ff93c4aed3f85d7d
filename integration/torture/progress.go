package torture

import (
	"context"
	"slices"
	"sync"
	"time"

	"cordwood/integration/torture/history"
)

// phase is what a run is doing now, for its progress.
type phase struct {
	mu    sync.Mutex
	name  string
	begun time.Time
	of    time.Duration
}

func (p *phase) enter(name string, of time.Duration) {
	p.mu.Lock()
	p.name, p.begun, p.of = name, time.Now(), of
	p.mu.Unlock()
}

const progressInterval = time.Second

// reportProgress reports progress every second until the returned function is called.
func (r *runner) reportProgress(ctx context.Context) (end func()) {
	if r.opt.Progress == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(progressInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				r.opt.Progress(r.progress())
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

func (r *runner) progress() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := Progress{Phase: r.name, Of: r.of}
	if !r.begun.IsZero() {
		p.Elapsed = time.Since(r.begun)
	}
	for name, n := range r.activeFaults {
		if n > 0 {
			p.Faults = append(p.Faults, name)
		}
	}
	slices.Sort(p.Faults)
	if r.work != nil {
		p.Operations, p.Acknowledged = r.work.Operations(), r.work.Acknowledged()
		p.Anomalies = r.rec.live.Found()
	}
	return p
}

// began and ended keep track of the active faults.
func (r *runner) began(f history.Fault) {
	r.mu.Lock()
	r.activeFaults[f.Name]++
	r.mu.Unlock()
	if damagesSegments[f.Name] {
		r.stopReplay = r.startReplay()
	}
}

func (r *runner) ended(f history.Fault) {
	if damagesSegments[f.Name] && r.stopReplay != nil {
		r.stopReplay()
	}
	r.mu.Lock()
	r.activeFaults[f.Name] = max(0, r.activeFaults[f.Name]-1) // a fault that failed to start was never counted
	r.mu.Unlock()
	f.Health = r.health.during(f)
	r.rec.fault(f)
}

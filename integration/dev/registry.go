package dev

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Fault is a Spec that was added, and what it has done so far.
type Fault struct {
	ID int `json:"id"`
	Spec
	Matched int    `json:"matched"` // requests, including those before the n-th
	Fired   int    `json:"fired"`
	Active  bool   `json:"active"`            // it can still fire, or keeps a node down
	Node    int    `json:"node,omitempty"`    // the last one that it killed, paused or isolated
	Failure string `json:"failure,omitempty"` // why its action last failed, which does not count as fired
}

// maxFaults bounds the work per request.
const maxFaults = 1000

var errTooManyFaults = fmt.Errorf("there are %d faults already: clear some", maxFaults)

// fault is a rule in the registry.
type fault struct {
	*rule
	id      int // 0 for a fault of the chaos schedule, which the API does not show
	added   time.Time
	cleared chan struct{} // closed on removal

	// registry.mu guards the rest.
	matched, attempts, failures int
	node, nodesDown             int
	failure                     string
}

func (f *fault) armed(now time.Time) bool {
	return (f.Count == 0 || f.attempts < f.Count) && (f.window == 0 || now.Sub(f.added) < f.window)
}

// registry holds the faults, oldest first. The zero value is ready for concurrent use.
type registry struct {
	mu     sync.Mutex
	faults []*fault
	lastID int
}

func (g *registry) add(r *rule, hidden bool) (*fault, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.faults) >= maxFaults {
		return nil, errTooManyFaults
	}
	f := &fault{rule: r, added: time.Now(), cleared: make(chan struct{})}
	if !hidden {
		g.lastID++
		f.id = g.lastID
	}
	if r.immediate() {
		f.attempts = 1 // by the caller
	}
	g.faults = append(g.faults, f)
	return f, nil
}

// fire returns the oldest fault that fires for a request, or nil. The request counts as matched for the others too.
func (g *registry) fire(q *request) (fired *fault) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for _, f := range g.faults {
		if !f.armed(now) || !f.matches(q) {
			continue
		}
		if f.matched++; fired == nil && f.matched >= f.Nth {
			f.attempts++
			fired = f
		}
	}
	return fired
}

// update changes the counters of a fault.
func (g *registry) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
}

func (g *registry) find(selected func(*fault) bool) []*fault {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.faults), func(f *fault) bool { return !selected(f) })
}

// remove ends the delays and node faults of these faults, without waiting for that.
func (g *registry) remove(faults ...*fault) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.faults = slices.DeleteFunc(g.faults, func(f *fault) bool {
		removed := slices.Contains(faults, f)
		if removed {
			close(f.cleared)
		}
		return removed
	})
}

func (g *registry) describe(faults ...*fault) []Fault {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := []Fault{}
	for _, f := range faults {
		all = append(all, Fault{
			ID: f.id, Spec: f.Spec, Matched: f.matched, Fired: f.attempts - f.failures, Node: f.node, Failure: f.failure,
			Active: f.nodesDown > 0 || f.armed(time.Now()) && slices.Contains(g.faults, f),
		})
	}
	return all
}

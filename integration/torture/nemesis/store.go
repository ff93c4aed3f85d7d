package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"cordwood/integration/internal/fakes3"
)

// StoreClass is the class of the faults of the object store. Only a cluster with tiered topics has one.
const StoreClass = "store"

// stored is a Cluster whose nodes may reach an object store through endpoints of their own.
type stored interface {
	// storeEndpoint returns nil without a store.
	storeEndpoint(node int) *fakes3.Endpoint
}

// WithStore enables the faults of the object store. endpoints has that of each node, by id.
func (p *Processes) WithStore(endpoints map[int]*fakes3.Endpoint) *Processes {
	p.endpoints = endpoints
	return p
}

func (p *Processes) storeEndpoint(node int) *fakes3.Endpoint { return p.endpoints[node] }

// storeFault makes the object store misbehave towards some nodes, or all.
type storeFault struct {
	base
	// plan returns the fault, and what the store then does.
	plan func(*rand.Rand) (fakes3.Fault, string)
}

func storeFaultOf(plan func(*rand.Rand) (fakes3.Fault, string)) func(base) Nemesis {
	return func(b base) Nemesis { return &storeFault{b, plan} }
}

func (f *storeFault) Check() error {
	c, ok := f.s.c.(stored)
	if !ok || c.storeEndpoint(f.s.c.Nodes()[0]) == nil {
		return fmt.Errorf("%w: %s needs --tiered", ErrCannot, f.kind.Name)
	}
	return nil
}

func (f *storeFault) Start(_ context.Context, rng *rand.Rand) ([]int, string, error) {
	if err := f.Check(); err != nil {
		return nil, "", err
	}
	ids := f.s.c.Nodes()
	if rng.IntN(2) == 0 {
		ids = draw(rng, ids, 1+rng.IntN(len(ids)))
	}
	fault, what := f.plan(rng)
	for _, id := range ids {
		endpoint := f.s.c.(stored).storeEndpoint(id)
		f.deferUndo(fmt.Sprintf("repair the store for node %d", id), func(context.Context) error {
			endpoint.SetFault(fakes3.Fault{})
			return nil
		})
		endpoint.SetFault(fault)
	}
	return ids, fmt.Sprintf("the store %s for %s", what, formatNodes(ids)), nil
}

func planStoreDown(*rand.Rand) (fakes3.Fault, string) {
	return fakes3.Fault{Down: true}, "failed every request"
}

func planStoreSlow(rng *rand.Rand) (fakes3.Fault, string) {
	delay := 50 * time.Millisecond << rng.IntN(8)
	return fakes3.Fault{Delay: delay}, fmt.Sprintf("delayed every request by %v", delay)
}

func planStoreLossy(rng *rand.Rand) (fakes3.Fault, string) {
	percent := 20 + rng.IntN(81)
	return fakes3.Fault{Lost: float64(percent) / 100}, fmt.Sprintf("lost %d%% of its responses", percent)
}

func planStoreRot(rng *rand.Rand) (fakes3.Fault, string) {
	percent := 20 + rng.IntN(81)
	return fakes3.Fault{Corrupt: float64(percent) / 100}, fmt.Sprintf("corrupted %d%% of the reads", percent)
}

func planStoreSwap(*rand.Rand) (fakes3.Fault, string) {
	return fakes3.Fault{Swapped: true}, "was replaced by another one"
}

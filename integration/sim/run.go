package sim

import (
	"fmt"
	"math/rand/v2"
)

// Result is the outcome of one schedule.
type Result struct {
	Fault Fault // empty: all invariants held
	Trace []string
	Steps int
}

// Run runs one schedule of a profile and adds its events to counts.
func Run(seed uint64, p Profile, counts map[string]int) (r Result) {
	if p.Name == "swarm" {
		p = Swarm(rand.New(rand.NewPCG(seed, 0x5a)))
	}
	if p.rollbacks {
		p = drawRollbacks(p, rand.New(rand.NewPCG(seed, 0x5b)))
	}
	var w *World
	defer func() {
		if w != nil {
			r.Trace = w.trace
			for k, v := range w.Counts {
				counts[k] += v
			}
		}
		if e := recover(); e != nil {
			f, ok := e.(Fault)
			if !ok {
				panic(fmt.Sprintf("profile %q, seed %d: %v", p.Name, seed, e))
			}
			r.Fault = f
		}
	}()
	var step func(Action)
	var heal func()
	if p.transactions {
		c := drawTxnCluster(seed)
		w, step, heal = c.state, c.stepper(), c.heal
	} else {
		w = New(seed, p)
		step, heal = func(a Action) { w.step(a); w.check() }, w.heal
	}
	sampler := newActionSampler(p.Weights)
	for r.Steps = range p.Steps {
		step(sampler.draw(w.rng.IntN(sampler.sum)))
	}
	if p.timed != nil {
		run := w.newTimedRun()
		p.timed(run)
		run.end()
	}
	heal()
	return r
}

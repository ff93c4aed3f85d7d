package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"cordwood/integration/harness"
)

// kill ends processes with SIGKILL.
type kill struct {
	base
	all bool
}

func (k *kill) Check() error { return nil }

func (k *kill) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	ids, how := k.s.c.Nodes(), "all"
	if !k.all {
		ids, how = k.s.target(ctx, rng)
	}
	return k.killNodes(ctx, ids, how)
}

// killNodes kills those of the nodes that no other fault holds. how says how they were chosen.
func (b *base) killNodes(ctx context.Context, ids []int, how string) ([]int, string, error) {
	ids = b.s.reserve(b.kind.Name, ids)
	if len(ids) == 0 {
		return nil, "", b.errNoFreeNodes()
	}
	b.deferStart(ids)
	err := each(ids, func(id int) error { return b.s.c.Kill(ctx, id) })
	return ids, fmt.Sprintf("killed %s (%s)", formatNodes(ids), how), err
}

// pause freezes processes, either for less than the session timeout or until the fault is healed.
type pause struct{ base }

func (p *pause) Check() error { return nil }

func (p *pause) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	ids, how := p.s.target(ctx, rng)
	if ids = p.s.reserve(p.kind.Name, ids); len(ids) == 0 {
		return nil, "", p.errNoFreeNodes()
	}
	for _, id := range ids {
		p.deferResume(id)
	}
	short := rng.IntN(3) == 0
	d := time.Duration(rng.Int64N(int64(p.s.opt.Session)))
	what := fmt.Sprintf("paused %s (%s)", formatNodes(ids), how)
	if short {
		what += fmt.Sprintf(" for %v", d.Round(time.Millisecond))
	}
	if err := each(ids, func(id int) error { return p.s.c.Pause(ctx, id) }); err != nil || !short {
		return ids, what, err
	}
	if err := harness.Sleep(ctx, d); err != nil {
		return ids, what, err
	}
	return ids, what, each(ids, func(id int) error { return p.s.c.Resume(ctx, id) })
}

// restart stops processes with SIGTERM and starts them again, one after another.
type restart struct{ base }

func (r *restart) Check() error { return nil }

func (r *restart) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	nodes := r.s.c.Nodes()
	ids := draw(rng, nodes, 1+rng.IntN(len(nodes)))
	taken := r.s.reserve(r.kind.Name, ids)
	if len(taken) == 0 {
		return nil, "", r.errNoFreeNodes()
	}
	what := "restarted " + formatNodes(taken) + " cleanly, one after another"
	r.deferStart(taken)
	for _, id := range draw(rng, taken, len(taken)) {
		if err := r.s.c.Stop(ctx, id); err != nil {
			what += fmt.Sprintf("; node %d did not stop cleanly", id)
		}
		if err := ctx.Err(); err != nil {
			return taken, what, err
		}
		if err := r.s.c.Start(ctx, id); err != nil {
			return taken, what, err
		}
		// Another fault may keep the node from getting ready. Go on with the next one in that case.
		bounded, cancel := context.WithTimeout(ctx, 2*r.s.opt.Session)
		err := r.s.c.WaitReady(bounded, id)
		cancel()
		if err != nil {
			what += fmt.Sprintf("; node %d was not ready within %v", id, 2*r.s.opt.Session)
		}
	}
	return taken, what, ctx.Err()
}

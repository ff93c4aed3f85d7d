package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
)

// replace moves all replicas off one node and removes it from the cluster for good. Then a new node with its id and an empty disk
// joins and gets the replicas back.
type replace struct{ base }

func (r *replace) Check() error {
	if err := r.requireChanges(); err != nil {
		return err
	}
	if err := r.requireDisks(); err != nil {
		return err
	}
	return r.requireNodes(4)
}

func (r *replace) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	ids, err := r.s.reserveForDamage(ctx, r.kind.Name, rng, 1)
	if err != nil {
		return nil, "", err
	}
	id := ids[0]
	v, err := r.s.view(ctx)
	if err != nil {
		return ids, "", err
	}
	moves, err := r.planMoves(v, id, rng)
	if err != nil {
		return ids, "", err
	}
	what := fmt.Sprintf("moved %d replicas off node %d", len(moves), id)
	r.deferUndo(fmt.Sprintf("move %d replicas back to node %d", len(moves), id), func(ctx context.Context) error {
		return r.moveBack(ctx, moves)
	})
	for _, m := range moves {
		err := r.retryUntilAccepted(ctx, func(ctx context.Context) error { return r.s.c.Changes().Move(ctx, m.Topic, m.ID, m.to) })
		if err != nil {
			return ids, what, err
		}
	}
	if err := r.waitDrained(ctx, id); err != nil {
		return ids, what, err
	}
	what += ", removed it and started a new one in its place"
	r.deferStart(ids)
	if err := r.s.c.Kill(ctx, id); err != nil {
		return ids, what, err
	}
	// The cluster refuses this until the node's session has ended.
	if err := r.retryUntilAccepted(ctx, func(ctx context.Context) error { return r.s.c.Changes().Remove(ctx, id) }); err != nil {
		return ids, what, err
	}
	if err := r.s.c.Disks().Wipe(ctx, id); err != nil {
		return ids, what, err
	}
	return ids, what, r.s.c.Start(ctx, id)
}

// relocation is a partition with its old replicas, and the replicas it moves to.
type relocation struct {
	Partition
	to []int
}

// planMoves draws a new node for each replica on a node.
func (r *replace) planMoves(v View, id int, rng *rand.Rand) (moves []relocation, err error) {
	for _, p := range v.Partitions {
		i := slices.Index(p.Replicas, id)
		if i < 0 {
			continue
		}
		free := without(r.s.c.Nodes(), p.Replicas...)
		if p.Changing || len(free) == 0 {
			return nil, fmt.Errorf("%w: the replica of %s/%d cannot move to another node", ErrCannot, p.Topic, p.ID)
		}
		to := slices.Clone(p.Replicas)
		to[i] = oneOf(rng, free)
		moves = append(moves, relocation{p, to})
	}
	return moves, nil
}

// waitDrained waits until a node no longer hosts any replica. It gives up after a few session timeouts, since other faults may block the
// moves for longer.
func (r *replace) waitDrained(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, 6*r.s.opt.Session)
	defer cancel()
	err := eventually(ctx, func() error {
		v, err := r.s.c.View(ctx)
		if err != nil {
			return err
		}
		for _, p := range v.Partitions {
			if p.Changing || slices.Contains(p.Replicas, id) {
				return fmt.Errorf("%s/%d still has replicas %v", p.Topic, p.ID, p.Replicas)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: node %d still hosts replicas: %w", ErrCannot, id, err)
	}
	return nil
}

// moveBack restores the replicas of every partition. It requests all moves before it waits for any.
func (b *base) moveBack(ctx context.Context, moves []relocation) error {
	for _, m := range moves {
		if err := b.requestMove(ctx, m.Partition, m.Replicas); err != nil {
			return err
		}
	}
	for _, m := range moves {
		if err := b.awaitMove(ctx, m.Partition, m.Replicas); err != nil {
			return err
		}
	}
	return nil
}

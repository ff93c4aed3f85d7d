package nemesis

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"cordwood/integration/harness"
	"cordwood/integration/internal/ondisk"
)

// rot damages any segments of any logs, on nodes that run, were killed or were stopped. It spares only the limits in docs/guarantees.md.
//
// It never damages the last intact copy of a batch. On a minority that follows from Site.reserveForDamage. The helical fault hits all
// nodes, but begins with all replicas intact, takes only offsets that all of them have, and damages each offset on one node at most. Either
// way the nodes count as damaged until Site.Settle has scrubbed them, so no other fault destroys the remaining copies.
type rot struct {
	base
	helical bool
}

func (r *rot) Check() error {
	if _, ok := r.s.c.Changes().(scrubber); !ok {
		return fmt.Errorf("%w: %s needs a cluster that can scrub", ErrCannot, r.kind.Name)
	}
	return r.requireDisks()
}

func (r *rot) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	v, err := r.s.view(ctx)
	if err != nil {
		return nil, "", err
	}
	ids, err := r.reserve(ctx, rng)
	if err != nil {
		return nil, "", err
	}
	old, err := r.agedBatches(ctx, v, ids)
	if err != nil {
		return ids, "", err
	}
	// On a busy machine the search can use up the time to start the fault. A node must not be blamed for stopping too slowly then.
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < restartTime {
		return ids, "", fmt.Errorf("%w: finding batches to damage has left no time to restart the nodes", ErrCannot)
	}
	r.deferStart(ids)
	state := oneOf(rng, []string{"running", "running", "killed", "stopped"})
	switch state {
	case "killed":
		err = each(ids, func(id int) error { return r.s.c.Kill(ctx, id) })
	case "stopped":
		err = each(ids, func(id int) error { return r.s.c.Stop(ctx, id) })
	}
	if err != nil {
		return ids, "", err
	}
	r.s.unscrubbed.Store(true)
	d := &damager{rng: rng, disjoint: r.helical, losesPower: r.s.losesPower.Load()}
	err = d.damage(old)
	what := fmt.Sprintf("flipped %d bits, zeroed %d blocks and misplaced %d in the logs of %s (%s)",
		d.done[flippedBit]+d.done[flippedValueBit], d.done[zeroedBlock], d.done[misplacedBlock], formatNodes(ids), state)
	if err != nil {
		return ids, what, err
	}
	if slices.Max(d.done[:]) == 0 {
		return ids, what, fmt.Errorf("%w: the logs have no batch that is old enough", ErrCannot)
	}
	return ids, what, each(ids, func(id int) error { return r.startIfDown(ctx, id) })
}

func (r *rot) reserve(ctx context.Context, rng *rand.Rand) ([]int, error) {
	if !r.helical {
		return r.s.reserveForDamage(ctx, r.kind.Name, rng, len(r.s.minority(rng)))
	}
	if len(r.s.Whole()) == 0 || len(r.s.Hurt()) > 0 {
		return nil, fmt.Errorf("%w: not all replicas are known to be intact", ErrCannot)
	}
	return r.s.reserveAllForDamage(r.kind.Name)
}

// restartTime is what the fault needs at least for a clean stop and a start.
const restartTime = 15 * time.Second

// firstWrites is how long the clients of a new cluster get to write something that can be damaged.
const firstWrites = 3 * time.Second

// replicaBatches are the batches of one replica that may be damaged, by offset.
type replicaBatches []ondisk.Batch

// agedBatches returns, by partition, the nodes' batches that reads must verify. It notes where each log ends and waits, because timestamps
// do not show when a follower appended a batch.
func (r *rot) agedBatches(ctx context.Context, v View, ids []int) ([][]replicaBatches, error) {
	if err := harness.Sleep(ctx, time.Until(r.s.Whole()[0].Add(firstWrites))); err != nil {
		return nil, err
	}
	before, err := r.listBatches(v, ids)
	if err != nil {
		return nil, err
	}
	if err := harness.Sleep(ctx, ondisk.VerifiedAfter); err != nil {
		return nil, err
	}
	partitions, err := r.listBatches(v, ids) // compaction has moved some
	if err != nil {
		return nil, err
	}
	for p, replicas := range partitions {
		end, epoch := commonEnd(before[p])
		for i := range replicas {
			replicas[i] = slices.DeleteFunc(replicas[i], func(b ondisk.Batch) bool { return b.EndOffset() > end || b.LeaderEpoch > epoch })
		}
	}
	return partitions, nil
}

// commonEnd returns the lowest log end, and the lowest last epoch: a batch of a later one has replaced a truncated batch.
func commonEnd(replicas []replicaBatches) (end int64, epoch int32) {
	end, epoch = math.MaxInt64, math.MaxInt32
	for _, batches := range replicas {
		if len(batches) == 0 {
			return 0, 0
		}
		last := batches[len(batches)-1]
		end = min(end, last.EndOffset())
		epoch = min(epoch, last.LeaderEpoch)
	}
	return end, epoch
}

// listBatches reads the nodes' replicas of the tested and the internal topics.
func (r *rot) listBatches(v View, ids []int) (partitions [][]replicaBatches, err error) {
	for _, p := range v.Partitions {
		tested := p.Internal || len(r.s.opt.Topics) == 0 || slices.Contains(r.s.opt.Topics, p.Topic)
		if !tested || len(p.Replicas) < 2 {
			continue
		}
		var replicas []replicaBatches
		for _, id := range p.Replicas {
			if !slices.Contains(ids, id) {
				continue
			}
			batches, err := ondisk.Batches(ondisk.Dir(r.s.c.Disks().DataDir(id), p.Topic, p.ID))
			if err != nil {
				return nil, err
			}
			replicas = append(replicas, batches)
		}
		partitions = append(partitions, replicas)
	}
	return partitions, nil
}

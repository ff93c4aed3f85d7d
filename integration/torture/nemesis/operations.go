package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/transport/client"
)

// operator is implemented by the Changes of a cluster that can balance and decommission.
type operator interface {
	operate(ctx context.Context, q client.OperationRequest) error
	// lastOperation returns the running operation, else the last one; its ID is 0 if there never was one.
	lastOperation(ctx context.Context) (client.OperationStatus, error)
}

func (a Ask) operate(ctx context.Context, q client.OperationRequest) error {
	return a.do(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.Operate(ctx, q)
		return err
	})
}

func (a Ask) lastOperation(ctx context.Context) (op client.OperationStatus, err error) {
	err = a.do(ctx, func(ctx context.Context, c *client.Client) error {
		report, err := c.Operation(ctx)
		if err == nil && report.Operation != nil {
			op = *report.Operation
		}
		return err
	})
	return op, err
}

func (b *base) requireOperator() error {
	if _, ok := b.s.c.Changes().(operator); !ok {
		return fmt.Errorf("%w: %s needs a cluster that can be reconfigured", ErrCannot, b.kind.Name)
	}
	return nil
}

// operation is a balance or decommission that runs while the other faults of a period strike.
type operation struct {
	cluster operator
	request client.OperationRequest
	after   uint64 // id of the previous operation
	cancel  bool   // healing cancels it instead of waiting for it
}

// newOperation draws a throttle that is often low enough for the operation to outlast the period.
func (b *base) newOperation(ctx context.Context, rng *rand.Rand, q client.OperationRequest) (*operation, error) {
	q.Action, q.Rate = client.OperationBegin, oneOf(rng, []int64{0, 128 << 10, 1 << 20})
	o := &operation{cluster: b.s.c.Changes().(operator), request: q, cancel: rng.IntN(3) == 0}
	last, err := o.cluster.lastOperation(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCannot, err)
	}
	o.after = last.ID
	b.s.expectAnyReplicaSet()
	return o, nil
}

func (o *operation) begin(ctx context.Context) error { return o.cluster.operate(ctx, o.request) }

// end cancels the operation, or removes its throttle, and waits for its end. It reports whether it began and completed.
func (o *operation) end(ctx context.Context) (completed bool, err error) {
	q := o.request
	if q.Action, q.Rate = client.OperationThrottle, 0; o.cancel {
		q.Action = client.OperationCancel
	}
	if err := o.cluster.operate(ctx, q); err != nil && !errors.Is(err, kerr.NoReassignmentInProgress) {
		return false, err
	}
	err = eventually(ctx, func() error {
		op, err := o.cluster.lastOperation(ctx)
		if err == nil && op.State == "running" {
			return fmt.Errorf("%s is still running: %d of %d moves, waiting for %q", op.Title(), op.Done.Moves, op.Total.Moves, op.Stalls)
		}
		completed = op.ID > o.after && op.State == "done"
		return err
	})
	return completed, err
}

// expectAnyReplicaSet limits damage to one node until the next Settle, because the cluster may put any two nodes into one replica set.
func (s *Site) expectAnyReplicaSet() {
	nodes := s.c.Nodes()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sets == nil || len(nodes) < 3 {
		return
	}
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			s.sets = append(s.sets, []int{a, b, without(nodes, a, b)[0]})
		}
	}
}

// balance crowds the tested partitions onto the same nodes, with one leader, and lets the cluster balance itself.
type balance struct{ base }

func (b *balance) Check() error {
	if err := b.requireOperator(); err != nil {
		return err
	}
	return b.requireNodes(3)
}

func (b *balance) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	v, err := b.s.view(ctx)
	if err != nil {
		return nil, "", err
	}
	op, err := b.newOperation(ctx, rng, client.OperationRequest{Kind: "balance"})
	if err != nil {
		return nil, "", err
	}
	nodes := slices.Clone(b.s.c.Nodes())
	rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	var moves []relocation
	for _, p := range b.s.tested(v, func(p Partition) bool { return !p.Changing }) {
		moves = append(moves, relocation{p, nodes[:len(p.Replicas)]})
	}
	what := fmt.Sprintf("crowded %d partitions around node %d", len(moves), nodes[0])
	b.deferUndo("move the partitions back", func(ctx context.Context) error { return b.moveBack(ctx, moves) })
	if err := b.relocate(ctx, moves); err != nil {
		return nodes[:1], what, err
	}
	b.deferUndo("end the balance", func(ctx context.Context) error {
		_, err := op.end(ctx)
		return err
	})
	return nodes[:1], what + " and began a balance", b.retryUntilAccepted(ctx, op.begin)
}

// relocate requests moves and waits for them, for a few session timeouts.
func (b *base) relocate(ctx context.Context, moves []relocation) error {
	for _, m := range moves {
		err := b.retryUntilAccepted(ctx, func(ctx context.Context) error { return b.s.c.Changes().Move(ctx, m.Topic, m.ID, m.to) })
		if err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 6*b.s.opt.Session)
	defer cancel()
	for _, m := range moves {
		if err := eventually(ctx, func() error { return b.awaitMove(ctx, m.Partition, m.to) }); err != nil {
			return fmt.Errorf("%w: %w", ErrCannot, err)
		}
	}
	return nil
}

// decommission lets the cluster decommission a node, which is sometimes dead. Then a new node with its id joins and gets the replicas back.
type decommission struct{ base }

func (d *decommission) Check() error {
	if err := errors.Join(d.requireOperator(), d.requireDisks()); err != nil {
		return err
	}
	return d.requireNodes(4)
}

func (d *decommission) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	ids, err := d.s.reserveForDamage(ctx, d.kind.Name, rng, 1)
	if err != nil {
		return nil, "", err
	}
	id := ids[0]
	v, err := d.s.view(ctx)
	if err != nil {
		return ids, "", err
	}
	onEveryNode := func(p Partition) bool { return len(p.Replicas) >= len(d.s.c.Nodes()) && !p.Changing }
	if slices.ContainsFunc(v.Partitions, onEveryNode) {
		return nil, "", fmt.Errorf("%w: a partition has a replica on every node, so none can leave", ErrCannot)
	}
	op, err := d.newOperation(ctx, rng, client.OperationRequest{Kind: "decommission", Node: int32(id)})
	if err != nil {
		return ids, "", err
	}
	var moves []relocation
	for _, p := range v.Partitions {
		if slices.Contains(p.Replicas, id) && !p.Changing {
			moves = append(moves, relocation{Partition: p})
		}
	}
	replaced := false // the steps may run twice
	d.deferUndo(fmt.Sprintf("end the decommission of node %d and bring it back", id), func(ctx context.Context) error {
		completed, err := op.end(ctx)
		if err == nil && completed && !replaced {
			err = d.wipeRetired(ctx, id)
			replaced = err == nil
		}
		if err != nil {
			return err
		}
		return d.bringBack(ctx, id, moves, len(v.voters()))
	})
	what := fmt.Sprintf("began to decommission node %d", id)
	if rng.IntN(3) == 0 {
		what = fmt.Sprintf("killed node %d and began to decommission it", id)
		if err := d.s.c.Kill(ctx, id); err != nil {
			return ids, what, err
		}
	}
	return ids, what, d.retryUntilAccepted(ctx, op.begin)
}

// wipeRetired waits until a decommissioned node has exited by itself, and empties its disk.
func (d *decommission) wipeRetired(ctx context.Context, id int) error {
	err := eventually(ctx, func() error {
		if d.s.c.Running(id) {
			return fmt.Errorf("node %d was decommissioned and still runs", id)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.s.c.Disks().Wipe(ctx, id)
}

// bringBack starts a node and returns its replicas. A cancelled decommission may leave a surplus voter for a moment, which must be gone
// before the cluster counts as settled.
func (d *decommission) bringBack(ctx context.Context, id int, moves []relocation, voters int) error {
	if err := d.startIfDown(ctx, id); err != nil {
		return err
	}
	if err := d.s.c.WaitReady(ctx, id); err != nil {
		return err
	}
	if err := d.moveBack(ctx, moves); err != nil {
		return err
	}
	v, err := d.s.c.View(ctx)
	if err == nil && len(v.voters()) > voters {
		err = fmt.Errorf("the nodes %v are Raft voters, %d were before", v.voters(), voters)
	}
	return err
}

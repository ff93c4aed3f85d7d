package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// Operate begins, cancels or throttles a balance or decommission, or configures continuous balancing.
func (c *Controller) Operate(ctx context.Context, q dialect.OperationRequest) (*dialect.OperationReport, error) {
	term := c.active()
	if term == nil {
		return nil, metadata.ErrNotController
	}
	image := c.Image()
	if err := metadata.CheckLevel(image.Level(), metadata.OperationsLevel); err != nil {
		return nil, err
	}
	if q.DryRun {
		return term.dryRun(ctx, q)
	}
	res, done := image.Answer(q.ID)
	if !done {
		cmd, err := term.commandFor(ctx, q)
		if err != nil {
			return nil, err
		}
		if res, err = c.Propose(ctx, cmd); err != nil {
			return nil, err
		}
	}
	if res.Err != nil {
		return nil, res.Err
	}
	if err := c.WaitIndex(ctx, res.Index); err != nil {
		return nil, err
	}
	if q.Action == dialect.OperationBegin && q.Kind == metadata.OperationBalance {
		term.reconciler.releaseLeaders()
	}
	if q.Action == dialect.OperationBegin && q.AcceptDataLoss {
		term.holds.acceptLoss(res.Index)
		if err := c.electAbandoned(ctx, res.Index); err != nil {
			return nil, err
		}
	}
	return term.operationReport(), nil
}

// electAbandoned elects the empty replicas that an operation has put in place of partitions' only ones, whatever their recovery.policy.
// These are ordinary unsafe elections, so they raise the data-loss event.
func (c *Controller) electAbandoned(ctx context.Context, operation uint64) error {
	op := c.Image().LatestOperation()
	if op == nil || op.ID != operation {
		return nil
	}
	var ids []record.PartitionID
	for _, m := range op.Abandoned {
		if len(m.From) == 1 {
			ids = append(ids, m.Partition)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	results := c.ElectLeaders(ctx, true, metadata.NoNode, ids)
	for _, id := range ids {
		err, topic := results[id], c.Image().TopicByID(id.Topic)
		if err != nil && topic != nil && !errors.Is(err, metadata.ErrElectionNotNeeded) {
			return fmt.Errorf("%s has begun, but %s/%d has no leader yet; if it stays offline, use cordwood partition elect --unclean: %w",
				op.Title(), topic.Name, id.Partition, err)
		}
	}
	return nil
}

// OperationReport describes the running operation, or else the last one.
func (c *Controller) OperationReport() (*dialect.OperationReport, error) {
	term := c.active()
	if term == nil {
		return nil, metadata.ErrNotController
	}
	return term.operationReport(), nil
}

func (c *Controller) specOf(q dialect.OperationRequest) metadata.OperationSpec {
	spec := metadata.OperationSpec{Kind: q.Kind, Node: metadata.NoNode, Rate: q.Rate, Force: q.Force, Began: c.opt.Wall().UnixMilli()}
	if q.Kind == metadata.OperationDecommission {
		spec.Node = q.Node
	}
	return spec
}

func (t *term) commandFor(ctx context.Context, q dialect.OperationRequest) (metadata.Command, error) {
	spec := t.c.specOf(q)
	switch q.Action {
	case dialect.OperationBegin:
		_, proposed, err := t.planOperation(ctx, q)
		if err != nil {
			return nil, err
		}
		return &metadata.BeginOperation{Spec: spec, Plan: proposed.OperationPlan(), Request: q.ID, Abandoned: proposed.Abandoned}, nil
	case dialect.OperationCancel, dialect.OperationThrottle:
		op := t.c.Image().RunningOperation()
		if op == nil {
			return nil, metadata.ErrNoOperation
		}
		if op.Kind != spec.Kind || op.Node != spec.Node {
			return nil, fmt.Errorf("%w: the running one is %s", metadata.ErrNoOperation, op.Title())
		}
		return &metadata.AlterOperation{ID: op.ID, Cancel: q.Action == dialect.OperationCancel, Rate: q.Rate, Request: q.ID}, nil
	case dialect.OperationContinuous:
		setting := metadata.ContinuousBalancing{}
		if q.Enable {
			setting = metadata.ContinuousBalancing{Enabled: true, Rate: q.Rate}
		}
		return &metadata.SetContinuousBalancing{Setting: setting, Request: q.ID}, nil
	}
	return nil, fmt.Errorf("%w: unknown action %q", metadata.ErrInvalidRequest, q.Action)
}

// planOperation plans from current disk usage, and also returns the image that it used.
func (t *term) planOperation(ctx context.Context, q dialect.OperationRequest) (*metadata.Image, *control.Proposed, error) {
	spec, plan := t.c.specOf(q), control.PlanOperation
	if q.AcceptDataLoss {
		plan = control.PlanDataLoss
	}
	if err := t.c.Image().CheckOperation(spec); err != nil {
		return nil, nil, err
	}
	usage := t.c.collectUsage(ctx, t.c.Image())
	image := t.c.Image()
	proposed, err := plan(image, spec, usage, t.c.opt.Voters)
	return image, proposed, err
}

func (t *term) dryRun(ctx context.Context, q dialect.OperationRequest) (*dialect.OperationReport, error) {
	if q.Action != dialect.OperationBegin {
		return nil, fmt.Errorf("%w: the action %q has no dry run", metadata.ErrInvalidRequest, q.Action)
	}
	spec := t.c.specOf(q)
	image, proposed, err := t.planOperation(ctx, q)
	if err != nil {
		return nil, err
	}
	s := &dialect.OperationStatus{
		OperationSpec: spec, State: dialect.OperationPlanned, Moves: namedMoves(image, proposed.Moves),
		SecondsLeft: wholeSeconds(control.CopyTime(image, proposed.Moves, nil, spec.Rate)), StaleJoins: t.staleJoins(image, spec),
		Abandoned: namedMoves(image, proposed.Abandoned),
	}
	s.Total = proposed.Later
	s.Total.Add(proposed.Moves...)
	leads := map[int32]int{}
	for topic := range image.Topics() {
		for _, p := range topic.Partitions {
			leads[p.Leader]++
		}
	}
	for i, after := range proposed.Nodes {
		before := proposed.Before[i]
		s.Nodes = append(s.Nodes, dialect.NodeChange{
			Node:   after.ID,
			Before: dialect.NodeLoad{Replicas: before.Replicas, Leaders: leads[before.ID], Bytes: before.Bytes},
			After:  dialect.NodeLoad{Replicas: after.Replicas, Leaders: after.Leaders, Bytes: after.Bytes},
		})
	}
	return &dialect.OperationReport{Operation: s, Continuous: image.ContinuousBalancing()}, nil
}

func (t *term) operationReport() *dialect.OperationReport {
	image := t.c.Image()
	report := &dialect.OperationReport{Continuous: image.ContinuousBalancing()}
	op := image.LatestOperation()
	if op == nil {
		return report
	}
	p := t.operations.progress(image)
	report.Operation = &dialect.OperationStatus{
		ID: op.ID, OperationSpec: op.OperationSpec, State: op.State, Done: p.Done, Total: p.Total, Skipped: op.Skipped,
		SecondsLeft: wholeSeconds(p.Left), Stalls: p.Stalls, Abandoned: namedMoves(image, op.Abandoned),
		Moves: namedMoves(image, slices.DeleteFunc(slices.Clone(op.Active), func(m metadata.PlannedMove) bool { return !image.Moving(&m) })),
	}
	if op.State != metadata.OperationCancelled {
		report.Operation.StaleJoins = t.staleJoins(image, op.OperationSpec)
	}
	return report
}

func wholeSeconds(d time.Duration) int64 {
	if d < 0 {
		return -1
	}
	return int64(math.Ceil(d.Seconds()))
}

// namedMoves converts moves, except those of deleted topics.
func namedMoves(image *metadata.Image, moves []metadata.PlannedMove) (out []dialect.Move) {
	for _, m := range moves {
		topic := image.TopicByID(m.Partition.Topic)
		if topic == nil {
			continue
		}
		out = append(out, dialect.Move{
			Topic: topic.Name, Partition: m.Partition.Partition, From: m.From, To: m.To,
			Bytes: m.Bytes * int64(len(m.Added())),
		})
	}
	return out
}

// staleJoins returns the nodes whose cluster.join should change after a decommission.
func (t *term) staleJoins(image *metadata.Image, spec metadata.OperationSpec) []dialect.StaleJoin {
	if spec.Kind != metadata.OperationDecommission {
		return nil
	}
	t.voters.mu.Lock()
	defer t.voters.mu.Unlock()
	var staying []probeResponse
	for _, r := range t.voters.responses {
		if b := image.Broker(r.NodeID); b != nil && b.ID != spec.Node && b.DirectoryID == r.DirectoryID {
			staying = append(staying, r.probeResponse)
		}
	}
	return findStaleJoins(staying)
}

// findStaleJoins returns the addresses in the nodes' cluster.join that are none of theirs.
func findStaleJoins(staying []probeResponse) (stale []dialect.StaleJoin) {
	stays := func(address string) bool {
		return slices.ContainsFunc(staying, func(r probeResponse) bool { return r.GossipAddress == address })
	}
	for _, r := range staying {
		if gone := slices.DeleteFunc(joinSet(r.Join), stays); len(gone) > 0 {
			reachesPeer := slices.ContainsFunc(r.Join, func(address string) bool { return address != r.GossipAddress && stays(address) })
			stale = append(stale, dialect.StaleJoin{Node: r.NodeID, Addresses: gone, Stranded: !reachesPeer && len(staying) > 1})
		}
	}
	slices.SortFunc(stale, func(a, b dialect.StaleJoin) int { return cmp.Compare(a.Node, b.Node) })
	return stale
}

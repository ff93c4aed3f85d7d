package control

import (
	"fmt"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// A node sends, and receives, between minCopies and maxCopies replicas at a time: more while they are small. Few large copies finish
// sooner than many, and need less extra disk space.
const (
	minCopies      = 2
	maxCopies      = 8
	maxCopiedBytes = 64 << 20
)

const (
	maxStarts       = 100              // moves per command
	replanInterval  = 5 * time.Second  // after an attempt that found no move
	leaderWait      = 30 * time.Second // for leadership to follow the last moves
	balanceInterval = time.Minute      // how long the cluster must be stable before continuous balancing checks it
)

// Observations are the inputs of Balancer that the metadata lacks.
type Observations struct {
	Usage            Usage
	MisplacedLeaders int      // see Reconciler.MisplacedLeaders
	Demoted          bool     // see Reconciler.AnyDemoted
	Votes            bool     // the node that is being decommissioned is a raft voter
	Held             []string // why active moves must not complete; see Repairs.Holds
}

// Balancer runs the cluster's operation during one controller term, and starts one for continuous balancing. The plan is in the metadata,
// so the next controller continues where this one stops.
type Balancer struct {
	run run

	stableSince time.Time // no node has come or gone since, and nothing has been moved or planned
	nodes       []metadata.BrokerEpoch
}

// run is the in-memory state of one operation.
type run struct {
	id         uint64
	stalls     []string
	copies     map[record.PartitionID]copyProgress
	first      sample    // since when the pace has been observed
	replanAt   time.Time // no earlier attempt
	obstacles  []string  // of the last attempt
	emptySince time.Time // no move has been left since
}

// NewBalancer returns the balancer for a new controller term.
func NewBalancer(now time.Time) *Balancer { return &Balancer{stableSince: now} }

// NeedsUsage reports whether Next would use Observations.Usage.
func (b *Balancer) NeedsUsage(image *metadata.Image, now time.Time) bool {
	return image.RunningOperation() != nil || image.ContinuousBalancing().Enabled && now.Sub(b.stableSince) >= balanceInterval
}

// Next returns the next command to propose, or nil. It is level-triggered, so the command may be lost.
func (b *Balancer) Next(image *metadata.Image, o Observations, now time.Time) metadata.Command {
	op := image.RunningOperation()
	if op == nil {
		return b.balanceContinuously(image, o, now)
	}
	b.stableSince = now
	if b.run.id != op.ID {
		b.run = run{id: op.ID}
	}
	r := &b.run
	// The pace before a stall, or under another throttle, says nothing about the rest.
	if r.first.at.IsZero() || len(r.stalls) > 0 || r.first.rate != op.Rate {
		r.first = sample{at: now, done: doneOf(image, op, o.Usage), rate: op.Rate}
	}
	r.stalls = nil
	r.stall(o.Held...)
	active := slices.DeleteFunc(slices.Clone(op.Active), func(m metadata.PlannedMove) bool { return !image.Moving(&m) })
	r.watchCopies(image, active, o.Usage, now)
	step := &metadata.AdvanceOperation{ID: op.ID, Start: r.startable(image, op, active, o.Usage)}
	holds := op.Kind == metadata.OperationDecommission && image.ReplicaCountOf(op.Node) > 0
	switch {
	case len(step.Start) > 0 || len(active) < len(op.Active):
		return step
	case len(active) > 0:
	case holds || len(op.Pending) == 0 && op.Later.Moves > 0:
		if step.Plan = r.replan(image, op, o.Usage, now); step.Plan != nil {
			return step
		}
	case len(op.Pending) > 0:
	case r.mayEnd(op, o, now):
		step.End = true
		return step
	}
	return nil
}

// traffic is what a node is sending or receiving.
type traffic struct {
	copies int
	bytes  int64
}

func (t traffic) full() bool {
	return t.copies >= maxCopies || t.copies >= minCopies && t.bytes >= maxCopiedBytes
}

// startable returns the pending moves that may start now, and the obsolete ones, which starting discards.
func (r *run) startable(
	image *metadata.Image, op *metadata.Operation, active []metadata.PlannedMove, usage Usage,
) (start []record.PartitionID) {
	if down := firstDown(image); down != nil && op.Kind == metadata.OperationBalance && len(op.Pending) > 0 {
		r.stall(nodeDown(down.ID))
		return nil
	}
	sending, receiving, reserved := map[int32]traffic{}, map[int32]traffic{}, map[int32]int64{}
	account := func(m *metadata.PlannedMove) {
		leader := image.Partition(m.Partition).Leader
		for _, id := range m.Added() {
			sending[leader] = traffic{sending[leader].copies + 1, sending[leader].bytes + m.Bytes}
			receiving[id] = traffic{receiving[id].copies + 1, receiving[id].bytes + m.Bytes}
			reserved[id] += max(0, m.Bytes-usage[id].Sizes[m.Partition])
		}
	}
	for i := range active {
		account(&active[i])
	}
	for i := 0; i < len(op.Pending) && len(start) < maxStarts; i++ {
		m := &op.Pending[i]
		if image.Obsolete(m) {
			start = append(start, m.Partition)
			continue
		}
		p, added := image.Partition(m.Partition), m.Added()
		if p.Leader == metadata.NoNode && electionPending(image, p) {
			continue
		}
		if len(added) > 0 && sending[p.Leader].full() || slices.ContainsFunc(added, func(id int32) bool { return receiving[id].full() }) {
			continue
		}
		if why := whyNotStartable(image, m, usage, reserved); why != "" {
			r.stall(why)
			continue
		}
		account(m)
		start = append(start, m.Partition)
	}
	return start
}

// whyNotStartable returns why a pending move has to wait, or "". Disks may have filled since it was planned.
func whyNotStartable(image *metadata.Image, m *metadata.PlannedMove, usage Usage, reserved map[int32]int64) string {
	p := image.Partition(m.Partition)
	if p.Change() != metadata.NoChange {
		return fmt.Sprintf("the %s of topic %s is being changed", p.Change(), image.TopicByID(p.ID.Topic).Name)
	}
	if why := whyNotCopying(image, m); why != "" {
		return why
	}
	size := max(m.Bytes, usage[p.Leader].Sizes[p.ID])
	for _, id := range m.Added() {
		switch u, reported := usage[id]; {
		case !reported:
			return noReport(id)
		case u.Room-reserved[id] <= size:
			return noRoom(id)
		}
	}
	return ""
}

// whyNotCopying returns which end of a move is missing, or "".
func whyNotCopying(image *metadata.Image, m *metadata.PlannedMove) string {
	for _, id := range m.Added() {
		if !image.Broker(id).MayLead() {
			return nodeDown(id)
		}
	}
	if p := image.Partition(m.Partition); p.Leader == metadata.NoNode && !electionPending(image, p) {
		return noLeader(image, p)
	}
	return ""
}

func noRoom(id int32) string { return fmt.Sprintf("node %d has too little free disk space", id) }

func nodeDown(id int32) string {
	return fmt.Sprintf("node %d is down: start it, or cancel the operation", id)
}

// firstDown returns a node that is not alive, or nil.
func firstDown(image *metadata.Image) *metadata.Broker {
	for b := range image.ReplicaHosts() {
		if !b.MayLead() {
			return b
		}
	}
	return nil
}

// replan returns new pending moves, or nil to wait. A decommission needs them if its moves were skipped or cannot start.
func (r *run) replan(image *metadata.Image, op *metadata.Operation, usage Usage, now time.Time) *metadata.OperationPlan {
	if now.Before(r.replanAt) {
		r.stall(r.obstacles...)
		return nil
	}
	r.replanAt, r.obstacles = now.Add(replanInterval), nil
	layout := layoutOf(image, usage, op.Node)
	if i := slices.IndexFunc(layout.Nodes, func(n NodeLoad) bool { return !n.Eligible }); i >= 0 && op.Kind == metadata.OperationBalance {
		r.obstacles = []string{noReport(layout.Nodes[i].ID)}
		r.stall(r.obstacles...)
		return nil
	}
	placement, obstacles := layout.plan(op.OperationSpec)
	for p := range image.ReplicasOf(op.Node) {
		if reassigned(p) {
			obstacles = append(obstacles, fmt.Sprintf("%s is being reassigned to %v by someone else: wait for that, or cancel it",
				partitionName(image, p), p.TargetReplicas()))
		}
	}
	r.obstacles = obstacles[:min(len(obstacles), maxStalls)]
	r.stall(r.obstacles...)
	canStart := func(m metadata.PlannedMove) bool { return whyNotStartable(image, &m, usage, nil) == "" }
	if op.Kind == metadata.OperationDecommission && !slices.ContainsFunc(placement.Moves, canStart) {
		// Keep the pending moves, which explain the stall, instead of appending the same plan to the raft log again and again.
		if len(op.Pending) > 0 || len(placement.Moves) == 0 {
			return nil
		}
	}
	plan := placement.OperationPlan()
	return &plan
}

// mayEnd reports whether an operation without further moves is complete.
func (r *run) mayEnd(op *metadata.Operation, o Observations, now time.Time) bool {
	if r.emptySince.IsZero() {
		r.emptySince = now
	}
	waited := now.Sub(r.emptySince)
	if o.Votes && waited >= stallAfter {
		r.stall(fmt.Sprintf("node %d keeps its raft vote until a non-voter and a majority of the other voters are alive and caught up", op.Node))
	}
	return !o.Votes && (o.MisplacedLeaders == 0 || waited >= leaderWait)
}

// balanceContinuously returns the command that begins a balance, if one is enabled and due. It stays out of restarts, drains and
// other reassignments.
func (b *Balancer) balanceContinuously(image *metadata.Image, o Observations, now time.Time) metadata.Command {
	var nodes []metadata.BrokerEpoch
	for n := range image.Brokers() {
		nodes = append(nodes, metadata.BrokerEpoch{ID: n.ID, Epoch: n.Epoch})
	}
	if o.Demoted || firstDown(image) != nil || !slices.Equal(nodes, b.nodes) {
		b.nodes, b.stableSince = nodes, now
	}
	if !b.NeedsUsage(image, now) || o.Usage == nil {
		return nil
	}
	b.stableSince = now
	for t := range image.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return reassigned(p) || len(p.ISR) < len(p.Replicas) }) {
			return nil
		}
	}
	spec := metadata.OperationSpec{
		Kind: metadata.OperationBalance, Node: metadata.NoNode, Rate: image.ContinuousBalancing().Rate, Automatic: true, Began: now.UnixMilli(),
	}
	proposed, err := PlanOperation(image, spec, o.Usage, 0)
	if err != nil || len(proposed.Moves) == 0 {
		return nil // the next check follows after balanceInterval
	}
	return &metadata.BeginOperation{Spec: spec, Plan: proposed.OperationPlan()}
}

package metadata

import (
	"fmt"
	"maps"
	"slices"

	"cordwood/logstore/record"
)

// BeginOperation starts a balance or a decommission. Since metadata level 10, like the other commands in this file.
type BeginOperation struct {
	Spec    OperationSpec `json:"spec"`
	Plan    OperationPlan `json:"plan"`
	Request RequestID     `json:"request"`
	// Abandoned are the replicas of a lost node that a decommission replaces by empty ones, at once. Since metadata level 12.
	Abandoned []PlannedMove `json:"abandoned,omitempty"`
}

// AdvanceOperation is one step of the controller. It first accounts for the moves that have ended, then applies its fields in order.
type AdvanceOperation struct {
	ID    uint64               `json:"id"`
	Plan  *OperationPlan       `json:"plan,omitempty"`  // replaces the pending moves
	Start []record.PartitionID `json:"start,omitempty"` // pending moves; obsolete ones are skipped
	// End completes the operation. A decommission then unregisters its node and retires the data directory.
	End bool `json:"end,omitempty"`
}

// AlterOperation cancels the running operation, or else changes its rate.
type AlterOperation struct {
	ID      uint64    `json:"id"`
	Cancel  bool      `json:"cancel,omitempty"`
	Rate    int64     `json:"rate,omitempty"`
	Request RequestID `json:"request"`
}

// SetContinuousBalancing turns continuous balancing on or off. It does not affect a running operation.
type SetContinuousBalancing struct {
	Setting ContinuousBalancing `json:"setting"`
	Request RequestID           `json:"request"`
}

// Kind implements Command.
func (*BeginOperation) Kind() Kind { return KindBeginOperation }

// Kind implements Command.
func (*AdvanceOperation) Kind() Kind { return KindAdvanceOperation }

// Kind implements Command.
func (*AlterOperation) Kind() Kind { return KindAlterOperation }

// Kind implements Command.
func (*SetContinuousBalancing) Kind() Kind { return KindSetContinuousBalancing }

// Title names the operation in messages.
func (o *OperationSpec) Title() string {
	if o.Kind == OperationDecommission {
		return fmt.Sprintf("the decommission of node %d", o.Node)
	}
	return "a balance"
}

// CheckOperation returns why an operation cannot begin, as far as the metadata shows it.
func (i *Image) CheckOperation(spec OperationSpec) error {
	if err := CheckLevel(i.level, OperationsLevel); err != nil {
		return err
	}
	if running := i.RunningOperation(); running != nil {
		return reject(ErrOperationRunning, "wait for %s, or cancel it", running.Title())
	}
	if err := checkRate(spec.Rate); err != nil {
		return err
	}
	switch spec.Kind {
	case OperationBalance:
		for b := range i.ReplicaHosts() {
			if !b.MayLead() {
				return reject(ErrInfeasible, "node %d is down: start it, or decommission it", b.ID)
			}
		}
		return nil
	case OperationDecommission:
		return i.checkDecommission(spec.Node)
	}
	return reject(ErrInvalidRequest, "%q is no kind of operation", spec.Kind)
}

func checkRate(rate int64) error {
	if rate < 0 {
		return reject(ErrInvalidRequest, "the rate %d is negative", rate)
	}
	return nil
}

// checkDecommission rejects a decommission that could not complete.
func (i *Image) checkDecommission(node int32) error {
	if i.Broker(node) == nil {
		return reject(ErrBrokerNotRegistered, "node %d", node)
	}
	if i.brokers.Len() == 1 {
		return reject(ErrInfeasible, "node %d is the only node", node)
	}
	left := i.countOthers(node, (*Broker).HostsReplicas)
	for p := range i.ReplicasOf(node) {
		if n := len(p.TargetReplicas()); n > left {
			return reject(ErrInfeasible, "too few nodes: topic %s has %d replicas and %d would be left: add a node, or lower the replication factor",
				i.TopicByID(p.ID.Topic).Name, n, left)
		}
	}
	return nil
}

func (s *State) beginOperation(index uint64, c *BeginOperation) error {
	if err := s.head.CheckOperation(c.Spec); err != nil {
		return err
	}
	if err := s.abandonReplicas(c); err != nil {
		return err
	}
	op := &Operation{ID: index, OperationSpec: c.Spec, State: OperationRunning, OperationPlan: c.Plan, Abandoned: c.Abandoned}
	if op.Kind == OperationDecommission {
		op.Directory = s.head.Broker(op.Node).DirectoryID
	}
	s.head.operations.Latest = op
	total := op.Later
	total.Add(op.Pending...)
	s.brokerEvent(EventOperationBegun, op.Node, "%s: %d moves, %d bytes", op.Title(), total.Moves, total.Bytes)
	return nil
}

// mutableOperation replaces the running operation by a copy that may be written to, except for the elements of its lists. The id fences
// delayed commands of an earlier operation.
func (s *State) mutableOperation(id uint64) (*Operation, error) {
	running := s.head.RunningOperation()
	if running == nil || running.ID != id {
		return nil, reject(ErrNoOperation, "operation %d has ended", id)
	}
	op := *running
	op.Active = nil
	for _, m := range running.Active {
		switch p := s.head.Partition(m.Partition); {
		case s.head.Moving(&m):
			op.Active = append(op.Active, m)
		case p != nil && s.head.hasReplicas(p, m.To):
			op.Done.Add(m)
		default:
			op.Skipped++
		}
	}
	s.head.operations.Latest = &op
	return &op, nil
}

func (s *State) advanceOperation(c *AdvanceOperation) error {
	op, err := s.mutableOperation(c.ID)
	if err != nil {
		return err
	}
	if c.Plan != nil {
		op.OperationPlan = *c.Plan
	}
	start := make(map[record.PartitionID]bool, len(c.Start))
	for _, id := range c.Start {
		start[id] = true
	}
	pending := make([]PlannedMove, 0, len(op.Pending))
	for _, m := range op.Pending {
		if start[m.Partition] {
			s.startMove(op, m)
		} else {
			pending = append(pending, m)
		}
	}
	op.Pending = pending
	if c.End {
		return s.endOperation(op)
	}
	return nil
}

// Obsolete reports whether a pending move was planned for replicas that its partition no longer has, or for a node that is gone.
func (i *Image) Obsolete(m *PlannedMove) bool {
	p := i.Partition(m.Partition)
	return p == nil || p.Change() == ChangeReplicas || !i.hasReplicas(p, m.From) ||
		slices.ContainsFunc(m.To, func(id int32) bool { return !i.Broker(id).HostsReplicas() })
}

// startMove starts a reassignment. An operation never overrides someone else's, and never changes a replication factor.
func (s *State) startMove(op *Operation, m PlannedMove) {
	if s.head.Obsolete(&m) || len(m.To) != len(m.From) {
		op.Skipped++
		return
	}
	racks := s.head.LeaderRacks(s.head.TopicByID(m.Partition.Topic).Configs)
	m.To = s.head.OrderByRacks(m.To, racks) // they may have changed since the plan
	op.Active = append(op.Active, m)        // first, for excludedAfter
	if s.reassign(Reassignment{Partition: m.Partition, PartitionEpoch: AnyPartitionEpoch, Target: m.To}) != nil {
		op.Active = op.Active[:len(op.Active)-1]
		op.Skipped++
	}
}

// startedByOperation reports whether the running operation has started the reassignment of a partition to target.
func (i *Image) startedByOperation(id record.PartitionID, target []int32) bool {
	op := i.RunningOperation()
	return op != nil && slices.ContainsFunc(op.Active, func(m PlannedMove) bool { return m.Partition == id && slices.Equal(m.To, target) })
}

func (s *State) endOperation(op *Operation) error {
	if len(op.Active) > 0 {
		return reject(ErrInvalidRequest, "%d moves are in progress", len(op.Active))
	}
	if op.Kind == OperationDecommission {
		if err := s.retire(op); err != nil {
			return err
		}
	}
	op.Skipped += len(op.Pending)
	op.State, op.OperationPlan = OperationDone, OperationPlan{}
	s.brokerEvent(EventOperationFinished, op.Node, "%s: %d moves, %d bytes, %d skipped", op.Title(), op.Done.Moves, op.Done.Bytes, op.Skipped)
	return nil
}

// retire unregisters the node of a decommission. The node may have been removed meanwhile, or have registered with another directory.
func (s *State) retire(op *Operation) error {
	if count := s.head.ReplicaCountOf(op.Node); count > 0 {
		return reject(ErrHoldsReplicas, "node %d holds %d", op.Node, count)
	}
	retired := map[string]int32{op.Directory: op.Node}
	maps.Copy(retired, s.head.operations.Retired)
	if b := s.head.Broker(op.Node); b != nil {
		retired[b.DirectoryID] = b.ID
		s.removeBroker(b)
	}
	s.head.operations.Retired = retired
	return nil
}

func (s *State) alterOperation(c *AlterOperation) error {
	if err := checkRate(c.Rate); err != nil {
		return err
	}
	op, err := s.mutableOperation(c.ID)
	if err != nil {
		return err
	}
	if !c.Cancel {
		op.Rate = c.Rate
		return nil
	}
	kept := 0
	for _, m := range op.Active {
		// A partition that needs its added replica for min.insync.replicas completes the move, as an ordinary reassignment.
		if s.cancelReassign(s.head.Partition(m.Partition)) != nil {
			kept++
		}
	}
	op.State, op.OperationPlan, op.Active = OperationCancelled, OperationPlan{}, nil
	s.brokerEvent(EventOperationCancelled, op.Node, "%s: %d moves were done, %d cannot be reverted and continue",
		op.Title(), op.Done.Moves, kept)
	return nil
}

func (s *State) setContinuousBalancing(c *SetContinuousBalancing) error {
	if err := checkRate(c.Setting.Rate); err != nil {
		return err
	}
	s.head.operations.Continuous = c.Setting
	return nil
}

// CheckNewReplica rejects a new replica on a node that is controller-only or being decommissioned.
func (i *Image) CheckNewReplica(node int32) error {
	if b := i.Broker(node); b != nil && !b.HostsReplicas() {
		return reject(ErrInvalidAssignment, "node %d is controller-only and holds no replicas", node)
	}
	if i.Decommissioning(node) {
		return reject(ErrInvalidAssignment, "node %d is being decommissioned", node)
	}
	return nil
}

package metadata

import (
	"slices"

	"cordwood/logstore/record"
)

// OperationKind says what an Operation does.
type OperationKind string

// The kinds of operations.
const (
	OperationBalance      OperationKind = "balance"
	OperationDecommission OperationKind = "decommission"
)

// OperationState is the stage of an Operation.
type OperationState string

// The states of an operation.
const (
	OperationRunning   OperationState = "running"
	OperationDone      OperationState = "done"
	OperationCancelled OperationState = "cancelled"
)

// PlannedMove is one reassignment of an operation. If both lists hold the same nodes, it only changes the preferred leader.
type PlannedMove struct {
	Partition record.PartitionID `json:"partition"`
	From      []int32            `json:"from"` // the move is obsolete once the partition has other replicas
	To        []int32            `json:"to"`
	Bytes     int64              `json:"bytes,omitempty"` // size of one replica when the move was planned
}

// Added returns the nodes that get a new replica.
func (m *PlannedMove) Added() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.From, id) })
}

// Tally counts moves and the bytes that they copy.
type Tally struct {
	Moves int   `json:"moves"`
	Bytes int64 `json:"bytes"`
}

// Add counts moves.
func (t *Tally) Add(moves ...PlannedMove) {
	for i := range moves {
		t.Moves++
		t.Bytes += moves[i].Bytes * int64(len(moves[i].Added()))
	}
}

// OperationPlan holds the moves that an operation has not started.
type OperationPlan struct {
	Pending []PlannedMove `json:"pending,omitempty"`
	// Later counts the moves that did not fit into one command. They are planned again after the pending ones.
	Later Tally `json:"later,omitzero"`
}

// OperationSpec holds the parameters of an operation.
type OperationSpec struct {
	Kind      OperationKind `json:"kind"`
	Node      int32         `json:"node"`                // to decommission; NoNode in a balance
	Rate      int64         `json:"rate,omitempty"`      // bytes per second that each node may send, and receive; 0: no limit
	Force     bool          `json:"force,omitempty"`     // a decommission may leave partitions in fewer racks
	Automatic bool          `json:"automatic,omitempty"` // started by continuous balancing
	Began     int64         `json:"began"`               // Unix milliseconds
}

// Operation is a balance or a decommission: a plan of reassignments that the controller starts a few at a time. At most one runs. Values
// in an Image are immutable.
type Operation struct {
	ID uint64 `json:"id"` // raft index of its BeginOperation
	OperationSpec
	Directory string         `json:"directory,omitempty"` // of Node, when the decommission began
	State     OperationState `json:"state"`
	OperationPlan
	Active  []PlannedMove `json:"active,omitempty"` // started; those that have ended stay until the next AdvanceOperation
	Done    Tally         `json:"done"`
	Skipped int           `json:"skipped,omitempty"` // moves that were obsolete, or that someone else cancelled or redirected

	Abandoned []PlannedMove `json:"abandoned,omitempty"` // see BeginOperation
}

// ContinuousBalancing lets the controller start a balance whenever the cluster is uneven.
type ContinuousBalancing struct {
	Enabled bool  `json:"enabled"`
	Rate    int64 `json:"rate,omitempty"` // of the operations that it starts
}

// operations is the replicated state of balancing and decommissioning, and its snapshot frame. Images share what it refers to.
type operations struct {
	Latest     *Operation          `json:"latest,omitempty"`
	Continuous ContinuousBalancing `json:"continuous,omitzero"`
	Retired    map[string]int32    `json:"retired,omitempty"` // node ids by the ids of decommissioned directories
}

func (o *operations) isZero() bool {
	return o.Latest == nil && o.Continuous == ContinuousBalancing{} && len(o.Retired) == 0
}

// LatestOperation returns the running operation, else the last one, else nil.
func (i *Image) LatestOperation() *Operation { return i.operations.Latest }

// RunningOperation returns the running operation, or nil.
func (i *Image) RunningOperation() *Operation {
	if op := i.operations.Latest; op != nil && op.State == OperationRunning {
		return op
	}
	return nil
}

// ContinuousBalancing returns the cluster's setting.
func (i *Image) ContinuousBalancing() ContinuousBalancing { return i.operations.Continuous }

// Decommissioning reports whether a node is being decommissioned. It then gets no new replica.
func (i *Image) Decommissioning(node int32) bool {
	op := i.RunningOperation()
	return op != nil && op.Kind == OperationDecommission && op.Node == node
}

// Retired reports whether a data directory was decommissioned. It can never register again.
func (i *Image) Retired(directoryID string) bool {
	_, retired := i.operations.Retired[directoryID]
	return retired
}

// PlaceableBrokers counts the nodes that may get new replicas, including those that are down.
func (i *Image) PlaceableBrokers() int {
	n := 0
	for b := range i.ReplicaHosts() {
		if !i.Decommissioning(b.ID) {
			n++
		}
	}
	return n
}

// Moving reports whether a started move is still in progress: it was not completed, cancelled or redirected.
func (i *Image) Moving(m *PlannedMove) bool {
	p := i.Partition(m.Partition)
	return p != nil && p.Change() == ChangeReplicas && slices.Equal(p.TargetReplicas(), m.To)
}

// TargetReplicas returns the replicas that p will have once its reassignment, if any, is complete. The slice must not be changed.
func (p *Partition) TargetReplicas() []int32 {
	switch {
	case len(p.NewReplicas) > 0:
		return p.NewReplicas
	case len(p.Adding) > 0:
		return p.Adding
	}
	return p.Replicas
}

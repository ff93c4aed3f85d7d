package dialect

import (
	"cordwood/fsm/metadata"
)

// Actions of an OperationRequest.
const (
	OperationBegin      = "begin"
	OperationCancel     = "cancel"
	OperationThrottle   = "throttle"   // change the rate of the running operation
	OperationContinuous = "continuous" // turn continuous balancing on or off
)

// OperationRequest is the body of TagOperation in an AlterPartitionReassignments request.
type OperationRequest struct {
	// ID is chosen by the client, so that a retry on another connection takes effect once.
	ID     metadata.RequestID `json:"id"`
	Action string             `json:"action"`
	// Kind and Node select the operation to begin. Other actions fail unless the running operation matches them.
	Kind   metadata.OperationKind `json:"kind"`
	Node   int32                  `json:"node"`
	Rate   int64                  `json:"rate,omitempty"` // bytes per second and node; 0: no limit
	Force  bool                   `json:"force,omitempty"`
	DryRun bool                   `json:"dryRun,omitempty"`
	Enable bool                   `json:"enable,omitempty"` // for OperationContinuous
	// AcceptDataLoss lets a decommission replace the replicas that no live node has by empty ones.
	AcceptDataLoss bool `json:"acceptDataLoss,omitempty"`
}

// OperationPlanned is the state of an operation in the response to a dry run.
const OperationPlanned metadata.OperationState = "planned"

// OperationReport is the body of TagOperation in responses.
type OperationReport struct {
	Operation  *OperationStatus             `json:"operation"` // the running one, else the last; nil if there never was one
	Continuous metadata.ContinuousBalancing `json:"continuous"`
}

// OperationStatus describes a balance or a decommission.
type OperationStatus struct {
	ID uint64 `json:"id"` // 0 in a dry run
	metadata.OperationSpec
	State       metadata.OperationState `json:"state"`
	Done        metadata.Tally          `json:"done"`
	Total       metadata.Tally          `json:"total"`
	Skipped     int                     `json:"skipped"`
	SecondsLeft int64                   `json:"secondsLeft"` // an estimate, in a dry run a lower bound; -1 unknown
	Stalls      []string                `json:"stalls,omitempty"`
	Moves       []Move                  `json:"moves,omitempty"` // in progress; in a dry run, all
	Nodes       []NodeChange            `json:"nodes,omitempty"` // in a dry run
	StaleJoins  []StaleJoin             `json:"staleJoins,omitempty"`
	Abandoned   []Move                  `json:"abandoned,omitempty"` // replicas that were replaced without a copy
}

// Move is one reassignment of an operation.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Bytes     int64   `json:"bytes"` // to copy
}

// NodeChange is the planned effect of an operation on a node.
type NodeChange struct {
	Node   int32    `json:"node"`
	Before NodeLoad `json:"before"`
	After  NodeLoad `json:"after"`
}

// NodeLoad is what a node hosts.
type NodeLoad struct {
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	Bytes    int64 `json:"bytes"`
}

// StaleJoin is a node whose cluster.join has addresses of no node that remains after a decommission.
type StaleJoin struct {
	Node      int32    `json:"node"`
	Addresses []string `json:"addresses"`
	Stranded  bool     `json:"stranded,omitempty"` // the list names no other node that remains
}

// Encode returns the body of the tagged field.
func (r *OperationRequest) Encode() []byte { return encodeField(r) }

// DecodeOperationRequest reads what OperationRequest.Encode wrote.
func DecodeOperationRequest(b []byte) (OperationRequest, error) {
	return decodeField[OperationRequest](b)
}

// Encode returns the body of the tagged field.
func (r *OperationReport) Encode() []byte { return encodeField(r) }

// DecodeOperationReport reads what OperationReport.Encode wrote.
func DecodeOperationReport(b []byte) (OperationReport, error) { return decodeField[OperationReport](b) }

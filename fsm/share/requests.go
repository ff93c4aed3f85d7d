package share

import (
	"context"
	"time"

	"cordwood/logstore/record"
)

// Session epochs with a special meaning.
const (
	OpenEpoch  int32 = 0
	CloseEpoch int32 = -1
)

// Request is a decoded ShareFetch or ShareAcknowledge.
type Request struct {
	Group, Member string
	Epoch         int32
	Renews        bool // IsRenewAck
	Partitions    []RequestPartition
	Fetch         *Fetch // nil for ShareAcknowledge
	// Authorize returns an error if the client may not read the topic. It must not block, and is not called once the request is pending.
	Authorize func(topic string) error
}

// RequestPartition is one partition of a Request. A ShareFetch adds it to the session.
type RequestPartition struct {
	ID               record.PartitionID
	Acknowledgements []Acknowledgement
}

// Fetch holds what only a ShareFetch has.
type Fetch struct {
	MaxWait            time.Duration
	MinBytes, MaxBytes int32
	MaxRecords         int32
	Exact              bool // see Claim
	Forgotten          []record.PartitionID
}

// Response lists the partitions with records, errors or acknowledgements. If the request opened the session, it lists all.
type Response struct {
	Err          error // of the whole request, which then changed nothing
	LockDuration time.Duration
	Partitions   []ResponsePartition
}

// ResponsePartition is one partition of a Response.
type ResponsePartition struct {
	ID             record.PartitionID
	FetchErr       error
	AcknowledgeErr error
	Acquired       []Acquired
	// Spans are the whole batches that hold the acquired records. The receiver releases them in order: a span may depend on a later one
	// to keep its file open.
	Spans []record.Span
}

// Pending is a request whose acknowledgements are applied.
type Pending interface {
	// Wait returns once the acknowledgements are committed or have failed, and a fetch has records or has timed out. Call it exactly once.
	Wait(ctx context.Context) Response
}

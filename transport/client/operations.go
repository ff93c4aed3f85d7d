package client

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

type (
	// OperationRequest starts, changes or describes a balance or decommission.
	OperationRequest = dialect.OperationRequest
	// OperationReport is the response to an OperationRequest.
	OperationReport = dialect.OperationReport
	// OperationStatus is the progress of a balance or decommission.
	OperationStatus = dialect.OperationStatus
)

// Actions of an OperationRequest.
const (
	OperationBegin      = dialect.OperationBegin
	OperationCancel     = dialect.OperationCancel
	OperationThrottle   = dialect.OperationThrottle
	OperationContinuous = dialect.OperationContinuous
)

// OperationPlanned is the state of an operation in the response to a dry run.
const OperationPlanned = dialect.OperationPlanned

// Operate begins, cancels or throttles a balance or decommission, or configures continuous balancing. It returns once the controller has
// accepted that; Operation reports the progress.
func (c *Client) Operate(ctx context.Context, q OperationRequest) (*OperationReport, error) {
	if _, err := rand.Read(q.ID[:]); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = c.timeoutMillis()
	req.UnknownTags.Set(dialect.TagOperation, q.Encode())
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	return operationReport(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
}

// Operation describes the running balance or decommission, or else the last one.
func (c *Client) Operation(ctx context.Context) (*OperationReport, error) {
	return fetchOperation(ctx, c.Client, c.timeoutMillis())
}

func fetchOperation(ctx context.Context, to kmsg.Requestor, timeoutMillis int32) (*OperationReport, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis, req.Topics = timeoutMillis, []kmsg.ListPartitionReassignmentsRequestTopic{}
	req.UnknownTags.Set(dialect.TagOperation, nil)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return operationReport(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
}

func operationReport(tags *kmsg.Tags, code int16, message *string) (*OperationReport, error) {
	if err := Refused("", code, message); err != nil {
		return nil, err
	}
	field, supported := dialect.Field(tags, dialect.TagOperation)
	if !supported {
		return nil, &RefusedError{cause: kerr.InvalidUpdateVersion, text: fmt.Sprintf(
			"the controller cannot balance or decommission: that needs a Cordwood cluster at metadata level %d", metadata.OperationsLevel)}
	}
	report, err := dialect.DecodeOperationReport(field)
	if err != nil {
		return nil, err
	}
	return &report, nil
}

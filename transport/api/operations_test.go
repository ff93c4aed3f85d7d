package api_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/dialect"
)

// scriptedOperations fails with the given errors in turn, and then succeeds.
type scriptedOperations struct {
	errs []error
	got  []dialect.OperationRequest
}

func (s *scriptedOperations) Operate(_ context.Context, q dialect.OperationRequest) (*dialect.OperationReport, error) {
	s.got = append(s.got, q)
	return s.OperationReport()
}

func (s *scriptedOperations) OperationReport() (_ *dialect.OperationReport, err error) {
	if len(s.errs) > 0 {
		err, s.errs = s.errs[0], s.errs[1:]
	}
	return &dialect.OperationReport{}, err
}

func operationCall(w *apitest.Cluster, field []byte) int16 {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.UnknownTags.Set(dialect.TagOperation, field)
	return w.CallOn(alice(), 1, req).(*kmsg.AlterPartitionAssignmentsResponse).ErrorCode
}

func TestOperationIsRetriedWithOneIDAndAuditedOnce(t *testing.T) {
	w, ops := apitest.New(t, 1), &scriptedOperations{errs: []error{metadata.ErrOutcomeUnknown}}
	w.Handlers.Operations = ops
	told := audited(w)
	q := dialect.OperationRequest{Action: dialect.OperationBegin, Kind: metadata.OperationDecommission, Node: 2, Rate: 100}
	require.Zero(t, operationCall(w, q.Encode()))
	require.Len(t, ops.got, 2)
	require.NotZero(t, ops.got[0].ID)
	require.Equal(t, ops.got[0], ops.got[1])

	q.DryRun = true
	require.Zero(t, operationCall(w, q.Encode()))
	require.Equal(t, kerr.InvalidRequest.Code, operationCall(w, []byte("\x01{")))
	require.Equal(t, []dialect.AuditRecord{{
		Principal: "User:alice", Address: "10.0.0.7", API: kmsg.AlterPartitionAssignments.Name(), Action: "decommission",
		Resource: dialect.AuditResource{Type: "node", Name: "2"}, Outcome: dialect.AuditDone, After: map[string]string{"throttle": "100"},
	}}, *told)
}

func TestOperationsNeedClusterACLs(t *testing.T) {
	w, ops := apitest.New(t, 1), &scriptedOperations{}
	w.Handlers.Operations, w.Handlers.Node.Access.Mode = ops, api.AccessEnforce
	q := dialect.OperationRequest{Action: dialect.OperationBegin, Kind: metadata.OperationBalance, DryRun: true}
	require.Equal(t, kerr.ClusterAuthorizationFailed.Code, operationCall(w, q.Encode()))
	require.Empty(t, ops.got)
	list := kmsg.NewPtrListPartitionReassignmentsRequest()
	list.UnknownTags.Set(dialect.TagOperation, nil)
	require.Equal(t, kerr.ClusterAuthorizationFailed.Code, w.CallOn(alice(), 0, list).(*kmsg.ListPartitionReassignmentsResponse).ErrorCode)
}

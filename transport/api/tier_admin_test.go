package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/dialect"
)

// stubTierAdmin reports two partitions that a transaction blocks. Its other methods must not be reached.
type stubTierAdmin struct{ api.TierAdmin }

func (stubTierAdmin) Status(string) dialect.TierResponse {
	return dialect.TierResponse{Partitions: []dialect.TierPartition{
		{Topic: "orders", ProducerID: new(int64(7))}, {Topic: "secret", ProducerID: new(int64(8))},
	}}
}

func changeTier(w *apitest.Cluster, q dialect.TierRequest) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.UnknownTags.Set(dialect.TagTier, q.Encode())
	return kerr.ErrorForCode(w.CallOn(alice(), 1, req).(*kmsg.AlterPartitionAssignmentsResponse).ErrorCode)
}

func inspectTier(w *apitest.Cluster, q dialect.TierRequest) (dialect.TierResponse, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.UnknownTags.Set(dialect.TagTier, q.Encode())
	resp := w.CallOn(alice(), 0, req).(*kmsg.ListPartitionReassignmentsResponse)
	if resp.ErrorCode != 0 {
		return dialect.TierResponse{}, kerr.ErrorForCode(resp.ErrorCode)
	}
	field, _ := dialect.Field(&resp.UnknownTags, dialect.TagTier)
	return dialect.DecodeTierResponse(field)
}

func TestTierRequestsNeedACLs(t *testing.T) {
	w := apitest.New(t, 1)
	w.Handlers.TierAdmin = stubTierAdmin{}
	w.Handlers.Node.Access.Mode = api.AccessEnforce
	grant := func(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		_, err := w.Propose(t.Context(), &metadata.AlterAccessRules{Add: []access.Rule{aliceMay(op, kind, name)}})
		require.NoError(t, err)
	}
	status := dialect.TierRequest{Action: dialect.TierDescribe}
	_, err := inspectTier(w, status)
	require.ErrorIs(t, err, kerr.ClusterAuthorizationFailed)

	grant(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, access.ClusterName)
	grant(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "orders")
	result, err := inspectTier(w, status)
	require.NoError(t, err)
	require.Equal(t, []dialect.TierPartition{{Topic: "orders"}}, result.Partitions)
	_, err = inspectTier(w, dialect.TierRequest{Action: dialect.TierVerify, Topic: "secret"})
	require.ErrorIs(t, err, kerr.TopicAuthorizationFailed)
	for _, action := range []dialect.TierAction{dialect.TierRepair, dialect.TierDeleteOrphans, dialect.TierResume} {
		q := dialect.TierRequest{Action: action, Topic: "orders"}
		require.ErrorIs(t, changeTier(w, q), kerr.ClusterAuthorizationFailed)
		_, err = inspectTier(w, q)
		require.ErrorIs(t, err, kerr.InvalidRequest, "the API that needs only Describe must not %s", action)
	}
}

func TestDeletingUnknownObjectsObeysADenialOfDelete(t *testing.T) {
	w := apitest.New(t, 1)
	w.Handlers.TierAdmin = stubTierAdmin{}
	w.Handlers.Node.Access.Mode = api.AccessEnforce
	denial := aliceMay(kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "orders")
	denial.Permission = kmsg.ACLPermissionTypeDeny
	_, err := w.Propose(t.Context(), &metadata.AlterAccessRules{Add: []access.Rule{
		aliceMay(kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, access.ClusterName),
		aliceMay(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, access.AnyName), denial,
	}})
	require.NoError(t, err)
	const authorized = "the topics do not exist, which only an authorized user learns"
	require.ErrorIs(t, changeTier(w, dialect.TierRequest{Action: dialect.TierDeleteUnknown, Topic: "orders"}), kerr.TopicAuthorizationFailed)
	require.ErrorIs(t, changeTier(w, dialect.TierRequest{Action: dialect.TierDeleteUnknown, Topic: "other"}), kerr.UnknownTopicOrPartition,
		authorized)
	require.ErrorIs(t, changeTier(w, dialect.TierRequest{Action: dialect.TierDeleteOrphans, Topic: "orders"}), kerr.UnknownTopicOrPartition,
		authorized)
}

func TestTierChangesAreAudited(t *testing.T) {
	w := apitest.New(t, 1)
	w.Handlers.TierAdmin = stubTierAdmin{}
	var actions []string
	w.Handlers.Audit = func(r dialect.AuditRecord) { actions = append(actions, r.Action+" "+r.Resource.Name) }
	require.NoError(t, changeTier(w, dialect.TierRequest{Action: dialect.TierResume}))
	for _, action := range []dialect.TierAction{dialect.TierRepair, dialect.TierDeleteOrphans} {
		require.ErrorIs(t, changeTier(w, dialect.TierRequest{Action: action, Topic: "none"}), kerr.UnknownTopicOrPartition)
	}
	require.Equal(t, []string{
		"resume deletion in the object store of " + access.ClusterName, "repair the remote log of none", "delete orphaned objects of none",
	}, actions)
}

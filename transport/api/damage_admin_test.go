package api_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/dialect"
)

// stubDamageAdmin has findings in two topics, and gives up whatever is requested.
type stubDamageAdmin struct{ api.DamageAdmin }

func (stubDamageAdmin) StartScrub(string, string) error { return nil }

func (stubDamageAdmin) ScrubStatus(string) (dialect.ScrubStatus, error) {
	return dialect.ScrubStatus{Damaged: 2, Findings: []dialect.ScrubFinding{{Topic: "orders"}, {Topic: "secret"}}}, nil
}

func (stubDamageAdmin) GiveUp(_ context.Context, _ record.PartitionID, r dialect.OffsetRange) ([]dialect.OffsetRange, error) {
	return []dialect.OffsetRange{r}, nil
}

func createOrders(t *testing.T, w *apitest.Cluster) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: 1, ReplicationFactor: 1}}
	require.Zero(t, w.Call(7, req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

func changeDamage(w *apitest.Cluster, q dialect.DamageRequest) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.UnknownTags.Set(dialect.TagDamage, q.Encode())
	return kerr.ErrorForCode(w.CallOn(alice(), 1, req).(*kmsg.AlterPartitionAssignmentsResponse).ErrorCode)
}

func inspectDamage(w *apitest.Cluster, q dialect.DamageRequest) (dialect.DamageResponse, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.UnknownTags.Set(dialect.TagDamage, q.Encode())
	resp := w.CallOn(alice(), 0, req).(*kmsg.ListPartitionReassignmentsResponse)
	if resp.ErrorCode != 0 {
		return dialect.DamageResponse{}, kerr.ErrorForCode(resp.ErrorCode)
	}
	field, _ := dialect.Field(&resp.UnknownTags, dialect.TagDamage)
	return dialect.DecodeDamageResponse(field)
}

var (
	scrubAll     = dialect.DamageRequest{Action: dialect.DamageScrub, Scrub: "a"}
	giveUpOrders = dialect.DamageRequest{Action: dialect.DamageGiveUp, Topic: "orders", Offsets: dialect.OffsetRange{From: 10, End: 20}}
)

func TestDamageRequestsNeedACLs(t *testing.T) {
	w := apitest.New(t, 1)
	createOrders(t, w)
	w.Handlers.DamageAdmin = stubDamageAdmin{}
	w.Handlers.Node.Access.Mode = api.AccessEnforce
	w.Handlers.Node.Facts = func() dialect.NodeFacts {
		return dialect.NodeFacts{Damage: &dialect.DamageFacts{
			Unrepaired: 2, Ranges: []dialect.ReplicaRange{{Topic: "orders"}, {Topic: "secret"}}, SetAside: []dialect.SetAsideFile{{Topic: "secret"}},
		}}
	}
	grant := func(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		_, err := w.Propose(t.Context(), &metadata.AlterAccessRules{Add: []access.Rule{aliceMay(op, kind, name)}})
		require.NoError(t, err)
	}
	status := dialect.DamageRequest{Action: dialect.DamageScrubStatus, Scrub: "a"}
	_, err := inspectDamage(w, status)
	require.ErrorIs(t, err, kerr.ClusterAuthorizationFailed)

	grant(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, access.ClusterName)
	grant(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "orders")
	result, err := inspectDamage(w, status)
	require.NoError(t, err)
	require.Equal(t, &dialect.ScrubStatus{Damaged: 2, Findings: []dialect.ScrubFinding{{Topic: "orders"}}}, result.Scrub)
	logDirs := kmsg.NewPtrDescribeLogDirsRequest()
	logDirs.UnknownTags.Set(dialect.TagNodeFacts, nil)
	field, _ := dialect.Field(&w.CallOn(alice(), 4, logDirs).(*kmsg.DescribeLogDirsResponse).UnknownTags, dialect.TagNodeFacts)
	facts, err := dialect.DecodeNodeFacts(field)
	require.NoError(t, err)
	require.Equal(t, &dialect.DamageFacts{Unrepaired: 2, Ranges: []dialect.ReplicaRange{{Topic: "orders"}}}, facts.Damage)
	for _, q := range []dialect.DamageRequest{scrubAll, giveUpOrders} {
		require.ErrorIs(t, changeDamage(w, q), kerr.ClusterAuthorizationFailed)
		_, err = inspectDamage(w, q)
		require.ErrorIs(t, err, kerr.InvalidRequest, "the API that needs only Describe must not %s", q.Action)
	}

	grant(kmsg.ACLOperationAlter, kmsg.ACLResourceTypeCluster, access.ClusterName)
	require.NoError(t, changeDamage(w, scrubAll))
	scrubSecret := dialect.DamageRequest{Action: dialect.DamageScrub, Scrub: "b", Topic: "secret"}
	require.ErrorIs(t, changeDamage(w, scrubSecret), kerr.TopicAuthorizationFailed)
	require.ErrorIs(t, changeDamage(w, giveUpOrders), kerr.TopicAuthorizationFailed)
	grant(kmsg.ACLOperationDelete, kmsg.ACLResourceTypeTopic, "orders")
	require.NoError(t, changeDamage(w, giveUpOrders))
}

func TestScrubsAndGivenUpRecordsAreAudited(t *testing.T) {
	w := apitest.New(t, 1)
	createOrders(t, w)
	w.Handlers.DamageAdmin = stubDamageAdmin{}
	var events []string
	w.Handlers.Audit = func(r dialect.AuditRecord) {
		events = append(events, fmt.Sprint(r.Action, " ", r.Resource.Name, " ", r.After))
	}
	require.NoError(t, changeDamage(w, scrubAll))
	require.NoError(t, changeDamage(w, giveUpOrders))
	require.Equal(t, []string{
		"scrub " + access.ClusterName + " map[]", "give up damaged records of orders map[lost:10..19 partition:0 requested:10..19]",
	}, events)
	require.ErrorIs(t, changeDamage(w, dialect.DamageRequest{Action: dialect.DamageGiveUp, Topic: "orders"}), kerr.InvalidRequest)
	require.ErrorIs(t, changeDamage(w, dialect.DamageRequest{Action: dialect.DamageScrub}), kerr.InvalidRequest)
}

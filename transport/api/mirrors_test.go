package api_test

import (
	"fmt"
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

func changeMirror(w *apitest.Cluster, q dialect.MirrorRequest) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.UnknownTags.Set(dialect.TagMirror, q.Encode())
	return kerr.ErrorForCode(w.CallOn(alice(), 1, req).(*kmsg.AlterPartitionAssignmentsResponse).ErrorCode)
}

func describeMirrors(t *testing.T, w *apitest.Cluster, name string) (names []string, err error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.UnknownTags.Set(dialect.TagMirror, []byte(name))
	resp := w.CallOn(alice(), 0, req).(*kmsg.ListPartitionReassignmentsResponse)
	if field, ok := dialect.Field(&resp.UnknownTags, dialect.TagMirror); ok {
		found, err := dialect.DecodeMirrorResponse(field)
		require.NoError(t, err)
		for _, m := range found.Mirrors {
			names = append(names, m.Name)
		}
	}
	return names, kerr.ErrorForCode(resp.ErrorCode)
}

func createMirror(name string) dialect.MirrorRequest {
	return dialect.MirrorRequest{Create: &metadata.CreateMirror{Name: name, Spec: metadata.MirrorSpec{ClusterID: "source"}}}
}

func aliceMay(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) access.Rule {
	return access.Rule{Principal: "User:alice", Host: access.AnyHost, Operation: op, Permission: kmsg.ACLPermissionTypeAllow,
		Kind: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
}

func TestMirrorsNeedClusterACLs(t *testing.T) {
	w := apitest.New(t, 1)
	require.NoError(t, changeMirror(w, createMirror("a")))
	w.Handlers.Node.Access.Mode = api.AccessEnforce
	grant := func(op kmsg.ACLOperation) {
		_, err := w.Propose(t.Context(), &metadata.AlterAccessRules{
			Add: []access.Rule{aliceMay(op, kmsg.ACLResourceTypeCluster, access.ClusterName)}})
		require.NoError(t, err)
	}
	names, err := describeMirrors(t, w, "")
	require.ErrorIs(t, err, kerr.ClusterAuthorizationFailed)
	require.Empty(t, names)
	grant(kmsg.ACLOperationDescribe)
	require.ErrorIs(t, changeMirror(w, createMirror("b")), kerr.ClusterAuthorizationFailed)
	grant(kmsg.ACLOperationAlter)
	require.NoError(t, changeMirror(w, createMirror("b")))
	for name, want := range map[string][]string{"": {"a", "b"}, "b": {"b"}, "c": nil} {
		names, err := describeMirrors(t, w, name)
		require.NoError(t, err)
		require.Equal(t, want, names)
	}
}

func TestMirrorNeedsItsLevelBeforeItIsProposed(t *testing.T) {
	w := apitest.NewAt(t, metadata.ImportLevel-1, 1)
	before := w.Image()
	require.Error(t, changeMirror(w, createMirror("m")))
	require.Same(t, before, w.Image())
}

func TestMirrorChangesAreAuditedButReportsAreNot(t *testing.T) {
	w := apitest.New(t, 1)
	records := audited(w)
	require.NoError(t, changeMirror(w, createMirror("m")))
	require.ErrorIs(t, changeMirror(w, createMirror("m")), kerr.DuplicateResource)
	require.ErrorIs(t, changeMirror(w, dialect.MirrorRequest{}), kerr.InvalidRequest)
	claim := dialect.MirrorRequest{Claim: &metadata.ClaimMirror{Name: "m", Request: metadata.RequestID{1}}}
	epoch := w.Image().Index() + 1
	w.LoseNext(metadata.ErrOutcomeUnknown) // the retry must not claim again
	require.NoError(t, changeMirror(w, claim))

	update := func(epoch uint64, acls ...access.Rule) error {
		return changeMirror(w, dialect.MirrorRequest{Update: &metadata.UpdateMirror{
			Name: "m", Epoch: epoch, ACLs: &acls, Report: &metadata.MirrorReport{}}})
	}
	acl := aliceMay(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders")
	require.NoError(t, update(epoch, acl))
	require.NoError(t, update(epoch, acl))
	require.ErrorIs(t, update(epoch-1), kerr.ProducerFenced)
	require.NoError(t, update(epoch))
	require.ErrorIs(t, changeMirror(w, dialect.MirrorRequest{Resume: &metadata.ResumeMirror{Name: "m", Topic: "orders"}}),
		kerr.UnknownTopicOrPartition)
	require.NoError(t, changeMirror(w, dialect.MirrorRequest{Delete: &metadata.DeleteMirror{Name: "m"}}))
	require.ErrorIs(t, update(epoch, acl), kerr.ResourceNotFound)

	var events []string
	for _, r := range *records {
		events = append(events, fmt.Sprintf("%s: %s %s %s", r.Outcome, r.Action, r.Resource.Type, r.Resource.Name))
	}
	require.Equal(t, []string{
		"done: create mirror m", "failed: create mirror m", "done: start a copier of mirror m", "done: add an access rule for topic orders",
		"done: remove an access rule for topic orders", "failed: resume the mirror of topic orders", "done: delete mirror m",
	}, events)
}

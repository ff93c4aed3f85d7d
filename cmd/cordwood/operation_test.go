package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/fsm/metadata"
	"cordwood/transport/client/clienttest"
	"cordwood/transport/dialect"
)

// operating starts a controller that responds with a status, or like an earlier release if that is nil. It returns the requests.
func operating(t *testing.T, status *dialect.OperationStatus) (*clienttest.Fake, chan dialect.OperationRequest) {
	f, got := clienttest.Start(t, "127.0.0.1:0"), make(chan dialect.OperationRequest, 10)
	f.Handle(kmsg.DescribeCluster, func(r kmsg.Request) kmsg.Response { return r.ResponseKind() })
	f.Handle(kmsg.AlterPartitionAssignments, func(r kmsg.Request) kmsg.Response {
		field, _ := dialect.Field(&r.(*kmsg.AlterPartitionAssignmentsRequest).UnknownTags, dialect.TagOperation)
		q, err := dialect.DecodeOperationRequest(field)
		require.NoError(t, err)
		require.NotZero(t, q.ID)
		q.ID = metadata.RequestID{}
		got <- q
		resp := r.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		if status != nil {
			resp.UnknownTags.Set(dialect.TagOperation, (&dialect.OperationReport{Operation: status}).Encode())
		}
		return resp
	})
	return f, got
}

func TestDecommissionDryRunShowsThePlan(t *testing.T) {
	f, got := operating(t, &dialect.OperationStatus{
		OperationSpec: metadata.OperationSpec{Kind: metadata.OperationDecommission, Node: 1, Rate: 32 << 20},
		State:         dialect.OperationPlanned, Total: metadata.Tally{Moves: 1, Bytes: 3 << 30}, SecondsLeft: 96,
		Moves: []dialect.Move{{Topic: "orders", From: []int32{1}, To: []int32{2}, Bytes: 3 << 30}},
		Nodes: []dialect.NodeChange{
			{Node: 1, Before: dialect.NodeLoad{Replicas: 1, Leaders: 1, Bytes: 3 << 30}},
			{Node: 2, After: dialect.NodeLoad{Replicas: 1, Leaders: 1, Bytes: 3 << 30}},
		},
		StaleJoins: []dialect.StaleJoin{{Node: 2, Addresses: []string{"n1:7946"}, Stranded: true}},
	})
	r := cordwood(t, f.Addr, "", "node", "decommission", "1", "--dry-run", "-o", "wide")
	require.Zero(t, r.code, r.err)
	clitest.Golden(t, "node-decommission.txt", r.out)
	require.Equal(t, dialect.OperationRequest{
		Action: dialect.OperationBegin, Kind: metadata.OperationDecommission, Node: 1, Rate: 32 << 20, DryRun: true,
	}, <-got)
}

func TestBalanceOnAnEarlierReleaseIsRefused(t *testing.T) {
	f, _ := operating(t, nil)
	r := cordwood(t, f.Addr, "", "cluster", "balance")
	require.Equal(t, cli.ExitRefused, r.code)
	require.Contains(t, r.err, "metadata level 10")
}

func TestOperationFlagsAreCheckedBeforeAnyRequest(t *testing.T) {
	f, got := operating(t, nil)
	for args, want := range map[string]string{
		"cluster balance --throttle 50":          "at least 64KiB",
		"cluster balance --set-throttle fast":    "at least 64KiB",
		"cluster balance --cancel --dry-run":     "exclude each other",
		"cluster balance --status --throttle 1G": "--status takes neither",
		"cluster balance --continuous maybe":     "write on or off",
		"cluster balance --watch":                "--watch needs --status",
		"node decommission 1":                    "needs --yes",
		"node decommission one --yes":            "is not a node id",
	} {
		r := cordwood(t, f.Addr, "", strings.Fields(args)...)
		require.Equal(t, cli.ExitUsage, r.code, args)
		require.Contains(t, r.err, want, args)
	}
	require.Empty(t, got)
}

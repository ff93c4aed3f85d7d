package api_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
)

func TestFindCoordinatorWaitsForAQuorumElection(t *testing.T) {
	w := apitest.New(t, 1, 2, 3)
	req := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: "tx"}
	require.Zero(t, w.Call(3, req).(*kmsg.FindCoordinatorResponse).ErrorCode)
	partition := func() *metadata.Partition {
		all := w.Image().Topic(metadata.TransactionsTopic).Partitions
		return all[group.PartitionOf("tx", int32(len(all)))]
	}
	apply := func(cmd metadata.Command) {
		res, err := w.Propose(t.Context(), cmd)
		require.NoError(t, err)
		require.Equal(t, []error{nil}, res.Items)
	}
	depose := func() {
		p := partition()
		apply(&metadata.BeginElection{Elections: []metadata.ElectionStart{{Partition: p.ID, LeaderEpoch: p.LeaderEpoch, Leader: p.Leader}}})
	}
	find := func() transport.Response {
		return w.Handlers.Handle(t.Context(), &transport.Request{Key: req.Key(), Version: req.Version, Body: req, Conn: connectionOf("kgo")})
	}
	code := func(r transport.Response) int16 { return r.Body.(*kmsg.FindCoordinatorResponse).ErrorCode }

	leader := metadata.BrokerEpoch{ID: partition().Leader, Epoch: w.Image().BrokerEpoch(partition().Leader)}
	depose()
	delayed := find()
	require.NotNil(t, delayed.Wait)
	apply(&metadata.ElectReported{Elections: []metadata.ReportedElection{{
		Partition: partition().ID, LeaderEpoch: partition().LeaderEpoch, Leader: leader,
		Voters: []metadata.ReplicaReport{{Broker: leader, LastEpoch: -1}},
	}}})
	found := delayed.Wait(t.Context())
	require.Zero(t, code(found))
	require.Equal(t, leader.ID, found.Body.(*kmsg.FindCoordinatorResponse).NodeID)

	depose()
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, kerr.CoordinatorNotAvailable.Code, code(find().Wait(expired)), "the election does not end")

	w.Fence(2)
	w.Fence(3)
	require.Equal(t, kerr.CoordinatorNotAvailable.Code, code(find()), "without a majority there is nothing to wait for")
}

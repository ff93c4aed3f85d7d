package api_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/transport"
	"cordwood/transport/api/apitest"
	"cordwood/transport/dialect"
)

func TestSuppliesBatchesOnlyToNodes(t *testing.T) {
	w := apitest.New(t, 1)
	var asked []partition.RepairRequest
	supplied := partition.RepairResponse{Status: partition.CopyIntact, Batches: batch("x")}
	w.Handlers.SupplyBatches = func(q partition.RepairRequest) partition.RepairResponse {
		asked = append(asked, q)
		return supplied
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.UnknownTags.Set(dialect.TagRepair, dialect.EncodeRepairRequest(partition.RepairRequest{From: 1, End: 2, MaxBytes: 1 << 30}))
	resp := w.CallOn(&transport.ConnInfo{Internal: true}, 4, req).(*kmsg.OffsetForLeaderEpochResponse)
	got, err := dialect.DecodeRepairResponse(field(&resp.UnknownTags, dialect.TagRepair))
	require.NoError(t, err)
	require.Equal(t, supplied, got)

	fromClient := &transport.Request{Key: req.Key(), Body: req, Conn: &transport.ConnInfo{}}
	require.True(t, w.Handlers.Handle(t.Context(), fromClient).Close)
	require.Equal(t, []partition.RepairRequest{{From: 1, End: 2, MaxBytes: 4 << 20}}, asked)
}

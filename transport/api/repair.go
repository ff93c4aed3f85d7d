package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

const (
	maxRepairReads = 4       // at the same time
	maxRepairBytes = 4 << 20 // of one response, unless its first batch is larger
)

// serveRepair supplies batches to a node that repairs a damaged range. The response has no field for an error, so an invalid request,
// or one from a client, closes the connection.
func (h *Handlers) serveRepair(r *transport.Request, field []byte) transport.Response {
	q, err := dialect.DecodeRepairRequest(field)
	if err != nil || !r.Conn.Internal {
		return transport.Response{Close: true, Reason: "private-field"}
	}
	q.MaxBytes = min(q.MaxBytes, maxRepairBytes)
	resp := r.Body.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	return wait(func(ctx context.Context) kmsg.Response {
		resp.UnknownTags.Set(dialect.TagRepair, dialect.EncodeRepairResponse(h.readForRepair(ctx, q)))
		return resp
	})
}

func (h *Handlers) readForRepair(ctx context.Context, q partition.RepairRequest) partition.RepairResponse {
	if h.SupplyBatches == nil || h.repairReads.Acquire(ctx) != nil {
		return partition.RepairResponse{Status: partition.CopyUnknown}
	}
	defer h.repairReads.Release()
	return h.SupplyBatches(q)
}

package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// callTxnCoordinator passes a request about one transactional id to this node's coordinator. It returns nil when ctx has ended.
func (h *Handlers) callTxnCoordinator(ctx context.Context, id string, req kmsg.Request) kmsg.Response {
	switch p := coordinatorRoutes[keyTransaction].partition(h.Metadata.Image(), id); {
	case id == "":
		return txn.ErrorResponse(req, kerr.InvalidRequest)
	case !h.transactionsEnabled():
		return txn.ErrorResponse(req, kerr.UnsupportedVersion)
	case p == nil || h.Transactions == nil:
		return txn.ErrorResponse(req, kerr.NotCoordinator)
	default:
		h.awaitLeaderChanges(ctx, awaitedLeader{p.ID, record.NoEpoch})
		return h.Transactions.Do(ctx, p.ID.Partition, req)
	}
}

// handleEndTxn commits or aborts a transaction. It responds once the decision is committed; the markers follow.
//
// v2 returns PRODUCER_FENCED (KIP-588), v4 TRANSACTION_ABORTABLE.
// v5 bumps the producer epoch and returns it (KIP-890).
func handleEndTxn(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.EndTxnRequest)
	if !h.authorize(r, toWrite, onTxn, req.TransactionalID) {
		return body(txn.ErrorResponse(req, kerr.TransactionalIDAuthorizationFailed))
	}
	return wait(func(ctx context.Context) kmsg.Response { return h.callTxnCoordinator(ctx, req.TransactionalID, req) })
}

// handleAddOffsetsToTxn adds a group's partition of __consumer_offsets to a transaction.
//
// v2 returns PRODUCER_FENCED (KIP-588), v4 TRANSACTION_ABORTABLE.
func handleAddOffsetsToTxn(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.AddOffsetsToTxnRequest)
	switch {
	case !h.authorize(r, toWrite, onTxn, req.TransactionalID):
		return body(txn.ErrorResponse(req, kerr.TransactionalIDAuthorizationFailed))
	case !h.authorize(r, toRead, onGroup, req.Group):
		return body(txn.ErrorResponse(req, kerr.GroupAuthorizationFailed))
	}
	return wait(func(ctx context.Context) kmsg.Response {
		if h.transactionsEnabled() && h.Metadata.Image().Topic(metadata.OffsetsTopic) == nil {
			// Producers look for the group coordinator only after this request. If creation fails, the shard returns a retriable error.
			h.handleInternal(ctx, r, &kmsg.FindCoordinatorRequest{CoordinatorKey: req.Group})
		}
		return h.callTxnCoordinator(ctx, req.TransactionalID, req)
	})
}

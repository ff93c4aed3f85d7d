package api

import (
	"context"

	"cordwood/fsm/partition"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// followerVersion is the first version in which a follower may fetch: it has topic ids, broker epoch and tagged fields.
const followerVersion = 15

// handleFollower serves a follower's fetch. The replica manager owns follower sessions and parks the request, so the session fields are
// passed through unchanged.
func (f *fetchOp) handleFollower(ctx context.Context) transport.Response {
	f.replicaReq = dialect.ReadFetch(f.req)
	f.limit()
	pending := f.h.Replicas.Fetch(ctx, &f.replicaReq)
	return transport.Response{Wait: func(ctx context.Context) transport.Response { return f.await(ctx, pending) }}
}

func (f *fetchOp) followerResponse(res partition.FetchResult) transport.Response {
	a := dialect.FetchResponse{
		Version: f.req.Version, ErrorCode: code(res.Err), SessionID: res.SessionID, Follower: true, Sequence: f.replicaReq.Sequence,
		Held: res.Held,
	}
	a.Partitions = make([]dialect.FetchPart, len(res.Answers))
	for i := range res.Answers {
		a.Partitions[i] = f.part(&res.Answers[i])
	}
	return pieces(&a)
}

// handleAck records a follower's acknowledged offsets, and sends no response. A malformed frame closes the connection. The replica manager
// ignores one with a stale broker epoch or fetch session.
func handleAck(h *Handlers, r *transport.Request) transport.Response {
	ack, err := dialect.DecodeAck(r.Body.(*transport.OneWay).Body)
	if err != nil {
		return transport.Response{Close: true, Reason: "ack"}
	}
	h.Replicas.Ack(&ack)
	return transport.Response{None: true}
}

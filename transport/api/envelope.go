package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
	"cordwood/transport/internal/codec"
)

// handleEnvelope serves a client request forwarded to the controller (KIP-590), as if it had arrived on the client's listener. If this node
// loses controller leadership meanwhile, the whole envelope fails and the sender retries.
func handleEnvelope(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.EnvelopeRequest)
	resp := req.ResponseKind().(*kmsg.EnvelopeResponse)
	extra, err := dialect.ReadEnvelope(req)
	inner, bad := transport.DecodeFrame(h, req.RequestData, false)
	if err != nil || bad != nil {
		h.log.Info("rejected a forwarded request: it cannot be decoded", "err", errors.Join(err, bad))
		resp.ErrorCode = kerr.InvalidRequest.Code
		return body(resp)
	}
	inner.Conn = &transport.ConnInfo{
		ID: r.Conn.ID, Listener: extra.Listener, Remote: r.Conn.Remote, Host: extra.Host, Local: r.Conn.Local, Closed: r.Conn.Closed,
		Access: extra.Access, Internal: extra.Internal,
	}
	inner.Conn.Identify(extra.Principal)
	return wait(func(ctx context.Context) kmsg.Response {
		if !h.Metadata.IsController() {
			resp.ErrorCode = kerr.NotController.Code
			return resp
		}
		a := &attemptState{forwarded: true, Attempt: Attempt{Request: extra.RequestID, Again: extra.Again, Since: extra.Since}}
		a.clientID = extra.ClientID
		ctx = context.WithValue(ctx, attemptKey{}, a)
		if extra.LeftMillis > 0 {
			var cancel context.CancelFunc
			ctx, cancel = withTimeoutMillis(ctx, extra.LeftMillis)
			defer cancel()
		}
		innerResp := h.Handle(ctx, inner)
		if innerResp.Wait != nil {
			innerResp = innerResp.Wait(ctx)
		}
		if a.lost != nil {
			resp.ErrorCode = code(a.lost)
			return resp
		}
		if innerResp.Body == nil {
			resp.ErrorCode = kerr.InvalidRequest.Code
			return resp
		}
		encoded, err := encodeResponse(inner, innerResp.Body)
		if err != nil {
			h.log.Warn("cannot encode the response to a forwarded request", "err", err)
			resp.ErrorCode = kerr.UnknownServerError.Code // the request may have taken effect
			return resp
		}
		resp.ResponseData = encoded
		dialect.SetEnvelopeIndex(resp, h.Metadata.Image().Index())
		return resp
	})
}

// hasHeaderTags reports whether responses to a request have a tag section after the correlation id.
func hasHeaderTags(req kmsg.Request) bool {
	return req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16()
}

// encodeResponse encodes the response header and body, without the size prefix.
func encodeResponse(r *transport.Request, resp kmsg.Response) ([]byte, error) {
	b := binary.BigEndian.AppendUint32(nil, uint32(r.CorrelationID))
	if hasHeaderTags(r.Body) {
		b = append(b, 0)
	}
	return codec.AppendResponse(b, resp)
}

// NewEnvelope wraps a client's request for the controller.
func NewEnvelope(r *transport.Request, next Attempt) *kmsg.EnvelopeRequest {
	extra := dialect.EnvelopeExtra{
		RequestID: next.Request, Again: next.Again, Since: next.Since, LeftMillis: int32(next.Left.Milliseconds()), Listener: r.Conn.Listener,
		Principal: r.Conn.Principal(), Host: r.Conn.Host, Access: string(next.Access), Internal: r.Conn.Internal,
	}
	if r.ClientID != nil {
		extra.ClientID = *r.ClientID
	}
	return dialect.NewEnvelope(r.Frame, extra)
}

// OpenEnvelope returns the controller's response and its raft index. metadata.ErrNotController means that nothing was done, and
// metadata.ErrOutcomeUnknown that the controller changed while handling the request.
func OpenEnvelope(r *transport.Request, resp *kmsg.EnvelopeResponse) (kmsg.Response, uint64, error) {
	switch resp.ErrorCode {
	case kerr.NotController.Code:
		return nil, 0, metadata.ErrNotController
	case kerr.RequestTimedOut.Code:
		return nil, 0, fmt.Errorf("%w: it is not the controller any more", metadata.ErrOutcomeUnknown)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, 0, fmt.Errorf("envelope: %w", err)
	}
	index, err := dialect.EnvelopeIndex(resp)
	if err != nil {
		return nil, 0, err
	}
	head := 4
	if hasHeaderTags(r.Body) {
		head++
	}
	if len(resp.ResponseData) < head || int32(binary.BigEndian.Uint32(resp.ResponseData)) != r.CorrelationID {
		return nil, 0, fmt.Errorf("envelope: %d bytes are not a response to this request", len(resp.ResponseData))
	}
	innerResp := r.Body.ResponseKind()
	if err := innerResp.ReadFrom(resp.ResponseData[head:]); err != nil {
		return nil, 0, fmt.Errorf("envelope: %w", err)
	}
	return innerResp, index, nil
}

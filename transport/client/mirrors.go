package client

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

type (
	// MirrorRequest changes a mirror.
	MirrorRequest = dialect.MirrorRequest
	// MirrorState describes a mirror.
	MirrorState = dialect.MirrorState
)

// ChangeMirror applies a request, and returns its raft index. A command with a request id takes effect once, however often it is sent.
func (c *Client) ChangeMirror(ctx context.Context, q MirrorRequest) (index uint64, err error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = c.timeoutMillis()
	req.UnknownTags.Set(dialect.TagMirror, q.Encode())
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return 0, err
	}
	result, err := mirrorResponse(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
	return result.Index, err
}

// Mirrors describes all mirrors, sorted by name.
func (c *Client) Mirrors(ctx context.Context) ([]MirrorState, error) {
	return fetchMirrors(ctx, c.Client, "", c.timeoutMillis())
}

// Mirror describes one mirror. The error is kerr.ResourceNotFound if there is none.
func (c *Client) Mirror(ctx context.Context, name string) (*MirrorState, error) {
	found, err := fetchMirrors(ctx, c.Client, name, c.timeoutMillis())
	if err != nil {
		return nil, err
	}
	if len(found) != 1 || found[0].Name != name {
		return nil, &RefusedError{cause: kerr.ResourceNotFound, text: fmt.Sprintf("there is no mirror %q", name)}
	}
	return &found[0], nil
}

func fetchMirrors(ctx context.Context, to kmsg.Requestor, name string, timeoutMillis int32) ([]MirrorState, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis, req.Topics = timeoutMillis, []kmsg.ListPartitionReassignmentsRequestTopic{}
	req.UnknownTags.Set(dialect.TagMirror, []byte(name))
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	result, err := mirrorResponse(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
	return result.Mirrors, err
}

func mirrorResponse(tags *kmsg.Tags, code int16, message *string) (dialect.MirrorResponse, error) {
	if err := Refused("", code, message); err != nil {
		return dialect.MirrorResponse{}, err
	}
	field, supported := dialect.Field(tags, dialect.TagMirror)
	if !supported {
		return dialect.MirrorResponse{}, &RefusedError{cause: kerr.InvalidUpdateVersion, text: fmt.Sprintf(
			"the controller has no mirrors: they need a Cordwood cluster at metadata level %d", metadata.ImportLevel)}
	}
	return dialect.DecodeMirrorResponse(field)
}

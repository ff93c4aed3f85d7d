package client

import (
	"context"
	"fmt"
	"strings"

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
		return nil, noMirror(name)
	}
	return &found[0], nil
}

// MirrorSummaries summarizes one mirror, or all if name is empty. The errors are those of Mirror.
func (c *Client) MirrorSummaries(ctx context.Context, name string) ([]metadata.MirrorSummary, error) {
	found, err := fetchMirrors(ctx, c.Client, name, c.timeoutMillis())
	if err != nil {
		return nil, err
	}
	if name != "" && len(found) == 0 {
		return nil, noMirror(name)
	}
	summaries := []metadata.MirrorSummary{}
	for i := range found {
		summaries = append(summaries, found[i].Summary(found[i].Now))
	}
	return summaries, nil
}

func noMirror(name string) error {
	return &RefusedError{cause: kerr.ResourceNotFound, text: fmt.Sprintf("there is no mirror %q", name)}
}

// readOnlyReason explains why the topic of a DescribeConfigs response is read-only. It is empty for a writable one.
func readOnlyReason(tags *kmsg.Tags) (string, error) {
	state, err := dialect.ReadImportState(tags)
	if state == nil || state.Promoted {
		return "", err
	}
	if mirror, ok := strings.CutPrefix(state.Owner, metadata.MirrorOwner("")); ok {
		return fmt.Sprintf("mirror %s copies it from another cluster; cordwood mirror promote %s makes it writable", mirror, mirror), nil
	}
	return "it belongs to an unfinished " + state.Owner + "; if that was interrupted, run it again or delete the topic", nil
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

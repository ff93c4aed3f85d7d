package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
	"cordwood/transport/dialect"
)

// withDiagnostics completes a DescribeConfigs response with the private fields that doctor and debug bundle request.
func (h *Handlers) withDiagnostics(
	r *transport.Request, req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse,
) transport.Response {
	_, wanted := dialect.Field(&req.UnknownTags, dialect.TagNodeSettings)
	if wanted && h.Node.Settings != nil && h.authorizeCluster(r, toDescribeConfigs) {
		resp.UnknownTags.Set(dialect.TagNodeSettings, h.Node.Settings().Encode())
	}
	if _, wanted = dialect.Field(&req.UnknownTags, dialect.TagNodeDebug); !wanted || h.Node.Debug == nil {
		return body(resp)
	}
	if !h.authorizeCluster(r, toAlter) { // as for profiles over HTTP: the log names every user, topic and group
		resp.UnknownTags.Set(dialect.TagNodeDebug, dialect.NodeDebug{Error: "this requires Alter on the cluster"}.Encode())
		return body(resp)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp.UnknownTags.Set(dialect.TagNodeDebug, h.Node.Debug(ctx).Encode())
		return resp
	})
}

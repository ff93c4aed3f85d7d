package api

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport"
)

// handleListConfigResources lists topics, brokers, and the groups that have config overrides.
//
// v0 lists only client metrics subscriptions, of which there are none.
// v1 filters by resource type; an empty filter means all.
func handleListConfigResources(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ListConfigResourcesRequest)
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	if !h.authorizeCluster(r, toDescribeConfigs) {
		resp.ErrorCode = code(errClusterAuthorization)
		return body(resp)
	}
	if req.Version == 0 {
		return body(resp)
	}
	kinds := req.ResourceTypes
	if len(kinds) == 0 {
		kinds = []int8{int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeBroker), int8(kmsg.ConfigResourceTypeBrokerLogger),
			int8(kmsg.ConfigResourceTypeClientMetrics), int8(kmsg.ConfigResourceTypeGroupConfig)}
	}
	img := h.Metadata.Image()
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(kinds))) {
		names, known := configured(img, kmsg.ConfigResourceType(kind))
		if !known {
			resp.ErrorCode, resp.ConfigResources = kerr.UnsupportedVersion.Code, nil
			return body(resp)
		}
		for _, name := range names {
			x := kmsg.NewListConfigResourcesResponseConfigResource()
			x.Name, x.Type = name, kind
			resp.ConfigResources = append(resp.ConfigResources, x)
		}
	}
	return body(resp)
}

// configured returns the names of the resources of one kind that have settings.
func configured(img *metadata.Image, kind kmsg.ConfigResourceType) (names []string, known bool) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		for t := range img.Topics() {
			names = append(names, t.Name)
		}
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		for b := range img.ReplicaHosts() {
			names = append(names, strconv.Itoa(int(b.ID)))
		}
	case kmsg.ConfigResourceTypeGroupConfig:
		names = slices.Collect(img.ConfiguredGroups())
	case kmsg.ConfigResourceTypeClientMetrics: // none are collected
	default:
		return nil, false
	}
	return names, true
}

package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/transport"
)

// handleShareGroupHeartbeat joins, leaves or stays in a share group, and returns the member's assignment (KIP-932).
func handleShareGroupHeartbeat(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ShareGroupHeartbeatRequest)
	if err := h.mayJoin(r, req.GroupID, req.SubscribedTopicNames); err != nil {
		resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return body(resp)
	}
	return h.handleMemberRequest(r, req.GroupID)
}

// handleShareGroupDescribe describes share groups. Duplicates are repeated as in Kafka, up to maxGroupRepeats.
func handleShareGroupDescribe(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ShareGroupDescribeRequest)
	names := groupsToDescribe(req.GroupIDs)
	return wait(func(ctx context.Context) kmsg.Response {
		responses := h.eachGroup(ctx, r, toDescribe, names, func(i int) kmsg.Request {
			one := *req
			one.GroupIDs = names[i : i+1]
			return &one
		})
		if responses == nil {
			return nil
		}
		resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
		for _, a := range responses {
			g := a.(*kmsg.ShareGroupDescribeResponse).Groups[0]
			hidden := func(topic string) bool { return !h.authorize(r, toDescribe, onTopic, topic) }
			switch {
			case g.ErrorCode == kerr.GroupAuthorizationFailed.Code:
			case slices.ContainsFunc(topicsOfShareGroup(&g), hidden):
				name := g.GroupID
				g = kmsg.NewShareGroupDescribeResponseGroup()
				g.GroupID, g.ErrorCode, g.ErrorMessage = name, code(errGroupTopicAuthorization), message(errGroupTopicAuthorization)
			case req.IncludeAuthorizedOperations:
				g.AuthorizedOperations = h.authorizedOperations(r, onGroup, g.GroupID)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	})
}

// topicsOfShareGroup returns the topics that the description of a group names.
func topicsOfShareGroup(g *kmsg.ShareGroupDescribeResponseGroup) []string {
	var topics []string
	for i := range g.Members {
		m := &g.Members[i]
		topics = append(topics, m.SubscribedTopicNames...)
		for _, t := range m.Assignment.TopicPartitions {
			topics = append(topics, t.Topic)
		}
	}
	return deduplicate(topics)
}

// handleReadShareGroupState gives a partition leader the delivery state of share-partitions, and fences its earlier writers. Private tagged
// fields carry Cordwood's additions to this request and the next; see fsm/group.
func handleReadShareGroupState(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ReadShareGroupStateRequest)
	return wait(func(ctx context.Context) kmsg.Response { return h.callCoordinator(ctx, r, req.GroupID, req) })
}

// handleWriteShareGroupState stores a partition leader's delivery state.
//
// v1 adds the number of finished records (KIP-1226). It is ignored, since the coordinator has the whole state.
func handleWriteShareGroupState(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.WriteShareGroupStateRequest)
	return wait(func(ctx context.Context) kmsg.Response { return h.callCoordinator(ctx, r, req.GroupID, req) })
}

// CallShareCoordinator sends a ReadShareGroupState or WriteShareGroupState request to the coordinator of its group, once. After an error
// the outcome is unknown, and the request may be repeated.
func (h *Handlers) CallShareCoordinator(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
	home := coordinatorRoutes[keyGroup].partition(h.Metadata.Image(), name)
	if home == nil { // no group has ever existed, or this node is about to learn of the first
		return group.Refuse(req, kerr.CoordinatorNotAvailable), nil
	}
	return h.callNode(ctx, home.Leader, req)
}

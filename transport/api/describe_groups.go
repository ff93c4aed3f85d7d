package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// deduplicate removes repeated names, with which a small request could produce a huge response.
func deduplicate(names []string) (out []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			out = append(out, name)
		}
	}
	return out
}

// handleDescribeGroups describes classic groups. Duplicates are described once.
//
// v3 adds authorized operations, v4 static members.
// v6 distinguishes an unknown group from an empty one (KIP-1043).
func handleDescribeGroups(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DescribeGroupsRequest)
	names := deduplicate(req.Groups)
	return wait(func(ctx context.Context) kmsg.Response {
		responses := h.eachGroup(ctx, r, toDescribe, names, func(i int) kmsg.Request {
			one := *req
			one.Groups = names[i : i+1]
			return &one
		})
		if responses == nil {
			return nil
		}
		_, wantHistory := dialect.Field(&req.UnknownTags, dialect.TagGroupHistory)
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, a := range responses {
			g := a.(*kmsg.DescribeGroupsResponse).Groups[0]
			if g.ErrorCode == kerr.GroupAuthorizationFailed.Code {
				resp.Groups = append(resp.Groups, g)
				continue
			}
			if wantHistory {
				if history, ok := h.Groups.History(ctx, h.partitionOfGroup(g.Group), g.Group); ok {
					g.UnknownTags.Set(dialect.TagGroupHistory, dialect.EncodeGroupHistory(history))
				}
			}
			if req.IncludeAuthorizedOperations {
				g.AuthorizedOperations = h.authorizedOperations(r, onGroup, g.Group)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	})
}

// handleConsumerGroupDescribe describes consumer protocol groups (KIP-848). Duplicates are repeated as in Kafka, up to maxGroupRepeats.
//
// v1 adds the type of each member (KIP-1099).
func handleConsumerGroupDescribe(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ConsumerGroupDescribeRequest)
	names := groupsToDescribe(req.Groups)
	return wait(func(ctx context.Context) kmsg.Response {
		responses := h.eachGroup(ctx, r, toDescribe, names, func(i int) kmsg.Request {
			one := *req
			one.Groups = names[i : i+1]
			return &one
		})
		if responses == nil {
			return nil
		}
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		for _, a := range responses {
			g := a.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
			switch {
			case g.ErrorCode == kerr.GroupAuthorizationFailed.Code:
			case !h.mayDescribeTopicsOf(r, &g):
				name := g.Group
				g = kmsg.NewConsumerGroupDescribeResponseGroup()
				g.Group, g.ErrorCode, g.ErrorMessage = name, code(errGroupTopicAuthorization), message(errGroupTopicAuthorization)
			case req.IncludeAuthorizedOperations:
				g.AuthorizedOperations = h.authorizedOperations(r, onGroup, g.Group)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	})
}

// groupsToDescribe returns the requested groups in the order of Kafka's response, each at most maxGroupRepeats times.
func groupsToDescribe(requested []string) []string {
	named := map[string]int{}
	names := slices.DeleteFunc(slices.Clone(requested), func(name string) bool {
		named[name]++
		return named[name] > maxGroupRepeats
	})
	slices.SortStableFunc(names, func(a, b string) int { return min(1, len(a)) - min(1, len(b)) }) // Kafka rejects empty names first
	return names
}

// errGroupTopicAuthorization is why a group is not described: the description would name topics that the client may not describe.
var errGroupTopicAuthorization = apiErrorf(kerr.TopicAuthorizationFailed, "the group reads a topic that you may not describe")

// mayDescribeTopicsOf reports whether a client may describe every topic that the description of a group names.
func (h *Handlers) mayDescribeTopicsOf(r *transport.Request, g *kmsg.ConsumerGroupDescribeResponseGroup) bool {
	seen := map[string]bool{}
	may := func(topic string) bool {
		if !seen[topic] {
			seen[topic] = true
			return h.authorize(r, toDescribe, onTopic, topic)
		}
		return true
	}
	for i := range g.Members {
		m := &g.Members[i]
		for _, topic := range m.SubscribedTopics {
			if !may(topic) {
				return false
			}
		}
		for _, a := range []*kmsg.Assignment{&m.Assignment, &m.TargetAssignment} {
			for _, t := range a.TopicPartitions {
				if !may(t.Topic) {
					return false
				}
			}
		}
	}
	return true
}

// handleListGroups lists the groups that this node coordinates, as far as the client may describe them or the cluster.
//
// v4 adds their states and a filter by them (KIP-518), v5 their types (KIP-848).
func handleListGroups(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ListGroupsRequest)
	_, wantPartitions := dialect.Field(&req.UnknownTags, dialect.TagListed)
	return wait(func(ctx context.Context) kmsg.Response {
		resp, partitions := h.Groups.List(ctx, req)
		if resp == nil {
			return nil
		}
		if !h.authorizeNoAudit(r, toDescribe, onCluster, access.ClusterName) {
			resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
				return !h.authorizeNoAudit(r, toDescribe, onGroup, g.Group)
			})
		}
		if t := h.Metadata.Image().Topic(metadata.OffsetsTopic); wantPartitions && t != nil {
			resp.UnknownTags.Set(dialect.TagListed, dialect.ListedGroups{Partitions: len(t.Partitions), Listed: partitions}.Encode())
		}
		return resp
	})
}

// handleDeleteGroups deletes empty groups, each independently. Duplicates get one result.
func handleDeleteGroups(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DeleteGroupsRequest)
	names := deduplicate(req.Groups)
	return wait(func(ctx context.Context) kmsg.Response {
		responses := h.eachGroup(ctx, r, toDelete, names, func(i int) kmsg.Request {
			one := *req
			one.Groups = names[i : i+1]
			return &one
		})
		if responses == nil {
			return nil
		}
		resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
		for _, a := range responses {
			resp.Groups = append(resp.Groups, a.(*kmsg.DeleteGroupsResponse).Groups...)
		}
		return resp
	})
}

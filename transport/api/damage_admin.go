package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// DamageAdmin finds and reports damaged records in this node's replicas, and gives them up.
type DamageAdmin interface {
	// StartScrub queues a scrub of a topic, or with an empty name of everything, unless one with this id exists.
	StartScrub(id, topic string) error
	ScrubStatus(id string) (dialect.ScrubStatus, error)
	// GiveUp needs the partition's leader. It returns the offsets that the metadata now has as lost.
	GiveUp(ctx context.Context, id record.PartitionID, offsets dialect.OffsetRange) ([]dialect.OffsetRange, error)
	// Integrity describes the replicas of a topic, by partition.
	Integrity(topic record.TopicID) map[int32]dialect.ReplicaIntegrity
}

const maxScrubID = 64 // bytes

var errNoDamageAdmin = apiErrorf(kerr.UnsupportedVersion, "this node cannot scrub or repair its logs")

// describeScrub serves a ListPartitionReassignments request that carries dialect.TagDamage.
func (h *Handlers) describeScrub(r *transport.Request, req *kmsg.ListPartitionReassignmentsRequest, field []byte) transport.Response {
	return wait(func(context.Context) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
		status, err := h.scrubStatus(r, field)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		resp.UnknownTags.Set(dialect.TagDamage, dialect.DamageResponse{Scrub: status}.Encode())
		return resp
	})
}

func (h *Handlers) scrubStatus(r *transport.Request, field []byte) (*dialect.ScrubStatus, error) {
	q, err := h.damageRequest(field, dialect.DamageScrubStatus)
	if err != nil {
		return nil, err
	}
	status, err := h.DamageAdmin.ScrubStatus(q.Scrub)
	if err != nil {
		return nil, err
	}
	status.Findings = slices.DeleteFunc(status.Findings, func(f dialect.ScrubFinding) bool { return h.hidesTopic(r, f.Topic) })
	return &status, nil
}

// changeDamage serves an AlterPartitionReassignments request that carries dialect.TagDamage.
func (h *Handlers) changeDamage(r *transport.Request, req *kmsg.AlterPartitionAssignmentsRequest, field []byte) transport.Response {
	respond := func(givenUp []dialect.OffsetRange, err error) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		resp.UnknownTags.Set(dialect.TagDamage, dialect.DamageResponse{GivenUp: givenUp}.Encode())
		return resp
	}
	q, err := h.damageRequest(field, dialect.DamageScrub, dialect.DamageGiveUp)
	if err != nil {
		return body(respond(nil, err))
	}
	if len(req.Topics) > 0 {
		return body(respond(nil, apiErrorf(kerr.InvalidRequest, "a request on damaged records cannot reassign partitions")))
	}
	if q.Action == dialect.DamageScrub {
		return wait(func(context.Context) kmsg.Response { return respond(nil, h.startScrub(r, q)) })
	}
	id, err := h.partitionToGiveUp(r, q)
	if err != nil {
		return body(respond(nil, err))
	}
	return wait(func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTimeoutMillis(ctx, req.TimeoutMillis)
		defer cancel()
		return respond(h.DamageAdmin.GiveUp(ctx, id, q.Offsets))
	})
}

func (h *Handlers) startScrub(r *transport.Request, q dialect.DamageRequest) error {
	switch {
	case q.Scrub == "" || len(q.Scrub) > maxScrubID:
		return apiErrorf(kerr.InvalidRequest, "a scrub needs an id of at most %d bytes", maxScrubID)
	case q.Topic != "" && !h.authorize(r, toDescribe, onTopic, q.Topic):
		return kerr.TopicAuthorizationFailed
	}
	return h.DamageAdmin.StartScrub(q.Scrub, q.Topic)
}

// partitionToGiveUp authorizes and finds the partition of a request. Giving up removes records, so it needs the ACL of DeleteRecords too.
func (h *Handlers) partitionToGiveUp(r *transport.Request, q dialect.DamageRequest) (record.PartitionID, error) {
	if !h.authorize(r, toDelete, onTopic, q.Topic) {
		return record.PartitionID{}, kerr.TopicAuthorizationFailed
	}
	id, known := partitionNamed(h.Metadata.Image(), q.Topic, q.Partition)
	switch {
	case !known:
		return id, kerr.UnknownTopicOrPartition
	case q.Offsets.From < 0 || q.Offsets.End <= q.Offsets.From:
		return id, apiErrorf(kerr.InvalidRequest, "there are no offsets from %d to %d", q.Offsets.From, q.Offsets.End)
	}
	return id, nil
}

// damageRequest decodes a request for one of these actions.
func (h *Handlers) damageRequest(field []byte, allowed ...dialect.DamageAction) (dialect.DamageRequest, error) {
	q, err := dialect.DecodeDamageRequest(field)
	switch {
	case err != nil:
		return q, fmt.Errorf("%w: %w", metadata.ErrInvalidRequest, err)
	case !slices.Contains(allowed, q.Action):
		return q, apiErrorf(kerr.InvalidRequest, "this API has no action %.40q on damaged records", q.Action)
	case q.Node != nil && *q.Node != h.Node.ID:
		return q, apiErrorf(kerr.UnsupportedVersion, "the version of node %d cannot scrub or give up records", *q.Node)
	case h.DamageAdmin == nil:
		return q, errNoDamageAdmin
	}
	return q, nil
}

func (h *Handlers) hidesTopic(r *transport.Request, topic string) bool {
	return !h.authorizeNoAudit(r, toDescribe, onTopic, topic)
}

// authorizedDamage applies the ACLs of ListOffsets. facts may be nil.
func (h *Handlers) authorizedDamage(r *transport.Request, facts *dialect.DamageFacts) *dialect.DamageFacts {
	if facts == nil {
		return nil
	}
	visible := *facts
	visible.Ranges = slices.DeleteFunc(slices.Clone(facts.Ranges), func(d dialect.ReplicaRange) bool { return h.hidesTopic(r, d.Topic) })
	visible.SetAside = slices.DeleteFunc(slices.Clone(facts.SetAside), func(f dialect.SetAsideFile) bool { return h.hidesTopic(r, f.Topic) })
	return &visible
}

// addIntegrity adds dialect.TagReplicaIntegrity to the partitions of which this node has a replica.
func (h *Handlers) addIntegrity(topic record.TopicID, partitions []kmsg.DescribeQuorumResponseTopicPartition) {
	replicas := h.DamageAdmin.Integrity(topic)
	for i := range partitions {
		if integrity, hosted := replicas[partitions[i].Partition]; hosted {
			partitions[i].UnknownTags.Set(dialect.TagReplicaIntegrity, integrity.Encode())
		}
	}
}

// auditDamage audits a request that carries dialect.TagDamage.
func auditDamage(a *audit, field []byte) {
	q, err := dialect.DecodeDamageRequest(field)
	if err != nil {
		return
	}
	resp := responseOf[kmsg.AlterPartitionAssignmentsResponse](a)
	code := a.topLevelCode(resp.ErrorCode)
	switch {
	case q.Action == dialect.DamageScrub && q.Topic == "":
		a.addEvent("scrub", typeCluster, access.ClusterName, code, nil, nil)
	case q.Action == dialect.DamageScrub:
		a.addEvent("scrub", typeTopic, q.Topic, code, nil, nil)
	case q.Action == dialect.DamageGiveUp:
		body, _ := dialect.Field(&resp.UnknownTags, dialect.TagDamage)
		result, _ := dialect.DecodeDamageResponse(body) // absent if the outcome is unknown
		after := map[string]string{"partition": number(q.Partition), "requested": offsetList(q.Offsets), "lost": offsetList(result.GivenUp...)}
		a.addEvent("give up damaged records of", typeTopic, q.Topic, code, nil, after)
	}
}

// offsetList writes the first and the last offset of each range.
func offsetList(ranges ...dialect.OffsetRange) string {
	var list []string
	for _, r := range ranges {
		list = append(list, fmt.Sprintf("%d..%d", r.From, r.End-1))
	}
	return strings.Join(list, ",")
}

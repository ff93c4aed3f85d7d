package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// TierAdmin inspects and repairs tiered storage. The methods that take a partition need its leader.
type TierAdmin interface {
	// Status makes no request to the store. An empty topic selects all.
	Status(topic string) dialect.TierResponse
	// Check is one step, of a few seconds or one object.
	Check(ctx context.Context, id record.PartitionID, q dialect.TierRequest) (*dialect.TierCheck, error)
	// Repair describes what it did, or returns "" if there was nothing to do.
	Repair(ctx context.Context, id record.PartitionID) (string, error)
	// DeleteOrphans counts what it has deleted, also with an error.
	DeleteOrphans(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error)
	// Backlogged reports whether so much waits for its upload that imports must pause.
	Backlogged() bool
}

// unknownDeleter is a TierAdmin that also deletes objects whose records the log lacks.
type unknownDeleter interface {
	DeleteUnknown(ctx context.Context, id record.PartitionID) (dialect.TierOrphans, error)
}

var (
	errNoTierAdmin = apiErrorf(kerr.UnsupportedVersion, "this node has no tiered storage")
	errTierBacklog = apiErrorf(kerr.ThrottlingQuotaExceeded, "too much waits for its upload to the object store; see cordwood tier status")
)

// maxTierTimeout is longer than maxAdminTimeout, because one step of a check may read an object of 1 GiB.
const maxTierTimeout = 10 * time.Minute

func withTierTimeout(ctx context.Context, millis int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, min(time.Duration(millis)*time.Millisecond, maxTierTimeout))
}

// describeTier serves a ListPartitionReassignments request that carries dialect.TagTier.
func (h *Handlers) describeTier(r *transport.Request, req *kmsg.ListPartitionReassignmentsRequest, field []byte) transport.Response {
	return wait(func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTierTimeout(ctx, req.TimeoutMillis)
		defer cancel()
		resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
		result, err := h.inspectTier(ctx, r, field)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		resp.UnknownTags.Set(dialect.TagTier, result.Encode())
		return resp
	})
}

func (h *Handlers) inspectTier(ctx context.Context, r *transport.Request, field []byte) (result dialect.TierResponse, err error) {
	q, err := h.tierRequest(field, dialect.TierDescribe, dialect.TierVerify)
	if err != nil {
		return result, err
	}
	if q.Action == dialect.TierDescribe {
		return h.authorizedTierStatus(r, h.TierAdmin.Status(q.Topic)), nil
	}
	id, err := h.tieredPartition(r, q)
	if err != nil {
		return result, err
	}
	result.Check, err = h.TierAdmin.Check(ctx, id, q)
	return result, err
}

// authorizedTierStatus applies the ACLs of ListOffsets to partitions, and those of DescribeProducers to producer ids.
func (h *Handlers) authorizedTierStatus(r *transport.Request, s dialect.TierResponse) dialect.TierResponse {
	hidden := func(topic string) bool { return !h.authorizeNoAudit(r, toDescribe, onTopic, topic) }
	for t := range h.Metadata.Image().Topics() {
		s.Hidden = s.Hidden || t.Tier != nil && hidden(t.Name)
	}
	s.Partitions = slices.DeleteFunc(s.Partitions, func(p dialect.TierPartition) bool { return hidden(p.Topic) })
	s.Waiting = slices.DeleteFunc(s.Waiting, func(w dialect.TierWait) bool { return hidden(w.Topic) })
	for i := range s.Partitions {
		if p := &s.Partitions[i]; p.ProducerID != nil && !h.authorizeNoAudit(r, toRead, onTopic, p.Topic) {
			p.ProducerID = nil
		}
	}
	return s
}

// changeTier serves an AlterPartitionReassignments request that carries dialect.TagTier.
func (h *Handlers) changeTier(r *transport.Request, req *kmsg.AlterPartitionAssignmentsRequest, field []byte) transport.Response {
	respond := func(result dialect.TierResponse, err error) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		resp.UnknownTags.Set(dialect.TagTier, result.Encode())
		return resp
	}
	only := func(err error) kmsg.Response { return respond(dialect.TierResponse{}, err) }
	q, err := h.tierRequest(field, dialect.TierRepair, dialect.TierDeleteOrphans, dialect.TierDeleteUnknown, dialect.TierResume)
	if err == nil && len(req.Topics) > 0 {
		err = apiErrorf(kerr.InvalidRequest, "a request on tiered storage cannot reassign partitions")
	}
	if err != nil {
		return body(only(err))
	}
	if q.Action == dialect.TierResume {
		return h.onController(r, timeout(req.TimeoutMillis), func(ctx context.Context) kmsg.Response {
			ctx, cancel := withTimeoutMillis(ctx, req.TimeoutMillis)
			defer cancel()
			return only(h.resumeTierDeletion(ctx))
		}, only)
	}
	id, err := h.tieredPartition(r, q)
	if err != nil {
		return body(only(err))
	}
	return wait(func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTierTimeout(ctx, req.TimeoutMillis)
		defer cancel()
		if q.Action == dialect.TierRepair {
			repaired, err := h.TierAdmin.Repair(ctx, id)
			return respond(dialect.TierResponse{Repaired: repaired}, err)
		}
		remove := h.TierAdmin.DeleteOrphans
		if q.Action == dialect.TierDeleteUnknown {
			deleter, ok := h.TierAdmin.(unknownDeleter)
			if !ok {
				return only(errNoTierAdmin)
			}
			remove = deleter.DeleteUnknown
		}
		deleted, err := remove(ctx, id)
		return respond(dialect.TierResponse{Deleted: deleted}, err)
	})
}

func (h *Handlers) resumeTierDeletion(ctx context.Context) error {
	if !h.Metadata.Image().TierDeletionPaused() {
		return nil
	}
	_, err := h.propose(ctx, &metadata.PauseTierDeletion{Paused: false, Request: requestID(ctx)})
	return err
}

// tierRequest decodes a request for one of these actions.
func (h *Handlers) tierRequest(field []byte, allowed ...dialect.TierAction) (dialect.TierRequest, error) {
	q, err := dialect.DecodeTierRequest(field)
	switch {
	case err != nil:
		return q, fmt.Errorf("%w: %w", metadata.ErrInvalidRequest, err)
	case !slices.Contains(allowed, q.Action):
		return q, apiErrorf(kerr.InvalidRequest, "this API has no action %.40q on tiered storage", q.Action)
	case h.TierAdmin == nil:
		return q, errNoTierAdmin
	}
	return q, nil
}

// tieredPartition authorizes and finds the partition of a request.
func (h *Handlers) tieredPartition(r *transport.Request, q dialect.TierRequest) (record.PartitionID, error) {
	if !h.authorize(r, toDescribe, onTopic, q.Topic) {
		return record.PartitionID{}, kerr.TopicAuthorizationFailed
	}
	if q.Action == dialect.TierDeleteUnknown && !h.authorizeUnlessDenied(r, toDelete, onTopic, q.Topic) { // it may destroy the only copy
		return record.PartitionID{}, kerr.TopicAuthorizationFailed
	}
	img := h.Metadata.Image()
	id, known := partitionNamed(img, q.Topic, q.Partition)
	switch {
	case !known:
		return id, kerr.UnknownTopicOrPartition
	case img.RemoteLog(id) == nil:
		return id, apiErrorf(kerr.InvalidRequest, "topic %s is not tiered", q.Topic)
	}
	return id, nil
}

// waitsForUploads reports whether an import must be rejected for now, so that the disks need not hold a tiered topic's whole history.
func (p *produceOp) waitsForUploads(batch *partition.ProducePartition) bool {
	return len(batch.Records) > 0 && p.h.TierAdmin != nil && p.img.RemoteLog(batch.ID) != nil && p.h.TierAdmin.Backlogged()
}

// auditTier audits a request that carries dialect.TagTier.
func auditTier(a *audit, field []byte) {
	q, err := dialect.DecodeTierRequest(field)
	if err != nil {
		return
	}
	resp := responseOf[kmsg.AlterPartitionAssignmentsResponse](a)
	code := a.topLevelCode(resp.ErrorCode)
	body, _ := dialect.Field(&resp.UnknownTags, dialect.TagTier)
	result, _ := dialect.DecodeTierResponse(body) // absent if the outcome is unknown
	after := map[string]string{"partition": number(q.Partition)}
	switch q.Action {
	case dialect.TierResume:
		a.addEvent("resume deletion in the object store of", typeCluster, access.ClusterName, code, nil, nil)
	case dialect.TierRepair:
		after["result"] = result.Repaired
		a.addEvent("repair the remote log of", typeTopic, q.Topic, code, nil, after)
	case dialect.TierDeleteUnknown:
		after["objects"] = strconv.Itoa(result.Deleted.Objects)
		a.addEvent("delete unknown objects of", typeTopic, q.Topic, code, nil, after)
	case dialect.TierDeleteOrphans:
		after["objects"] = strconv.Itoa(result.Deleted.Objects)
		a.addEvent("delete orphaned objects of", typeTopic, q.Topic, code, nil, after)
	}
}

package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// handleAlterPartitionReassignments starts reassignments, or cancels those whose replica list is null (KIP-455).
//
// v1 lets the client forbid a change of the number of replicas (KIP-860).
func handleAlterPartitionReassignments(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	errorResponse := func(err error) kmsg.Response {
		resp := reassignmentResponse(req, nil)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	if !h.authorizeCluster(r, toAlter) {
		total := 0
		for _, t := range req.Topics {
			total += len(t.Partitions)
		}
		resp := reassignmentResponse(req, slices.Repeat([]error{errClusterAuthorization}, total))
		resp.ErrorCode, resp.ErrorMessage = code(errClusterAuthorization), message(errClusterAuthorization)
		return body(resp)
	}
	if field, ok := dialect.Field(&req.UnknownTags, dialect.TagTier); ok {
		return h.changeTier(r, req, field)
	}
	if field, ok := dialect.Field(&req.UnknownTags, dialect.TagDamage); ok {
		return h.changeDamage(r, req, field)
	}
	return h.onController(r, timeout(req.TimeoutMillis), func(ctx context.Context) kmsg.Response {
		ctx, cancel := withTimeoutMillis(ctx, req.TimeoutMillis)
		defer cancel()
		if field, ok := dialect.Field(&req.UnknownTags, dialect.TagOperation); ok {
			return h.operate(ctx, req, field)
		}
		if field, ok := dialect.Field(&req.UnknownTags, dialect.TagMirror); ok {
			return h.changeMirror(ctx, req, field)
		}
		return h.alterReassignments(ctx, req)
	}, errorResponse)
}

// reassignmentResponse lists every partition in request order. Partitions beyond errs succeeded.
func reassignmentResponse(req *kmsg.AlterPartitionAssignmentsRequest, errs []error) *kmsg.AlterPartitionAssignmentsResponse {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	if req.Version >= 1 {
		resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	}
	for _, t := range req.Topics {
		x := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		x.Topic = t.Topic
		for _, p := range t.Partitions {
			y := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			y.Partition = p.Partition
			if len(errs) > 0 {
				y.ErrorCode, y.ErrorMessage = code(errs[0]), message(errs[0])
				errs = errs[1:]
			}
			if y.ErrorCode == kerr.NoReassignmentInProgress.Code {
				y.ErrorMessage = nil
			}
			x.Partitions = append(x.Partitions, y)
		}
		resp.Topics = append(resp.Topics, x)
	}
	return resp
}

// alterReassignments starts, redirects and cancels reassignments. Each succeeds or fails independently.
func (h *Handlers) alterReassignments(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	img := h.Metadata.Image()
	total := 0
	for _, t := range req.Topics {
		total += len(t.Partitions)
	}
	if errs, done := earlierResults(ctx, img, total); done {
		return reassignmentResponse(req, errs)
	}
	cmd := &metadata.Reassign{Request: requestID(ctx)}
	var errs []error
	var at []int // errs[at[i]] is the result of cmd.Items[i]
	planner := reassignmentPlanner{
		h: h, img: img, forced: dialect.Forced(&req.UnknownTags), named: map[record.PartitionID]bool{},
		sameFactor: req.Version >= 1 && !req.AllowReplicationFactorChange,
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			item, err := planner.plan(t.Topic, &p)
			if item != nil {
				at = append(at, len(errs))
				cmd.Items = append(cmd.Items, *item)
			}
			errs = append(errs, err)
		}
	}
	if len(req.Topics) == 0 {
		resp := reassignmentResponse(req, nil)
		resp.ErrorMessage = messageOrEmpty(nil) // Kafka sends an empty message for an empty request
		return resp
	}
	if len(cmd.Items) > 0 {
		res, err := h.propose(ctx, cmd)
		for i, n := range at {
			if errs[n] = err; err == nil {
				errs[n] = itemError(res, i)
			}
		}
	}
	return reassignmentResponse(req, errs)
}

// reassignmentPlanner validates the reassignments of one request.
type reassignmentPlanner struct {
	h          *Handlers
	img        *metadata.Image
	forced     bool
	sameFactor bool // the replication factor must not change
	named      map[record.PartitionID]bool
}

// plan validates one reassignment. It returns nil, nil for a no-op.
func (m *reassignmentPlanner) plan(topic string, p *kmsg.AlterPartitionAssignmentsRequestTopicPartition) (*metadata.Reassignment, error) {
	id, known := partitionNamed(m.img, topic, p.Partition)
	if !known {
		return nil, apiErrorf(kerr.UnknownTopicOrPartition, "topic %q has no partition %d", topic, p.Partition)
	}
	if m.named[id] {
		return nil, apiErrorf(kerr.InvalidRequest, "the request names partition %d of topic %q more than once", p.Partition, topic)
	}
	m.named[id] = true
	current := m.img.Partition(id)
	reassigning := len(targetOf(current)) > 0
	item := &metadata.Reassignment{Partition: id, PartitionEpoch: metadata.AnyPartitionEpoch}
	if p.Replicas == nil {
		if !reassigning {
			return nil, apiErrorf(kerr.NoReassignmentInProgress, "%s-%d is not being reassigned; its replicas are %v",
				topic, p.Partition, current.Replicas)
		}
		return item, nil
	}
	var err error
	if item.Throttle, err = m.throttleOf(p); err != nil {
		return nil, err
	}
	if reassigning && slices.Equal(p.Replicas, targetOf(current)) && item.Throttle == nil {
		return nil, nil // kafka-reassign-partitions --additional resubmits its plan to change the throttle
	}
	if err := m.checkTarget(topic, current, p.Replicas); err != nil {
		return nil, err
	}
	if reassigning && m.img.Level() < metadata.MembershipLevel {
		return nil, apiErrorf(kerr.ReassignmentInProgress, "%s-%d is moving from replicas %v to %v: wait for that, or cancel it first; "+
			"redirecting it needs metadata level %d (cordwood cluster upgrade)",
			topic, p.Partition, current.Replicas, targetOf(current), metadata.MembershipLevel)
	}
	if !reassigning && slices.Equal(p.Replicas, current.Replicas) {
		return nil, nil
	}
	item.Target, item.Forced = slices.Clone(p.Replicas), m.forced
	return item, nil
}

// throttleOf returns the requested throttle, or nil.
func (m *reassignmentPlanner) throttleOf(p *kmsg.AlterPartitionAssignmentsRequestTopicPartition) (*metadata.CopyThrottle, error) {
	throttle, err := dialect.ReadCopyThrottle(&p.UnknownTags)
	if err != nil {
		return nil, fmt.Errorf("%w: throttle: %w", metadata.ErrInvalidRequest, err)
	}
	if throttle == nil {
		return nil, nil
	}
	return throttle, metadata.CheckLevel(m.img.Level(), metadata.PartialFailureLevel)
}

// checkTarget checks the new replicas of a partition.
func (m *reassignmentPlanner) checkTarget(topic string, current *metadata.Partition, target []int32) error {
	if err := checkReplicas(m.img, target, len(target)); err != nil {
		return err
	}
	if factor := cmp.Or(len(targetOf(current)), len(current.Replicas)); m.sameFactor && len(target) != factor {
		return fmt.Errorf("%w: the number of replicas would change from %d to %d, which the request forbids",
			metadata.ErrInvalidReplication, factor, len(target))
	}
	if len(target) < int(current.MinISR) {
		return fmt.Errorf("%w: %d replicas cannot satisfy %s=%d: every write with acks=all would fail",
			metadata.ErrInvalidAssignment, len(target), metadata.SettingMinISR, current.MinISR)
	}
	if t := m.img.Topic(topic); t != nil {
		if n := m.h.config(m.img, t).MinAcks; int(n) > len(target) {
			return fmt.Errorf("%w: %d replicas cannot satisfy %s=%d: no write would be acknowledged",
				metadata.ErrInvalidAssignment, len(target), metadata.SettingMinAcks, n)
		}
	}
	if err := checkTwoReplicaQuorum(current.Rule, len(target), m.forced || len(current.Replicas) == 2); err != nil {
		return fmt.Errorf("%w: %w", metadata.ErrInvalidAssignment, err)
	}
	return nil
}

// handleListPartitionReassignments lists the reassignments in progress (KIP-455).
func handleListPartitionReassignments(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.ListPartitionReassignmentsRequest)
	errorResponse := func(err error) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	if !h.authorizeCluster(r, toDescribe) {
		return body(errorResponse(errClusterAuthorization))
	}
	if field, ok := dialect.Field(&req.UnknownTags, dialect.TagTier); ok {
		return h.describeTier(r, req, field)
	}
	if field, ok := dialect.Field(&req.UnknownTags, dialect.TagDamage); ok {
		return h.describeScrub(r, req, field)
	}
	return h.onController(r, timeout(req.TimeoutMillis), func(ctx context.Context) kmsg.Response {
		if _, ok := dialect.Field(&req.UnknownTags, dialect.TagOperation); ok {
			return h.describeOperation(ctx, req)
		}
		if name, ok := dialect.Field(&req.UnknownTags, dialect.TagMirror); ok {
			return h.describeMirrors(req, string(name))
		}
		return h.listReassignments(req)
	}, errorResponse)
}

// listReassignments covers the requested partitions, or all if the list is null.
func (h *Handlers) listReassignments(req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	img := h.Metadata.Image()
	list := func(t *metadata.Topic, requested func(n int32) bool) {
		x := kmsg.NewListPartitionReassignmentsResponseTopic()
		x.Topic = t.Name
		for n, p := range t.Partitions {
			if len(targetOf(p)) > 0 && requested(int32(n)) {
				x.Partitions = append(x.Partitions, reassignmentOf(p, int32(n)))
			}
		}
		if len(x.Partitions) > 0 {
			resp.Topics = append(resp.Topics, x)
		}
	}
	if req.Topics == nil {
		for t := range img.Topics() {
			list(t, func(int32) bool { return true })
		}
		return resp
	}
	for _, requested := range req.Topics {
		if t := img.Topic(requested.Topic); t != nil {
			list(t, func(n int32) bool { return slices.Contains(requested.Partitions, n) })
		}
	}
	return resp
}

func reassignmentOf(p *metadata.Partition, n int32) kmsg.ListPartitionReassignmentsResponseTopicPartition {
	x := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	x.Partition, x.Replicas = n, shownReplicas(p)
	x.AddingReplicas, x.RemovingReplicas = []int32{}, []int32{}
	target := targetOf(p)
	for _, id := range target {
		if !slices.Contains(p.Replicas, id) {
			x.AddingReplicas = append(x.AddingReplicas, id)
		}
	}
	for _, id := range p.Replicas {
		if !slices.Contains(target, id) {
			x.RemovingReplicas = append(x.RemovingReplicas, id)
		}
	}
	return x
}

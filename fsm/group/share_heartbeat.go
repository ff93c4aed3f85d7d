package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// shareType is the type, and the protocol type, of share groups (KIP-932).
const shareType = "share"

// isShare reports whether g, which may be nil, is a share group.
func (g *Group) isShare() bool { return g != nil && g.consumers != nil && g.consumers.isShare() }

func (c *consumerGroup) isShare() bool { return c.shares != nil }

func newShareGroup() *consumerGroup {
	c := newConsumerGroup()
	c.shares = map[record.PartitionID]*sharePartition{}
	return c
}

// getOrCreateShareGroup requires that no group of another type has the name.
func (s *Shard) getOrCreateShareGroup(name string) *Group {
	g := s.getOrCreate(name)
	if g.consumers == nil {
		g.consumers, g.stored = newShareGroup(), true
		g.consumers.epoch, g.consumers.assignmentEpoch = 1, 1 // epoch 0 is reserved for joining
		s.saveEpoch(g)
		s.saveAssignmentEpoch(g)
	}
	return g
}

// shareHeartbeat handles ShareGroupHeartbeat. Epoch 0 joins and -1 leaves. Omitted fields are unchanged.
func (s *Shard) shareHeartbeat(q *RequestContext, req *kmsg.ShareGroupHeartbeatRequest) {
	resp, err, why := s.applyShareHeartbeat(q, req)
	if err != nil {
		resp = shareHeartbeatError(req, err, why)
	}
	s.respond(q.Ticket, resp)
}

func (s *Shard) applyShareHeartbeat(
	q *RequestContext, req *kmsg.ShareGroupHeartbeatRequest,
) (resp *kmsg.ShareGroupHeartbeatResponse, err *kerr.Error, why string) {
	if why := checkShareHeartbeat(req); why != "" {
		return nil, kerr.InvalidRequest, why
	}
	if err, why := s.checkShareMember(req); err != nil {
		return nil, err, why
	}
	g := s.getOrCreateShareGroup(req.GroupID)
	m := g.consumers.get(req.MemberID)
	resp = req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
	if req.MemberEpoch < 0 {
		s.dropConsumer(g, m, Cause{Reason: "a member left", By: m.identity()})
		return resp, nil, ""
	}
	var next *consumerSubscription
	if req.SubscribedTopicNames != nil {
		next = &consumerSubscription{names: slices.Compact(slices.Sorted(slices.Values(req.SubscribedTopicNames)))}
	}
	tooLarge := next != nil && !g.consumers.hasCapacity(req.MemberID, next.bytes()+len(req.GroupID)+len(req.MemberID))
	if tooLarge || m == nil && g.size() >= s.maxSize(g) {
		return nil, kerr.GroupMaxSizeReached, s.reportFull(g)
	}
	reason := subscriptionChanged
	if m == nil {
		m, reason = &consumer{id: req.MemberID}, "a member joined"
		s.addConsumer(g, m)
	}
	update := &kmsg.ConsumerGroupHeartbeatRequest{RackID: req.RackID, RebalanceTimeoutMillis: -1}
	if s.updateConsumer(g, m, q, update, next) {
		s.bumpEpoch(g, Cause{Reason: reason, By: m.identity()})
	}
	s.maybeComputeTarget(g)
	previous, missedResponse := m.assigned, req.MemberEpoch != m.epoch
	s.adoptTarget(g, m)
	if s.evictOversized(m) {
		return nil, kerr.GroupMaxSizeReached, "the subscription or assignment exceeds segment.bytes of __consumer_offsets"
	}
	s.renewConsumerSession(g, m)
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = m.epoch, int32(s.heartbeatInterval(g).Milliseconds())
	if missedResponse || next != nil || !samePartitions(previous, m.assigned) { // clients repeat the subscription after an error
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, h := range m.assigned {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: h.topic, Partitions: h.partitions})
		}
	}
	return resp, nil, ""
}

// checkShareHeartbeat returns why a request is invalid whatever the group's state, or "".
func checkShareHeartbeat(r *kmsg.ShareGroupHeartbeatRequest) string {
	blank := func(text string) bool { return strings.TrimSpace(text) == "" }
	switch {
	case blank(r.GroupID):
		return "the group id is empty"
	case blank(r.MemberID):
		return "the member id is empty"
	case r.RackID != nil && blank(*r.RackID):
		return "the rack is empty"
	case r.MemberEpoch < -1:
		return "the member epoch is invalid"
	case r.MemberEpoch == 0 && len(r.SubscribedTopicNames) == 0:
		return "the first heartbeat must set the subscribed topics"
	case max(len(r.GroupID), len(r.MemberID), len(deref(r.RackID))) > maxNameBytes:
		return "a name is too long"
	case len(r.SubscribedTopicNames) > maxSubscribedTopics:
		return "the member subscribes to too many topics"
	}
	return ""
}

// checkShareMember returns an error unless the sender of a heartbeat may join the group, or is a member in a valid epoch.
func (s *Shard) checkShareMember(req *kmsg.ShareGroupHeartbeatRequest) (*kerr.Error, string) {
	g := s.groups[req.GroupID]
	switch {
	case g != nil && !g.isShare():
		return kerr.GroupIDNotFound, "the group id belongs to a group that is not a share group"
	case req.MemberEpoch == 0 && !s.namesFit(req.GroupID, req.MemberID):
		return kerr.InvalidRequest, "the group id and member id exceed segment.bytes of __consumer_offsets"
	case req.MemberEpoch == 0:
		return nil, ""
	case g == nil:
		return kerr.GroupIDNotFound, ""
	}
	switch m := g.consumers.get(req.MemberID); {
	case m == nil:
		return kerr.UnknownMemberID, ""
	case req.MemberEpoch > 0 && req.MemberEpoch != m.epoch && req.MemberEpoch != m.previousEpoch:
		return kerr.FencedMemberEpoch, "the member must rejoin with epoch 0"
	}
	return nil, ""
}

// adoptTarget is reconcile for a share group. Its members own no partition exclusively, so none waits for another.
func (s *Shard) adoptTarget(g *Group, m *consumer) {
	c := g.consumers
	if c.reconciled(m) {
		return
	}
	m.assigned = addPartitions(nil, m.target, c.assignmentEpoch)
	c.transition(m, c.assignmentEpoch, memberStable)
	s.saveCurrentAssignment(g, m)
	if c.reconciling == 0 && c.epoch == c.assignmentEpoch {
		s.event(g, Balanced, Cause{})
	}
}

// shareHeartbeatIdle is Idle for share groups.
func (s *Shard) shareHeartbeatIdle(q *RequestContext, req *kmsg.ShareGroupHeartbeatRequest) bool {
	g := s.groups[req.GroupID]
	if !g.isShare() || req.MemberEpoch <= 0 || req.RackID != nil || req.SubscribedTopicNames != nil {
		return false
	}
	c, m := g.consumers, g.consumers.get(req.MemberID)
	return m != nil && c.epoch == c.assignmentEpoch && c.reconciled(m) && m.client == q.ClientID && m.host == q.Host
}

func shareHeartbeatError(req *kmsg.ShareGroupHeartbeatRequest, err *kerr.Error, why string) *kmsg.ShareGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	if why == "" {
		why = err.Description
	}
	resp.ErrorCode, resp.ErrorMessage = err.Code, &why
	return resp
}

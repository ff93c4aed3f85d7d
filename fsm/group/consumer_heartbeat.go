package group

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/assign"
)

// consumerHeartbeat handles ConsumerGroupHeartbeat. Epoch 0 joins, -1 leaves and -2 leaves temporarily. Omitted fields are unchanged.
func (s *Shard) consumerHeartbeat(q *RequestContext, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if err, why := checkHeartbeat(req); err != nil {
		s.rejectHeartbeat(q, req, err, why)
		return
	}
	g := s.groups[req.Group]
	if g.isShare() {
		s.rejectHeartbeat(q, req, kerr.GroupIDNotFound, "the group id belongs to a share group")
		return
	}
	if req.MemberEpoch < 0 {
		s.consumerLeaves(q, g, req)
		return
	}
	if (g == nil || g.consumers == nil) && req.MemberEpoch > 0 {
		s.rejectHeartbeat(q, req, kerr.GroupIDNotFound, "")
		return
	}
	if req.MemberEpoch == 0 && !s.namesFit(req.Group, req.MemberID) {
		s.rejectHeartbeat(q, req, kerr.InvalidRequest, "the group id and member id exceed segment.bytes of __consumer_offsets")
		return
	}
	next, err := s.subscriptionOf(g, q, req)
	if err != nil {
		s.rejectHeartbeat(q, req, kerr.InvalidRegularExpression, err.Error())
		return
	}
	if g == nil || g.consumers == nil {
		if code, why := s.upgrade(req.Group); code != nil {
			s.rejectHeartbeat(q, req, code, why)
			return
		}
		g = s.groups[req.Group]
	}
	if next != nil && !g.consumers.hasCapacity(req.MemberID, next.bytes()+len(req.Group)+len(req.MemberID)+len(deref(req.InstanceID))) {
		s.rejectHeartbeat(q, req, kerr.GroupMaxSizeReached, s.reportFull(g))
		return
	}
	m, code, why := s.consumerOf(g, q, req)
	if code != nil {
		s.rejectHeartbeat(q, req, code, why)
		return
	}
	reason := ""
	if m.subscription == nil {
		reason = "a member joined"
	}
	if s.updateConsumer(g, m, q, req, next) && reason == "" {
		reason = subscriptionChanged
	}
	if reason != "" {
		s.bumpEpoch(g, Cause{Reason: reason, By: m.identity()})
	}
	s.advanceMatching() // most patterns resolve within one call
	s.maybeComputeTarget(g)
	previous := m.assigned
	s.reconcile(g, m, req.Topics)
	if s.evictOversized(m) {
		s.rejectHeartbeat(q, req, kerr.GroupMaxSizeReached, "the subscription or assignment exceeds segment.bytes of __consumer_offsets")
		return
	}
	s.renewConsumerSession(g, m)
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch = &m.id, m.epoch
	resp.HeartbeatIntervalMillis = int32(s.heartbeatInterval(g).Milliseconds())
	missed := req.Topics != nil && !owned(req.Topics).exactly(m.assigned) // the last response may have been lost
	if missed || isFullHeartbeat(req) || !samePartitions(previous, m.assigned) {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for _, h := range m.assigned {
			resp.Assignment.Topics = append(resp.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{
				TopicID: h.topic, Partitions: h.partitions,
			})
		}
	}
	s.respond(q.Ticket, resp)
}

// isFullHeartbeat reports whether all fields are set. Clients do that after an error, and expect the full assignment in return.
func isFullHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) bool {
	return req.MemberEpoch == 0 ||
		req.RebalanceTimeoutMillis >= 0 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
}

// checkHeartbeat validates a request independently of the group's state.
func checkHeartbeat(r *kmsg.ConsumerGroupHeartbeatRequest) (*kerr.Error, string) {
	blank := func(p *string) bool { return p != nil && strings.TrimSpace(*p) == "" }
	joins := r.MemberEpoch == 0
	why := ""
	switch {
	case blank(&r.Group):
		why = "the group id is empty"
	case blank(r.InstanceID):
		why = "the instance id is empty"
	case blank(r.RackID):
		why = "the rack is empty"
	case r.MemberID == "" && (r.Version >= 1 || !joins):
		why = "the member id is empty"
	case r.MemberEpoch < staticLeaveEpoch:
		why = "the member epoch is invalid"
	case r.MemberEpoch == staticLeaveEpoch && r.InstanceID == nil:
		why = "member epoch -2 requires an instance id"
	case joins && r.RebalanceTimeoutMillis < 0:
		why = "the first heartbeat must set the rebalance timeout"
	case joins && (r.Topics == nil || len(r.Topics) > 0):
		why = "the first heartbeat must have an empty list of owned partitions"
	case joins && r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		why = "the first heartbeat must set the subscribed topics or regex"
	case max(len(r.Group), len(r.MemberID), len(deref(r.InstanceID)), len(deref(r.RackID))) > maxNameBytes:
		why = "a name is too long"
	case len(r.SubscribedTopicNames) > maxSubscribedTopics:
		why = "the member subscribes to too many topics: use a pattern"
	case owned(r.Topics).size() > maxOwnedPartitions:
		why = "the member owns too many partitions"
	}
	if why != "" {
		return kerr.InvalidRequest, why
	}
	if r.ServerAssignor != nil {
		if _, ok := assign.ByName(*r.ServerAssignor); !ok {
			return kerr.UnsupportedAssignor, "the assignors are " + strings.Join(assign.Names(), " and ")
		}
	}
	return nil, ""
}

// subscriptionOf returns the subscription in a heartbeat, or nil if it is unchanged. A pattern also changes with the member's principal or
// host.
func (s *Shard) subscriptionOf(g *Group, q *RequestContext, req *kmsg.ConsumerGroupHeartbeatRequest) (*consumerSubscription, error) {
	next := &consumerSubscription{}
	if g != nil && g.consumers != nil {
		if m := g.consumers.get(req.MemberID); m != nil && m.subscription != nil {
			next.names, next.pattern, next.viewer = m.subscription.names, m.subscription.pattern, m.subscription.viewer
		}
	}
	if req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil && !next.changesFor(q.Viewer) {
		return nil, nil //nolint:nilnil // nil means unchanged
	}
	if req.SubscribedTopicNames != nil {
		next.names = slices.Clone(req.SubscribedTopicNames)
		slices.Sort(next.names)
		next.names = slices.Compact(next.names)
	}
	if req.SubscribedTopicRegex != nil {
		var err error
		if next.pattern, err = s.patternOf(*req.SubscribedTopicRegex); err != nil {
			return nil, err
		}
	}
	if next.viewer = q.Viewer; next.pattern == nil {
		next.viewer = Viewer{}
	}
	return next, nil
}

// consumerOf returns the sender of a heartbeat, adding it to the group if it is new.
func (s *Shard) consumerOf(g *Group, q *RequestContext, req *kmsg.ConsumerGroupHeartbeatRequest) (*consumer, *kerr.Error, string) {
	c := g.consumers
	id, instance := req.MemberID, deref(req.InstanceID)
	if req.MemberEpoch > 0 {
		m, err := c.find(id, instance)
		if err != nil {
			return nil, err, ""
		}
		lost := req.MemberEpoch == m.previousEpoch && req.Topics != nil && owned(req.Topics).within(m.assigned) // a lost response
		if m.epoch == staticLeaveEpoch || req.MemberEpoch != m.epoch && !lost {
			return nil, kerr.FencedMemberEpoch, "the member must abandon its partitions and rejoin with epoch 0"
		}
		return m, nil, ""
	}
	if id == "" {
		id = q.NewID
	}
	old := c.static[instance]
	if old != nil && old.id != id {
		if old.classic == nil && old.epoch != staticLeaveEpoch {
			return nil, kerr.UnreleasedInstanceID, "the instance id is in use: its member must leave or time out first"
		}
		return s.replaceConsumer(g, old, q, id), nil, ""
	}
	if m := c.get(id); m != nil {
		return m, nil, ""
	}
	if len(c.members) >= s.opt.MaxSize {
		return nil, kerr.GroupMaxSizeReached, s.reportFull(g)
	}
	m := &consumer{id: id, instance: instance}
	s.addConsumer(g, m)
	return m, nil, ""
}

func deref(p *string) string {
	if p == nil {
		return ""
	}
	return *p
}

// replaceConsumer transfers a static member's subscription and partitions to its new member id.
func (s *Shard) replaceConsumer(g *Group, old *consumer, q *RequestContext, id string) *consumer {
	m := &consumer{
		id: id, instance: old.instance, rack: old.rack, rebalanceTimeout: old.rebalanceTimeout, assignor: old.assignor,
		assigned: old.assigned, target: old.target, client: q.ClientID, host: q.Host,
	}
	sub, silent := old.subscription, s.sessionTimeout(g, old)-old.session.due.Sub(s.now.Now)
	s.tombstoneConsumer(g, old)
	s.removeConsumer(g, old)
	s.recordStaticReturn(g, Cause{Reason: staticMemberReturned, By: m.identity()}, silent)
	s.addConsumer(g, m)
	s.subscribe(g.consumers, m, sub)
	g.consumers.acquire(m, m.assigned)
	s.saveConsumer(g, m)
	s.saveTarget(g, m)
	s.saveCurrentAssignment(g, m)
	return m
}

// updateConsumer applies the member metadata in a heartbeat and reports whether the subscription changed.
func (s *Shard) updateConsumer(
	g *Group, m *consumer, q *RequestContext, req *kmsg.ConsumerGroupHeartbeatRequest, next *consumerSubscription,
) (changed bool) {
	before := *m
	if req.RackID != nil {
		m.rack = *req.RackID
	}
	if req.RebalanceTimeoutMillis >= 0 {
		m.rebalanceTimeout = time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond
	}
	if req.ServerAssignor != nil {
		m.assignor = *req.ServerAssignor
	}
	m.client, m.host = q.ClientID, q.Host
	g.consumers.setClassic(m, nil)
	if next != nil && (m.subscription == nil || m.subscription.key() != next.key()) {
		s.subscribe(g.consumers, m, next)
		changed = true
	}
	if changed || m.rack != before.rack || m.rebalanceTimeout != before.rebalanceTimeout || m.assignor != before.assignor ||
		m.client != before.client || m.host != before.host || before.classic != nil {
		s.saveConsumer(g, m)
	}
	return changed
}

// consumerLeaves handles a heartbeat with epoch -1 or -2.
func (s *Shard) consumerLeaves(q *RequestContext, g *Group, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if g == nil || g.consumers == nil {
		s.rejectHeartbeat(q, req, kerr.GroupIDNotFound, "")
		return
	}
	m, err := g.consumers.find(req.MemberID, deref(req.InstanceID))
	if err != nil {
		s.rejectHeartbeat(q, req, err, "")
		return
	}
	if req.MemberEpoch == staticLeaveEpoch {
		g.consumers.release(m, m.revoking)
		m.revoking = nil
		g.consumers.transition(m, staticLeaveEpoch, memberStable)
		s.timers.set(&m.rebalanceTimer, time.Time{})
		s.saveCurrentAssignment(g, m)
	} else {
		s.dropConsumer(g, m, Cause{Reason: "a member left", By: m.identity()})
	}
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch = &m.id, req.MemberEpoch
	s.respond(q.Ticket, resp)
}

// dropConsumer removes a member and rebalances the group.
func (s *Shard) dropConsumer(g *Group, m *consumer, why Cause) {
	s.tombstoneConsumer(g, m)
	s.removeConsumer(g, m)
	if s.downgrade(g, why) {
		return
	}
	if len(g.consumers.members) == 0 {
		g.since = s.now.Wall
	}
	s.bumpEpoch(g, why)
	if len(g.consumers.members) == 0 {
		s.timers.set(&g.timer, time.Time{})
		s.event(g, Emptied, Cause{})
		return
	}
	s.maybeComputeTarget(g)
}

func (s *Shard) renewConsumerSession(g *Group, m *consumer) {
	s.timers.set(&m.session, s.now.Now.Add(s.sessionTimeout(g, m)))
}

// onConsumerTimeout removes a member whose session or rebalance timeout has expired.
func (s *Shard) onConsumerTimeout(a *timer) {
	g, m := a.group, a.consumer
	reason, awaited, waited := "a member kept partitions of others for too long", "to give up partitions", m.rebalanceTimeout
	if m.classic != nil {
		reason, awaited = "a member did not join again", "to join again"
	}
	if a == &m.session {
		reason, waited = "a member fell silent", 0
		if !m.rebalanceTimer.due.IsZero() {
			waited = m.rebalanceTimeout - m.rebalanceTimer.due.Sub(s.now.Now)
		}
	}
	g.recordDelay(m.identity(), waited, awaited)
	why := Cause{Reason: reason, By: m.identity()}
	s.event(g, Removed, why)
	s.dropConsumer(g, m, why)
}

// Idle reports whether a request is a heartbeat that only extends a session, as most do. It can be batched, and is served even while the
// log is unwritable.
func (s *Shard) Idle(q *RequestContext) bool {
	if req, ok := q.Request.(*kmsg.ShareGroupHeartbeatRequest); ok {
		return s.shareHeartbeatIdle(q, req)
	}
	req, ok := q.Request.(*kmsg.ConsumerGroupHeartbeatRequest)
	if !ok {
		return false
	}
	g := s.groups[req.Group]
	if g == nil || g.consumers == nil || req.MemberEpoch <= 0 || req.RebalanceTimeoutMillis >= 0 || req.RackID != nil ||
		req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil || req.ServerAssignor != nil {
		return false
	}
	if g.consumers.epoch > g.consumers.assignmentEpoch || len(s.matching) > 0 {
		return false // it may trigger a new target assignment
	}
	m := g.consumers.get(req.MemberID)
	if m == nil || m.epoch != req.MemberEpoch || m.classic != nil || m.client != q.ClientID || m.host != q.Host ||
		m.subscription.changesFor(q.Viewer) {
		return false // the member's record would change
	}
	return g.consumers.reconciled(m) || m.state == memberUnrevoked && req.Topics == nil
}

func (s *Shard) rejectHeartbeat(q *RequestContext, req *kmsg.ConsumerGroupHeartbeatRequest, err *kerr.Error, why string) {
	s.respond(q.Ticket, heartbeatError(req, err, why))
}

func heartbeatError(req *kmsg.ConsumerGroupHeartbeatRequest, err *kerr.Error, why string) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	if why == "" {
		why = err.Description
	}
	resp.ErrorCode, resp.ErrorMessage = err.Code, &why
	return resp
}

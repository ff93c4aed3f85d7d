package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat handles Heartbeat: it renews the session and signals a rebalance.
func (s *Shard) heartbeat(q *RequestContext, req *kmsg.HeartbeatRequest) {
	if g := s.groups[req.Group]; g != nil && g.consumers != nil && !g.isShare() {
		s.heartbeatConsumers(g, q, req)
		return
	}
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	g, m, err := s.memberOf(req.Group, req.MemberID, req.InstanceID)
	if err == nil && req.Generation != g.generation {
		err = kerr.IllegalGeneration
	}
	if err == nil {
		s.renewSession(m)
		if g.state == preparing {
			err = kerr.RebalanceInProgress
		}
	}
	if err != nil {
		resp.ErrorCode = err.Code
	}
	s.respond(q.Ticket, resp)
}

// Heard renews the timeouts of a member whose request the caller rejected because the log cannot append or commit. The member is alive and
// has not seen any revocation, so it must not be removed as soon as the log recovers.
func (s *Shard) Heard(now Moment, req kmsg.Request) {
	s.now = now
	var group, id string
	switch r := req.(type) {
	case *kmsg.JoinGroupRequest:
		group, id = r.Group, r.MemberID
	case *kmsg.SyncGroupRequest:
		group, id = r.Group, r.MemberID
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if r.MemberEpoch >= 0 {
			group, id = r.Group, r.MemberID
		}
	case *kmsg.ShareGroupHeartbeatRequest:
		if r.MemberEpoch >= 0 {
			group, id = r.GroupID, r.MemberID
		}
	}
	g := s.groups[group]
	if g == nil {
		return
	}
	if m := g.byID[id]; m != nil && !m.isNew {
		s.renewSession(m)
	}
	if g.consumers == nil {
		return
	}
	if m := g.consumers.get(id); m != nil {
		s.renewConsumerSession(g, m)
		if !m.rebalanceTimer.due.IsZero() { // the rejected request may have acknowledged the revocation
			s.timers.set(&m.rebalanceTimer, now.Now.Add(m.rebalanceTimeout))
			m.revocationUnsent = m.state == memberUnrevoked
		}
	}
}

package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sync handles SyncGroup. The leader's request carries the assignments of all members.
func (s *Shard) sync(q *RequestContext, req *kmsg.SyncGroupRequest) {
	if g := s.groups[req.Group]; g != nil && g.consumers != nil && !g.isShare() {
		s.syncConsumers(g, q, req)
		return
	}
	g, m, err := s.memberOf(req.Group, req.MemberID, req.InstanceID)
	switch {
	case err != nil:
	case req.Generation != g.generation:
		err = kerr.IllegalGeneration
	case differs(req.ProtocolType, &g.protocolType), g.protocol != nil && differs(req.Protocol, g.protocol):
		err = kerr.InconsistentGroupProtocol
	case g.state == preparing:
		err = kerr.RebalanceInProgress
	}
	if err != nil {
		resp := syncError(err)
		resp.Version = req.Version
		s.respond(q.Ticket, resp)
		return
	}
	m.synced = true
	s.endSync(m, syncError(kerr.RebalanceInProgress)) // an earlier request of the same member
	m.syncing = parked{q.Ticket, req.Version}
	s.renewSession(m)
	switch {
	case g.state == stable:
		s.endSync(m, g.syncResponse(m))
	case g.leader == m.id:
		s.assign(g, req.GroupAssignment)
	}
}

func differs(requested, actual *string) bool { return requested != nil && *requested != *actual }

// assign stores and distributes the leader's assignment. Omitted members get an empty one.
func (s *Shard) assign(g *Group, assignments []kmsg.SyncGroupRequestGroupAssignment) {
	leader := g.byID[g.leader]
	g.recordDelay(leader.identity(), time.Duration(s.now.Wall-g.since)*time.Millisecond, "to assign the partitions")
	previous := make([][]byte, len(g.members))
	for i, m := range g.members {
		previous[i], m.assignment = m.assignment, nil
	}
	for _, a := range assignments {
		if m := g.byID[a.MemberID]; m != nil {
			m.assignment = a.MemberAssignment
		}
	}
	s.transition(g, stable)
	if !s.save(g) {
		for i, m := range g.members {
			m.assignment = previous[i]
			s.endSync(m, syncError(kerr.UnknownServerError)) // as Kafka does
		}
		s.rebalance(g, Cause{Reason: recordTooLarge, By: leader.identity()})
		return
	}
	s.event(g, Balanced, Cause{})
	for _, m := range g.members {
		s.endSync(m, g.syncResponse(m))
	}
}

func (g *Group) syncResponse(m *member) *kmsg.SyncGroupResponse {
	kind := g.protocolType
	return &kmsg.SyncGroupResponse{ProtocolType: &kind, Protocol: g.protocol, MemberAssignment: m.assignment}
}

// endSync completes a parked SyncGroup, if any, and renews the session, since the member could not heartbeat while waiting.
func (s *Shard) endSync(m *member, resp *kmsg.SyncGroupResponse) {
	if p := m.syncing; p.waits() {
		resp.Version = p.version
		m.syncing = parked{}
		s.renewSession(m)
		s.respond(p.ticket, resp)
	}
}

func syncError(err *kerr.Error) *kmsg.SyncGroupResponse {
	return &kmsg.SyncGroupResponse{ErrorCode: err.Code}
}

// memberOf finds the group and the member that a request names.
func (s *Shard) memberOf(group, id string, instance *string) (*Group, *member, *kerr.Error) {
	if group == "" {
		return nil, nil, kerr.InvalidGroupID
	}
	g := s.groups[group]
	if g == nil {
		return nil, nil, kerr.UnknownMemberID
	}
	m, err := g.find(id, instance)
	return g, m, err
}

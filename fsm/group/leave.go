package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// leave handles LeaveGroup. From version 3 it lists several members, each with its own result. Admin clients give only instance ids.
func (s *Shard) leave(q *RequestContext, req *kmsg.LeaveGroupRequest) {
	resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
	leaving := req.Members
	if req.Version < 3 {
		leaving = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	if req.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		s.respond(q.Ticket, resp)
		return
	}
	g := s.groups[req.Group]
	var left *Cause
	for _, x := range leaving {
		result := kmsg.LeaveGroupResponseMember{MemberID: x.MemberID, InstanceID: x.InstanceID}
		if m, err := s.leaveOne(g, x); err != nil {
			result.ErrorCode = err.Code
		} else if m != nil {
			left = &Cause{Reason: "a member left", By: m.identity(), Says: deref(x.Reason)}
		}
		resp.Members = append(resp.Members, result)
	}
	switch {
	case g == nil || g.consumers != nil:
	case left != nil:
		s.rebalance(g, *left)
	case g.state == preparing && !g.initial:
		s.maybeCompleteJoin(g) // a pending member may have left
	}
	if req.Version < 3 {
		resp.ErrorCode, resp.Members = resp.Members[0].ErrorCode, nil
	}
	s.respond(q.Ticket, resp)
}

// leaveOne removes a member and returns it, or nil for a pending or consumer group member.
func (s *Shard) leaveOne(g *Group, x kmsg.LeaveGroupRequestMember) (*member, *kerr.Error) {
	if g == nil || g.isShare() {
		return nil, kerr.UnknownMemberID
	}
	if g.consumers != nil {
		return nil, s.leaveConsumers(g, x)
	}
	id := x.MemberID
	if id == "" && x.InstanceID != nil && g.static[*x.InstanceID] != nil {
		id = g.static[*x.InstanceID].id
	}
	if s.removePending(g, id) {
		return nil, nil //nolint:nilnil // a pending member
	}
	m, err := g.find(id, x.InstanceID)
	if err != nil {
		return nil, err
	}
	s.unpark(g, m, kerr.UnknownMemberID)
	s.remove(g, m)
	return m, nil
}

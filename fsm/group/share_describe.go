package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/assign"
)

// describeShareGroup handles ShareGroupDescribe for one group.
func (s *Shard) describeShareGroup(q *RequestContext, req *kmsg.ShareGroupDescribeRequest) {
	result := kmsg.NewShareGroupDescribeResponseGroup()
	result.GroupID = req.GroupIDs[0]
	switch g := s.groups[result.GroupID]; {
	case result.GroupID == "":
		result.ErrorCode = kerr.InvalidGroupID.Code
	case !g.isShare():
		result.ErrorCode, result.ErrorMessage = kerr.GroupIDNotFound.Code, new("there is no share group with this id")
	default:
		c := g.consumers
		result.GroupState, result.GroupEpoch, result.AssignmentEpoch, result.Assignor = c.state(), c.epoch, c.assignmentEpoch, assign.ShareName
		for _, m := range c.members {
			result.Members = append(result.Members, s.describeShareMember(m))
		}
	}
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	resp.Groups = append(resp.Groups, result)
	s.respond(q.Ticket, resp)
}

func (s *Shard) describeShareMember(m *consumer) kmsg.ShareGroupDescribeResponseGroupMember {
	x := kmsg.ShareGroupDescribeResponseGroupMember{
		MemberID: m.id, RackID: optional(m.rack), MemberEpoch: m.epoch, ClientID: m.client, ClientHost: m.host,
		SubscribedTopicNames: m.subscription.names,
	}
	for _, h := range m.assigned {
		if t := s.now.Image.TopicByID(h.topic); t != nil {
			x.Assignment.TopicPartitions = append(x.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: h.topic, Topic: t.Name, Partitions: h.partitions})
		}
	}
	return x
}

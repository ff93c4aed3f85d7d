package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// describeConsumers handles ConsumerGroupDescribe for one group. Version 1 adds each member's protocol (KIP-1099).
func (s *Shard) describeConsumers(q *RequestContext, req *kmsg.ConsumerGroupDescribeRequest) {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	result := kmsg.NewConsumerGroupDescribeResponseGroup()
	result.Group = req.Groups[0]
	switch g := s.groups[result.Group]; {
	case result.Group == "":
		result.ErrorCode = kerr.InvalidGroupID.Code
	case g == nil || g.consumers == nil || g.isShare():
		why := fmt.Sprintf("there is no group %q with the consumer protocol", result.Group)
		result.ErrorCode, result.ErrorMessage = kerr.GroupIDNotFound.Code, &why
	default:
		s.fillConsumers(g.consumers, &result)
	}
	resp.Groups = append(resp.Groups, result)
	s.respond(q.Ticket, resp)
}

func (s *Shard) fillConsumers(c *consumerGroup, result *kmsg.ConsumerGroupDescribeResponseGroup) {
	result.State, result.Epoch, result.AssignmentEpoch, result.AssignorName = c.state(), c.epoch, c.assignmentEpoch, c.assignor()
	for _, m := range c.members {
		x := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		x.MemberID, x.InstanceID, x.RackID = m.id, optional(m.instance), optional(m.rack)
		x.MemberEpoch, x.ClientID, x.ClientHost = m.epoch, m.client, m.host
		x.SubscribedTopics, x.SubscribedTopicRegex = m.subscription.names, new(m.subscription.text())
		if x.MemberType = 1; m.classic != nil {
			x.MemberType = 0
		}
		for _, l := range [][]topicAssignment{m.assigned, m.revoking} {
			for _, h := range l {
				s.describeTopic(&x.Assignment, h.topic, h.partitions)
			}
		}
		for _, t := range m.target {
			s.describeTopic(&x.TargetAssignment, t.Topic, t.Partitions)
		}
		result.Members = append(result.Members, x)
	}
}

// describeTopic adds partitions to a description. Deleted topics have no name, and are left out.
func (s *Shard) describeTopic(to *kmsg.Assignment, id record.TopicID, partitions []int32) {
	t := s.now.Image.TopicByID(id)
	if t == nil {
		return
	}
	for i := range to.TopicPartitions {
		if x := &to.TopicPartitions[i]; x.TopicID == id {
			x.Partitions = append(append([]int32(nil), x.Partitions...), partitions...)
			return
		}
	}
	to.TopicPartitions = append(to.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: partitions})
}

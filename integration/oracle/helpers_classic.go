package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// subscription encodes the metadata of a consumer that subscribes to these topics.
func subscription(topics ...string) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics = topics
	return m.AppendTo(nil)
}

// assignment encodes the assignment of partitions of one topic to a consumer.
func assignment(topic string, partitions ...int32) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	t := kmsg.NewConsumerMemberAssignmentTopic()
	t.Topic, t.Partitions = topic, partitions
	a.Topics = append(a.Topics, t)
	return a.AppendTo(nil)
}

func joinGroupRequest(group, member string, protocols ...string) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = group, member, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = longSessionMillis, longSessionMillis
	for _, name := range protocols {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = name, subscription("t")
		req.Protocols = append(req.Protocols, p)
	}
	return req
}

// captureJoin aliases the member id in the response to a join and copies the response to to.
func (r *run) captureJoin(token string, to *kmsg.JoinGroupResponse) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		a := resp.(*kmsg.JoinGroupResponse)
		if a.MemberID != "" {
			r.aliasValue("", a.MemberID, token)
		}
		*to = *a
	}
}

func syncGroupRequest(group, member string, generation int32) *kmsg.SyncGroupRequest {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	req.ProtocolType, req.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	return req
}

// withAssignment adds the assignment of a member to the sync request of the group leader.
func withAssignment(req *kmsg.SyncGroupRequest, member string, encoded []byte) *kmsg.SyncGroupRequest {
	a := kmsg.NewSyncGroupRequestGroupAssignment()
	a.MemberID, a.MemberAssignment = member, encoded
	req.GroupAssignment = append(req.GroupAssignment, a)
	return req
}

func heartbeatRequest(group, member string, generation int32) *kmsg.HeartbeatRequest {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	return req
}

type committedOffset struct {
	topic     string
	id        [16]byte
	partition int32
	offset    int64
	metadata  string // "\x00" = null
}

func offsetCommitRequest(group, member string, generation int32, offsets ...committedOffset) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = group, member, generation
	for _, m := range offsets {
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.TopicID = m.topic, m.id
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = m.partition, m.offset
		if m.metadata != null {
			p.Metadata = kmsg.StringPtr(m.metadata)
		}
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}

// offsetFetchRequest requests the committed offsets of a group in one topic, or in all topics if topic is "". It sets the fields
// of every version.
func offsetFetchRequest(group, topic string, id [16]byte, partitions ...int32) *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = group
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	if topic != "" {
		t := kmsg.NewOffsetFetchRequestTopic()
		t.Topic, t.Partitions = topic, partitions
		req.Topics = append(req.Topics, t)
		u := kmsg.NewOffsetFetchRequestGroupTopic()
		u.Topic, u.TopicID, u.Partitions = topic, id, partitions
		g.Topics = append(g.Topics, u)
	}
	req.Groups = append(req.Groups, g)
	return req
}

func leaveGroupRequest(group string, members ...string) *kmsg.LeaveGroupRequest {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, id := range members {
		req.MemberID = id
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = id
		req.Members = append(req.Members, m)
	}
	return req
}

func describeGroupsRequest(groups ...string) *kmsg.DescribeGroupsRequest {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = groups
	return req
}

func listGroupsRequest(states, types []string) *kmsg.ListGroupsRequest {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter, req.TypesFilter = states, types
	return req
}

func deleteGroupsRequest(groups ...string) *kmsg.DeleteGroupsRequest {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = groups
	return req
}

func deleteOffsets(group, topic string, partitions ...int32) *kmsg.OffsetDeleteRequest {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	t := kmsg.NewOffsetDeleteRequestTopic()
	t.Topic = topic
	for _, n := range partitions {
		p := kmsg.NewOffsetDeleteRequestTopicPartition()
		p.Partition = n
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

package main

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstHeartbeat is the heartbeat with which a consumer joins a group: epoch 0 and all fields set.
func firstHeartbeat(group, member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = group, member, 0
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = longSessionMillis, topics
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// idleHeartbeat is a later heartbeat that changes nothing.
func idleHeartbeat(group, member string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = group, member, epoch, -1
	return req
}

// withOwnedPartitions adds partitions to those that the heartbeat says the member owns.
func withOwnedPartitions(req *kmsg.ConsumerGroupHeartbeatRequest, id [16]byte, partitions ...int32) *kmsg.ConsumerGroupHeartbeatRequest {
	t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
	t.TopicID, t.Partitions = id, partitions
	req.Topics = append(req.Topics, t)
	return req
}

// captureHeartbeat aliases the member id in a heartbeat response and copies the response to to.
func (r *run) captureHeartbeat(token string, to *kmsg.ConsumerGroupHeartbeatResponse) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		a := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		if a.MemberID != nil && *a.MemberID != "" {
			r.aliasValue("", *a.MemberID, token)
		}
		*to = *a
	}
}

func (r *run) memberID(a *kmsg.ConsumerGroupHeartbeatResponse) string {
	if a.MemberID == nil {
		return "nobody"
	}
	return *a.MemberID
}

func describeConsumerGroups(groups ...string) *kmsg.ConsumerGroupDescribeRequest {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = groups
	return req
}

// Member ids like those that clients generate from version 1 on.
const (
	memberA = "AAAAAAAAAAAAAAAAAAAAAQ"
	memberB = "AAAAAAAAAAAAAAAAAAAAAg"
)

// joinGroup records the first heartbeat of a member, without the partitions assigned to it.
//
// A broker is free to assign partitions in the first response or in a later one (Kafka computes assignments at most once a
// second), and no recorded response may depend on that. That is why every step that changes a subscription is recorded without
// the assignment (dropAssignment). waitForPartitions and waitForAssignment then record the assignment as a separate step, and
// waitUntilGroupStable waits until the group is stable.
func (r *run) joinGroup(step string, v int16, req *kmsg.ConsumerGroupHeartbeatRequest, token string,
	a *kmsg.ConsumerGroupHeartbeatResponse) {
	r.query(step, v, req, r.captureHeartbeat(token, a), dropAssignment)
}

func dropAssignment(resp kmsg.Response) { resp.(*kmsg.ConsumerGroupHeartbeatResponse).Assignment = nil }

// keepAssignment updates a with a later response. What the response does not mention stays as it is.
func keepAssignment(a *kmsg.ConsumerGroupHeartbeatResponse) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		h := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		if a.ErrorCode = h.ErrorCode; h.ErrorCode == 0 {
			a.MemberEpoch = h.MemberEpoch
		}
		if h.Assignment != nil {
			a.Assignment = h.Assignment
		}
	}
}

// heartbeatUnrecorded sends a heartbeat of a member that owns the partitions assigned to it, without recording it.
func (r *run) heartbeatUnrecorded(group, member string, a *kmsg.ConsumerGroupHeartbeatResponse) {
	req := idleHeartbeat(group, member, a.MemberEpoch)
	if a.Assignment != nil {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range a.Assignment.Topics {
			withOwnedPartitions(req, t.TopicID, t.Partitions...)
		}
	}
	if resp := r.requestUnrecorded(1, req); resp != nil {
		keepAssignment(a)(resp)
	} else {
		a.ErrorCode = -1
	}
}

// waitForAssignment sends heartbeats until the assignment of the member is the awaited one, and records it.
func (r *run) waitForAssignment(step, group, member string, a *kmsg.ConsumerGroupHeartbeatResponse,
	awaited func(*kmsg.ConsumerGroupHeartbeatResponse) bool) {
	poll(r.wait, pollInterval, func() bool {
		done := a.ErrorCode != 0 || awaited(a)
		if !done {
			r.heartbeatUnrecorded(group, member, a)
		}
		return done
	})
	r.sortResponse(a)
	r.record(Step{Name: step, API: "ConsumerGroupHeartbeat", Version: 1, Answer: r.normalize("", reflect.ValueOf(a.Assignment))})
}

// waitForPartitions sends heartbeats until any partitions are assigned to the member, and records the assignment.
func (r *run) waitForPartitions(step, group, member string, a *kmsg.ConsumerGroupHeartbeatResponse) {
	r.waitForAssignment(step, group, member, a, hasAssignment)
}

// waitUntilGroupStable calls the functions that send heartbeats until the group is stable.
func (r *run) waitUntilGroupStable(group string, heartbeats ...func()) {
	poll(r.wait, pollInterval, func() bool {
		for _, b := range heartbeats {
			b()
		}
		d, ok := r.requestUnrecorded(1, describeConsumerGroups(group)).(*kmsg.ConsumerGroupDescribeResponse)
		return !ok || len(d.Groups) != 1 || d.Groups[0].State == "Stable"
	})
}

// until calls done until it returns true. The scenario stops if that takes too long.
func (r *run) until(what string, done func() bool) {
	if !poll(r.wait, pollInterval, done) {
		panic("waited in vain until " + what)
	}
}

// aliasMovedPartition aliases the partitions 0 and 1 as the one that a member keeps and the one that it loses: the broker chooses.
func (r *run) aliasMovedPartition(keeps int32) {
	r.dropAliases("Partitions")
	r.aliasValue("Partitions", keeps, "kept partition")
	r.aliasValue("Partitions", 1-keeps, "moved partition")
}

// hideEpochs replaces group and member epochs by a token: their values depend on how many changes the broker handles at once.
func (r *run) hideEpochs() {
	for _, f := range []string{"MemberEpoch", "Epoch", "AssignmentEpoch"} {
		r.hide(f, "epoch")
	}
}

func hasAssignment(a *kmsg.ConsumerGroupHeartbeatResponse) bool {
	return a.Assignment != nil && len(a.Assignment.Topics) > 0
}

// hasAssignmentOf returns a condition: the member is assigned this number of partitions of this number of topics.
func hasAssignmentOf(topics, partitions int) func(*kmsg.ConsumerGroupHeartbeatResponse) bool {
	return func(a *kmsg.ConsumerGroupHeartbeatResponse) bool {
		if a.Assignment == nil || len(a.Assignment.Topics) != topics {
			return false
		}
		n := 0
		for _, t := range a.Assignment.Topics {
			n += len(t.Partitions)
		}
		return n == partitions
	}
}

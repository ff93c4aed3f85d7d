package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	scenarios["11-consumer-protocol"] = consumerProtocol
	scenarios["11-consumer-refusals"] = consumerErrors
	scenarios["11-consumer-static"] = consumerStatic
	scenarios["11-consumer-regex"] = consumerRegex
	scenarios["11-consumer-and-classic"] = consumerAndClassic
	scenarios["11-consumer-odd"] = consumerEdgeCases
}

func consumerProtocol(r *run) {
	r.awaitGroupCoordinator()
	r.hideEpochs()
	r.unordered("Partitions", "TopicPartitions", "SubscribedTopics")
	topic, id := r.newTopic("t", 2)
	other, _ := r.newTopic("u", 1)
	for v := int16(0); v <= 1; v++ {
		g := r.topic(fmt.Sprintf("v%d", v))
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		member := ""
		if v == 1 {
			member = memberA
		}
		var a kmsg.ConsumerGroupHeartbeatResponse
		r.joinGroup(stepName("joins with one topic"), v, firstHeartbeat(g, member, topic), "A", &a)
		m := r.memberID(&a)
		r.waitForPartitions(stepName("gets its partitions"), g, m, &a)
		r.query(stepName("a heartbeat with the given epoch"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(stepName("a heartbeat that owns both partitions"), v, withOwnedPartitions(idleHeartbeat(g, m, a.MemberEpoch), id, 0, 1))
		r.query(stepName("a heartbeat with every field"), v, func() kmsg.Request {
			req := withOwnedPartitions(firstHeartbeat(g, m, topic), id, 0, 1)
			req.MemberEpoch = a.MemberEpoch
			return req
		}())
		r.query(stepName("a heartbeat with the epoch before"), v, idleHeartbeat(g, m, a.MemberEpoch-1))
		r.query(stepName("a heartbeat with a later epoch"), v, idleHeartbeat(g, m, a.MemberEpoch+1))
		r.query(stepName("a heartbeat with epoch -3"), v, idleHeartbeat(g, m, -3))
		r.query(stepName("a heartbeat of an unknown member"), v, idleHeartbeat(g, "nobody", a.MemberEpoch))
		r.query(stepName("a heartbeat in an unknown group"), v, idleHeartbeat(r.topic("missing"), m, a.MemberEpoch))
		r.query(stepName("a description"), v, describeConsumerGroups(g))
		r.query(stepName("a description of an unknown and an unnamed group"), v, describeConsumerGroups(r.topic("missing"), ""))
		r.query(stepName("a classic description"), 5, describeGroupsRequest(g))
		r.query(stepName("a classic description, newest"), 6, describeGroupsRequest(g))
		r.query(stepName("a list of groups"), 5, listGroupsRequest(nil, nil))
		r.query(stepName("a list of consumer groups"), 5, listGroupsRequest(nil, []string{"consumer"}))
		r.query(stepName("a list of stable groups"), 5, listGroupsRequest([]string{"stable"}, nil))
		r.query(stepName("a list of groups that are assigning"), 5, listGroupsRequest([]string{"Assigning", "Reconciling"}, nil))

		r.query(stepName("a commit with the member epoch"), 9, offsetCommitRequest(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 5, "x"}))
		r.query(stepName("a commit with the member epoch by topic id"), 10,
			offsetCommitRequest(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 6, "x"}))
		r.query(stepName("a commit with the member epoch in v8"), 8,
			offsetCommitRequest(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 7, "x"}))
		r.query(stepName("a commit with an earlier member epoch"), 9,
			offsetCommitRequest(g, m, a.MemberEpoch-1, committedOffset{topic, id, 0, 8, "x"}))
		r.query(stepName("a commit with a later member epoch"), 9,
			offsetCommitRequest(g, m, a.MemberEpoch+1, committedOffset{topic, id, 0, 8, "x"}))
		r.query(stepName("a commit of an unknown member"), 9,
			offsetCommitRequest(g, "nobody", a.MemberEpoch, committedOffset{topic, id, 0, 8, "x"}))
		r.query(stepName("a commit without a member"), 9, offsetCommitRequest(g, "", -1, committedOffset{topic, id, 0, 8, "x"}))
		fetch := offsetFetchRequest(g, topic, id, 0, 1)
		fetch.Groups[0].MemberID, fetch.Groups[0].MemberEpoch = kmsg.StringPtr(m), a.MemberEpoch
		r.query(stepName("a fetch of offsets with the member epoch"), 9, fetch)
		fetch.Groups[0].MemberEpoch = a.MemberEpoch - 1
		r.query(stepName("a fetch of offsets with an earlier member epoch"), 9, fetch)
		fetch.Groups[0].MemberEpoch = a.MemberEpoch + 1
		r.query(stepName("a fetch of offsets with a later member epoch"), 9, fetch)
		fetch.Groups[0].MemberID = kmsg.StringPtr("nobody")
		r.query(stepName("a fetch of offsets of an unknown member"), 9, fetch)
		r.query(stepName("a fetch of offsets without a member"), 8, offsetFetchRequest(g, "", id))
		r.query(stepName("deletes an offset of a subscribed topic"), 0, deleteOffsets(g, topic, 0))
		r.query(stepName("deletes the group while it has a member"), 2, deleteGroupsRequest(g))
		r.query(stepName("a classic heartbeat"), 4, heartbeatRequest(g, m, a.MemberEpoch))

		var b kmsg.ConsumerGroupHeartbeatResponse
		heartbeatA, beatB := func() { r.heartbeatUnrecorded(g, m, &a) }, func() { r.heartbeatUnrecorded(g, memberB, &b) }
		r.joinGroup(stepName("a second member joins"), 1, firstHeartbeat(g, memberB, topic), "B", &b)
		r.await(stepName("the first learns that it must give up a partition"), v,
			func() kmsg.Request { return idleHeartbeat(g, m, a.MemberEpoch) },
			func(resp kmsg.Response) bool {
				h := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
				return h.ErrorCode != 0 || hasAssignmentOf(1, 1)(h)
			}, keepAssignment(&a), func(kmsg.Response) {
				if hasAssignmentOf(1, 1)(&a) {
					r.aliasMovedPartition(a.Assignment.Topics[0].Partitions[0])
				}
			})
		r.query(stepName("the second has to wait"), 1, idleHeartbeat(g, memberB, b.MemberEpoch), keepAssignment(&b))
		r.query(stepName("a description while a partition moves"), v, describeConsumerGroups(g))
		r.query(stepName("a list of groups while a partition moves"), 5, listGroupsRequest(nil, nil))
		if hasAssignmentOf(1, 1)(&a) {
			r.query(stepName("the first gives up a partition"), v,
				withOwnedPartitions(idleHeartbeat(g, m, a.MemberEpoch), id, a.Assignment.Topics[0].Partitions...),
				keepAssignment(&a))
		}
		r.waitForPartitions(stepName("the second gets its partition"), g, memberB, &b)
		r.waitUntilGroupStable(g, heartbeatA, beatB)
		r.query(stepName("a description with two members"), v, describeConsumerGroups(g))
		r.dropAliases("Partitions") // from here on only the number of partitions of each topic matters
		r.aliasValue("Partitions", 0, "one")
		r.aliasValue("Partitions", 1, "one")
		wider := idleHeartbeat(g, m, a.MemberEpoch)
		wider.SubscribedTopicNames = []string{topic, other}
		r.query(stepName("subscribes to another topic too"), v, wider, keepAssignment(&a), dropAssignment)
		r.waitForAssignment(stepName("gets the partition of the other topic"), g, m, &a, hasAssignmentOf(2, 2))
		r.waitUntilGroupStable(g, heartbeatA, beatB)
		r.query(stepName("a description with another topic"), v, describeConsumerGroups(g))
		r.query(stepName("subscribes to a topic that does not exist"), v, func() kmsg.Request {
			req := idleHeartbeat(g, m, a.MemberEpoch)
			req.SubscribedTopicNames = []string{topic, r.topic("missing")}
			return req
		}(), keepAssignment(&a), dropAssignment)
		r.waitForAssignment(stepName("must give up the partition of the other topic"), g, m, &a, hasAssignmentOf(1, 1))
		r.waitUntilGroupStable(g, heartbeatA, beatB)
		r.query(stepName("a description with a topic that does not exist"), v, describeConsumerGroups(g))
		r.query(stepName("the second leaves"), 1, idleHeartbeat(g, memberB, -1))
		r.query(stepName("the second leaves again"), 1, idleHeartbeat(g, memberB, -1))
		r.dropAliases("Partitions")
		r.waitForAssignment(stepName("the first gets both partitions back"), g, m, &a, hasAssignmentOf(1, 2))
		r.query(stepName("the first leaves"), v, idleHeartbeat(g, m, -1))
		r.query(stepName("a heartbeat after leaving"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(stepName("a description after all left"), v, describeConsumerGroups(g))
		r.query(stepName("a list of empty groups"), 5, listGroupsRequest([]string{"empty"}, nil))
		r.joinGroup(stepName("joins the empty group"), v, firstHeartbeat(g, member, topic), "A", &a)
		m = r.memberID(&a)
		r.waitForPartitions(stepName("gets its partitions in the group that was empty"), g, m, &a)
		r.query(stepName("a classic leave"), 5, leaveGroupRequest(g, m))
		r.query(stepName("a heartbeat after a classic leave"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(stepName("a description after a classic leave"), v, describeConsumerGroups(g))
		r.query(stepName("a plain commit to the empty group"), 9, offsetCommitRequest(g, "", -1, committedOffset{topic, id, 1, 3, "x"}))
		r.query(stepName("a fetch of offsets after all left"), 8, offsetFetchRequest(g, "", id))
		r.query(stepName("deletes an offset"), 0, deleteOffsets(g, topic, 0))
		r.query(stepName("deletes the empty group"), 2, deleteGroupsRequest(g))
		r.query(stepName("a description of the deleted group"), v, describeConsumerGroups(g))
	}
}

func consumerErrors(r *run) {
	topic, id := r.newTopic("t", 2)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	sendEdited := func(step string, v int16, change func(req *kmsg.ConsumerGroupHeartbeatRequest)) (a kmsg.ConsumerGroupHeartbeatResponse) {
		req := firstHeartbeat(g, memberA, topic)
		change(req)
		r.query(step, v, req, r.captureHeartbeat("odd one", &a), dropAssignment, normalizeEpochs)
		return a
	}
	for v := int16(0); v <= 1; v++ {
		stepName := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		sendEdited(stepName("no subscription"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.SubscribedTopicNames = nil })
		sendEdited(stepName("an empty subscription"), v,
			func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.SubscribedTopicNames = []string{} })
		sendEdited(stepName("owned partitions missing"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Topics = nil })
		sendEdited(stepName("owned partitions not empty"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { withOwnedPartitions(req, id, 0) })
		sendEdited(stepName("rebalance timeout missing"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RebalanceTimeoutMillis = -1 })
		sendEdited(stepName("rebalance timeout 0"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RebalanceTimeoutMillis = 0 })
		sendEdited(stepName("an unknown assignor"), v,
			func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("odd") })
		sendEdited(stepName("an empty assignor"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("") })
		sendEdited(stepName("an empty group"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Group = "" })
		sendEdited(stepName("a blank group"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Group = " " })
		sendEdited(stepName("an empty instance id"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.InstanceID = kmsg.StringPtr("") })
		sendEdited(stepName("an empty rack"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RackID = kmsg.StringPtr("") })
		sendEdited(stepName("epoch -2 without an instance id"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -2 })
		sendEdited(stepName("epoch 1000 of a member at an earlier one"), v,
			func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = 1000 })
		sendEdited(stepName("epoch -1 of a member"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -1 })
		sendEdited(stepName("epoch -1 in a group everybody left"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -1 })
		sendEdited(stepName("epoch 5 in a group everybody left"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = 5 })
		sendEdited(stepName("epoch -1 in a group nobody is in"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.Group, req.MemberEpoch = r.topic("never"), -1
		})
		sendEdited(stepName("epoch 5 in a group nobody is in"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.Group, req.MemberEpoch = r.topic("never"), 5
		})
		sendEdited(stepName("no member id and epoch 5"), v,
			func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberID, req.MemberEpoch = "", 5 })
	}
	sendEdited("no member id, v1", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberID = "" })
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	a := sendEdited("the range assignor", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("range") })
	heartbeatA := func() { r.heartbeatUnrecorded(g, memberA, &a) }
	r.waitUntilGroupStable(g, heartbeatA)
	r.query("a description with the range assignor", 1, describeConsumerGroups(g), normalizeEpochs)
	r.query("joins twice with the same id", 1, firstHeartbeat(g, memberA, topic), normalizeEpochs)
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	b := sendEdited("a topic that does not exist", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.MemberID, req.SubscribedTopicNames = memberB, []string{r.topic("missing")}
	})
	r.aliasValue("", memberB, "other odd one")
	a = sendEdited("the same topic twice", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.SubscribedTopicNames = []string{topic, topic}
	})
	r.waitUntilGroupStable(g, heartbeatA, func() { r.heartbeatUnrecorded(g, memberB, &b) })
	r.query("a description after these", 1, describeConsumerGroups(g), normalizeEpochs)
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	r.requestUnrecorded(1, idleHeartbeat(g, memberB, -1))
}

// normalizeEpochs removes epochs that only count the earlier requests.
func normalizeEpochs(resp kmsg.Response) {
	switch a := resp.(type) {
	case *kmsg.ConsumerGroupDescribeResponse:
		for i := range a.Groups {
			g := &a.Groups[i]
			g.Epoch, g.AssignmentEpoch = int32(clampToOne(int64(g.Epoch))), int32(clampToOne(int64(g.AssignmentEpoch)))
			for j := range g.Members {
				g.Members[j].MemberEpoch = int32(clampToOne(int64(g.Members[j].MemberEpoch)))
			}
		}
	case *kmsg.ConsumerGroupHeartbeatResponse:
		a.MemberEpoch = int32(clampToOne(int64(a.MemberEpoch)))
	}
}

func consumerStatic(r *run) {
	r.hideEpochs()
	topic, id := r.newTopic("t", 2)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	static := func(req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatRequest {
		req.InstanceID = kmsg.StringPtr("i1")
		return req
	}
	var a, b kmsg.ConsumerGroupHeartbeatResponse
	r.joinGroup("joins with an instance id", 1, static(firstHeartbeat(g, memberA, topic)), "A", &a)
	r.aliasValue("", memberB, "B")
	r.waitForPartitions("gets its partitions", g, memberA, &a)
	r.query("a heartbeat with its instance id", 1, static(idleHeartbeat(g, memberA, a.MemberEpoch)))
	r.query("a heartbeat without its instance id", 1, idleHeartbeat(g, memberA, a.MemberEpoch))
	r.query("a heartbeat with another instance id", 1, func() kmsg.Request {
		req := idleHeartbeat(g, memberA, a.MemberEpoch)
		req.InstanceID = kmsg.StringPtr("i9")
		return req
	}())
	r.query("a description of a static member", 1, describeConsumerGroups(g))
	r.query("another member joins with the same instance id", 1, static(firstHeartbeat(g, memberB, topic)))
	r.query("leaves for a while with epoch -2", 1, static(idleHeartbeat(g, memberA, -2)))
	r.query("a description while it is away", 1, describeConsumerGroups(g))
	r.query("a commit while it is away", 9, offsetCommitRequest(g, memberA, a.MemberEpoch, committedOffset{topic, id, 0, 1, ""}))
	r.query("another member takes over the instance id", 1, static(firstHeartbeat(g, memberB, topic)), r.captureHeartbeat("B", &b))
	r.query("the old id sends a heartbeat", 1, static(idleHeartbeat(g, memberA, a.MemberEpoch)))
	r.query("the old id sends a heartbeat without its instance id", 1, idleHeartbeat(g, memberA, a.MemberEpoch))
	r.query("the new id sends a heartbeat", 1, static(idleHeartbeat(g, memberB, b.MemberEpoch)))
	r.query("a description after the take-over", 1, describeConsumerGroups(g))
	r.query("an admin removes it by instance id", 5, func() kmsg.Request {
		req := leaveGroupRequest(g)
		m := kmsg.NewLeaveGroupRequestMember()
		m.InstanceID = kmsg.StringPtr("i1")
		req.Members = append(req.Members, m)
		return req
	}())
	r.query("leaves for good with epoch -1 after it was removed", 1, static(idleHeartbeat(g, memberB, -1)))
	r.joinGroup("joins once more with the instance id", 1, static(firstHeartbeat(g, memberB, topic)), "B", &b)
	r.query("leaves for good with epoch -1", 1, static(idleHeartbeat(g, memberB, -1)))
	r.query("a description after it left for good", 1, describeConsumerGroups(g), normalizeEpochs)
}

func consumerRegex(r *run) {
	topic, _ := r.newTopic("orders", 1)
	r.newTopic("other", 1)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	pattern := func(member, regex string) *kmsg.ConsumerGroupHeartbeatRequest {
		req := firstHeartbeat(g, member)
		req.SubscribedTopicRegex = kmsg.StringPtr(regex)
		return req
	}
	var a kmsg.ConsumerGroupHeartbeatResponse
	r.aliasValue("", memberB, "B")
	r.query("a bad pattern", 1, pattern(memberB, "(oracle"))
	r.query("a pattern with a look-ahead", 1, pattern(memberB, "(?=x)y"))
	r.query("a pattern with a back reference", 1, pattern(memberB, `(a)\1`))
	r.query("an empty pattern", 1, pattern(memberB, ""), normalizeEpochs)
	r.requestUnrecorded(1, idleHeartbeat(g, memberB, -1))
	r.query("joins with a pattern", 1, pattern(memberA, r.topic("")+"ord.*"), r.captureHeartbeat("A", &a), dropAssignment, normalizeEpochs)
	if !hasAssignment(&a) { // the broker may match the pattern later: the description below shows the result
		r.waitFor(1, func() kmsg.Request { return idleHeartbeat(g, memberA, a.MemberEpoch) }, func(resp kmsg.Response) bool {
			h := *resp.(*kmsg.ConsumerGroupHeartbeatResponse)
			if h.ErrorCode == 0 {
				a.MemberEpoch = h.MemberEpoch
			}
			return h.ErrorCode != 0 || hasAssignment(&h)
		})
	}
	r.query("a description with a pattern", 1, describeConsumerGroups(g), normalizeEpochs)
	both := idleHeartbeat(g, memberA, a.MemberEpoch)
	both.SubscribedTopicNames, both.SubscribedTopicRegex = []string{topic}, kmsg.StringPtr(r.topic("")+"ot.*")
	r.query("a pattern and names at once", 1, both, r.captureHeartbeat("A", &a), dropAssignment, normalizeEpochs)
	drop := idleHeartbeat(g, memberA, a.MemberEpoch)
	drop.SubscribedTopicRegex = kmsg.StringPtr("")
	r.query("drops the pattern", 1, drop, r.captureHeartbeat("A", &a), dropAssignment, normalizeEpochs)
	r.query("a bad pattern later", 1, func() kmsg.Request {
		req := idleHeartbeat(g, memberA, a.MemberEpoch)
		req.SubscribedTopicRegex = kmsg.StringPtr("[")
		return req
	}(), normalizeEpochs)
	r.query("leaves with a pattern", 1, idleHeartbeat(g, memberA, -1))
}

func consumerAndClassic(r *run) {
	topic, id := r.newTopic("t", 2)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	r.hideEpochs()
	r.unordered("Partitions")
	var a kmsg.ConsumerGroupHeartbeatResponse
	var j kmsg.JoinGroupResponse
	// The generation counts the assignments so far.
	normalizeGroup := func(resp kmsg.Response) {
		x := resp.(*kmsg.JoinGroupResponse)
		x.Generation = int32(clampToOne(int64(x.Generation)))
	}
	// heartbeatOrRejoin lets a classic member do what the responses to its heartbeats demand, without recording it.
	heartbeatOrRejoin := func(group string, join *kmsg.JoinGroupRequest) {
		h, ok := r.requestUnrecorded(4, heartbeatRequest(group, join.MemberID, j.Generation)).(*kmsg.HeartbeatResponse)
		if !ok || h.ErrorCode != kerr.RebalanceInProgress.Code {
			return
		}
		if x, ok := r.requestUnrecorded(9, join).(*kmsg.JoinGroupResponse); ok && x.ErrorCode == 0 {
			j = *x
			r.requestUnrecorded(5, syncGroupRequest(group, join.MemberID, j.Generation))
		}
	}
	// syncAssignment requests the assignment of a classic member: the broker chooses the partition.
	syncAssignment := func(step, group, member string) {
		r.query(step, 5, syncGroupRequest(group, member, j.Generation), func(resp kmsg.Response) {
			x := resp.(*kmsg.SyncGroupResponse)
			var had kmsg.ConsumerMemberAssignment
			if had.ReadFrom(x.MemberAssignment) == nil && len(had.Topics) == 1 && had.Topics[0].Topic == topic &&
				len(had.Topics[0].Partitions) == 1 {
				r.aliasValue("MemberAssignment", x.MemberAssignment, "one partition")
			}
		})
	}
	r.joinGroup("a consumer joins", 1, firstHeartbeat(g, memberA, topic), "A", &a)
	r.waitForPartitions("the consumer gets its partitions", g, memberA, &a)
	heartbeatA := func() { r.heartbeatUnrecorded(g, memberA, &a) }
	plain := joinGroupRequest(g, "", "range")
	plain.Protocols[0].Metadata = subscription(topic)
	r.query("a classic member asks for an id in its group", 9, plain, r.captureJoin("C", &j), func(kmsg.Response) { j.Members = nil })
	classic := j.MemberID
	sendEdited := joinGroupRequest(g, "", "range")
	sendEdited.ProtocolType = "connect"
	r.query("a classic member of another type asks for an id in its group", 9, sendEdited)
	broken := joinGroupRequest(g, "", "range")
	broken.Protocols[0].Metadata = []byte{1}
	if d, ok := r.requestUnrecorded(4, broken).(*kmsg.JoinGroupResponse); ok {
		broken.MemberID = d.MemberID
		r.aliasValue("", d.MemberID, "D")
	}
	r.query("a classic member with metadata that cannot be read", 4, broken)
	plain.MemberID = classic
	r.query("the classic member joins", 9, plain, r.captureJoin("C", &j), normalizeGroup)
	r.requestUnrecorded(5, syncGroupRequest(g, classic, j.Generation))
	r.waitUntilGroupStable(g, heartbeatA, func() { heartbeatOrRejoin(g, plain) })
	if hasAssignmentOf(1, 1)(&a) {
		r.aliasMovedPartition(a.Assignment.Topics[0].Partitions[0])
	}
	r.query("a description of the mixed group", 1, describeConsumerGroups(g), normalizeEpochs)
	syncAssignment("the classic member has a share of the mixed group", g, classic)
	r.query("a classic description of the mixed group", 5, describeGroupsRequest(g))
	r.query("the consumer leaves the mixed group", 1, idleHeartbeat(g, memberA, -1))
	r.requestUnrecorded(5, leaveGroupRequest(g, classic))

	r.dropAliases("Partitions")
	r.dropAliases("MemberAssignment")
	h := r.topic("h")
	r.query("a classic member asks for an id", 9, joinGroupRequest(h, "", "range"), r.captureJoin("K", &j))
	k := j.MemberID
	first := joinGroupRequest(h, k, "range")
	first.Protocols[0].Metadata = subscription(topic)
	r.query("a classic member joins", 9, first, r.captureJoin("K", &j))
	r.query("a classic member syncs", 5, withAssignment(syncGroupRequest(h, k, j.Generation), k, assignment(topic, 0, 1)))
	a = kmsg.ConsumerGroupHeartbeatResponse{}
	r.joinGroup("a consumer joins the classic group", 1, firstHeartbeat(h, memberA, topic), "A", &a)
	r.await("a description of the group that was classic", 1, func() kmsg.Request { return describeConsumerGroups(h) },
		func(resp kmsg.Response) bool {
			d := resp.(*kmsg.ConsumerGroupDescribeResponse)
			return len(d.Groups) != 1 || d.Groups[0].State != "Assigning"
		}, normalizeEpochs, func(resp kmsg.Response) {
			for _, x := range resp.(*kmsg.ConsumerGroupDescribeResponse).Groups {
				for _, y := range x.Members {
					if t := y.TargetAssignment.TopicPartitions; y.MemberID == k && len(t) == 1 && len(t[0].Partitions) == 1 {
						r.aliasMovedPartition(t[0].Partitions[0])
					}
				}
			}
		})
	r.query("a classic description of the group that was classic", 5, describeGroupsRequest(h))
	r.query("the classic member sends a heartbeat", 4, heartbeatRequest(h, k, j.Generation))
	r.query("the classic member commits", 8, offsetCommitRequest(h, k, j.Generation, committedOffset{topic, id, 0, 1, ""}))
	r.query("the classic member joins again", 9, first, r.captureJoin("K", &j), normalizeGroup)
	r.requestUnrecorded(5, syncGroupRequest(h, k, j.Generation))
	r.waitUntilGroupStable(h, func() { r.heartbeatUnrecorded(h, memberA, &a) }, func() { heartbeatOrRejoin(h, first) })
	r.query("a description once the shares have moved", 1, describeConsumerGroups(h), normalizeEpochs)
	syncAssignment("the classic member has a share of the group that was classic", h, k)
	r.dropAliases("Partitions")
	r.requestUnrecorded(1, idleHeartbeat(h, memberA, -1))
	r.requestUnrecorded(5, leaveGroupRequest(h, k))

	e := r.topic("e")
	r.query("a plain commit makes a group", 8, offsetCommitRequest(e, "", -1, committedOffset{topic, id, 0, 1, ""}))
	a = kmsg.ConsumerGroupHeartbeatResponse{}
	r.joinGroup("a consumer joins the group a plain commit made", 1, firstHeartbeat(e, memberA, topic), "A", &a)
	r.waitForPartitions("the consumer gets its partitions in the group a plain commit made", e, memberA, &a)
	r.query("a list of that group", 5, listGroupsRequest(nil, nil))
	r.requestUnrecorded(1, idleHeartbeat(e, memberA, -1))
	r.query("a fetch of offsets after the consumer left", 8, offsetFetchRequest(e, "", id))
	other := kmsg.NewPtrConsumerGroupDescribeRequest()
	other.Groups = []string{e, e}
	r.query("the same group described twice", 1, other, normalizeEpochs)
	f := r.topic("f")
	r.requestUnrecorded(8, offsetCommitRequest(f, "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("a classic group described as a consumer group", 1, describeConsumerGroups(f))
}

// consumerEdgeCases lets members of the consumer protocol read an internal topic by a pattern, and join groups of another protocol type.
func consumerEdgeCases(r *run) {
	topic, _ := r.newTopic("t", 1)
	g, requested, w := r.topic("pattern"), r.topic("asked"), r.topic("workers")
	r.awaitGroupCoordinator()
	r.waitForLeaders("__consumer_offsets", 50)
	var a kmsg.ConsumerGroupHeartbeatResponse
	join := firstHeartbeat(g, memberA)
	join.SubscribedTopicRegex = kmsg.StringPtr(r.topic("t") + "|__consumer.*")
	r.query("a pattern that matches an internal topic", 1, join, r.captureHeartbeat("A", &a), dropAssignment, normalizeEpochs)
	r.waitForAssignment("gets the internal topic too", g, memberA, &a, hasAssignmentOf(2, 51))
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))

	var j kmsg.JoinGroupResponse
	worker := func(group, member string) *kmsg.JoinGroupRequest {
		req := joinGroupRequest(group, member, "range")
		req.ProtocolType = "connect"
		return req
	}
	r.query("a worker asks for an id", 4, worker(requested, ""), r.captureJoin("V", &j))
	r.query("a consumer joins the group that gave out the id", 1, firstHeartbeat(requested, memberA, topic), dropAssignment, normalizeEpochs)
	r.query("the worker joins with its id", 4, worker(requested, j.MemberID))
	r.requestUnrecorded(1, idleHeartbeat(requested, memberA, -1))

	r.query("another worker asks for an id", 4, worker(w, ""), r.captureJoin("W", &j))
	r.query("the other worker joins", 4, worker(w, j.MemberID), r.captureJoin("W", &j))
	sync := syncGroupRequest(w, j.MemberID, j.Generation)
	sync.ProtocolType = kmsg.StringPtr("connect")
	r.query("the other worker syncs", 5, withAssignment(sync, j.MemberID, []byte("share")))
	r.query("a consumer joins a group of workers", 1, firstHeartbeat(w, memberA, topic))
	r.query("a consumer leaves a group of workers", 1, idleHeartbeat(w, memberA, -1))
	r.query("the worker is still a member", 4, heartbeatRequest(w, j.MemberID, j.Generation))
	r.query("the worker leaves", 5, leaveGroupRequest(w, j.MemberID))
	r.query("a consumer joins the group that the workers left", 1, firstHeartbeat(w, memberA, topic), dropAssignment, normalizeEpochs)
	r.requestUnrecorded(1, idleHeartbeat(w, memberA, -1))
}

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	scenarios["11-consumer-protocol"] = consumerProtocol
	scenarios["11-consumer-refusals"] = consumerRefusals
	scenarios["11-consumer-static"] = consumerStatic
	scenarios["11-consumer-regex"] = consumerRegex
	scenarios["11-consumer-and-classic"] = consumerAndClassic
	scenarios["11-consumer-odd"] = consumerOdd
}

func consumerProtocol(r *run) {
	r.awaitGroupCoordinator()
	r.hideEpochs()
	r.unordered("Partitions", "TopicPartitions", "SubscribedTopics")
	topic, id := r.newTopic("t", 2)
	other, _ := r.newTopic("u", 1)
	for v := int16(0); v <= 1; v++ {
		g := r.topic(fmt.Sprintf("v%d", v))
		in := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		member := ""
		if v == 1 {
			member = memberA
		}
		var a kmsg.ConsumerGroupHeartbeatResponse
		r.joinGroup(in("joins with one topic"), v, firstHeartbeat(g, member, topic), "A", &a)
		m := r.memberID(&a)
		r.waitForPartitions(in("gets its partitions"), g, m, &a)
		r.query(in("a heartbeat with the given epoch"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(in("a heartbeat that owns both partitions"), v, owning(idleHeartbeat(g, m, a.MemberEpoch), id, 0, 1))
		r.query(in("a heartbeat with every field"), v, func() kmsg.Request {
			req := owning(firstHeartbeat(g, m, topic), id, 0, 1)
			req.MemberEpoch = a.MemberEpoch
			return req
		}())
		r.query(in("a heartbeat with the epoch before"), v, idleHeartbeat(g, m, a.MemberEpoch-1))
		r.query(in("a heartbeat with a later epoch"), v, idleHeartbeat(g, m, a.MemberEpoch+1))
		r.query(in("a heartbeat with epoch -3"), v, idleHeartbeat(g, m, -3))
		r.query(in("a heartbeat of an unknown member"), v, idleHeartbeat(g, "nobody", a.MemberEpoch))
		r.query(in("a heartbeat in an unknown group"), v, idleHeartbeat(r.topic("missing"), m, a.MemberEpoch))
		r.query(in("a description"), v, describeConsumerGroups(g))
		r.query(in("a description of an unknown and an unnamed group"), v, describeConsumerGroups(r.topic("missing"), ""))
		r.query(in("a classic description"), 5, describing(g))
		r.query(in("a classic description, newest"), 6, describing(g))
		r.query(in("a list of groups"), 5, listing(nil, nil))
		r.query(in("a list of consumer groups"), 5, listing(nil, []string{"consumer"}))
		r.query(in("a list of stable groups"), 5, listing([]string{"stable"}, nil))
		r.query(in("a list of groups that are assigning"), 5, listing([]string{"Assigning", "Reconciling"}, nil))

		r.query(in("a commit with the member epoch"), 9, committing(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 5, "x"}))
		r.query(in("a commit with the member epoch by topic id"), 10, committing(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 6, "x"}))
		r.query(in("a commit with the member epoch in v8"), 8, committing(g, m, a.MemberEpoch, committedOffset{topic, id, 0, 7, "x"}))
		r.query(in("a commit with an earlier member epoch"), 9, committing(g, m, a.MemberEpoch-1, committedOffset{topic, id, 0, 8, "x"}))
		r.query(in("a commit with a later member epoch"), 9, committing(g, m, a.MemberEpoch+1, committedOffset{topic, id, 0, 8, "x"}))
		r.query(in("a commit of an unknown member"), 9, committing(g, "nobody", a.MemberEpoch, committedOffset{topic, id, 0, 8, "x"}))
		r.query(in("a commit without a member"), 9, committing(g, "", -1, committedOffset{topic, id, 0, 8, "x"}))
		fetch := fetchingOffsets(g, topic, id, 0, 1)
		fetch.Groups[0].MemberID, fetch.Groups[0].MemberEpoch = kmsg.StringPtr(m), a.MemberEpoch
		r.query(in("a fetch of offsets with the member epoch"), 9, fetch)
		fetch.Groups[0].MemberEpoch = a.MemberEpoch - 1
		r.query(in("a fetch of offsets with an earlier member epoch"), 9, fetch)
		fetch.Groups[0].MemberEpoch = a.MemberEpoch + 1
		r.query(in("a fetch of offsets with a later member epoch"), 9, fetch)
		fetch.Groups[0].MemberID = kmsg.StringPtr("nobody")
		r.query(in("a fetch of offsets of an unknown member"), 9, fetch)
		r.query(in("a fetch of offsets without a member"), 8, fetchingOffsets(g, "", id))
		r.query(in("deletes an offset of a subscribed topic"), 0, deleteOffsets(g, topic, 0))
		r.query(in("deletes the group while it has a member"), 2, deleting(g))
		r.query(in("a classic heartbeat"), 4, beating(g, m, a.MemberEpoch))

		var b kmsg.ConsumerGroupHeartbeatResponse
		beatA, beatB := func() { r.beat(g, m, &a) }, func() { r.beat(g, memberB, &b) }
		r.joinGroup(in("a second member joins"), 1, firstHeartbeat(g, memberB, topic), "B", &b)
		r.await(in("the first learns that it must give up a partition"), v, func() kmsg.Request { return idleHeartbeat(g, m, a.MemberEpoch) },
			func(resp kmsg.Response) bool {
				h := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
				return h.ErrorCode != 0 || holding(1, 1)(h)
			}, keepAssignment(&a), func(kmsg.Response) {
				if holding(1, 1)(&a) {
					r.learnMoved(a.Assignment.Topics[0].Partitions[0])
				}
			})
		r.query(in("the second has to wait"), 1, idleHeartbeat(g, memberB, b.MemberEpoch), keepAssignment(&b))
		r.query(in("a description while a partition moves"), v, describeConsumerGroups(g))
		r.query(in("a list of groups while a partition moves"), 5, listing(nil, nil))
		if holding(1, 1)(&a) {
			r.query(in("the first gives up a partition"), v, owning(idleHeartbeat(g, m, a.MemberEpoch), id, a.Assignment.Topics[0].Partitions...),
				keepAssignment(&a))
		}
		r.waitForPartitions(in("the second gets its partition"), g, memberB, &b)
		r.settle(g, beatA, beatB)
		r.query(in("a description with two members"), v, describeConsumerGroups(g))
		r.unlearn("Partitions") // from here on only the number of partitions of each topic matters
		r.learn("Partitions", 0, "one")
		r.learn("Partitions", 1, "one")
		wider := idleHeartbeat(g, m, a.MemberEpoch)
		wider.SubscribedTopicNames = []string{topic, other}
		r.query(in("subscribes to another topic too"), v, wider, keepAssignment(&a), unassigned)
		r.waitForAssignment(in("gets the partition of the other topic"), g, m, &a, holding(2, 2))
		r.settle(g, beatA, beatB)
		r.query(in("a description with another topic"), v, describeConsumerGroups(g))
		r.query(in("subscribes to a topic that does not exist"), v, func() kmsg.Request {
			req := idleHeartbeat(g, m, a.MemberEpoch)
			req.SubscribedTopicNames = []string{topic, r.topic("missing")}
			return req
		}(), keepAssignment(&a), unassigned)
		r.waitForAssignment(in("must give up the partition of the other topic"), g, m, &a, holding(1, 1))
		r.settle(g, beatA, beatB)
		r.query(in("a description with a topic that does not exist"), v, describeConsumerGroups(g))
		r.query(in("the second leaves"), 1, idleHeartbeat(g, memberB, -1))
		r.query(in("the second leaves again"), 1, idleHeartbeat(g, memberB, -1))
		r.unlearn("Partitions")
		r.waitForAssignment(in("the first gets both partitions back"), g, m, &a, holding(1, 2))
		r.query(in("the first leaves"), v, idleHeartbeat(g, m, -1))
		r.query(in("a heartbeat after leaving"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(in("a description after all left"), v, describeConsumerGroups(g))
		r.query(in("a list of empty groups"), 5, listing([]string{"empty"}, nil))
		r.joinGroup(in("joins the empty group"), v, firstHeartbeat(g, member, topic), "A", &a)
		m = r.memberID(&a)
		r.waitForPartitions(in("gets its partitions in the group that was empty"), g, m, &a)
		r.query(in("a classic leave"), 5, leaving(g, m))
		r.query(in("a heartbeat after a classic leave"), v, idleHeartbeat(g, m, a.MemberEpoch))
		r.query(in("a description after a classic leave"), v, describeConsumerGroups(g))
		r.query(in("a plain commit to the empty group"), 9, committing(g, "", -1, committedOffset{topic, id, 1, 3, "x"}))
		r.query(in("a fetch of offsets after all left"), 8, fetchingOffsets(g, "", id))
		r.query(in("deletes an offset"), 0, deleteOffsets(g, topic, 0))
		r.query(in("deletes the empty group"), 2, deleting(g))
		r.query(in("a description of the deleted group"), v, describeConsumerGroups(g))
	}
}

func consumerRefusals(r *run) {
	topic, id := r.newTopic("t", 2)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	odd := func(step string, v int16, change func(req *kmsg.ConsumerGroupHeartbeatRequest)) (a kmsg.ConsumerGroupHeartbeatResponse) {
		req := firstHeartbeat(g, memberA, topic)
		change(req)
		r.query(step, v, req, r.learnHeartbeat("odd one", &a), unassigned, level)
		return a
	}
	for v := int16(0); v <= 1; v++ {
		in := func(step string) string { return fmt.Sprintf("%s, v%d", step, v) }
		odd(in("no subscription"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.SubscribedTopicNames = nil })
		odd(in("an empty subscription"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.SubscribedTopicNames = []string{} })
		odd(in("owned partitions missing"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Topics = nil })
		odd(in("owned partitions not empty"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { owning(req, id, 0) })
		odd(in("rebalance timeout missing"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RebalanceTimeoutMillis = -1 })
		odd(in("rebalance timeout 0"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RebalanceTimeoutMillis = 0 })
		odd(in("an unknown assignor"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("odd") })
		odd(in("an empty assignor"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("") })
		odd(in("an empty group"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Group = "" })
		odd(in("a blank group"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.Group = " " })
		odd(in("an empty instance id"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.InstanceID = kmsg.StringPtr("") })
		odd(in("an empty rack"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.RackID = kmsg.StringPtr("") })
		odd(in("epoch -2 without an instance id"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -2 })
		odd(in("epoch 1000 of a member at an earlier one"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = 1000 })
		odd(in("epoch -1 of a member"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -1 })
		odd(in("epoch -1 in a group everybody left"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = -1 })
		odd(in("epoch 5 in a group everybody left"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = 5 })
		odd(in("epoch -1 in a group nobody is in"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.Group, req.MemberEpoch = r.topic("never"), -1
		})
		odd(in("epoch 5 in a group nobody is in"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
			req.Group, req.MemberEpoch = r.topic("never"), 5
		})
		odd(in("no member id and epoch 5"), v, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberID, req.MemberEpoch = "", 5 })
	}
	odd("no member id, v1", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberID = "" })
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	a := odd("the range assignor", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.ServerAssignor = kmsg.StringPtr("range") })
	beatA := func() { r.beat(g, memberA, &a) }
	r.settle(g, beatA)
	r.query("a description with the range assignor", 1, describeConsumerGroups(g), level)
	r.query("joins twice with the same id", 1, firstHeartbeat(g, memberA, topic), level)
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	b := odd("a topic that does not exist", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.MemberID, req.SubscribedTopicNames = memberB, []string{r.topic("missing")}
	})
	r.learn("", memberB, "other odd one")
	a = odd("the same topic twice", 1, func(req *kmsg.ConsumerGroupHeartbeatRequest) {
		req.SubscribedTopicNames = []string{topic, topic}
	})
	r.settle(g, beatA, func() { r.beat(g, memberB, &b) })
	r.query("a description after these", 1, describeConsumerGroups(g), level)
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	r.requestUnrecorded(1, idleHeartbeat(g, memberB, -1))
}

// level removes epochs that only count the earlier requests.
func level(resp kmsg.Response) {
	switch a := resp.(type) {
	case *kmsg.ConsumerGroupDescribeResponse:
		for i := range a.Groups {
			g := &a.Groups[i]
			g.Epoch, g.AssignmentEpoch = int32(sign(int64(g.Epoch))), int32(sign(int64(g.AssignmentEpoch)))
			for j := range g.Members {
				g.Members[j].MemberEpoch = int32(sign(int64(g.Members[j].MemberEpoch)))
			}
		}
	case *kmsg.ConsumerGroupHeartbeatResponse:
		a.MemberEpoch = int32(sign(int64(a.MemberEpoch)))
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
	r.learn("", memberB, "B")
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
	r.query("a commit while it is away", 9, committing(g, memberA, a.MemberEpoch, committedOffset{topic, id, 0, 1, ""}))
	r.query("another member takes over the instance id", 1, static(firstHeartbeat(g, memberB, topic)), r.learnHeartbeat("B", &b))
	r.query("the old id sends a heartbeat", 1, static(idleHeartbeat(g, memberA, a.MemberEpoch)))
	r.query("the old id sends a heartbeat without its instance id", 1, idleHeartbeat(g, memberA, a.MemberEpoch))
	r.query("the new id sends a heartbeat", 1, static(idleHeartbeat(g, memberB, b.MemberEpoch)))
	r.query("a description after the take-over", 1, describeConsumerGroups(g))
	r.query("an admin removes it by instance id", 5, func() kmsg.Request {
		req := leaving(g)
		m := kmsg.NewLeaveGroupRequestMember()
		m.InstanceID = kmsg.StringPtr("i1")
		req.Members = append(req.Members, m)
		return req
	}())
	r.query("leaves for good with epoch -1 after it was removed", 1, static(idleHeartbeat(g, memberB, -1)))
	r.joinGroup("joins once more with the instance id", 1, static(firstHeartbeat(g, memberB, topic)), "B", &b)
	r.query("leaves for good with epoch -1", 1, static(idleHeartbeat(g, memberB, -1)))
	r.query("a description after it left for good", 1, describeConsumerGroups(g), level)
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
	r.learn("", memberB, "B")
	r.query("a bad pattern", 1, pattern(memberB, "(oracle"))
	r.query("a pattern with a look-ahead", 1, pattern(memberB, "(?=x)y"))
	r.query("a pattern with a back reference", 1, pattern(memberB, `(a)\1`))
	r.query("an empty pattern", 1, pattern(memberB, ""), level)
	r.requestUnrecorded(1, idleHeartbeat(g, memberB, -1))
	r.query("joins with a pattern", 1, pattern(memberA, r.topic("")+"ord.*"), r.learnHeartbeat("A", &a), unassigned, level)
	if !holds(&a) { // the broker may match the pattern later: the description below shows the result
		r.waitFor(1, func() kmsg.Request { return idleHeartbeat(g, memberA, a.MemberEpoch) }, func(resp kmsg.Response) bool {
			h := *resp.(*kmsg.ConsumerGroupHeartbeatResponse)
			if h.ErrorCode == 0 {
				a.MemberEpoch = h.MemberEpoch
			}
			return h.ErrorCode != 0 || holds(&h)
		})
	}
	r.query("a description with a pattern", 1, describeConsumerGroups(g), level)
	both := idleHeartbeat(g, memberA, a.MemberEpoch)
	both.SubscribedTopicNames, both.SubscribedTopicRegex = []string{topic}, kmsg.StringPtr(r.topic("")+"ot.*")
	r.query("a pattern and names at once", 1, both, r.learnHeartbeat("A", &a), unassigned, level)
	drop := idleHeartbeat(g, memberA, a.MemberEpoch)
	drop.SubscribedTopicRegex = kmsg.StringPtr("")
	r.query("drops the pattern", 1, drop, r.learnHeartbeat("A", &a), unassigned, level)
	r.query("a bad pattern later", 1, func() kmsg.Request {
		req := idleHeartbeat(g, memberA, a.MemberEpoch)
		req.SubscribedTopicRegex = kmsg.StringPtr("[")
		return req
	}(), level)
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
	leveled := func(resp kmsg.Response) {
		x := resp.(*kmsg.JoinGroupResponse)
		x.Generation = int32(sign(int64(x.Generation)))
	}
	// turn lets a classic member do what the answers to its heartbeats demand, without recording it.
	turn := func(group string, join *kmsg.JoinGroupRequest) {
		h, ok := r.requestUnrecorded(4, beating(group, join.MemberID, j.Generation)).(*kmsg.HeartbeatResponse)
		if !ok || h.ErrorCode != 27 {
			return
		}
		if x, ok := r.requestUnrecorded(9, join).(*kmsg.JoinGroupResponse); ok && x.ErrorCode == 0 {
			j = *x
			r.requestUnrecorded(5, syncing(group, join.MemberID, j.Generation))
		}
	}
	// share asks for the assignment of a classic member: the broker chooses the partition.
	share := func(step, group, member string) {
		r.query(step, 5, syncing(group, member, j.Generation), func(resp kmsg.Response) {
			x := resp.(*kmsg.SyncGroupResponse)
			var had kmsg.ConsumerMemberAssignment
			if had.ReadFrom(x.MemberAssignment) == nil && len(had.Topics) == 1 && had.Topics[0].Topic == topic &&
				len(had.Topics[0].Partitions) == 1 {
				r.learn("MemberAssignment", x.MemberAssignment, "one partition")
			}
		})
	}
	r.joinGroup("a consumer joins", 1, firstHeartbeat(g, memberA, topic), "A", &a)
	r.waitForPartitions("the consumer gets its partitions", g, memberA, &a)
	beatA := func() { r.beat(g, memberA, &a) }
	plain := joining(g, "", "range")
	plain.Protocols[0].Metadata = subscription(topic)
	r.query("a classic member asks for an id in its group", 9, plain, r.learnJoined("C", &j), func(kmsg.Response) { j.Members = nil })
	classic := j.MemberID
	odd := joining(g, "", "range")
	odd.ProtocolType = "connect"
	r.query("a classic member of another type asks for an id in its group", 9, odd)
	broken := joining(g, "", "range")
	broken.Protocols[0].Metadata = []byte{1}
	if d, ok := r.requestUnrecorded(4, broken).(*kmsg.JoinGroupResponse); ok {
		broken.MemberID = d.MemberID
		r.learn("", d.MemberID, "D")
	}
	r.query("a classic member with metadata that cannot be read", 4, broken)
	plain.MemberID = classic
	r.query("the classic member joins", 9, plain, r.learnJoined("C", &j), leveled)
	r.requestUnrecorded(5, syncing(g, classic, j.Generation))
	r.settle(g, beatA, func() { turn(g, plain) })
	if holding(1, 1)(&a) {
		r.learnMoved(a.Assignment.Topics[0].Partitions[0])
	}
	r.query("a description of the mixed group", 1, describeConsumerGroups(g), level)
	share("the classic member has a share of the mixed group", g, classic)
	r.query("a classic description of the mixed group", 5, describing(g))
	r.query("the consumer leaves the mixed group", 1, idleHeartbeat(g, memberA, -1))
	r.requestUnrecorded(5, leaving(g, classic))

	r.unlearn("Partitions")
	r.unlearn("MemberAssignment")
	h := r.topic("h")
	r.query("a classic member asks for an id", 9, joining(h, "", "range"), r.learnJoined("K", &j))
	k := j.MemberID
	first := joining(h, k, "range")
	first.Protocols[0].Metadata = subscription(topic)
	r.query("a classic member joins", 9, first, r.learnJoined("K", &j))
	r.query("a classic member syncs", 5, withAssignment(syncing(h, k, j.Generation), k, assignment(topic, 0, 1)))
	a = kmsg.ConsumerGroupHeartbeatResponse{}
	r.joinGroup("a consumer joins the classic group", 1, firstHeartbeat(h, memberA, topic), "A", &a)
	r.await("a description of the group that was classic", 1, func() kmsg.Request { return describeConsumerGroups(h) },
		func(resp kmsg.Response) bool {
			d := resp.(*kmsg.ConsumerGroupDescribeResponse)
			return len(d.Groups) != 1 || d.Groups[0].State != "Assigning"
		}, level, func(resp kmsg.Response) {
			for _, x := range resp.(*kmsg.ConsumerGroupDescribeResponse).Groups {
				for _, y := range x.Members {
					if t := y.TargetAssignment.TopicPartitions; y.MemberID == k && len(t) == 1 && len(t[0].Partitions) == 1 {
						r.learnMoved(t[0].Partitions[0])
					}
				}
			}
		})
	r.query("a classic description of the group that was classic", 5, describing(h))
	r.query("the classic member sends a heartbeat", 4, beating(h, k, j.Generation))
	r.query("the classic member commits", 8, committing(h, k, j.Generation, committedOffset{topic, id, 0, 1, ""}))
	r.query("the classic member joins again", 9, first, r.learnJoined("K", &j), leveled)
	r.requestUnrecorded(5, syncing(h, k, j.Generation))
	r.settle(h, func() { r.beat(h, memberA, &a) }, func() { turn(h, first) })
	r.query("a description once the shares have moved", 1, describeConsumerGroups(h), level)
	share("the classic member has a share of the group that was classic", h, k)
	r.unlearn("Partitions")
	r.requestUnrecorded(1, idleHeartbeat(h, memberA, -1))
	r.requestUnrecorded(5, leaving(h, k))

	e := r.topic("e")
	r.query("a plain commit makes a group", 8, committing(e, "", -1, committedOffset{topic, id, 0, 1, ""}))
	a = kmsg.ConsumerGroupHeartbeatResponse{}
	r.joinGroup("a consumer joins the group a plain commit made", 1, firstHeartbeat(e, memberA, topic), "A", &a)
	r.waitForPartitions("the consumer gets its partitions in the group a plain commit made", e, memberA, &a)
	r.query("a list of that group", 5, listing(nil, nil))
	r.requestUnrecorded(1, idleHeartbeat(e, memberA, -1))
	r.query("a fetch of offsets after the consumer left", 8, fetchingOffsets(e, "", id))
	other := kmsg.NewPtrConsumerGroupDescribeRequest()
	other.Groups = []string{e, e}
	r.query("the same group described twice", 1, other, level)
	f := r.topic("f")
	r.requestUnrecorded(8, committing(f, "", -1, committedOffset{topic, id, 0, 1, ""}))
	r.query("a classic group described as a consumer group", 1, describeConsumerGroups(f))
}

// consumerOdd lets members of the consumer protocol read an internal topic by a pattern, and join groups of another protocol type.
func consumerOdd(r *run) {
	topic, _ := r.newTopic("t", 1)
	g, requested, w := r.topic("pattern"), r.topic("asked"), r.topic("workers")
	r.awaitGroupCoordinator()
	r.served("__consumer_offsets", 50)
	var a kmsg.ConsumerGroupHeartbeatResponse
	join := firstHeartbeat(g, memberA)
	join.SubscribedTopicRegex = kmsg.StringPtr(r.topic("t") + "|__consumer.*")
	r.query("a pattern that matches an internal topic", 1, join, r.learnHeartbeat("A", &a), unassigned, level)
	r.waitForAssignment("gets the internal topic too", g, memberA, &a, holding(2, 51))
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))

	var j kmsg.JoinGroupResponse
	worker := func(group, member string) *kmsg.JoinGroupRequest {
		req := joining(group, member, "range")
		req.ProtocolType = "connect"
		return req
	}
	r.query("a worker asks for an id", 4, worker(requested, ""), r.learnJoined("V", &j))
	r.query("a consumer joins the group that gave out the id", 1, firstHeartbeat(requested, memberA, topic), unassigned, level)
	r.query("the worker joins with its id", 4, worker(requested, j.MemberID))
	r.requestUnrecorded(1, idleHeartbeat(requested, memberA, -1))

	r.query("another worker asks for an id", 4, worker(w, ""), r.learnJoined("W", &j))
	r.query("the other worker joins", 4, worker(w, j.MemberID), r.learnJoined("W", &j))
	sync := syncing(w, j.MemberID, j.Generation)
	sync.ProtocolType = kmsg.StringPtr("connect")
	r.query("the other worker syncs", 5, withAssignment(sync, j.MemberID, []byte("share")))
	r.query("a consumer joins a group of workers", 1, firstHeartbeat(w, memberA, topic))
	r.query("a consumer leaves a group of workers", 1, idleHeartbeat(w, memberA, -1))
	r.query("the worker is still a member", 4, beating(w, j.MemberID, j.Generation))
	r.query("the worker leaves", 5, leaving(w, j.MemberID))
	r.query("a consumer joins the group that the workers left", 1, firstHeartbeat(w, memberA, topic), unassigned, level)
	r.requestUnrecorded(1, idleHeartbeat(w, memberA, -1))
}

package main

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	scenarios["16-share-members"] = shareMembers
	scenarios["16-share-offsets"] = shareOffsets
	scenarios["16-share-settings"] = shareSettings
}

// hideShareEpochs is hideEpochs for share groups.
func (r *run) hideShareEpochs() {
	r.hideEpochs()
	r.hide("GroupEpoch", "epoch")
}

func shareMembers(r *run) {
	r.hideShareEpochs()
	r.unordered("Partitions", "TopicPartitions", "Members")
	topic, id := r.newTopic("t", 2)
	other, _ := r.newTopic("u", 1)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	r.setGroupConfigs(g, kafkaShareHeartbeat)
	r.aliasValue("", memberA, "A")
	r.aliasValue("", memberB, "B")
	var a kmsg.ShareGroupHeartbeatResponse
	previous := int32(0) // its previous epoch
	keep := func(resp kmsg.Response) {
		h := resp.(*kmsg.ShareGroupHeartbeatResponse)
		if h.ErrorCode == 0 && h.MemberEpoch != a.MemberEpoch {
			previous, a.MemberEpoch = a.MemberEpoch, h.MemberEpoch
		}
		if h.Assignment != nil {
			a.Assignment = h.Assignment
		}
		h.Assignment = nil // it comes at once or with a later heartbeat
	}
	has := func(topics int) func() bool {
		return func() bool { return a.Assignment != nil && len(a.Assignment.TopicPartitions) == topics }
	}
	// gets sends heartbeats until done, and records the assignment.
	gets := func(step string, done func() bool) {
		r.until(step, func() bool {
			r.unrecorded(func() { r.query("", 1, shareHeartbeat(g, memberA, a.MemberEpoch), keep) })
			return done()
		})
		r.record(Step{Name: step, API: "ShareGroupHeartbeat", Version: 1, Answer: r.normalize("", reflect.ValueOf(a.Assignment))})
	}
	beat := func(step string, req *kmsg.ShareGroupHeartbeatRequest, edits ...func(*kmsg.ShareGroupHeartbeatRequest)) {
		for _, e := range edits {
			e(req)
		}
		r.query(step, 1, req, func(resp kmsg.Response) { resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment = nil })
	}
	beat("a heartbeat in a group nobody is in", shareHeartbeat(g, memberA, 1))
	beat("leaves a group nobody is in", shareHeartbeat(g, memberA, -1))
	r.query("joins with one topic", 1, joinShareGroup(g, memberA, topic), keep)
	gets("gets its partitions", has(1))
	beat("a heartbeat with its epoch", shareHeartbeat(g, memberA, a.MemberEpoch))
	beat("a heartbeat with a later epoch", shareHeartbeat(g, memberA, a.MemberEpoch+1))
	beat("a heartbeat with epoch -2", shareHeartbeat(g, memberA, -2))
	beat("a heartbeat with epoch -3", shareHeartbeat(g, memberA, -3))
	beat("a heartbeat of an unknown member", shareHeartbeat(g, memberB, a.MemberEpoch))
	r.query("joins again with the same id", 1, joinShareGroup(g, memberA, topic), keep)
	r.query("a description", 1, describeShareGroups(g))
	r.query("a description with rights", 1, func() kmsg.Request {
		req := describeShareGroups(g)
		req.IncludeAuthorizedOperations = true
		return req
	}())
	r.query("a description of an unknown and an unnamed group", 1, describeShareGroups(r.topic("missing"), ""))
	r.query("a description of the same group twice", 1, describeShareGroups(g, g))
	r.query("described as a consumer group", 1, describeConsumerGroups(g))
	r.query("described as a classic group", 6, describeGroupsRequest(g))
	r.query("a list of groups", 5, listGroupsRequest(nil, nil))
	r.query("a list of share groups", 5, listGroupsRequest(nil, []string{"share"}))
	r.query("a list of stable share groups", 5, listGroupsRequest([]string{"Stable"}, []string{"Share"}))

	beat("no member id", joinShareGroup(g, "", topic))
	beat("a member id that is no id", joinShareGroup(g, "nobody", topic))
	beat("an empty group", joinShareGroup("", memberB, topic))
	beat("a blank group", joinShareGroup(" ", memberB, topic))
	beat("no subscription", joinShareGroup(g, memberB), func(req *kmsg.ShareGroupHeartbeatRequest) { req.SubscribedTopicNames = nil })
	beat("an empty subscription", joinShareGroup(g, memberB, []string{}...))
	beat("a topic that does not exist", joinShareGroup(g, memberB, r.topic("missing")))
	beat("an illegal topic name", joinShareGroup(g, memberB, "bad/name"))
	beat("an empty rack", joinShareGroup(g, memberB, topic), func(req *kmsg.ShareGroupHeartbeatRequest) { req.RackID = kmsg.StringPtr("") })
	beat("a rack", joinShareGroup(g, memberB, topic), func(req *kmsg.ShareGroupHeartbeatRequest) { req.RackID = kmsg.StringPtr("r1") })
	r.requestUnrecorded(1, shareHeartbeat(g, memberB, -1))
	r.requestUnrecorded(1, shareHeartbeat(g, "nobody", -1))

	wider := shareHeartbeat(g, memberA, a.MemberEpoch)
	wider.SubscribedTopicNames = []string{topic, other}
	r.query("subscribes to another topic too", 1, wider, keep)
	gets("gets the other topic too", has(2))
	beat("a heartbeat with the epoch it had before", shareHeartbeat(g, memberA, previous))
	beat("a heartbeat with its first epoch", shareHeartbeat(g, memberA, 1))
	second := int32(0)
	r.query("a second member joins", 1, joinShareGroup(g, memberB, topic), func(resp kmsg.Response) {
		h := resp.(*kmsg.ShareGroupHeartbeatResponse)
		h.Assignment, second = nil, h.MemberEpoch
	})
	idle := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool { return len(m.Assignment.TopicPartitions) == 0 }
	r.until("two members have partitions", func() bool {
		r.unrecorded(func() { r.query("", 1, shareHeartbeat(g, memberA, a.MemberEpoch), keep) })
		if h, ok := r.requestUnrecorded(1, shareHeartbeat(g, memberB, second)).(*kmsg.ShareGroupHeartbeatResponse); ok && h.ErrorCode == 0 {
			second = h.MemberEpoch
		}
		b, _ := r.requestUnrecorded(1, describeShareGroups(g)).(*kmsg.ShareGroupDescribeResponse)
		return b != nil && len(b.Groups) == 1 && b.Groups[0].GroupState == "Stable" && len(b.Groups[0].Members) == 2 &&
			!slices.ContainsFunc(b.Groups[0].Members, idle)
	})
	r.query("a description with two members", 1, describeShareGroups(g), func(resp kmsg.Response) { // who has what is the broker's choice
		for _, x := range resp.(*kmsg.ShareGroupDescribeResponse).Groups {
			for i := range x.Members {
				x.Members[i].Assignment.TopicPartitions = nil
			}
		}
	})
	r.query("a consumer joins the share group", 1, firstHeartbeat(g, "BBBBBBBBBBBBBBBBBBBBBQ", topic))
	r.query("a classic member joins the share group", 9, joinGroupRequest(g, "", "range"))
	r.query("a plain commit to the share group", 9, offsetCommitRequest(g, "", -1, committedOffset{topic, id, 0, 5, ""}))
	r.query("a fetch of offsets of the share group", 8, offsetFetchRequest(g, topic, id, 0))
	r.query("deletes an offset of the share group", 0, deleteOffsets(g, topic, 0))
	r.query("a classic member leaves the share group", 5, leaveGroupRequest(g, memberB))
	r.query("deletes the group while it has members", 2, deleteGroupsRequest(g))
	beat("the second member leaves", shareHeartbeat(g, memberB, -1))
	beat("the second member leaves again", shareHeartbeat(g, memberB, -1))
	beat("the first member leaves", shareHeartbeat(g, memberA, -1))
	beat("a heartbeat after leaving", shareHeartbeat(g, memberA, a.MemberEpoch))
	r.query("a description of the empty group", 1, describeShareGroups(g))
	r.query("a list of empty groups", 5, listGroupsRequest([]string{"empty"}, nil))
	c := r.topic("c")
	r.query("a consumer makes a group", 1, firstHeartbeat(c, memberA, topic), dropAssignment)
	beat("a share member joins the consumer group", joinShareGroup(c, memberB, topic))
	r.query("the consumer group described as a share group", 1, describeShareGroups(c))
	r.requestUnrecorded(1, idleHeartbeat(c, memberA, -1))
	beat("a share member joins the empty consumer group", joinShareGroup(c, memberB, topic))
	r.query("deletes the empty share group", 2, deleteGroupsRequest(g))
	r.query("a description of the deleted group", 1, describeShareGroups(g))
}

func describeShareOffsets(group string, topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) *kmsg.DescribeShareGroupOffsetsRequest {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID, g.Topics = group, topics
	req.Groups = append(req.Groups, g)
	return req
}

func shareOffsetsIn(name string, partitions ...int32) kmsg.DescribeShareGroupOffsetsRequestGroupTopic {
	t := kmsg.NewDescribeShareGroupOffsetsRequestGroupTopic()
	t.Topic, t.Partitions = name, partitions
	return t
}

func alterShareOffsets(group, topic string, offsets ...int64) *kmsg.AlterShareGroupOffsetsRequest {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	t := kmsg.NewAlterShareGroupOffsetsRequestTopic()
	t.Topic = topic
	for i, o := range offsets {
		p := kmsg.NewAlterShareGroupOffsetsRequestTopicPartition()
		p.Partition, p.StartOffset = int32(i), o
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

func deleteShareOffsets(group string, topics ...string) *kmsg.DeleteShareGroupOffsetsRequest {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for _, n := range topics {
		t := kmsg.NewDeleteShareGroupOffsetsRequestTopic()
		t.Topic = n
		req.Topics = append(req.Topics, t)
	}
	return req
}

func shareOffsets(r *run) {
	r.unordered("Partitions", "Topics")
	t := r.createTopic("t", 2)
	u := r.createTopic("u", 1)
	g := r.topic("g")
	r.prepareShareGroup(g, memberA, t, 2)
	r.produceBatches(t, 0, batchSpec{values: []string{"0", "1", "2", "3"}}, batchSpec{values: []string{"4", "5", "6", "7"}})
	recordState := func(step string) {
		r.query(step, 1, describeShareOffsets(g, shareOffsetsIn(t.name, 0, 1)))
	}
	recordState("offsets before any record was taken")
	k := r.shareConsumer(g, memberA, t)
	r.unrecorded(func() { k.fetch("") })
	recordState("offsets while records are held")
	r.unrecorded(func() { k.acknowledge("", ackOf(0, 2, accept)) })
	recordState("offsets after three were accepted")
	r.unrecorded(func() { k.acknowledge("", ackOf(4, 5, accept)) })
	recordState("offsets after two were accepted behind a gap")
	r.query("offsets, v0", 0, describeShareOffsets(g, shareOffsetsIn(t.name, 0, 1)))
	r.query("offsets of all topics", 1, describeShareOffsets(g))
	none := describeShareOffsets(g)
	none.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
	r.query("offsets of no topic", 1, none)
	r.query("offsets of a topic without partitions", 1, describeShareOffsets(g, shareOffsetsIn(t.name)))
	r.query("offsets of a topic the group does not read", 1, describeShareOffsets(g, shareOffsetsIn(u.name, 0)))
	r.query("offsets of an unknown topic", 1, describeShareOffsets(g, shareOffsetsIn(r.topic("missing"), 0)))
	r.query("offsets of a known and an unknown topic", 1,
		describeShareOffsets(g, shareOffsetsIn(t.name, 0), shareOffsetsIn(r.topic("missing"), 0)))
	r.query("offsets of an unknown group", 1, describeShareOffsets(r.topic("missing"), shareOffsetsIn(t.name, 0)))
	r.query("offsets of an unknown group, all topics", 1, describeShareOffsets(r.topic("missing")))
	r.query("offsets of an empty group id", 1, describeShareOffsets("", shareOffsetsIn(t.name, 0)))
	r.query("no group at all", 1, kmsg.NewPtrDescribeShareGroupOffsetsRequest())

	r.query("moves the start while the group has a member", 0, alterShareOffsets(g, t.name, 1))
	r.query("deletes offsets while the group has a member", 0, deleteShareOffsets(g, t.name))
	leave := func() {
		r.closeShareSession(g, memberA)
		r.requestUnrecorded(1, shareHeartbeat(g, memberA, -1))
	}
	leave()
	r.query("moves the start of both partitions", 0, alterShareOffsets(g, t.name, 1, 0))
	recordState("offsets after the move")
	r.joinAndAwaitShareAssignment(g, memberA, t)
	r.shareConsumer(g, memberA, t).fetch("records from the moved start, also accepted ones")
	leave()
	r.query("moves the start behind the end", 0, alterShareOffsets(g, t.name, 100))
	recordState("offsets behind the end")
	r.query("moves the start to -1", 0, alterShareOffsets(g, t.name, -1))
	r.query("moves the start to -2", 0, alterShareOffsets(g, t.name, -2))
	recordState("offsets after negative ones")
	r.query("moves the start of a topic the group does not read", 0, alterShareOffsets(g, u.name, 0))
	r.query("offsets of the topic it did not read", 1, describeShareOffsets(g, shareOffsetsIn(u.name, 0)))
	r.query("moves the start of an unknown topic", 0, alterShareOffsets(g, r.topic("missing"), 0))
	r.query("moves the start of an unknown partition", 0, alterShareOffsets(g, t.name, 0, 0, 0))
	r.query("moves the start in an unknown group", 0, alterShareOffsets(r.topic("missing"), t.name, 0))
	r.query("moves the start in an empty group id", 0, alterShareOffsets("", t.name, 0))
	r.query("moves nothing", 0, func() kmsg.Request {
		req := alterShareOffsets(g, t.name)
		req.Topics = nil
		return req
	}())
	r.query("deletes offsets of a topic", 0, deleteShareOffsets(g, t.name))
	recordState("offsets after they were deleted")
	r.query("deletes them again", 0, deleteShareOffsets(g, t.name))
	r.query("deletes offsets of an unknown topic", 0, deleteShareOffsets(g, r.topic("missing"), u.name))
	r.query("deletes offsets of no topic", 0, deleteShareOffsets(g))
	r.query("deletes offsets in an unknown group", 0, deleteShareOffsets(r.topic("missing"), t.name))
	r.query("deletes offsets in an empty group id", 0, deleteShareOffsets("", t.name))
	c := r.topic("c")
	r.requestUnrecorded(8, offsetCommitRequest(c, "", -1, committedOffset{t.name, t.id, 0, 1, ""}))
	r.query("share offsets of a classic group", 1, describeShareOffsets(c, shareOffsetsIn(t.name, 0)))
	r.query("moves the share start of a classic group", 0, alterShareOffsets(c, t.name, 0))
	r.query("deletes share offsets of a classic group", 0, deleteShareOffsets(c, t.name))
	r.wait = time.Minute // Kafka retries for half a minute
	r.query("offsets of an unknown partition", 1, describeShareOffsets(g, shareOffsetsIn(t.name, 7)))
}

func shareSettings(r *run) {
	r.node()
	g := r.topic("g")
	set := func(step string, cs ...change) {
		r.query(step, 1, groupChanges(g, cs...))
		r.barrier()
		r.query(step+", then describe what is set", 4, describeConfigsRequest(ofGroup, g), onlySet)
	}
	r.query("all settings of a group", 4, describeConfigsRequest(ofGroup, g))
	r.query("some settings of a group", 4, describeConfigsRequest(ofGroup, g, "share.isolation.level", "no.such.key"))
	r.query("settings of an empty group id", 4, describeConfigsRequest(ofGroup, ""))
	for _, c := range []config{
		{"share.auto.offset.reset", "earliest"}, {"share.auto.offset.reset", "EARLIEST"}, {"share.auto.offset.reset", "by_duration:PT1H"},
		{"share.auto.offset.reset", "by_duration:x"}, {"share.auto.offset.reset", "none"}, {"share.auto.offset.reset", ""},
		{"share.isolation.level", "read_committed"}, {"share.isolation.level", "READ_UNCOMMITTED"}, {"share.isolation.level", "x"},
		{"share.record.lock.duration.ms", "15000"}, {"share.record.lock.duration.ms", "14999"}, {"share.record.lock.duration.ms", "60000"},
		{"share.record.lock.duration.ms", "60001"}, {"share.record.lock.duration.ms", "x"},
		{"share.delivery.count.limit", "2"}, {"share.delivery.count.limit", "1"},
		{"share.delivery.count.limit", "10"}, {"share.delivery.count.limit", "11"},
		{"share.partition.max.record.locks", "100"}, {"share.partition.max.record.locks", "99"}, {"share.partition.max.record.locks", "4001"},
		{"share.session.timeout.ms", "45000"}, {"share.session.timeout.ms", "44999"}, {"share.session.timeout.ms", "60001"},
		{"share.heartbeat.interval.ms", "5000"}, {"share.heartbeat.interval.ms", "4999"}, {"share.heartbeat.interval.ms", "15001"},
		{"share.assignment.interval.ms", "0"}, {"share.assignment.interval.ms", "-1"}, {"share.assignment.interval.ms", "15001"},
		{"share.renew.acknowledge.enable", "false"}, {"share.renew.acknowledge.enable", "x"},
		{"errors.deadletterqueue.copy.record.enable", "true"}, {"errors.deadletterqueue.copy.record.enable", "x"},
		{"errors.deadletterqueue.topic.name", "dlq." + r.topic("d")}, {"errors.deadletterqueue.topic.name", "odd"},
		{"errors.deadletterqueue.topic.name", ""},
		{"errors.deadletterqueue.topic.name", "bad/name"}, {"errors.deadletterqueue.topic.name", "__consumer_offsets"},
	} {
		set(fmt.Sprintf("%s = %q", c.name, c.value), change{opSet, c.name, c.value})
	}
	set("a heartbeat interval as long as the session",
		change{opSet, "share.session.timeout.ms", "45000"}, change{opSet, "share.heartbeat.interval.ms", "15000"})
	set("a good and a bad value", change{opSet, "share.delivery.count.limit", "3"}, change{opSet, "share.isolation.level", "x"})
	set("a key of topics", change{opSet, "retention.ms", "1"})
	set("a key without share.", change{opSet, "isolation.level", "read_committed"})
	set("deletes a key", change{opDelete, "share.delivery.count.limit", null})
	set("deletes a key that is not set", change{opDelete, "share.delivery.count.limit", null})
	set("appends to a key that is no list", change{opAppend, "share.delivery.count.limit", "3"})
	x := alterConfigsResource(g, config{"share.delivery.count.limit", "4"})
	x.ResourceType = ofGroup
	old := kmsg.NewPtrAlterConfigsRequest()
	old.Resources = append(old.Resources, x)
	r.query("one key replaces all", 2, old)
	r.barrier()
	r.query("one key replaces all, then describe what is set", 4, describeConfigsRequest(ofGroup, g), onlySet)
}

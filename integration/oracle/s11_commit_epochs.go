package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	scenarios["11-commit-epochs"] = commitEpochs
	scenarios["11-commit-epochs-classic"] = commitEpochsClassic
}

// namedEpoch is a member epoch, as the names of steps call it.
type namedEpoch struct {
	name  string
	epoch int32
}

// txnOffsetCommitRequestForAll is txnOffsetCommitRequest for several partitions.
func txnOffsetCommitRequestForAll(p producer, group, member string, epoch int32, offsets ...committedOffset) *kmsg.TxnOffsetCommitRequest {
	req := txnOffsetCommitRequest(p, group, member, epoch, offsets[0])
	for _, m := range offsets[1:] {
		req.Topics = append(req.Topics, txnOffsetCommitRequest(p, group, member, epoch, m).Topics...)
	}
	return req
}

// addOffsetsToTxn lets a producer add a group to its transaction.
func (r *run) addOffsetsToTxn(step string, p producer, group string) {
	r.await(step, 3, func() kmsg.Request { return addOffsetsToTxnRequest(p, group) }, func(resp kmsg.Response) bool {
		return !notReady(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
	})
}

// target is a partition to commit for. Each call of nextOffset returns another offset.
type target struct {
	name       string
	nextOffset func() committedOffset
}

// commitEpochs shows which offsets a member may commit with an epoch that it had before (KIP-1251).
func commitEpochs(r *run) {
	r.hideEpochs()
	r.unordered("Partitions", "TopicPartitions", "SubscribedTopics")
	topic, id := r.newTopic("t", 2)
	other, otherID := r.newTopic("u", 1)
	g, txn := r.topic("g"), r.topic("txn")
	r.awaitGroupCoordinator()
	r.awaitTxnCoordinator()
	p := r.initTxnProducer("a producer for pledges", 4, initTxnProducerRequest(txn, 600000))
	r.addOffsetsToTxn("it adds the group", p, g)
	r.aliasValue("", memberB, "B")

	offset := int64(0)
	at := func(partition int32) func() committedOffset {
		return func() committedOffset { offset++; return committedOffset{topic, id, partition, offset, ""} }
	}
	atOther := func() committedOffset { offset++; return committedOffset{other, otherID, 0, offset, ""} }
	// try commits with each epoch, for each target alone and for all at once.
	try := func(when, member string, epochs []namedEpoch, targets ...target) {
		for _, e := range epochs {
			var all []committedOffset
			for _, x := range targets {
				step := fmt.Sprintf("%s: %s with %s", when, x.name, e.name)
				r.query(step, 9, offsetCommitRequest(g, member, e.epoch, x.nextOffset()))
				r.query(step+", in a transaction", 3, txnOffsetCommitRequest(p, g, member, e.epoch, x.nextOffset()))
				all = append(all, x.nextOffset())
			}
			if len(targets) > 1 {
				step := fmt.Sprintf("%s: all of these with %s", when, e.name)
				r.query(step, 9, offsetCommitRequest(g, member, e.epoch, all...))
				r.query(step+", by topic id", 10, offsetCommitRequest(g, member, e.epoch, all...))
				r.query(step+", in a transaction", 3, txnOffsetCommitRequestForAll(p, g, member, e.epoch, all...))
				r.query(step+", in a transaction by topic id", 6, txnOffsetCommitRequestForAll(p, g, member, e.epoch, all...))
			}
		}
	}

	var a, b kmsg.ConsumerGroupHeartbeatResponse
	heartbeatA, beatB := func() { r.heartbeatUnrecorded(g, memberA, &a) }, func() { r.heartbeatUnrecorded(g, memberB, &b) }
	r.joinGroup("a member joins", 1, firstHeartbeat(g, memberA, topic), "A", &a)
	r.waitForPartitions("it gets both partitions", g, memberA, &a)
	r.waitUntilGroupStable(g, heartbeatA)
	first := namedEpoch{"the epoch that gave it both", a.MemberEpoch}
	early := namedEpoch{"the epoch before it got any", a.MemberEpoch - 1}
	later := func() namedEpoch { return namedEpoch{"a later epoch than its own", a.MemberEpoch + 1} }
	firstPartition := target{"the first partition", at(0)}
	try("alone", memberA, []namedEpoch{early, first, later(), {"epoch 0", 0}, {"epoch -1", -1}, {"epoch -2", -2}},
		firstPartition, target{"a topic it does not have", atOther}, target{"a partition that does not exist", at(9)})
	r.query("alone: the first partition with its epoch in the newest version without member epochs", 8,
		offsetCommitRequest(g, memberA, a.MemberEpoch, at(0)()))

	wider := idleHeartbeat(g, memberA, a.MemberEpoch)
	wider.SubscribedTopicNames = []string{topic, other}
	r.query("it subscribes to another topic too", 1, wider, keepAssignment(&a), dropAssignment)
	try("while the group has a new epoch", memberA, []namedEpoch{first}, firstPartition)
	r.waitForAssignment("it gets the partition of the other topic", g, memberA, &a, hasAssignmentOf(2, 3))
	r.waitUntilGroupStable(g, heartbeatA)
	second := namedEpoch{"the epoch that gave it the other topic", a.MemberEpoch}
	try("with another topic", memberA, []namedEpoch{early, first, second, later()}, firstPartition, target{"the other topic", atOther})
	for _, e := range []namedEpoch{first, second} {
		req := offsetFetchRequest(g, topic, id, 0)
		req.Groups[0].MemberID, req.Groups[0].MemberEpoch = kmsg.StringPtr(memberA), e.epoch
		r.query("with another topic: a fetch of offsets with "+e.name, 9, req, normalizeOffsets)
	}

	r.joinGroup("a second member joins", 1, firstHeartbeat(g, memberB, topic), "B", &b)
	has := func(partition int32) bool {
		return a.Assignment != nil && slices.ContainsFunc(a.Assignment.Topics, func(t kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) bool {
			return t.TopicID == id && slices.Contains(t.Partitions, partition)
		})
	}
	// The first member hears that it must give up a partition, and does not say yet that it did.
	r.waitFor(1, func() kmsg.Request { return idleHeartbeat(g, memberA, a.MemberEpoch) }, func(resp kmsg.Response) bool {
		keepAssignment(&a)(resp)
		return !has(0) || !has(1)
	})
	keeps := int32(0)
	if has(1) {
		keeps = 1
	}
	r.aliasMovedPartition(keeps)
	r.aliasValue("Partition", keeps, "kept partition")
	r.aliasValue("Partition", 1-keeps, "moved partition")
	stays, moves := target{"the partition that stays", at(keeps)}, target{"the partition that moves", at(1 - keeps)}
	try("while a partition is to be given up", memberA, []namedEpoch{early, first, second, later()}, stays, moves)
	try("while a partition is to be given up, the second member", memberB,
		[]namedEpoch{{"its epoch", b.MemberEpoch}, {"the epoch before", b.MemberEpoch - 1}}, moves)
	r.waitUntilGroupStable(g, heartbeatA, beatB)
	third := namedEpoch{"the epoch after it gave up a partition", a.MemberEpoch}
	try("after the move", memberA, []namedEpoch{first, second, third, later()}, stays, moves)
	try("after the move, the second member", memberB,
		[]namedEpoch{{"the epoch before its own", b.MemberEpoch - 1}, {"its epoch", b.MemberEpoch}}, moves, stays)

	r.query("the second member leaves", 1, idleHeartbeat(g, memberB, -1))
	try("after the second member left, it", memberB, []namedEpoch{{"its last epoch", b.MemberEpoch}}, moves)
	r.until("the partition comes back", func() bool { heartbeatA(); return has(0) && has(1) })
	r.waitUntilGroupStable(g, heartbeatA)
	try("after it got the partition back", memberA,
		[]namedEpoch{first, second, third, {"the epoch that gave it back", a.MemberEpoch}}, stays, moves)
	r.query("it leaves", 1, idleHeartbeat(g, memberA, -1))
	try("after it left", memberA, []namedEpoch{{"its last epoch", a.MemberEpoch}}, stays)
	r.endTxn("the producer aborts", 3, p, false)
}

// normalizeOffsets removes offsets that only count the earlier commits.
func normalizeOffsets(resp kmsg.Response) {
	for _, g := range resp.(*kmsg.OffsetFetchResponse).Groups {
		for _, t := range g.Topics {
			for i := range t.Partitions {
				t.Partitions[i].Offset = clampToOne(t.Partitions[i].Offset)
			}
		}
	}
}

// commitEpochsClassic shows the same for a member with the classic protocol in such a group. Its generation is its epoch.
func commitEpochsClassic(r *run) {
	topic, id := r.newTopic("t", 2)
	other, _ := r.newTopic("u", 1)
	g, txn := r.topic("g"), r.topic("txn")
	r.awaitGroupCoordinator()
	r.awaitTxnCoordinator()
	var p producer
	var a kmsg.ConsumerGroupHeartbeatResponse
	var j kmsg.JoinGroupResponse
	join := joinGroupRequest(g, "", "range")
	join.Protocols[0].Metadata = subscription(topic)
	r.unrecorded(func() {
		p = r.initTxnProducer("", 4, initTxnProducerRequest(txn, 600000))
		r.addOffsetsToTxn("", p, g)
		r.joinGroup("", 1, firstHeartbeat(g, memberA, topic), "A", &a)
		r.waitForPartitions("", g, memberA, &a)
		r.query("", 9, join, r.captureJoin("C", &j))
	})
	join.MemberID = j.MemberID
	heartbeatA := func() { r.heartbeatUnrecorded(g, memberA, &a) }
	heartbeatOrRejoin := func() { // the classic member does what the responses to its heartbeats demand
		if h, ok := r.requestUnrecorded(4, heartbeatRequest(g, join.MemberID, j.Generation)).(*kmsg.HeartbeatResponse); ok && h.ErrorCode == 0 {
			return
		}
		if x, ok := r.requestUnrecorded(9, join).(*kmsg.JoinGroupResponse); ok && x.ErrorCode == 0 {
			j = *x
			r.requestUnrecorded(5, syncGroupRequest(g, join.MemberID, j.Generation))
		}
	}
	r.until("both members have a partition", func() bool { heartbeatA(); heartbeatOrRejoin(); return hasAssignmentOf(1, 1)(&a) })
	r.waitUntilGroupStable(g, heartbeatA, heartbeatOrRejoin)
	its := 1 - a.Assignment.Topics[0].Partitions[0]
	r.aliasValue("Partition", its, "its partition")
	r.aliasValue("Partition", 1-its, "the other member's partition")
	try := func(when string, epochs ...namedEpoch) {
		for _, e := range epochs {
			mark, alien := committedOffset{topic, id, its, 1, ""}, committedOffset{topic, id, 1 - its, 1, ""}
			for _, v := range []int16{8, 9} {
				r.query(fmt.Sprintf("%s: its partition with %s, v%d", when, e.name, v), v, offsetCommitRequest(g, join.MemberID, e.epoch, mark))
				r.query(fmt.Sprintf("%s: the other member's partition with %s, v%d", when, e.name, v), v,
					offsetCommitRequest(g, join.MemberID, e.epoch, alien))
			}
			r.query(fmt.Sprintf("%s: its partition with %s, in a transaction", when, e.name), 3,
				txnOffsetCommitRequest(p, g, join.MemberID, e.epoch, mark))
		}
	}
	first := namedEpoch{"its first generation", j.Generation}
	try("settled", namedEpoch{"the generation before", first.epoch - 1}, first, namedEpoch{"a later generation", first.epoch + 1})
	wider := idleHeartbeat(g, memberA, a.MemberEpoch)
	wider.SubscribedTopicNames = []string{topic, other}
	r.requestUnrecorded(1, wider)
	r.until("the classic member is to join again", func() bool {
		heartbeatA()
		h, ok := r.requestUnrecorded(4, heartbeatRequest(g, join.MemberID, j.Generation)).(*kmsg.HeartbeatResponse)
		return !ok || h.ErrorCode == kerr.RebalanceInProgress.Code
	})
	try("while it is to join again", first)
	r.until("the classic member has joined again", func() bool { heartbeatA(); heartbeatOrRejoin(); return j.Generation > first.epoch })
	r.waitUntilGroupStable(g, heartbeatA, heartbeatOrRejoin)
	try("after it joined again", first, namedEpoch{"its present generation", j.Generation})
	r.unrecorded(func() { r.endTxn("", 3, p, false) })
	r.requestUnrecorded(1, idleHeartbeat(g, memberA, -1))
	r.requestUnrecorded(5, leaveGroupRequest(g, join.MemberID))
}

package main

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func twoMembers(r *run) {
	topic, id := r.newTopic("t", 2)
	g := r.topic("g")
	r.awaitGroupCoordinator()
	side := r.secondConn()
	defer side.close()
	var a, b kmsg.JoinGroupResponse
	rebalancing := func(resp kmsg.Response) bool { return resp.(*kmsg.HeartbeatResponse).ErrorCode != 0 }

	r.query("A asks for an id", 9, joinGroupRequest(g, "", "range", "roundrobin"), r.captureJoin("A", &a))
	memberA := a.MemberID
	r.query("A joins", 9, joinGroupRequest(g, memberA, "range", "roundrobin"), r.captureJoin("A", &a))
	r.query("A syncs", 5, withAssignment(syncGroupRequest(g, memberA, a.Generation), memberA, assignment(topic, 0, 1)))
	r.query("A commits", 8, offsetCommitRequest(g, memberA, a.Generation, committedOffset{topic, id, 0, 1, ""}))
	r.queryOn(side, "B asks for an id", 9, joinGroupRequest(g, "", "range"), r.captureJoin("B", &b))
	memberB := b.MemberID
	joinB := sendAsync(side, "B joins, answered once A has joined again", 9, joinGroupRequest(g, memberB, "range"))
	r.await("A learns of the rebalance", 4, func() kmsg.Request { return heartbeatRequest(g, memberA, a.Generation) }, rebalancing)
	r.query("a describe during the rebalance", 5, describeGroupsRequest(g))
	r.query("A syncs during the rebalance", 5, syncGroupRequest(g, memberA, a.Generation))
	r.query("A commits during the rebalance", 8, offsetCommitRequest(g, memberA, a.Generation, committedOffset{topic, id, 0, 2, ""}))
	old := a.Generation
	joinA := r.query("A joins again", 9, joinGroupRequest(g, memberA, "range", "roundrobin"), r.captureJoin("A", &a))
	r.collect(joinB, r.captureJoin("B", &b))
	r.rewrite(len(r.steps)-2, joinA)
	r.query("a describe between join and sync", 5, describeGroupsRequest(g))
	r.query("A sends a heartbeat between join and sync", 4, heartbeatRequest(g, memberA, a.Generation))
	r.query("A commits between join and sync", 8, offsetCommitRequest(g, memberA, a.Generation, committedOffset{topic, id, 0, 3, ""}))
	r.query("A commits with the old generation", 8, offsetCommitRequest(g, memberA, old, committedOffset{topic, id, 0, 3, ""}))
	syncB := sendAsync(side, "B syncs, answered once A has handed out shares", 5, syncGroupRequest(g, memberB, b.Generation))
	time.Sleep(200 * time.Millisecond)
	r.query("A hands out shares", 5,
		withAssignment(withAssignment(syncGroupRequest(g, memberA, a.Generation), memberA, assignment(topic, 0)), memberB,
			assignment(topic, 1)))
	r.collect(syncB)
	r.query("A sends a heartbeat", 4, heartbeatRequest(g, memberA, a.Generation))
	r.queryOn(side, "B sends a heartbeat", 4, heartbeatRequest(g, memberB, b.Generation))
	r.queryOn(side, "B sends a heartbeat with the old generation", 4, heartbeatRequest(g, memberB, old))
	r.query("a describe with two members", 5, describeGroupsRequest(g))
	r.queryOn(side, "B commits", 8, offsetCommitRequest(g, memberB, b.Generation, committedOffset{topic, id, 1, 9, ""}))
	r.query("a fetch by anybody", 8, offsetFetchRequest(g, "", id))
	r.queryOn(side, "B, who does not lead, joins again unchanged", 9, joinGroupRequest(g, memberB, "range"), r.captureJoin("B", &b))
	r.queryOn(side, "B syncs again", 5, syncGroupRequest(g, memberB, b.Generation))
	r.query("A sends a heartbeat after B joined unchanged", 4, heartbeatRequest(g, memberA, a.Generation))
	r.queryOn(side, "B leaves", 5, leaveGroupRequest(g, memberB))
	r.await("A learns that B left", 4, func() kmsg.Request { return heartbeatRequest(g, memberA, a.Generation) }, rebalancing)
	r.query("A joins alone", 9, joinGroupRequest(g, memberA, "range", "roundrobin"), r.captureJoin("A", &a))
	r.query("A syncs alone", 5, withAssignment(syncGroupRequest(g, memberA, a.Generation), memberA, assignment(topic, 0, 1)))

	brief := joinGroupRequest(g, "", "range")
	brief.SessionTimeoutMillis = 6000
	r.queryOn(side, "C asks for an id with a session of 6 s", 9, brief, r.captureJoin("C", &b))
	memberC := b.MemberID
	brief.MemberID = memberC
	joinC := sendAsync(side, "C joins", 9, brief)
	r.await("A learns of C", 4, func() kmsg.Request { return heartbeatRequest(g, memberA, a.Generation) }, rebalancing)
	joinA = r.query("A joins beside C", 9, joinGroupRequest(g, memberA, "range", "roundrobin"), r.captureJoin("A", &a))
	r.collect(joinC, r.captureJoin("C", &b))
	r.rewrite(len(r.steps)-2, joinA)
	syncC := sendAsync(side, "C syncs", 5, syncGroupRequest(g, memberC, b.Generation))
	time.Sleep(200 * time.Millisecond)
	r.query("A hands out shares beside C", 5,
		withAssignment(withAssignment(syncGroupRequest(g, memberA, a.Generation), memberA, assignment(topic, 0)),
			memberC,
			assignment(topic, 1)))
	r.collect(syncC)
	r.await("A learns that C fell silent for its session", 4, func() kmsg.Request { return heartbeatRequest(g, memberA, a.Generation) },
		rebalancing)
	r.queryOn(side, "C wakes up", 4, heartbeatRequest(g, memberC, b.Generation))
	r.query("A joins after C fell silent", 9, joinGroupRequest(g, memberA, "range", "roundrobin"), r.captureJoin("A", &a))
	r.query("A leaves at last", 5, leaveGroupRequest(g, memberA))
	r.query("a describe at last", 5, describeGroupsRequest(g))
}

func emptyAndGone(r *run) {
	topic, id := r.newTopic("t", 1)
	g := r.topic("missing")
	r.awaitGroupCoordinator()
	for v := int16(0); v <= 6; v++ {
		r.query(fmt.Sprintf("an unknown group is described, v%d", v), v, describeGroupsRequest(g))
	}
	for v := int16(0); v <= 5; v++ {
		r.query(fmt.Sprintf("somebody leaves an unknown group, v%d", v), v, leaveGroupRequest(g, "nobody"))
	}
	r.query("nobody leaves an unknown group", 5, leaveGroupRequest(g))
	r.query("somebody syncs in an unknown group", 5, syncGroupRequest(g, "nobody", 1))
	r.query("somebody syncs in an unnamed group", 5, syncGroupRequest("", "nobody", 1))
	r.query("somebody commits to an unknown group", 8, offsetCommitRequest(g, "nobody", 1, committedOffset{topic, id, 0, 1, ""}))
	r.query("somebody commits to an unknown group, v10", 10, offsetCommitRequest(g, "nobody", 1, committedOffset{topic, id, 0, 1, ""}))
	r.query("offsets of an unknown group are deleted", 0, deleteOffsets(g, topic, 0))
	r.query("offsets of an unnamed group are deleted", 0, deleteOffsets("", topic, 0))
	r.query("an unknown group is deleted", 2, deleteGroupsRequest(g))
	r.query("groups of no name are listed", 5, listGroupsRequest([]string{""}, nil))
}

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["18-access-groups"] = accessGroups }

// accessGroups queries groups of which alice has one permission each.
func accessGroups(r *run) {
	r.node()
	r.hideShareEpochs()
	r.unordered("Topics", "Groups", "Coordinators")
	t := r.createTopic("t", 1)
	names := r.createACLMatrix(kmsg.ACLResourceTypeGroup)
	r.createACLs(allowACL("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.name))
	r.awaitGroupCoordinator()
	alice := r.asUser("alice")
	request := func(step string, v int16, req kmsg.Request, normalizers ...func(kmsg.Response)) {
		r.queryOn(alice, step, v, req, normalizers...)
	}
	// each queries every group, in one request each: coordinators do not take several at a time.
	each := func(step string, v int16, req func(group string) kmsg.Request, normalizers ...func(kmsg.Response)) {
		for _, n := range names {
			request(step+": "+n[len(r.topic("")):], v, req(n), normalizers...)
		}
	}
	for _, n := range names {
		r.requestUnrecorded(9, offsetCommitRequest(n, "", -1, committedOffset{t.name, t.id, 0, 1, ""}))
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = names
	request("find coordinators", 6, find)
	find.CoordinatorKey = names[0]
	request("find a coordinator without a right", 2, find)
	request("describe groups", 5, describeGroupsRequest(names...))
	with := describeGroupsRequest(names...)
	with.IncludeAuthorizedOperations = true
	request("describe groups with rights", 5, with)
	request("list groups: those without the right are left out", 5, listGroupsRequest(nil, nil))
	r.queryOn(r.asUser("nobody"), "list groups for nobody", 5, listGroupsRequest(nil, nil))
	r.createACLs(allowACL("cluster-describe", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
	r.queryOn(r.asUser("cluster-describe"), "list groups with a right on the cluster", 5, listGroupsRequest(nil, nil))
	offsets := offsetFetchRequest(names[0], t.name, t.id, 0)
	for _, n := range names[1:] {
		offsets.Groups = append(offsets.Groups, offsetFetchRequest(n, t.name, t.id, 0).Groups...)
	}
	request("fetch offsets", 9, offsets)
	each("commit", 9, func(g string) kmsg.Request {
		return offsetCommitRequest(g, "", -1, committedOffset{t.name, t.id, 0, 2, ""})
	})
	each("delete an offset", 0, func(g string) kmsg.Request { return deleteOffsets(g, t.name, 0) })
	var j kmsg.JoinGroupResponse
	each("join", 9, func(g string) kmsg.Request { return joinGroupRequest(g, "", "range") }, r.captureJoin("member", &j))
	each("sync", 5, func(g string) kmsg.Request { return syncGroupRequest(g, "nobody", 1) })
	each("heartbeat", 4, func(g string) kmsg.Request { return heartbeatRequest(g, "nobody", 1) })
	each("leave", 5, func(g string) kmsg.Request { return leaveGroupRequest(g, "nobody") })
	settings := kmsg.NewPtrDescribeConfigsRequest()
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.ValidateOnly = true
	for _, n := range names {
		settings.Resources = append(settings.Resources, describeConfigsResource(ofGroup, n, "consumer.session.timeout.ms"))
		x := incrementalAlterResource(n, change{opSet, "consumer.session.timeout.ms", "50000"})
		x.ResourceType = ofGroup
		alter.Resources = append(alter.Resources, x)
	}
	request("describe settings", 4, settings)
	request("alter settings", 1, alter)
	request("delete groups", 2, deleteGroupsRequest(names...))

	r.requestUnrecorded(2, deleteGroupsRequest(names...))
	each("a consumer joins", 1, func(g string) kmsg.Request { return firstHeartbeat(g, memberA, t.name) }, dropAssignment, normalizeEpochs)
	for _, n := range names {
		r.requestUnrecorded(1, firstHeartbeat(n, memberB, t.name))
	}
	r.aliasValue("", memberA, "A")
	r.aliasValue("", memberB, "B")
	about := describeConsumerGroups(names...)
	about.IncludeAuthorizedOperations = true
	bare := func(resp kmsg.Response) {
		a := resp.(*kmsg.ConsumerGroupDescribeResponse)
		for i := range a.Groups {
			a.Groups[i].Members, a.Groups[i].State = nil, ""
		}
	}
	request("describe consumer groups with rights", 1, about, normalizeEpochs, bare)
	r.createACLs(allowACL("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.name).denied())
	request("describe consumer groups that read a topic without a right", 1, describeConsumerGroups(names...), normalizeEpochs, bare)
	for _, n := range names {
		for _, m := range []string{memberA, memberB} {
			r.requestUnrecorded(1, idleHeartbeat(n, m, -1))
		}
	}
	r.requestUnrecorded(2, deleteGroupsRequest(names...))
	r.deleteACLs()

	names = r.createACLMatrix(kmsg.ACLResourceTypeGroup)
	r.createACLs(allowACL("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.name))
	for _, n := range names {
		r.setGroupConfigs(n, kafkaShareHeartbeat)
	}
	free := func(resp kmsg.Response) { resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment = nil }
	each("a share group member joins", 1, func(g string) kmsg.Request { return joinShareGroup(g, memberA, t.name) }, free)
	for _, n := range names {
		r.requestUnrecorded(1, joinShareGroup(n, memberB, t.name))
	}
	withOperations := describeShareGroups(names...)
	withOperations.IncludeAuthorizedOperations = true
	request("describe share groups with rights", 1, withOperations, func(resp kmsg.Response) {
		a := resp.(*kmsg.ShareGroupDescribeResponse)
		for i := range a.Groups {
			a.Groups[i].Members, a.Groups[i].GroupState = nil, ""
		}
	})
	refused := func(resp kmsg.Response) { resp.(*kmsg.ShareFetchResponse).Topics = nil }
	each("fetch records as a share group", 2, func(g string) kmsg.Request { return shareFetch(g, memberA, 0, t) }, refused)
	each("acknowledge without a session", 2,
		func(g string) kmsg.Request { return shareAcknowledge(g, memberB, 1, t, 0, ackOf(0, 0, accept)) })
	each("offsets of a share group", 1, func(g string) kmsg.Request { return describeShareOffsets(g) }, func(resp kmsg.Response) {
		a := resp.(*kmsg.DescribeShareGroupOffsetsResponse)
		for i := range a.Groups {
			a.Groups[i].Topics = nil
		}
	})
	each("move the start of a share group", 0, func(g string) kmsg.Request { return alterShareOffsets(g, t.name, 0) })
	each("delete offsets of a share group", 0, func(g string) kmsg.Request { return deleteShareOffsets(g, t.name) })
	r.deleteACLs()
}

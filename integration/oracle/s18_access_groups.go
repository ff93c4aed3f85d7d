package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["18-access-groups"] = accessGroups }

// accessGroups asks about groups of which alice has one right each.
func accessGroups(r *run) {
	r.node()
	r.hideShareEpochs()
	r.unordered("Topics", "Groups", "Coordinators")
	t := r.createTopic("t", 1)
	names := r.matrix(kmsg.ACLResourceTypeGroup)
	r.createACLs(may("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.name))
	r.awaitGroupCoordinator()
	alice := r.asUser("alice")
	request := func(step string, v int16, req kmsg.Request, looks ...func(kmsg.Response)) {
		r.on(alice, step, v, req, looks...)
	}
	// each asks about every group, in one question each: coordinators do not take several at a time.
	each := func(step string, v int16, req func(group string) kmsg.Request, looks ...func(kmsg.Response)) {
		for _, n := range names {
			request(step+": "+n[len(r.topic("")):], v, req(n), looks...)
		}
	}
	for _, n := range names {
		r.requestUnrecorded(9, committing(n, "", -1, committedOffset{t.name, t.id, 0, 1, ""}))
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = names
	request("find coordinators", 6, find)
	find.CoordinatorKey = names[0]
	request("find a coordinator without a right", 2, find)
	request("describe groups", 5, describing(names...))
	with := describing(names...)
	with.IncludeAuthorizedOperations = true
	request("describe groups with rights", 5, with)
	request("list groups: those without the right are left out", 5, listing(nil, nil))
	r.on(r.asUser("nobody"), "list groups for nobody", 5, listing(nil, nil))
	r.createACLs(may("cluster-describe", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
	r.on(r.asUser("cluster-describe"), "list groups with a right on the cluster", 5, listing(nil, nil))
	offsets := fetchingOffsets(names[0], t.name, t.id, 0)
	for _, n := range names[1:] {
		offsets.Groups = append(offsets.Groups, fetchingOffsets(n, t.name, t.id, 0).Groups...)
	}
	request("fetch offsets", 9, offsets)
	each("commit", 9, func(g string) kmsg.Request { return committing(g, "", -1, committedOffset{t.name, t.id, 0, 2, ""}) })
	each("delete an offset", 0, func(g string) kmsg.Request { return deleteOffsets(g, t.name, 0) })
	var j kmsg.JoinGroupResponse
	each("join", 9, func(g string) kmsg.Request { return joining(g, "", "range") }, r.learnJoined("member", &j))
	each("sync", 5, func(g string) kmsg.Request { return syncing(g, "nobody", 1) })
	each("heartbeat", 4, func(g string) kmsg.Request { return beating(g, "nobody", 1) })
	each("leave", 5, func(g string) kmsg.Request { return leaving(g, "nobody") })
	settings := kmsg.NewPtrDescribeConfigsRequest()
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.ValidateOnly = true
	for _, n := range names {
		settings.Resources = append(settings.Resources, configsWanted(ofGroup, n, "consumer.session.timeout.ms"))
		x := changes(n, change{opSet, "consumer.session.timeout.ms", "50000"})
		x.ResourceType = ofGroup
		alter.Resources = append(alter.Resources, x)
	}
	request("describe settings", 4, settings)
	request("alter settings", 1, alter)
	request("delete groups", 2, deleting(names...))

	r.requestUnrecorded(2, deleting(names...))
	each("a consumer joins", 1, func(g string) kmsg.Request { return firstHeartbeat(g, memberA, t.name) }, unassigned, level)
	for _, n := range names {
		r.requestUnrecorded(1, firstHeartbeat(n, memberB, t.name))
	}
	r.learn("", memberA, "A")
	r.learn("", memberB, "B")
	about := describeConsumerGroups(names...)
	about.IncludeAuthorizedOperations = true
	bare := func(resp kmsg.Response) {
		a := resp.(*kmsg.ConsumerGroupDescribeResponse)
		for i := range a.Groups {
			a.Groups[i].Members, a.Groups[i].State = nil, ""
		}
	}
	request("describe consumer groups with rights", 1, about, level, bare)
	r.createACLs(may("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.name).denied())
	request("describe consumer groups that read a topic without a right", 1, describeConsumerGroups(names...), level, bare)
	for _, n := range names {
		for _, m := range []string{memberA, memberB} {
			r.requestUnrecorded(1, idleHeartbeat(n, m, -1))
		}
	}
	r.requestUnrecorded(2, deleting(names...))
	r.deleteACLs()

	names = r.matrix(kmsg.ACLResourceTypeGroup)
	r.createACLs(may("alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.name))
	for _, n := range names {
		r.setGroup(n, kafkaShareHeartbeat)
	}
	free := func(resp kmsg.Response) { resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment = nil }
	each("a share group member joins", 1, func(g string) kmsg.Request { return joinShareGroup(g, memberA, t.name) }, free)
	for _, n := range names {
		r.requestUnrecorded(1, joinShareGroup(n, memberB, t.name))
	}
	look := describeShareGroups(names...)
	look.IncludeAuthorizedOperations = true
	request("describe share groups with rights", 1, look, func(resp kmsg.Response) {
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

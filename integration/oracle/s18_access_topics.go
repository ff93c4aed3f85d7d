package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	accessScenarios["18-access-topics"] = accessTopics
	accessScenarios["18-access-new-topics"] = accessNewTopics
}

// accessTopics queries topics of which alice has one permission each, for every API that names topics.
func accessTopics(r *run) {
	r.node()
	r.unordered("Topics", "Resources", "Responses")
	names := r.createACLMatrix(kmsg.ACLResourceTypeTopic)
	var ts []topicRef
	for _, n := range names {
		t := r.createTopic(strings.TrimPrefix(n, r.topic("")), 1)
		r.produceBatches(t, 0, oneRecord)
		ts = append(ts, t)
	}
	missing := r.unknownTopic()
	all := append(ts[:len(ts):len(ts)], missing)
	alice := r.asUser("alice")
	request := func(step string, v int16, req kmsg.Request, normalizers ...func(kmsg.Response)) {
		r.queryOn(alice, step, v, req, normalizers...)
	}

	metadataRequest := func(ops bool, ids bool) *kmsg.MetadataRequest {
		req := metadataOf()
		req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = ops, ops
		for _, t := range all {
			x := kmsg.NewMetadataRequestTopic()
			if ids {
				x.TopicID = t.id
			} else {
				x.Topic = kmsg.StringPtr(t.name)
			}
			req.Topics = append(req.Topics, x)
		}
		return req
	}
	request("metadata by name", 13, metadataRequest(false, false))
	request("metadata by name with rights", 10, metadataRequest(true, false))
	request("metadata by name, v1", 1, metadataRequest(false, false))
	request("metadata by id", 13, metadataRequest(false, true))
	every := metadataOf()
	every.Topics = nil
	request("metadata of all topics: those without the right are left out", 13, every)
	r.queryOn(r.asUser("nobody"), "metadata of all topics for nobody", 13, every)
	creating := metadataOf(missing.name)
	creating.AllowAutoTopicCreation = true
	request("metadata that may create a topic", 13, creating)
	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	describe.ResponsePartitionLimit = 100
	request("partitions of all topics", 0, describe)
	for _, t := range all {
		x := kmsg.NewDescribeTopicPartitionsRequestTopic()
		x.Topic = t.name
		describe.Topics = append(describe.Topics, x)
	}
	request("partitions by name", 0, describe)

	write := func(acks int16) *kmsg.ProduceRequest {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = acks, 5000
		for _, t := range all {
			req.Topics = append(req.Topics, produce(acks, t, 0, oneRecord.bytes()).Topics...)
		}
		return req
	}
	for _, by := range []struct {
		what string
		v    int16
	}{{"produce by name", 12}, {"produce by id", 13}} {
		if r.queryOn(alice, by.what, by.v, write(-1)) != nil {
			continue
		}
		for _, t := range ts { // a server without this version: later responses count on the records
			if slices.Contains([]string{"may-write", "may-all", "prefix-all", "all-but-describe"}, strings.TrimPrefix(t.name, r.topic(""))) {
				r.produceBatches(t, 0, oneRecord)
			}
		}
	}
	request("produce with acks 1", 9, write(1))
	read := func() *kmsg.FetchRequest {
		req := fetch(all[0], 0)
		for _, t := range all[1:] {
			req.Topics = append(req.Topics, fetch(t, 0).Topics...)
		}
		return req
	}
	request("fetch by name", 12, read())
	request("fetch by id", 17, read())
	offsets := kmsg.NewPtrListOffsetsRequest()
	epochs := kmsg.NewPtrOffsetForLeaderEpochRequest()
	producers := kmsg.NewPtrDescribeProducersRequest()
	purge := kmsg.NewPtrDeleteRecordsRequest()
	purge.TimeoutMillis = 5000
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.TimeoutMillis = 5000
	settings := kmsg.NewPtrDescribeConfigsRequest()
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	replace := kmsg.NewPtrAlterConfigsRequest()
	alter.ValidateOnly, replace.ValidateOnly = true, true
	for _, t := range all {
		offsets.Topics = append(offsets.Topics, listOffsets(t, 0, latest).Topics...)
		epochs.Topics = append(epochs.Topics, epochEnd(t, 0, 0, -1).Topics...)
		producers.Topics = append(producers.Topics, describeProducersRequest(t.name, 0).Topics...)
		purge.Topics = append(purge.Topics, deleteRecords(t, 0, 1).Topics...)
		grow.Topics = append(grow.Topics, partitionIncrease(t.name, 2))
		settings.Resources = append(settings.Resources, describeConfigsResource(ofTopic, t.name, "retention.ms"))
		alter.Resources = append(alter.Resources, incrementalAlterResource(t.name, change{opSet, "retention.ms", "5"}))
		replace.Resources = append(replace.Resources, alterConfigsResource(t.name, config{"retention.ms", "5"}))
	}
	request("list offsets", 9, offsets)
	request("offsets for leader epochs", 4, epochs)
	request("describe producers", 0, producers)
	request("delete records", 2, purge)
	request("describe settings", 4, settings)
	request("alter settings", 1, alter)
	request("replace settings", 2, replace)
	grow.ValidateOnly = true
	request("create partitions", 3, grow)

	r.createACLs(allowACL("alice", kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, r.topic("")).prefixed())
	share, consumer := r.topic("share"), r.topic("consumer")
	r.awaitGroupCoordinator()
	for i, t := range append(all[:7:7], missing) {
		member := fmt.Sprintf("AAAAAAAAAAAAAAAAAAA%02dQ", i)
		request("a consumer subscribes to "+t.name, 1, firstHeartbeat(consumer, member, t.name), dropAssignment, normalizeEpochs)
		r.requestUnrecorded(1, idleHeartbeat(consumer, member, -1))
	}
	request("a share group member subscribes without a right", 1, joinShareGroup(share, memberA, ts[0].name))
	request("a share group member subscribes to a topic that does not exist", 1, joinShareGroup(share, memberA, missing.name))
	pattern := firstHeartbeat(consumer, memberB)
	pattern.SubscribedTopicRegex = kmsg.StringPtr(r.topic("") + ".*")
	var got kmsg.ConsumerGroupHeartbeatResponse
	request("a consumer subscribes to a pattern", 1, pattern, r.captureHeartbeat("B", &got), dropAssignment, normalizeEpochs)
	r.until("the pattern is resolved", func() bool {
		if a := alice.requestUnrecorded(1, idleHeartbeat(consumer, memberB, got.MemberEpoch)); a != nil {
			keepAssignment(&got)(a)
		}
		return hasAssignment(&got)
	})
	r.sortResponse(&got)
	r.record(Step{Name: "which of the topics the pattern found", API: "ConsumerGroupHeartbeat", Version: 1,
		Answer: r.normalize("", reflect.ValueOf(got.Assignment))})
	r.requestUnrecorded(1, idleHeartbeat(consumer, memberB, -1))

	offsetsToCommit := func(offset int64) (l []committedOffset) {
		for _, t := range all {
			l = append(l, committedOffset{t.name, t.id, 0, offset, ""})
		}
		return l
	}
	g := r.topic("plain")
	request("commit offsets", 9, offsetCommitRequest(g, "", -1, offsetsToCommit(1)...))
	request("commit offsets by topic id", 10, offsetCommitRequest(g, "", -1, offsetsToCommit(2)...))
	r.requestUnrecorded(9, offsetCommitRequest(g, "", -1, offsetsToCommit(3)[:len(ts)]...))
	wanted := func() *kmsg.OffsetFetchRequest {
		req := offsetFetchRequest(g, all[0].name, all[0].id, 0)
		for _, t := range all[1:] {
			req.Groups[0].Topics = append(req.Groups[0].Topics, offsetFetchRequest(g, t.name, t.id, 0).Groups[0].Topics...)
		}
		return req
	}
	request("fetch offsets", 9, wanted())
	request("fetch offsets by topic id", 10, wanted())
	request("fetch all offsets of the group: those without the right are left out", 9, offsetFetchRequest(g, "", [16]byte{}))
	forget := deleteOffsets(g, all[0].name, 0)
	for _, t := range all[1:] {
		forget.Topics = append(forget.Topics, deleteOffsets(g, t.name, 0).Topics...)
	}
	request("delete offsets", 0, forget)
	r.shareTopics(alice, all)

	gone := func(ids bool) *kmsg.DeleteTopicsRequest {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TimeoutMillis = 5000
		for _, t := range all {
			x := kmsg.NewDeleteTopicsRequestTopic()
			if ids {
				x.TopicID = t.id
			} else {
				x.Topic = kmsg.StringPtr(t.name)
			}
			req.Topics = append(req.Topics, x)
			if !ids {
				req.TopicNames = append(req.TopicNames, t.name)
			}
		}
		return req
	}
	request("delete topics by id", 6, gone(true))
	request("delete topics by name", 6, gone(false))
	request("delete topics by name, v5", 5, gone(false))
	r.deleteACLs()
}

// accessNewTopics creates topics, which takes a permission on the name or on the cluster.
func accessNewTopics(r *run) {
	r.node()
	r.unordered("Topics")
	names := r.createACLMatrix(kmsg.ACLResourceTypeTopic)
	r.createACLs(allowACL("alice", kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, r.topic("prefix-")).prefixed(),
		allowACL("cluster-create", kmsg.ACLOperationCreate, kmsg.ACLResourceTypeCluster, "kafka-cluster"))
	createRequest := func(dryRun bool) *kmsg.CreateTopicsRequest {
		req := createTopics()
		req.ValidateOnly = dryRun
		for _, n := range names {
			req.Topics = append(req.Topics, topicCreation(n, 1, config{"retention.ms", "60000"}))
		}
		return req
	}
	ids := func(resp kmsg.Response) {
		for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
			if t.TopicID != [16]byte{} {
				r.aliasValue("", t.TopicID, "id of "+t.Topic)
			}
		}
	}
	alice := r.asUser("alice")
	r.queryOn(alice, "creates topics, only checked", 7, createRequest(validateOnly), ids)
	r.queryOn(alice, "creates topics", 7, createRequest(applyChange), ids, keepFirstConfig)
	r.queryOn(alice, "creates topics again", 7, createRequest(applyChange), ids, keepFirstConfig)
	r.queryOn(r.asUser("nobody"), "nobody creates topics that exist and others", 7, createRequest(applyChange), ids, keepFirstConfig)
	r.queryOn(r.asUser("cluster-create"), "the right on the cluster creates all", 7, createRequest(applyChange), ids, keepFirstConfig)
	r.deleteACLs()
}

// keepFirstConfig keeps the first setting of each new topic.
func keepFirstConfig(resp kmsg.Response) {
	a := resp.(*kmsg.CreateTopicsResponse)
	for i := range a.Topics {
		if c := a.Topics[i].Configs; len(c) > 1 {
			sortByName(c, func(c kmsg.CreateTopicsResponseTopicConfig) string { return c.Name })
			a.Topics[i].Configs = c[:1]
		}
	}
}

// shareTopics sends the requests of a share group for all topics.
func (r *run) shareTopics(alice *run, all []topicRef) {
	g := r.topic("reader")
	r.awaitGroupCoordinator()
	read, acks := shareFetch(g, memberA, 0, all[0], 0), shareAcknowledge(g, memberA, 1, all[0], 0, ackOf(0, 0, accept))
	offsets, move, forget := describeShareOffsets(g), alterShareOffsets(g, all[0].name, 0), deleteShareOffsets(g)
	for i, t := range all {
		if i > 0 {
			read.Topics = append(read.Topics, shareFetch(g, memberA, 0, t, 0).Topics...)
			acks.Topics = append(acks.Topics, shareAcknowledge(g, memberA, 1, t, 0, ackOf(0, 0, accept)).Topics...)
			move.Topics = append(move.Topics, alterShareOffsets(g, t.name, 0).Topics...)
		}
		offsets.Groups[0].Topics = append(offsets.Groups[0].Topics, shareOffsetsIn(t.name, 0))
		forget.Topics = append(forget.Topics, deleteShareOffsets(g, t.name).Topics...)
	}
	known := len(all) - 1 // an unknown id is a request of its own: Kafka would fail the whole request
	strange := shareFetch(g, memberA, 0, all[known], 0)
	r.queryOn(alice, "fetch records of an unknown topic id as a share group", 2, strange)
	read.Topics, acks.Topics = read.Topics[:known], acks.Topics[:known]
	r.queryOn(alice, "fetch records as a share group: what is refused", 2, read, func(resp kmsg.Response) {
		a := resp.(*kmsg.ShareFetchResponse)
		a.Topics = filterOrNil(a.Topics, func(t kmsg.ShareFetchResponseTopic) bool {
			return t.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code
		})
	})
	r.queryOn(alice, "acknowledge records as a share group: what is refused", 2, acks, func(resp kmsg.Response) {
		a := resp.(*kmsg.ShareAcknowledgeResponse)
		a.Topics = filterOrNil(a.Topics, func(t kmsg.ShareAcknowledgeResponseTopic) bool {
			return t.Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code
		})
	})
	r.queryOn(alice, "move the start of a share group", 0, move)
	r.queryOn(alice, "offsets of a share group", 1, offsets)
	r.queryOn(alice, "all offsets of a share group: topics without a right are left out", 1, describeShareOffsets(g))
	r.queryOn(alice, "delete offsets of a share group", 0, forget)
}

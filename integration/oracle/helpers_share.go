package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Acknowledgement types.
const (
	gap     = 0
	accept  = 1
	release = 2
	reject  = 3
	renew   = 4
)

// How long a ShareFetch waits: if the step expects records, and if it expects none.
const longWaitMillis, shortWaitMillis = 8000, 100

// kafkaShareHeartbeat is Kafka's default. Unless it is set, Cordwood uses a shorter interval for small groups.
var kafkaShareHeartbeat = config{"share.heartbeat.interval.ms", "5000"}

// An ack acknowledges the records from first to last, with one type for all or one for each.
type ack struct {
	first, last int64
	types       []int8
}

func ackOf(first, last int64, types ...int8) ack { return ack{first, last, types} }

func joinShareGroup(group, member string, topics ...string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, SubscribedTopicNames: topics}
}

func shareHeartbeat(group, member string, epoch int32) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, MemberEpoch: epoch}
}

func describeShareGroups(groups ...string) *kmsg.ShareGroupDescribeRequest {
	return &kmsg.ShareGroupDescribeRequest{GroupIDs: groups}
}

// shareFetch builds a request that waits briefly.
func shareFetch(group, member string, epoch int32, t topicRef, partitions ...int32) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &member, epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = shortWaitMillis, 1, 1<<20, 500, 500
	if len(partitions) == 0 {
		return req
	}
	topic := kmsg.ShareFetchRequestTopic{TopicID: t.id}
	for _, n := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: n, PartitionMaxBytes: 1 << 20})
	}
	req.Topics = append(req.Topics, topic)
	return req
}

func shareAcknowledge(group, member string, epoch int32, t topicRef, partition int32, acks ...ack) *kmsg.ShareAcknowledgeRequest {
	p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: partition}
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.first, LastOffset: a.last, AcknowledgeTypes: a.types})
	}
	return &kmsg.ShareAcknowledgeRequest{GroupID: &group, MemberID: &member, ShareSessionEpoch: epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: t.id, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}}
}

// withAcks adds acknowledgements to the first partition of a ShareFetch.
func withAcks(req *kmsg.ShareFetchRequest, acks ...ack) *kmsg.ShareFetchRequest {
	p := &req.Topics[0].Partitions[0]
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: a.first, LastOffset: a.last, AcknowledgeTypes: a.types})
	}
	return req
}

// A fetchEdit changes a ShareFetch before it is sent.
type fetchEdit = func(*kmsg.ShareFetchRequest)

func withShortWait(req *kmsg.ShareFetchRequest) { req.MaxWaitMillis = shortWaitMillis }

func withLongWait(req *kmsg.ShareFetchRequest) { req.MaxWaitMillis = longWaitMillis }

func withMaxRecords(records int32) fetchEdit {
	return func(req *kmsg.ShareFetchRequest) { req.MaxRecords, req.BatchSize = records, records }
}

// withRecordLimit uses the acquire mode record_limit, which cuts batches.
func withRecordLimit(records int32) fetchEdit {
	return func(req *kmsg.ShareFetchRequest) {
		req.MaxRecords, req.BatchSize, req.ShareAcquireMode = records, records, 1
	}
}

func andAcks(acks ...ack) fetchEdit {
	return func(req *kmsg.ShareFetchRequest) { withAcks(req, acks...) }
}

// A shareConsumer reads partition 0 of a topic in a share session, which its first fetch opens.
type shareConsumer struct {
	conn          *run // has the connection
	steps         *run // records the steps
	group, member string
	topic         topicRef
	epoch         int32 // of the next request
}

func (r *run) shareConsumer(group, member string, t topicRef) *shareConsumer {
	return &shareConsumer{conn: r, steps: r, group: group, member: member, topic: t}
}

// secondShareConsumer has a connection of its own.
func (r *run) secondShareConsumer(group, member string, t topicRef) *shareConsumer {
	return &shareConsumer{conn: r.secondConn(), steps: r, group: group, member: member, topic: t}
}

func (k *shareConsumer) request(step string, req kmsg.Request) kmsg.Response {
	if k.conn == k.steps {
		return k.conn.query(step, 2, req)
	}
	return k.steps.queryOn(k.conn, step, 2, req)
}

// fetch waits for records, unless an edit says otherwise. It returns the ranges that it acquired.
func (k *shareConsumer) fetch(step string, edits ...fetchEdit) []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
	req := shareFetch(k.group, k.member, k.epoch, k.topic, 0)
	withLongWait(req)
	for _, edit := range edits {
		edit(req)
	}
	resp, ok := k.request(step, req).(*kmsg.ShareFetchResponse)
	if !ok || resp.ErrorCode != 0 {
		return nil
	}
	k.epoch++
	if len(resp.Topics) == 0 {
		return nil
	}
	return resp.Topics[0].Partitions[0].AcquiredRecords
}

func (k *shareConsumer) acknowledge(step string, acks ...ack) {
	k.send(step, shareAcknowledge(k.group, k.member, k.epoch, k.topic, 0, acks...))
}

func (k *shareConsumer) send(step string, req *kmsg.ShareAcknowledgeRequest) {
	if resp, ok := k.request(step, req).(*kmsg.ShareAcknowledgeResponse); ok && resp.ErrorCode == 0 {
		k.epoch++
	}
}

// closeShareSession closes the connection, and waits until the broker has ended the share session of a member.
func (r *run) closeShareSession(group, member string) {
	r.reconnect()
	r.until("the share session has ended", func() bool {
		wrongEpoch := shareFetch(group, member, math.MaxInt32, topicRef{})
		resp, ok := r.requestUnrecorded(2, wrongEpoch).(*kmsg.ShareFetchResponse)
		return ok && resp.ErrorCode == kerr.ShareSessionNotFound.Code
	})
}

// setGroupConfigs sets configs of a group without recording a step.
func (r *run) setGroupConfigs(group string, configs ...config) {
	var edits []change
	for _, c := range configs {
		edits = append(edits, change{opSet, c.name, c.value})
	}
	resp, ok := r.requestUnrecorded(1, groupChanges(group, edits...)).(*kmsg.IncrementalAlterConfigsResponse)
	if !ok || resp.Resources[0].ErrorCode != 0 {
		panic(fmt.Sprintf("failed to configure %s: %v", group, resp))
	}
	r.until("the broker has the configs", func() bool {
		described, ok := r.requestUnrecorded(4, describeConfigsRequest(ofGroup, group)).(*kmsg.DescribeConfigsResponse)
		return ok && !slices.ContainsFunc(configs, func(c config) bool {
			return !slices.ContainsFunc(described.Resources[0].Configs, func(x kmsg.DescribeConfigsResponseResourceConfig) bool {
				return x.Name == c.name && x.Source == kmsg.ConfigSourceGroupConfig && *x.Value == c.value
			})
		})
	})
}

func groupChanges(group string, edits ...change) *kmsg.IncrementalAlterConfigsRequest {
	resource := incrementalAlterResource(group, edits...)
	resource.ResourceType = ofGroup
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

// prepareShareGroup creates a share group with one member that starts at the beginning of an empty topic. It returns once the group has
// state for every partition.
func (r *run) prepareShareGroup(group, member string, t topicRef, partitions int32, configs ...config) {
	r.setGroupConfigs(group, append([]config{{"share.auto.offset.reset", "earliest"}}, configs...)...)
	r.awaitGroupCoordinator()
	r.joinAndAwaitShareAssignment(group, member, t)
	for p := range partitions {
		side := r.secondConn()
		r.until("the share-partition can be read", func() bool {
			resp, ok := side.requestUnrecorded(2, shareFetch(group, member, 0, t, p)).(*kmsg.ShareFetchResponse)
			return ok && resp.ErrorCode == 0 && (len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode == 0)
		})
		// Cordwood commits the start offset now. Kafka does so with the first acknowledgement, so there this wait times out.
		side.waitFor(0, func() kmsg.Request { return describeShareOffsets(group, shareOffsetsIn(t.name, p)) }, func(resp kmsg.Response) bool {
			topics := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics
			return len(topics) > 0 && topics[0].Partitions[0].StartOffset >= 0
		})
		side.requestUnrecorded(2, shareFetch(group, member, -1, t))
		side.close()
	}
}

// joinAndAwaitShareAssignment joins a share group, and sends heartbeats until the member has partitions.
func (r *run) joinAndAwaitShareAssignment(group, member string, t topicRef) {
	next := joinShareGroup(group, member, t.name)
	r.until("the share group member has partitions", func() bool {
		resp, ok := r.requestUnrecorded(1, next).(*kmsg.ShareGroupHeartbeatResponse)
		if !ok || resp.ErrorCode != 0 {
			return false
		}
		next = shareHeartbeat(group, member, resp.MemberEpoch)
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
}

package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// describeShareOffsets handles DescribeShareGroupOffsets for one group. As in Kafka, whatever does not exist has the start offset -1 and no
// error. The shard knows no end offsets: it sets Lag to the number of finished records above the start offset, and the caller must replace
// that with the lag. The caller must also pass each partition to TakeShareHistory.
func (s *Shard) describeShareOffsets(q *RequestContext, req *kmsg.DescribeShareGroupOffsetsRequest) {
	requested := &req.Groups[0]
	if requested.GroupID == "" {
		s.respond(q.Ticket, Refuse(req, kerr.InvalidGroupID))
		return
	}
	topics := requested.Topics
	if topics == nil {
		topics = s.sharedTopics(requested.GroupID)
	}
	shares := s.withAddedPartitions(s.sharePartitions(requested.GroupID))
	withSettled := wantsSettled(requested)
	described := map[*sharePartition]bool{} // a request that repeats a partition must not multiply its ranges
	result := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: requested.GroupID}
	for _, t := range topics {
		x := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: t.Topic}
		if topic := s.now.Image.Topic(t.Topic); topic != nil {
			x.TopicID = topic.ID
		}
		for _, n := range t.Partitions {
			one := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: n, StartOffset: record.NoOffset}
			id := record.PartitionID{Topic: x.TopicID, Partition: n}
			switch p := shares[id]; {
			case p == nil:
			case p.predatesLoss(s.now.Image.Partition(id)):
				one.StartOffset, one.LeaderEpoch = p.StartOffset, p.leaderEpoch
				one.UnknownTags.Set(tagShareBeforeLoss, p.encodeHistory())
			default:
				one.StartOffset, one.LeaderEpoch, one.Lag = p.StartOffset, p.leaderEpoch, p.finished()
				if withSettled && !described[p] {
					described[p] = true
					one.UnknownTags.Set(TagShareSettled, encodeSettled(p.Ranges))
				}
			}
			x.Partitions = append(x.Partitions, one)
		}
		result.Topics = append(result.Topics, x)
	}
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	resp.Groups = append(resp.Groups, result)
	s.respond(q.Ticket, resp)
}

// sharedTopics lists the partitions for which a share group has state.
func (s *Shard) sharedTopics(group string) (topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	g := s.groups[group]
	if !g.isShare() {
		return nil
	}
	for _, p := range s.sharePositions(g.consumers) {
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.Topic {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: p.Topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return topics
}

// checkShareGroupIdle returns an error unless the offsets of a share group may be changed. The group need not exist.
func (s *Shard) checkShareGroupIdle(name string) *kerr.Error {
	switch g := s.groups[name]; {
	case name == "" || len(name) > maxNameBytes:
		return kerr.InvalidGroupID
	case g == nil:
		return nil
	case !g.isShare():
		return kerr.GroupIDNotFound
	case !g.isEmpty():
		return kerr.NonEmptyGroup
	}
	return nil
}

// alterShareOffsets handles AlterShareGroupOffsets. It creates the group if necessary.
func (s *Shard) alterShareOffsets(q *RequestContext, req *kmsg.AlterShareGroupOffsetsRequest) {
	if err := s.checkShareGroupIdle(req.GroupID); err != nil {
		s.respond(q.Ticket, Refuse(req, err))
		return
	}
	var fence shareFence // one for the whole request
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	for _, t := range req.Topics {
		result := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		if topic := s.now.Image.Topic(t.Topic); topic != nil {
			result.TopicID = topic.ID
		}
		for _, p := range t.Partitions {
			id := record.PartitionID{Topic: result.TopicID, Partition: p.Partition}
			err, why := s.checkShareReset(req.GroupID, id, p.StartOffset, q.ImportEpoch)
			if err == nil {
				if fence.token == 0 {
					fence = s.nextShareFence()
				}
				s.resetSharePartition(req.GroupID, id, p.StartOffset, q.ImportEpoch, fence)
			}
			result.Partitions = append(result.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: codeOf(err), ErrorMessage: optional(why),
			})
		}
		resp.Topics = append(resp.Topics, result)
	}
	s.respond(q.Ticket, resp)
}

// checkShareReset validates a new start offset. As in checkImported, an importer never replaces the state of a client or a later importer.
func (s *Shard) checkShareReset(group string, id record.PartitionID, offset int64, importEpoch int32) (*kerr.Error, string) {
	old := s.sharePartitions(group)[id]
	switch {
	case s.now.Image.Partition(id) == nil:
		return kerr.UnknownTopicOrPartition, "the topic or partition does not exist"
	case offset < record.NoOffset:
		return kerr.InvalidRequest, "the start offset must be at least 0, or -1 to apply " + metadata.SettingShareReset
	case importEpoch == metadata.NoImport || old == nil || old.writeEpoch == record.NoEpoch:
		return nil, ""
	case old.importEpoch == metadata.NoImport:
		return kerr.PolicyViolation, "an importer cannot replace the state of a client"
	case old.importEpoch > importEpoch:
		return kerr.ProducerFenced, "a later importer has set the start offset"
	}
	return nil, ""
}

// resetSharePartition replaces the state of a share-partition with a start offset. No leader holds the new token.
func (s *Shard) resetSharePartition(group string, id record.PartitionID, offset int64, importEpoch int32, fence shareFence) {
	shares, partition := s.getOrCreateShareGroup(group).consumers.shares, s.now.Image.Partition(id)
	p := &sharePartition{
		ShareSnapshot: ShareSnapshot{StartOffset: offset, LossEpoch: partition.LossEpoch},
		stateEpoch:    fence.stateEpoch, token: fence.token, writeEpoch: partition.LeaderEpoch, importEpoch: importEpoch, moved: s.now.Wall,
		initialPartitions: s.initialPartitions(shares, id.Topic),
	}
	if old := shares[id]; old != nil {
		p.leaderEpoch = old.leaderEpoch
		if old.StartOffset == offset {
			p.moved = old.moved
		}
	}
	shares[id] = p
	s.saveSharePartition(group, id, p)
}

// deleteShareOffsets handles DeleteShareGroupOffsets.
func (s *Shard) deleteShareOffsets(q *RequestContext, req *kmsg.DeleteShareGroupOffsetsRequest) {
	g, err := s.groups[req.GroupID], s.checkShareGroupIdle(req.GroupID)
	if err == nil && g == nil {
		err = kerr.GroupIDNotFound
	}
	if err != nil {
		s.respond(q.Ticket, Refuse(req, err))
		return
	}
	hasState, deleted := map[record.TopicID]bool{}, map[record.TopicID]bool{}
	for id := range g.consumers.shares {
		hasState[id.Topic] = true
	}
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	for _, t := range req.Topics {
		result := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic}
		if topic := s.now.Image.Topic(t.Topic); topic != nil && hasState[topic.ID] {
			result.TopicID = topic.ID
			deleted[topic.ID] = true
		} else {
			result.ErrorCode, result.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("the group has no offsets for this topic")
		}
		resp.Topics = append(resp.Topics, result)
	}
	s.deleteSharePartitionsIf(g, func(topic record.TopicID, _ *sharePartition) bool { return deleted[topic] })
	s.respond(q.Ticket, resp)
}

package group

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// commit handles OffsetCommit. The caller has checked that every topic exists, and has set both its name and its id.
func (s *Shard) commit(q *RequestContext, req *kmsg.OffsetCommitRequest) {
	if err := s.validateCommit(req); err != nil {
		s.respond(q.Ticket, Refuse(req, err))
		return
	}
	s.respond(q.Ticket, s.storeOffsets(req, q.ImportEpoch))
}

// storeOffsets writes the offsets of a validated commit.
func (s *Shard) storeOffsets(req *kmsg.OffsetCommitRequest, importEpoch int32) *kmsg.OffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	for _, t := range req.Topics {
		result := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		s.out.Records = slices.Grow(s.out.Records, len(t.Partitions))
		for _, p := range t.Partitions {
			one := kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition}
			c := &committed{
				partition: p.Partition, epoch: p.LeaderEpoch, offset: p.Offset, at: s.now.Wall, expires: noExpiry, topic: t.TopicID,
			}
			if req.Version < 6 {
				c.epoch = record.NoEpoch
			}
			if req.Version <= 4 && req.RetentionTimeMillis >= 0 {
				c.expires = s.now.Wall + min(req.RetentionTimeMillis, math.MaxInt64-s.now.Wall) // some clients send MaxInt64
			}
			if p.Metadata != nil {
				c.metadata = strings.Clone(*p.Metadata)
			}
			c.markImported(importEpoch)
			if len(c.metadata) > s.maxMetadata(importEpoch) {
				one.ErrorCode = kerr.OffsetMetadataTooLarge.Code
			} else if err := s.checkImported(req.Group, t.Topic, c); err != nil {
				one.ErrorCode = err.Code
			} else {
				s.store(req.Group, t.Topic, c)
			}
			result.Partitions = append(result.Partitions, one)
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

// validateCommit accepts commits from members of the current generation, and from any client while the group is empty. A commit creates the
// group if necessary.
func (s *Shard) validateCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	g := s.groups[req.Group]
	switch {
	case g.isShare():
		return kerr.GroupIDNotFound
	case g == nil && req.Generation < 0:
		return nil
	case g == nil && req.Version >= 9:
		return kerr.GroupIDNotFound
	case g == nil:
		return kerr.IllegalGeneration
	case req.Generation < 0 && g.isEmpty():
		return nil
	case req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil:
		return kerr.UnknownMemberID // only members may commit in an active group
	}
	if g.consumers != nil {
		return g.consumers.validateCommit(req)
	}
	m, err := g.find(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.state == completing:
		return kerr.RebalanceInProgress // its partitions may have been reassigned
	}
	s.renewSession(m)
	return nil
}

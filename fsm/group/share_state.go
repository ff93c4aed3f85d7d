package group

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// sharePartition is the coordinator's copy of a share-partition. Its leader decides the snapshot, and the coordinator only decides who may
// write it.
//
// A snapshot replaces everything before it, so a late write would undo confirmed acknowledgements. Only the holder of the latest token may
// write, and only with rising sequence numbers. Every read, reset and deletion voids the token. Hence each accepted write descends from the
// stored state: its writer read that state, or wrote it itself.
//
// The leader epoch alone would not do. A leader drops and reads a share-partition many times in one epoch, and a write from before such a
// read may still be on its way. The epoch keeps a deposed leader from taking the token back.
type sharePartition struct {
	ShareSnapshot
	stateEpoch  int32 // changes with each creation and reset
	leaderEpoch int32 // the highest that has read
	writeEpoch  int32 // see ShareReadResult
	token       int64
	sequence    int64 // of the last write with this token
	importEpoch int32 // of the importer that set the start offset, until a client changes the state
	moved       int64 // when the state was created or its start offset last changed; Unix milliseconds
	// initialPartitions is how many partitions the topic had when the group first had state in it.
	initialPartitions int32
}

// shareFence is the last token and state epoch that a shard issued. It has a record of its own, which outlives all groups, so that neither
// repeats after a deletion.
type shareFence struct {
	token      int64
	stateEpoch int32
}

// nextShareFence issues a token and a state epoch. Its record precedes those that use them, so no prefix of the log has only the latter.
func (s *Shard) nextShareFence() shareFence {
	f := &s.shareFence
	f.token = max(f.token+1, s.now.Wall<<16) // the time keeps tokens unique even if an unclean election loses that record
	f.stateEpoch = f.stateEpoch%math.MaxInt32 + 1
	s.saveShareFence()
	return *f
}

// sharePartitions returns the state of a share group, or nil if there is no such group.
func (s *Shard) sharePartitions(group string) map[record.PartitionID]*sharePartition {
	if g := s.groups[group]; g.isShare() {
		return g.consumers.shares
	}
	return nil
}

// readShareState handles ReadShareGroupState.
func (s *Shard) readShareState(q *RequestContext, req *kmsg.ReadShareGroupStateRequest) {
	shares := s.sharePartitions(req.GroupID)
	if len(req.Topics) == 0 {
		req = peekAtDeadLetters(req, shares)
	}
	var fence shareFence // one for the whole request
	s.respond(q.Ticket, shareReadResponse(req, func(r ShareRead) ShareReadResult {
		p := shares[r.ID]
		switch {
		case r.Peek && p == nil:
			return ShareReadResult{}
		case r.Peek:
			return ShareReadResult{Token: p.token, StateEpoch: p.stateEpoch}
		case shares == nil:
			return ShareReadResult{Err: kerr.GroupIDNotFound}
		case s.now.Image.Partition(r.ID) == nil:
			return ShareReadResult{Err: kerr.UnknownTopicOrPartition}
		case p != nil && r.LeaderEpoch < p.leaderEpoch:
			return ShareReadResult{Err: kerr.FencedLeaderEpoch}
		}
		if fence.token == 0 {
			fence = s.nextShareFence()
		}
		if p == nil {
			p = s.newSharePartition(shares, r.ID, fence)
			shares[r.ID] = p
		}
		p.leaderEpoch, p.token, p.sequence = r.LeaderEpoch, fence.token, 0
		s.saveSharePartition(req.GroupID, r.ID, p)
		return ShareReadResult{Token: p.token, StateEpoch: p.stateEpoch, WriteEpoch: p.writeEpoch, ShareSnapshot: p.ShareSnapshot}
	}))
}

// peekAtDeadLetters returns the request that a NewDeadLetterQuery stands for.
func peekAtDeadLetters(
	query *kmsg.ReadShareGroupStateRequest, shares map[record.PartitionID]*sharePartition,
) *kmsg.ReadShareGroupStateRequest {
	var peeks []ShareRead
	for id, p := range shares {
		if p.hasDeadLetters() {
			peeks = append(peeks, ShareRead{ID: id, Peek: true})
		}
	}
	slices.SortFunc(peeks, func(a, b ShareRead) int { return comparePartitions(a.ID, b.ID) })
	req := NewShareReadRequest(query.GroupID, peeks)
	req.Version = query.Version
	return req
}

// newSharePartition returns the state of a partition that the group reads for the first time. Its leader applies share.auto.offset.reset,
// unless the partition was added to a topic that the group already read. Then all its records are new to the group, and latest would skip
// those that were produced before a member learned of it.
func (s *Shard) newSharePartition(shares map[record.PartitionID]*sharePartition, id record.PartitionID, fence shareFence) *sharePartition {
	p := &sharePartition{
		ShareSnapshot: ShareSnapshot{StartOffset: record.NoOffset},
		stateEpoch:    fence.stateEpoch, writeEpoch: record.NoEpoch, moved: s.now.Wall, initialPartitions: s.initialPartitions(shares, id.Topic),
	}
	if id.Partition >= p.initialPartitions {
		p.StartOffset, p.LossEpoch = 0, s.now.Image.Partition(id).LossEpoch
	}
	return p
}

// withAddedPartitions returns shares, and the start that newSharePartition will give to the partitions that were added and not read yet.
// Their records already wait for the group, so its lag, backups and mirrors must cover them.
func (s *Shard) withAddedPartitions(shares map[record.PartitionID]*sharePartition) map[record.PartitionID]*sharePartition {
	lastMoved := map[record.TopicID]int64{}
	for id, p := range shares {
		lastMoved[id.Topic] = max(lastMoved[id.Topic], p.moved)
	}
	all := maps.Clone(shares)
	for topic, moved := range lastMoved {
		t := s.now.Image.TopicByID(topic)
		if t == nil {
			continue
		}
		for n := s.initialPartitions(shares, topic); int(n) < len(t.Partitions); n++ {
			id := record.PartitionID{Topic: topic, Partition: n}
			if all[id] == nil {
				all[id] = &sharePartition{ShareSnapshot: ShareSnapshot{StartOffset: 0}, moved: moved}
			}
		}
	}
	return all
}

// initialPartitions returns the value of that field for new state in a topic, which must exist.
func (s *Shard) initialPartitions(shares map[record.PartitionID]*sharePartition, topic record.TopicID) int32 {
	count := int32(len(s.now.Image.TopicByID(topic).Partitions))
	for n := range count {
		if p := shares[record.PartitionID{Topic: topic, Partition: n}]; p != nil {
			return p.initialPartitions
		}
	}
	return count
}

// writeShareState handles WriteShareGroupState. It never creates state.
func (s *Shard) writeShareState(q *RequestContext, req *kmsg.WriteShareGroupStateRequest) {
	shares := s.sharePartitions(req.GroupID)
	s.respond(q.Ticket, shareWriteResponse(req, func(w *ShareWrite) *kerr.Error {
		p := shares[w.ID]
		switch {
		case p != nil && w.LeaderEpoch < p.leaderEpoch:
			return kerr.FencedLeaderEpoch
		case p == nil || w.StateEpoch != p.stateEpoch || w.Token != p.token:
			return kerr.FencedStateEpoch
		case w.Sequence < p.sequence:
			return kerr.DuplicateSequenceNumber
		case w.Sequence == p.sequence:
			return nil // a retry, whose response waits for the commit of the original
		}
		if w.StartOffset != p.StartOffset {
			p.moved = s.now.Wall
		}
		p.ShareSnapshot, p.sequence, p.writeEpoch, p.importEpoch = w.ShareSnapshot, w.Sequence, w.LeaderEpoch, metadata.NoImport
		s.saveSharePartition(req.GroupID, w.ID, p)
		return nil
	}))
}

// deleteSharePartitionsIf deletes the state of the share-partitions that satisfy f, if g is a share group.
func (s *Shard) deleteSharePartitionsIf(g *Group, f func(record.TopicID, *sharePartition) bool) {
	if !g.isShare() {
		return
	}
	var deleted []record.PartitionID
	for id, p := range g.consumers.shares {
		if f(id.Topic, p) {
			deleted = append(deleted, id)
		}
	}
	slices.SortFunc(deleted, comparePartitions)
	for _, id := range deleted {
		delete(g.consumers.shares, id)
		s.writeApplied(keyOfSharePartition(g.name, id), nil)
	}
}

func comparePartitions(a, b record.PartitionID) int {
	return cmp.Or(compareTopics(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// sharePositions returns the start offsets of a share group in topics that exist, by topic name and partition.
func (s *Shard) sharePositions(c *consumerGroup) (positions []Position) {
	shares := s.withAddedPartitions(c.shares)
	for _, id := range slices.SortedFunc(maps.Keys(shares), comparePartitions) {
		p, t := shares[id], s.now.Image.TopicByID(id.Topic)
		if t == nil {
			continue
		}
		positions = append(positions, Position{
			Topic: t.Name, ID: id.Topic, Partition: id.Partition, Offset: p.StartOffset, Finished: p.finished(), Moved: p.moved,
			Unsubscribed: !c.subscribedTo(t.Name),
		})
	}
	slices.SortStableFunc(positions, func(a, b Position) int { return cmp.Compare(a.Topic, b.Topic) })
	return positions
}

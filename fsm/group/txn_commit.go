package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// txnCommit handles TxnOffsetCommit. The caller has resolved the topics as for commit. It must append the records as a transactional batch
// of the request's producer, which the log fences.
func (s *Shard) txnCommit(q *RequestContext, req *kmsg.TxnOffsetCommitRequest) {
	plain := asOffsetCommit(req)
	if err := s.validateTxnCommit(plain); err != nil {
		s.respond(q.Ticket, Refuse(req, err))
		return
	}
	first := len(s.out.Records)
	resp := s.storeOffsets(plain, metadata.NoImport)
	for i := first; i < len(s.out.Records); i++ {
		s.out.Records[i].transactional, s.out.Records[i].producer = true, req.ProducerID
	}
	s.respond(q.Ticket, txnCommitResponse(req, resp))
}

// validateTxnCommit fences a producer whose consumer has lost its partitions (KIP-447). Unlike a plain commit, it passes without a member,
// which older clients cannot name, and during a rebalance, because the next owner waits for pending offsets.
func (s *Shard) validateTxnCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	if err := s.check(req); err != nil {
		return err
	}
	g := s.groups[req.Group]
	switch {
	case req.Group == "":
		return kerr.InvalidGroupID
	case g.isShare():
		return kerr.GroupIDNotFound
	case req.Generation < 0 && (g == nil || g.isEmpty() || req.MemberID == "" && req.InstanceID == nil):
		return nil
	case g == nil:
		return kerr.GroupIDNotFound
	case g.consumers != nil:
		return g.consumers.validateCommit(req)
	}
	_, err := g.find(req.MemberID, req.InstanceID)
	if err == nil && req.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	return err
}

// asOffsetCommit returns the plain commit of the same offsets.
func asOffsetCommit(req *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	plain := &kmsg.OffsetCommitRequest{Version: memberEpochVersion, Group: req.Group, Generation: -1}
	if req.Version >= 3 {
		plain.Generation, plain.MemberID, plain.InstanceID = req.Generation, req.MemberID, req.InstanceID
	}
	for _, t := range req.Topics {
		partitions := make([]kmsg.OffsetCommitRequestTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			if req.Version < 2 {
				p.LeaderEpoch = record.NoEpoch
			}
			partitions[i] = kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			}
		}
		plain.Topics = append(plain.Topics, kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: partitions})
	}
	return plain
}

// txnCommitResponse converts the response to asOffsetCommit(req).
func txnCommitResponse(req *kmsg.TxnOffsetCommitRequest, plain *kmsg.OffsetCommitResponse) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, t := range plain.Topics {
		partitions := make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			partitions[i].Partition, partitions[i].ErrorCode = p.Partition, p.ErrorCode
		}
		resp.Topics = append(resp.Topics, kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: partitions})
	}
	return resp
}

// txnCommitError fails every partition, with a code that clients of the request's version handle.
func txnCommitError(req *kmsg.TxnOffsetCommitRequest, err *kerr.Error) kmsg.Response {
	switch {
	case req.Version < 2 && err == kerr.CoordinatorLoadInProgress:
		err = kerr.CoordinatorNotAvailable
	case req.Version < 6 && (err == kerr.StaleMemberEpoch || err == kerr.GroupIDNotFound):
		err = kerr.IllegalGeneration
	}
	return txnCommitResponse(req, Refuse(asOffsetCommit(req), err).(*kmsg.OffsetCommitResponse))
}

package dev

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// codes are the errors that Kafka returns for an API, by their scope.
type codes struct {
	item    []*kerr.Error // fail the matching topics or partitions; the rest of the request is served
	request []*kerr.Error // fail the whole request
}

func list(errs ...*kerr.Error) []*kerr.Error { return errs }

func leaderErrors(more ...*kerr.Error) []*kerr.Error {
	return append(more, kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.KafkaStorageError,
		kerr.UnknownServerError)
}

func groupErrors(more ...*kerr.Error) []*kerr.Error {
	return append(more, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.GroupAuthorizationFailed, kerr.UnknownServerError)
}

func transactionErrors(more ...*kerr.Error) []*kerr.Error {
	return append(more, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions,
		kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.TransactionalIDAuthorizationFailed, kerr.UnknownServerError)
}

var offsetCommitErrors = list(kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.OffsetMetadataTooLarge)

// errorCodes has the APIs that can be made to return errors. An API with item errors has a list of topics.
var errorCodes = map[kmsg.Key]codes{
	kmsg.Produce: {
		item: leaderErrors(kerr.RequestTimedOut, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.MessageTooLarge,
			kerr.RecordListTooLarge, kerr.CorruptMessage, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.UnknownTopicID,
			kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidTxnState, kerr.TransactionAbortable,
			kerr.InvalidProducerIDMapping, kerr.InvalidTopicException),
		request: list(kerr.InvalidProducerEpoch, kerr.TransactionalIDAuthorizationFailed),
	},
	kmsg.Fetch: {item: leaderErrors(kerr.OffsetOutOfRange, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.UnknownTopicID,
		kerr.ReplicaNotAvailable, kerr.CorruptMessage)},
	kmsg.ListOffsets: {item: leaderErrors(kerr.OffsetNotAvailable, kerr.LeaderNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.RequestTimedOut)},
	kmsg.OffsetForLeaderEpoch: {item: leaderErrors(kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch)},
	kmsg.Metadata: {item: list(kerr.UnknownTopicOrPartition, kerr.LeaderNotAvailable, kerr.TopicAuthorizationFailed,
		kerr.InvalidTopicException)},

	kmsg.FindCoordinator: {request: list(kerr.CoordinatorNotAvailable, kerr.GroupAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed)},
	kmsg.JoinGroup: {request: groupErrors(kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID, kerr.FencedInstanceID,
		kerr.RebalanceInProgress, kerr.InconsistentGroupProtocol, kerr.InvalidSessionTimeout, kerr.GroupMaxSizeReached)},
	kmsg.SyncGroup: {request: groupErrors(kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
		kerr.InconsistentGroupProtocol)},
	kmsg.Heartbeat:  {request: groupErrors(kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.IllegalGeneration, kerr.RebalanceInProgress)},
	kmsg.LeaveGroup: {request: groupErrors(kerr.CoordinatorLoadInProgress)},
	kmsg.ConsumerGroupHeartbeat: {request: groupErrors(kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID, kerr.FencedMemberEpoch,
		kerr.UnreleasedInstanceID, kerr.UnsupportedAssignor, kerr.GroupMaxSizeReached, kerr.TopicAuthorizationFailed, kerr.GroupIDNotFound,
		kerr.FencedInstanceID)},
	kmsg.OffsetCommit: {
		item: slices.Concat(offsetCommitErrors, list(kerr.UnknownTopicID)),
		request: groupErrors(kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.IllegalGeneration,
			kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.InvalidCommitOffsetSize, kerr.GroupIDNotFound),
	},
	kmsg.OffsetFetch: {item: list(kerr.UnstableOffsetCommit), request: groupErrors(kerr.CoordinatorLoadInProgress)},

	kmsg.ShareGroupHeartbeat: {request: groupErrors(kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID, kerr.GroupMaxSizeReached,
		kerr.TopicAuthorizationFailed)},
	kmsg.ShareFetch: {request: list(kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.ShareSessionLimitReached,
		kerr.GroupAuthorizationFailed)},
	kmsg.ShareAcknowledge: {request: list(kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.GroupAuthorizationFailed)},

	kmsg.InitProducerID: {request: transactionErrors(kerr.InvalidTransactionTimeout, kerr.ClusterAuthorizationFailed)},
	kmsg.AddPartitionsToTxn: {request: transactionErrors(kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.TopicAuthorizationFailed,
		kerr.UnknownTopicOrPartition)},
	kmsg.AddOffsetsToTxn: {request: transactionErrors(kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.GroupAuthorizationFailed)},
	kmsg.EndTxn:          {request: transactionErrors(kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.TransactionAbortable)},
	kmsg.TxnOffsetCommit: {
		item: offsetCommitErrors,
		request: groupErrors(kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.IllegalGeneration,
			kerr.InvalidProducerEpoch, kerr.TransactionalIDAuthorizationFailed, kerr.TransactionAbortable, kerr.InvalidTxnState,
			kerr.InvalidCommitOffsetSize),
	},

	kmsg.CreateTopics: {item: list(kerr.TopicAlreadyExists, kerr.TopicAuthorizationFailed, kerr.PolicyViolation, kerr.InvalidConfig,
		kerr.InvalidReplicationFactor, kerr.InvalidPartitions, kerr.NotController, kerr.RequestTimedOut, kerr.InvalidTopicException,
		kerr.InvalidReplicaAssignment)},
	kmsg.CreatePartitions: {item: list(kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.InvalidPartitions,
		kerr.NotController, kerr.RequestTimedOut, kerr.InvalidReplicaAssignment, kerr.PolicyViolation)},
	kmsg.DeleteRecords: {item: leaderErrors(kerr.OffsetOutOfRange, kerr.PolicyViolation, kerr.RequestTimedOut)},
}

// errorName returns the name that Kafka uses today. kerr keeps an older one.
func errorName(e *kerr.Error) string {
	if e == kerr.NotLeaderForPartition {
		return "NOT_LEADER_OR_FOLLOWER"
	}
	return e.Message
}

// firstVersion lists the errors that Kafka never sends to older clients, with the first version of each API that has them.
var firstVersion = map[*kerr.Error]map[kmsg.Key]int16{
	kerr.KafkaStorageError:    {kmsg.Produce: 4, kmsg.Fetch: 6},
	kerr.InvalidRecord:        {kmsg.Produce: 8},
	kerr.UnknownTopicID:       {kmsg.Produce: 13, kmsg.Fetch: 13, kmsg.OffsetCommit: 10},
	kerr.GroupIDNotFound:      {kmsg.OffsetCommit: 9},
	kerr.OffsetNotAvailable:   {kmsg.ListOffsets: 5},
	kerr.StaleMemberEpoch:     {kmsg.OffsetCommit: 9},
	kerr.TransactionAbortable: {kmsg.Produce: 11, kmsg.EndTxn: 4, kmsg.TxnOffsetCommit: 4},
	kerr.ProducerFenced:       {kmsg.InitProducerID: 4, kmsg.AddPartitionsToTxn: 2, kmsg.AddOffsetsToTxn: 2, kmsg.EndTxn: 2},

	kerr.CoordinatorLoadInProgress: {kmsg.TxnOffsetCommit: 2},
	kerr.InconsistentGroupProtocol: {kmsg.SyncGroup: 5},
}

// replacedBy lists the errors that Kafka sends only in the versions before the first one of another error.
var replacedBy = map[*kerr.Error]*kerr.Error{
	kerr.InvalidProducerEpoch: kerr.ProducerFenced,
	kerr.LeaderNotAvailable:   kerr.OffsetNotAvailable,
}

// canReturn reports whether Kafka could respond to this particular request with an error of its API.
func canReturn(q *request, e *kerr.Error) bool {
	version := q.body.GetVersion()
	if version < firstVersion[e][q.key()] || slices.Contains(errorCodes[q.key()].item, e) && len(q.items()) == 0 {
		return false
	}
	if first, replaced := firstVersion[replacedBy[e]][q.key()]; replaced && version >= first {
		return false
	}
	switch req := q.body.(type) {
	case *kmsg.ProduceRequest:
		return produceCanReturn(req, e)
	case *kmsg.MetadataRequest:
		return version >= 1 // in version 0, no topics means all topics
	case *kmsg.OffsetFetchRequest:
		if e == kerr.UnstableOffsetCommit {
			return req.RequireStable
		}
		return version >= 2 // the first with an error for the whole request
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if req.MemberEpoch == 0 && (e == kerr.UnknownMemberID || e == kerr.FencedMemberEpoch) {
			return false // the member is joining
		}
	case *kmsg.ShareGroupHeartbeatRequest:
		return req.MemberEpoch > 0 || e != kerr.UnknownMemberID
	case *kmsg.ShareFetchRequest:
		return shareSessionCanReturn(req.ShareSessionEpoch, e)
	case *kmsg.ShareAcknowledgeRequest:
		return shareSessionCanReturn(req.ShareSessionEpoch, e)
	case *kmsg.AddPartitionsToTxnRequest:
		return version < 4 // later ones are for brokers
	case *kmsg.FindCoordinatorRequest:
		return e == kerr.CoordinatorNotAvailable || (e == kerr.GroupAuthorizationFailed) == (req.CoordinatorType == groupKey)
	case *kmsg.InitProducerIDRequest:
		if req.TransactionalID == nil {
			return e == kerr.CoordinatorLoadInProgress || e == kerr.ClusterAuthorizationFailed || e == kerr.UnknownServerError
		}
		return e != kerr.ClusterAuthorizationFailed && (e != kerr.ProducerFenced && e != kerr.InvalidProducerEpoch || req.ProducerID >= 0)
	}
	switch e {
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.StaleMemberEpoch:
		return q.memberID() != ""
	case kerr.FencedInstanceID, kerr.UnreleasedInstanceID:
		return text(q.fields(), "InstanceID") != ""
	case kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch:
		return hasLeaderEpoch(q)
	}
	return true
}

// hasLeaderEpoch reports whether a request asks the leader to check its epoch. Some clients always send -1.
func hasLeaderEpoch(q *request) bool {
	for _, t := range elements(q.fields(), "Topics") {
		for _, p := range elements(t, "Partitions") {
			if p.FieldByName("CurrentLeaderEpoch").Int() >= 0 {
				return true
			}
		}
	}
	return false
}

func produceCanReturn(req *kmsg.ProduceRequest, e *kerr.Error) bool {
	switch e {
	case kerr.RequestTimedOut, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend:
		return req.Acks == -1
	case kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID:
		return hasSequence(req, math.MaxInt32)
	case kerr.InvalidTxnState, kerr.TransactionAbortable, kerr.InvalidProducerEpoch, kerr.TransactionalIDAuthorizationFailed,
		kerr.InvalidProducerIDMapping:
		return req.TransactionID != nil
	}
	return true
}

// hasSequence reports whether a request has a batch of an idempotent producer whose first sequence number is at most limit.
func hasSequence(req *kmsg.ProduceRequest, limit int32) bool {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			var batch kmsg.RecordBatch
			if batch.ReadFrom(p.Records) == nil && batch.ProducerID >= 0 && batch.FirstSequence <= limit {
				return true
			}
		}
	}
	return false
}

// followsEffect reports whether Kafka returns an error after it has applied the request.
func followsEffect(e *kerr.Error) bool {
	return e == kerr.RequestTimedOut || e == kerr.NotEnoughReplicasAfterAppend
}

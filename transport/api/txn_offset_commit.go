package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// txnGroups is the optional part of Groups that commits offsets in a transaction. The error is that of write or ctx.
type txnGroups interface {
	CommitTxnOffsets(
		ctx context.Context, partition int32, req *kmsg.TxnOffsetCommitRequest,
		write func(ctx context.Context, leaderEpoch int32, batch []byte, committed func(error)) error,
	) (kmsg.Response, error)
}

// handleTxnOffsetCommit writes offsets that take effect when the producer's transaction commits.
//
// v2 adds the leader epoch, v3 the group member (KIP-447).
// v4 may return TRANSACTION_ABORTABLE, and v5 needs no AddOffsetsToTxn (KIP-890).
// v6 names topics by id.
func handleTxnOffsetCommit(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	switch {
	case !h.authorize(r, toWrite, kmsg.ACLResourceTypeTransactionalId, req.TransactionalID):
		return body(group.Refuse(req, kerr.TransactionalIDAuthorizationFailed))
	case !h.authorize(r, toRead, onGroup, req.Group):
		return body(group.Refuse(req, kerr.GroupAuthorizationFailed))
	}
	known, rejected := h.locateTxnOffsets(r, req)
	if len(known.Topics) == 0 {
		return body(rejected)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp := h.commitTxnOffsets(ctx, known).(*kmsg.TxnOffsetCommitResponse)
		if len(rejected.Topics) == 0 {
			return resp
		}
		resp.Topics = mergeTopics(append(rejected.Topics, resp.Topics...),
			func(t *kmsg.TxnOffsetCommitResponseTopic) topicKey { return topicKey{t.Topic, t.TopicID} },
			func(to, t *kmsg.TxnOffsetCommitResponseTopic) { to.Partitions = append(to.Partitions, t.Partitions...) })
		return resp
	})
}

// locateTxnOffsets returns the request without its unknown and unauthorized partitions, and a response with their errors.
func (h *Handlers) locateTxnOffsets(
	r *transport.Request, req *kmsg.TxnOffsetCommitRequest,
) (*kmsg.TxnOffsetCommitRequest, *kmsg.TxnOffsetCommitResponse) {
	img, known, resp := h.Metadata.Image(), *req, req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	known.Topics = nil
	for _, t := range req.Topics {
		topic, topicErr := h.topicFor(r, toRead, img, t.Topic, t.TopicID, req.Version >= 6)
		valid := kmsg.TxnOffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID}
		if topic != nil {
			valid.Topic, valid.TopicID = topic.Name, topic.ID
		}
		failed := kmsg.TxnOffsetCommitResponseTopic{Topic: valid.Topic, TopicID: valid.TopicID}
		for _, p := range t.Partitions {
			if err := partitionKnown(topic, p.Partition, topicErr); err == nil {
				valid.Partitions = append(valid.Partitions, p)
			} else {
				failed.Partitions = append(failed.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code(err)})
			}
		}
		if len(failed.Partitions) > 0 {
			resp.Topics = append(resp.Topics, failed)
		}
		if len(valid.Partitions) > 0 {
			known.Topics = append(known.Topics, valid)
		}
	}
	return &known, resp
}

// commitTxnOffsets verifies that the group's partition is part of the transaction, then passes the request to the group coordinator.
func (h *Handlers) commitTxnOffsets(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	img := h.Metadata.Image()
	p := coordinatorRoutes[keyGroup].partition(img, req.Group)
	groups, supported := h.Groups.(txnGroups)
	switch {
	case !supported || h.checkTxnLogs() != nil:
		return group.Refuse(req, kerr.UnsupportedVersion)
	case req.Group == "":
		return group.Refuse(req, kerr.InvalidGroupID)
	case req.ProducerID < 0:
		return group.Refuse(req, kerr.InvalidProducerIDMapping)
	case p == nil:
		return group.Refuse(req, kerr.NotCoordinator)
	}
	h.awaitLeaderChanges(ctx, awaitedLeader{p.ID, record.NoEpoch})
	guard, err := h.joinTxn(ctx, req.TransactionalID, req.ProducerID, req.ProducerEpoch, p.ID, req.Version >= 5)
	if err != nil {
		return group.Refuse(req, txnOffsetsError(err, req.Version))
	}
	h.warnOfWeakOffsets(img, p)
	write := func(ctx context.Context, leaderEpoch int32, batch []byte, committed func(error)) error {
		return h.TxnLogs.AppendTransactional(ctx, p.ID, leaderEpoch, batch, guard, committed)
	}
	resp, err := groups.CommitTxnOffsets(ctx, p.ID.Partition, req, write)
	if err != nil {
		return group.Refuse(req, txnOffsetsError(err, req.Version))
	}
	return resp
}

// txnOffsetsError maps an error of the log or of the transaction coordinator to one that clients handle in a TxnOffsetCommit response.
func txnOffsetsError(err error, version int16) *kerr.Error {
	switch e := kerr.TypedErrorForCode(code(err)); {
	case e == kerr.ProducerFenced:
		return kerr.InvalidProducerEpoch
	case e == kerr.TransactionAbortable && version < 4:
		return kerr.InvalidTxnState
	case e == kerr.NotLeaderForPartition, e == kerr.FencedLeaderEpoch, e == kerr.KafkaStorageError:
		return kerr.NotCoordinator
	case e == kerr.ConcurrentTransactions:
		return kerr.CoordinatorLoadInProgress // retried without a coordinator lookup
	case e.Retriable, e == kerr.UnknownServerError: // includes a full append queue, as for OffsetCommit
		return kerr.CoordinatorNotAvailable
	default:
		return e
	}
}

// warnOfWeakOffsets logs a config under which a committed transaction can lose its offsets. It warns again only after that was fixed.
func (h *Handlers) warnOfWeakOffsets(img *metadata.Image, p *metadata.Partition) {
	configs := metadata.WeakSettings(p, h.config(img, img.TopicByID(p.ID.Topic)).UncleanElection)
	weak := len(configs) > 0
	if warned := h.weakOffsets.Swap(weak); weak && !warned {
		h.log.Warn("a committed transaction can lose its consumer offsets: see docs/operate/transactions.md",
			"topic", metadata.OffsetsTopic, "configs", configs)
	}
}

package api

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

const (
	// txnCallTimeout bounds a call between a partition leader and a transaction coordinator. All of them are safe to retry.
	txnCallTimeout       = 5 * time.Second
	addPartitionsVersion = 5
)

// callNode sends an inter-broker request. If node is this one, it skips the network.
func (h *Handlers) callNode(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, txnCallTimeout)
	defer cancel()
	if node == h.Node.ID {
		if resp := h.Self(ctx, req); resp != nil {
			return resp, nil
		}
		return nil, kerr.RequestTimedOut
	}
	if node == metadata.NoNode || h.TxnPeers == nil {
		return nil, kerr.BrokerNotAvailable
	}
	return h.TxnPeers.Ask(ctx, node, req)
}

// addToTransaction adds partitions to a producer's transaction at its coordinator, or only verifies that they are in it (KIP-890). It
// returns the coordinator's error for each, or COORDINATOR_NOT_AVAILABLE if there is none to report.
func (h *Handlers) addToTransaction(
	ctx context.Context, id string, producerID int64, epoch int16, verifyOnly bool, partitions []record.PartitionID,
) []error {
	t := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: id, ProducerID: producerID, ProducerEpoch: epoch, VerifyOnly: verifyOnly}
	route := coordinatorRoutes[keyTransaction]
	h.awaitLeaderChanges(ctx, route.leaders(h.Metadata.Image(), id)...)
	img := h.Metadata.Image()
	errs := h.addAtCoordinator(ctx, img, t, partitions)
	if !errors.Is(errs[0], kerr.NotCoordinator) {
		return errs
	}
	// The coordinator knows of its successor before this node does. A Produce response has no way to make the producer retry at once.
	home := route.partition(img, id)
	h.awaitLeaderChanges(ctx, awaitedLeader{home.ID, home.LeaderEpoch + 1})
	return h.addAtCoordinator(ctx, h.Metadata.Image(), t, partitions)
}

// addAtCoordinator is one attempt of addToTransaction, at the coordinator that img names. t has no topics yet.
func (h *Handlers) addAtCoordinator(
	ctx context.Context, img *metadata.Image, t kmsg.AddPartitionsToTxnRequestTransaction, partitions []record.PartitionID,
) []error {
	all := func(err error) []error { return slices.Repeat([]error{err}, len(partitions)) }
	home := coordinatorRoutes[keyTransaction].partition(img, t.TransactionalID)
	if home == nil {
		return all(kerr.CoordinatorNotAvailable)
	}
	for _, p := range partitions {
		if topic := img.TopicByID(p.Topic); topic != nil && img.Partition(p) != nil {
			t.Topics = append(t.Topics, txn.LeaderTopic(topic.Name, p.Partition, img.Partition(p).LossEpoch))
		}
	}
	req := &kmsg.AddPartitionsToTxnRequest{Version: addPartitionsVersion, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{t}}
	req.UnknownTags.Set(dialect.TagMetadataIndex, binary.BigEndian.AppendUint64(nil, img.Index()))
	resp, err := h.callNode(ctx, home.Leader, req)
	errs := all(kerr.CoordinatorNotAvailable)
	if err != nil {
		h.log.Debug("failed to reach a transaction coordinator", "broker", home.Leader, "err", err)
		return errs
	}
	codes := addedPartitions(img, resp.(*kmsg.AddPartitionsToTxnResponse))
	for i, p := range partitions {
		// OPERATION_NOT_ATTEMPTED is about another partition, and producers do not retry it.
		if c, ok := codes[p]; ok && c != kerr.OperationNotAttempted.Code {
			errs[i] = kerr.ErrorForCode(c)
		}
	}
	return errs
}

// addedPartitions returns the error code of each partition in a response to a broker.
func addedPartitions(img *metadata.Image, resp *kmsg.AddPartitionsToTxnResponse) map[record.PartitionID]int16 {
	codes := map[record.PartitionID]int16{}
	for _, result := range resp.Transactions {
		for _, t := range result.Topics {
			if topic := img.Topic(t.Topic); topic != nil {
				for _, p := range t.Partitions {
					codes[record.PartitionID{Topic: topic.ID, Partition: p.Partition}] = p.ErrorCode
				}
			}
		}
	}
	return codes
}

package api

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/fsm/share"
	"cordwood/logstore/record"
)

// rewindShareOffsets lowers the start offsets that predate an unsafe election to where delivery will continue. Otherwise a backup or a
// mirror would record the new records at the lost offsets as finished. A partition whose leader cannot tell gets an error.
func (h *Handlers) rewindShareOffsets(ctx context.Context, groups []kmsg.DescribeShareGroupOffsetsResponseGroup) {
	ctx, cancel := context.WithTimeout(ctx, txnCallTimeout)
	defer cancel()
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentGroups)
	for _, g := range groups {
		for _, t := range g.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				stored, predatesLoss := group.TakeShareHistory(p)
				if !predatesLoss {
					continue
				}
				slots <- struct{}{}
				wg.Go(func() {
					defer func() { <-slots }()
					id := record.PartitionID{Topic: t.TopicID, Partition: p.Partition}
					common, err := h.shareCommonPrefix(ctx, id, stored)
					if err != nil {
						p.ErrorCode, p.ErrorMessage = kerr.LeaderNotAvailable.Code, message(err)
						return
					}
					p.StartOffset = min(p.StartOffset, max(common, 0))
				})
			}
		}
	}
	wg.Wait()
}

// shareCommonPrefix is share.CommonPrefix for the log of a partition's leader.
func (h *Handlers) shareCommonPrefix(ctx context.Context, id record.PartitionID, stored group.ShareReadResult) (int64, error) {
	epochEnd := func(epoch int32) (partition.EpochEnd, error) { return h.askEpochEnd(ctx, id, epoch) }
	if rec := h.Metadata.Image().Partition(id); rec != nil {
		epochEnd = share.WithoutDisputed(epochEnd, rec.Disputed, stored)
	}
	return share.CommonPrefix(epochEnd, stored)
}

// askEpochEnd asks the leader of a partition where an epoch ends.
func (h *Handlers) askEpochEnd(ctx context.Context, id record.PartitionID, epoch int32) (partition.EpochEnd, error) {
	img := h.Metadata.Image()
	current := img.Partition(id)
	if current == nil {
		return partition.EpochEnd{}, partition.ErrUnknownPartition
	}
	topic := kmsg.OffsetForLeaderEpochRequestTopic{Topic: img.TopicByID(id.Topic).Name}
	topic.Partitions = append(topic.Partitions,
		kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: id.Partition, CurrentLeaderEpoch: current.LeaderEpoch, LeaderEpoch: epoch})
	req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: metadata.NoNode, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{topic}}
	resp, err := h.callNode(ctx, current.Leader, req)
	if err != nil {
		return partition.EpochEnd{}, err
	}
	topics := resp.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return partition.EpochEnd{}, kerr.UnknownServerError
	}
	end := &topics[0].Partitions[0]
	return partition.EpochEnd{Epoch: end.LeaderEpoch, End: end.EndOffset}, kerr.ErrorForCode(end.ErrorCode)
}

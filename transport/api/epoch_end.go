package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
	"cordwood/transport/internal/limit"
)

// handleOffsetForLeaderEpoch returns the end offset of a leader epoch, so that consumers can detect truncation (KIP-320). Duplicate
// partitions each get a result.
//
// v3 adds the replica id, which is ignored.
func handleOffsetForLeaderEpoch(h *Handlers, ctx context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.OffsetForLeaderEpochRequest)
	if field, ok := dialect.Field(&req.UnknownTags, dialect.TagRepair); ok {
		return h.serveRepair(r, field)
	}
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	img := h.Metadata.Image()
	for i := range req.Topics {
		t := &req.Topics[i]
		topic, unknown := h.topicFor(r, toDescribe, img, t.Topic, [16]byte{}, false)
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		for j := range t.Partitions {
			p := &t.Partitions[j]
			end, err := partition.EpochEnd{Epoch: -1, End: -1}, unknown
			switch {
			case unknown != nil:
			case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
				err = partition.ErrUnknownPartition
			case p.CurrentLeaderEpoch < -1:
				err = partition.ErrFencedLeaderEpoch
			default:
				if topic.Tier != nil {
					limit.ReleaseSlot(ctx) // the lookup may wait for the object store
				}
				end, err = h.Replicas.EpochEnd(record.PartitionID{Topic: topic.ID, Partition: p.Partition}, p.CurrentLeaderEpoch, p.LeaderEpoch)
			}
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.LeaderEpoch, rp.EndOffset = p.Partition, code(err), end.Epoch, end.End
			if err != nil {
				rp.LeaderEpoch, rp.EndOffset = -1, -1
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return body(resp)
}

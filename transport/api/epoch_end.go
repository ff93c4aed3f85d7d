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
	var leaders []awaitedLeader
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			leaders = h.appendNamedLeader(leaders, r, t.Topic, p.Partition, p.CurrentLeaderEpoch)
		}
	}
	h.awaitLeaderChanges(ctx, leaders...)
	img := h.Metadata.Image()
	var remote remoteLookups
	for i := range req.Topics {
		t := &req.Topics[i]
		topic, unknown := h.topicFor(r, toDescribe, img, t.Topic, [16]byte{}, false)
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(t.Partitions))
		for j := range t.Partitions {
			p, rp := &t.Partitions[j], &rt.Partitions[j]
			rp.Partition, rp.LeaderEpoch, rp.EndOffset = p.Partition, -1, -1
			lookup := func() {
				end, err := h.Replicas.EpochEnd(record.PartitionID{Topic: topic.ID, Partition: p.Partition}, p.CurrentLeaderEpoch, p.LeaderEpoch)
				rp.ErrorCode = code(err)
				if err == nil {
					rp.LeaderEpoch, rp.EndOffset = end.Epoch, end.End
				}
			}
			switch {
			case unknown != nil:
				rp.ErrorCode = code(unknown)
			case p.Partition < 0 || int(p.Partition) >= len(topic.Partitions):
				rp.ErrorCode = code(partition.ErrUnknownPartition)
			case p.CurrentLeaderEpoch < -1:
				rp.ErrorCode = code(partition.ErrFencedLeaderEpoch)
			case topic.Tier != nil:
				limit.ReleaseSlot(ctx) // the lookup may wait for the object store
				remote = append(remote, lookup)
			default:
				lookup()
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	remote.run()
	return body(resp)
}

package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// shareDeliveries holds the share-partitions of one group that this node has in memory. It is nil if none were asked for.
type shareDeliveries map[record.PartitionID]*dialect.ShareDelivery

// requestedDeliveries returns the state of the share group that a ListOffsets request names, if the client may describe it. It is read
// before the end offsets, so that it is never ahead of them.
func (h *Handlers) requestedDeliveries(r *transport.Request, req *kmsg.ListOffsetsRequest) shareDeliveries {
	if len(req.Topics) == 0 || len(req.Topics[0].Partitions) == 0 || h.Node.ShareDeliveries == nil {
		return nil
	}
	group, _ := dialect.Field(&req.Topics[0].Partitions[0].UnknownTags, dialect.TagShareDelivery)
	if len(group) == 0 || !h.authorizeNoAudit(r, toDescribe, onGroup, string(group)) {
		return nil
	}
	deliveries := shareDeliveries{}
	for _, d := range h.Node.ShareDeliveries(string(group)) {
		deliveries[record.PartitionID{Topic: d.Topic, Partition: d.Partition}] = &d
	}
	return deliveries
}

// report adds a partition's state to the response, and makes query measure the lag from its start offset.
func (s shareDeliveries) report(query *partition.ListOffsetsQuery, resp *kmsg.ListOffsetsResponseTopicPartition) {
	if s == nil {
		return
	}
	var body []byte
	if d := s[query.ID]; d != nil {
		body, query.ReadTo = d.Encode(), []int64{d.StartOffset}
		if d.Order != nil && d.Order.Error != "" {
			query.ReadTo = nil // measuring would read the same record, and its error would hide the explanation
		}
	}
	resp.UnknownTags.Set(dialect.TagShareDelivery, body)
}

// authorizedDeadLetters applies the ACLs of DescribeShareGroupOffsets.
func (h *Handlers) authorizedDeadLetters(r *transport.Request, all []dialect.BlockedDeadLetters) []dialect.BlockedDeadLetters {
	return slices.DeleteFunc(all, func(b dialect.BlockedDeadLetters) bool {
		return !h.authorizeNoAudit(r, toDescribe, onGroup, b.Group) || !h.authorizeNoAudit(r, toDescribe, onTopic, b.Topic)
	})
}

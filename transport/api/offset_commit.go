package api

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport"
)

// handleOffsetCommit rejects unknown and unauthorized partitions, and passes the rest to the coordinator.
//
// v2 to v4 carry a retention time; from v5 the broker's config applies.
// v6 adds the leader epoch (KIP-320), v7 static members.
// v10 names topics by id (KIP-848).
func handleOffsetCommit(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.OffsetCommitRequest)
	if !h.authorize(r, toRead, onGroup, req.Group) {
		return body(group.Refuse(req, kerr.GroupAuthorizationFailed))
	}
	importEpoch, importErr := h.importEpoch(r, &req.UnknownTags)
	img := h.Metadata.Image()
	rejected := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	known := *req
	known.Topics = nil
	for _, t := range req.Topics {
		topic, err := h.topicFor(r, toRead, img, t.Topic, t.TopicID, req.Version >= 10)
		if topic != nil {
			t.Topic, t.TopicID = topic.Name, topic.ID
		}
		if err = cmp.Or(importErr, err); err == nil && importEpoch != metadata.NoImport {
			err = topic.Partitions[0].CheckWriter(importEpoch)
		}
		valid := t
		valid.Partitions = nil
		var missing []kmsg.OffsetCommitResponseTopicPartition
		for _, p := range t.Partitions {
			if err := partitionKnown(topic, p.Partition, err); err != nil {
				missing = append(missing, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code(err)})
				continue
			}
			valid.Partitions = append(valid.Partitions, p)
		}
		if len(missing) > 0 {
			rejected.Topics = append(rejected.Topics, kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: missing})
		}
		if len(valid.Partitions) > 0 {
			known.Topics = append(known.Topics, valid)
		}
	}
	if len(known.Topics) == 0 {
		return body(rejected)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp, ok := h.callCoordinator(ctx, r, req.Group, &known).(*kmsg.OffsetCommitResponse)
		if !ok {
			return nil
		}
		if len(rejected.Topics) > 0 {
			resp.Topics = mergeTopics(append(rejected.Topics, resp.Topics...),
				func(t *kmsg.OffsetCommitResponseTopic) topicKey { return topicKey{t.Topic, t.TopicID} },
				func(to, t *kmsg.OffsetCommitResponseTopic) { to.Partitions = append(to.Partitions, t.Partitions...) })
		}
		return resp
	})
}

// mergeTopics merges the entries of each topic, as Kafka does. franz-go ignores a response with more topics than its request, and would
// never learn that the other partitions were committed.
func mergeTopics[T any](topics []T, key func(*T) topicKey, add func(to, t *T)) []T {
	at := make(map[topicKey]int, len(topics))
	out := topics[:0]
	for i := range topics {
		k := key(&topics[i])
		if j, ok := at[k]; ok {
			add(&out[j], &topics[i])
			continue
		}
		at[k] = len(out)
		out = append(out, topics[i])
	}
	return out
}

// partitionKnown reports whether a topic has a partition. err is why there is no topic.
func partitionKnown(t *metadata.Topic, n int32, err error) error {
	if t != nil && (n < 0 || int(n) >= len(t.Partitions)) {
		return partition.ErrUnknownPartition
	}
	return err
}

// handleOffsetDelete deletes the offsets of topics that the group no longer subscribes to (KIP-496).
func handleOffsetDelete(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.OffsetDeleteRequest)
	if !h.authorize(r, toDelete, onGroup, req.Group) {
		return body(group.Refuse(req, kerr.GroupAuthorizationFailed))
	}
	img := h.Metadata.Image()
	rejected := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	known := *req
	known.Topics = nil
	for _, t := range req.Topics {
		topic, err := h.topicFor(r, toRead, img, t.Topic, record.TopicID{}, false)
		valid := t
		valid.Partitions = nil
		var missing []kmsg.OffsetDeleteResponseTopicPartition
		for _, p := range t.Partitions {
			if err := partitionKnown(topic, p.Partition, err); err != nil {
				missing = append(missing, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code(err)})
				continue
			}
			valid.Partitions = append(valid.Partitions, p)
		}
		if len(missing) > 0 {
			rejected.Topics = append(rejected.Topics, kmsg.OffsetDeleteResponseTopic{Topic: t.Topic, Partitions: missing})
		}
		if len(valid.Partitions) > 0 {
			known.Topics = append(known.Topics, valid)
		}
	}
	if len(known.Topics) == 0 && len(rejected.Topics) > 0 {
		return body(rejected)
	}
	return wait(func(ctx context.Context) kmsg.Response {
		resp, ok := h.callCoordinator(ctx, r, req.Group, &known).(*kmsg.OffsetDeleteResponse)
		if !ok {
			return nil
		}
		if resp.ErrorCode == 0 && len(rejected.Topics) > 0 {
			resp.Topics = mergeTopics(append(rejected.Topics, resp.Topics...),
				func(t *kmsg.OffsetDeleteResponseTopic) topicKey { return topicKey{name: t.Topic} },
				func(to, t *kmsg.OffsetDeleteResponseTopic) { to.Partitions = append(to.Partitions, t.Partitions...) })
		}
		return resp
	})
}

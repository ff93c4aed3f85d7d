package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// fetch handles OffsetFetch for one group. The caller has moved it to Groups, whatever the version, and resolved topic ids to names. Nil
// Topics requests all offsets; a name then repeats if offsets of a deleted topic with that name remain.
func (s *Shard) fetch(q *RequestContext, req *kmsg.OffsetFetchRequest) {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	requested := &req.Groups[0]
	result := kmsg.OffsetFetchResponseGroup{Group: requested.Group}
	var known offsets
	if g := s.groups[requested.Group]; g != nil {
		known = g.offsets
		if g.consumers != nil && !g.isShare() {
			if err := g.consumers.validateFetch(requested); err != nil {
				result.ErrorCode = err.Code
				resp.Groups = append(resp.Groups, result)
				s.respond(q.Ticket, resp)
				return
			}
		}
	}
	if requested.Topics == nil {
		if req.RequireStable {
			known = s.withPending(requested.Group, known)
		}
		for _, t := range known {
			for i := range t.list {
				c := &t.list[i]
				if i == 0 || c.topic != t.list[i-1].topic {
					result.Topics = append(result.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: t.topic, TopicID: c.topic})
				}
				x := &result.Topics[len(result.Topics)-1]
				x.Partitions = append(x.Partitions, fetchResult(c.partition, c))
			}
		}
	}
	bytes := 0
	for _, t := range requested.Topics {
		x := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			c := known.get(t.Topic, p)
			if c != nil && t.TopicID != [16]byte{} && !c.topic.IsZero() && c.topic != t.TopicID {
				c = nil // of a deleted topic with the same name
			}
			if c != nil {
				bytes += len(c.metadata)
			}
			if bytes > maxRequestBytes { // a request can repeat one partition many times
				s.respond(q.Ticket, Refuse(req, kerr.InvalidRequest))
				return
			}
			x.Partitions = append(x.Partitions, fetchResult(p, c))
		}
		result.Topics = append(result.Topics, x)
	}
	if req.RequireStable {
		s.markUnstable(&result)
	}
	resp.Groups = append(resp.Groups, result)
	s.respond(q.Ticket, resp)
}

// withPending returns known plus an entry for every partition with a pending offset, for markUnstable to overwrite. Omitting a partition
// would claim that it has no offset, although its transaction may already be acknowledged.
func (s *Shard) withPending(group string, known offsets) offsets {
	ids := s.txns.ofGroup(group)
	if len(ids) == 0 {
		return known
	}
	all := slices.Clone(known)
	for i := range all {
		all[i].list = slices.Clone(all[i].list)
	}
	for _, id := range ids {
		for _, p := range s.txns.get(id) {
			if !p.superseded {
				all.of(id.topic).set(p.value)
			}
		}
	}
	return all
}

// markUnstable fails the partitions that have pending offsets (KIP-447). The client retries until their transactions end.
func (s *Shard) markUnstable(result *kmsg.OffsetFetchResponseGroup) {
	for _, t := range result.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; s.txns.has(offsetID{result.Group, t.Topic, p.Partition}) {
				*p = fetchResult(p.Partition, nil)
				p.ErrorCode = kerr.UnstableOffsetCommit.Code
			}
		}
	}
}

// fetchResult returns the result for one partition. A missing offset is -1, not an error.
func fetchResult(partition int32, c *committed) kmsg.OffsetFetchResponseGroupTopicPartition {
	if c == nil {
		c = &committed{offset: record.NoOffset, epoch: record.NoEpoch}
	}
	metadata := c.metadata
	return kmsg.OffsetFetchResponseGroupTopicPartition{
		Partition: partition, Offset: c.offset, LeaderEpoch: c.epoch, Metadata: &metadata,
	}
}

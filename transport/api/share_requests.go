package api

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/share"
	"cordwood/transport"
	"cordwood/transport/internal/codec"
)

// maxShareMemberID bounds what a share session stores. Clients send a UUID.
const maxShareMemberID = 255

// newShareRequest checks and authorizes what ShareFetch and ShareAcknowledge have in common. As in Kafka, the client need not be a member.
func (h *Handlers) newShareRequest(r *transport.Request, group, member *string) (*share.Request, error) {
	switch {
	case group == nil || len(*group) > math.MaxInt16:
		return nil, apiErrorf(kerr.InvalidRequest, "the group id is null or too long")
	case !h.authorize(r, toRead, onGroup, *group):
		return nil, errGroupAuthorization
	case member == nil || *member == "" || len(*member) > maxShareMemberID:
		return nil, apiErrorf(kerr.InvalidRequest, "the member id must have 1 to %d bytes", maxShareMemberID)
	case h.Shares == nil:
		return nil, apiErrorf(kerr.UnsupportedVersion, "this node does not serve share groups")
	}
	return &share.Request{Group: *group, Member: *member, Authorize: func(topic string) error {
		if !h.authorize(r, toRead, onTopic, topic) {
			return errTopicAuthorization
		}
		return nil
	}}, nil
}

// shareErrorMessage returns the text of an error, unless its code says everything.
func shareErrorMessage(err error) *string {
	switch code(err) {
	case kerr.UnknownTopicID.Code, kerr.UnknownTopicOrPartition.Code:
		return nil
	}
	if errors.Is(err, share.ErrSessionNotFound) {
		return nil
	}
	if err == nil {
		return nil
	}
	return new(codec.ShortenMessage(err.Error())) // ShareFetch is not encoded by codec.AppendResponse
}

// groupByTopic splits a list that is sorted by topic.
func groupByTopic(partitions []share.ResponsePartition) (topics [][]share.ResponsePartition) {
	for len(partitions) > 0 {
		n := 1
		for n < len(partitions) && partitions[n].ID.Topic == partitions[0].ID.Topic {
			n++
		}
		topics = append(topics, partitions[:n])
		partitions = partitions[n:]
	}
	return topics
}

// shareLeaderHint names the leader of a partition that has failed with NOT_LEADER_OR_FOLLOWER, if that is another node. For other results
// it is zero, as in Kafka.
func (h *Handlers) shareLeaderHint(p *share.ResponsePartition, hints *hintedLeaders) leaderHint {
	if code(p.FetchErr) != kerr.NotLeaderForPartition.Code && code(p.AcknowledgeErr) != kerr.NotLeaderForPartition.Code {
		return leaderHint{}
	}
	if current := hints.img.Partition(p.ID); current != nil && current.Leader == h.Node.ID {
		return noLeaderHint
	}
	return h.hintLeader(p.ID, hints)
}

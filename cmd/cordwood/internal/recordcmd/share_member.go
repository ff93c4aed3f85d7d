package recordcmd

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client"
)

const (
	// shareRequestTimeout outlasts a leader's wait for the commit of an acknowledgement.
	shareRequestTimeout = 15 * time.Second
	leaveEpoch          = -1
)

// shareMember is a member of a share group that reads one topic. Every record that it locks uses up a delivery, so it cannot be the
// library's consumer: that has one limit for all fetches, and accepts what is still locked at the next poll.
type shareMember struct {
	c                *client.Client
	group, topic, id string

	epoch        int32
	heartbeatDue time.Time
	assigned     []int32
	sessions     map[int32]*shareSession // by leader
}

func newShareMember(c *client.Client, group, topic string) *shareMember {
	id := uuid.New()
	return &shareMember{c: c, group: group, topic: topic, id: base64.RawURLEncoding.EncodeToString(id[:]), sessions: map[int32]*shareSession{}}
}

// refresh sends a heartbeat if one is due, and gives each assigned partition to the session of its leader.
func (m *shareMember) refresh(ctx context.Context) error {
	if time.Now().Before(m.heartbeatDue) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shareRequestTimeout)
	defer cancel()
	interval, err := m.heartbeat(ctx)
	if err != nil {
		return err
	}
	leaders, err := m.c.Leaders(ctx, m.topic)
	if err != nil {
		return err
	}
	for _, s := range m.sessions {
		s.wanted = nil
	}
	for p, node := range leaders.Nodes {
		if node < 0 || !slices.Contains(m.assigned, int32(p)) {
			continue
		}
		if m.sessions[node] == nil || m.sessions[node].topicID != leaders.TopicID {
			m.sessions[node] = &shareSession{m: m, node: m.c.Broker(int(node)), topicID: leaders.TopicID}
		}
		m.sessions[node].wanted = append(m.sessions[node].wanted, int32(p))
	}
	if len(m.assigned) > 0 {
		m.heartbeatDue = time.Now().Add(interval)
	}
	return nil
}

func (m *shareMember) heartbeat(ctx context.Context) (interval time.Duration, err error) {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: m.epoch}
	if m.epoch == 0 {
		req.SubscribedTopicNames = []string{m.topic}
	}
	resp, err := req.RequestWith(ctx, m.c)
	if err == nil {
		err = client.Refused("group "+m.group, resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		m.epoch = 0 // joining again also repeats an assignment whose response was lost
		return 0, err
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned = append(m.assigned, t.Partitions...)
		}
	}
	return time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond, nil
}

// activeSessions returns the sessions that have partitions to fetch from.
func (m *shareMember) activeSessions() (active []*shareSession) {
	for _, node := range cli.SortedKeys(m.sessions) {
		if s := m.sessions[node]; len(s.wanted) > 0 {
			active = append(active, s)
		}
	}
	return active
}

// leave ends the membership. The leaders release its remaining locks when the client closes.
func (m *shareMember) leave(ctx context.Context) error {
	if m.epoch == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCommitTimeout)
	defer cancel()
	m.epoch = leaveEpoch
	_, err := m.heartbeat(ctx)
	return err
}

// isFatalShareError reports whether neither a retry, a new session nor joining again can help.
func isFatalShareError(err error) bool {
	refused, ok := errors.AsType[*kerr.Error](err)
	passing := []*kerr.Error{
		kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.FencedStateEpoch,
	}
	return errors.Is(err, errUnreadableBatch) || ok && !refused.Retriable && !slices.Contains(passing, refused)
}

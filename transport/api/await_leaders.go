package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// Backoff for polling new partition leaders or a controller election.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 50 * time.Millisecond
)

// leaderProbeTimeout bounds one leadership probe of another node.
const leaderProbeTimeout = time.Second

// sleep waits for d. It returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// responseMargin is left of a request's timeout when the wait for leaders ends. The change is committed by then, and a response at the
// deadline would reach a client that has reported a timeout.
const responseMargin = 500 * time.Millisecond

// awaitLeaders waits until the leaders of a topic's partitions from first on are serving, or ctx is about to end, so that clients can use
// them immediately. Each remote leader is probed with one ListOffsets request.
func (h *Handlers) awaitLeaders(ctx context.Context, id record.TopicID, first int) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-responseMargin))
		defer cancel()
	}
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		t := h.Metadata.Image().TopicByID(id)
		if t == nil || h.leadersReady(ctx, t, first) || !sleep(ctx, backoff) {
			return
		}
	}
}

// leadersReady reports whether all leaders are serving. It skips leaderless partitions, and leaders with a full disk, which may
// be unable to create their logs. It begins with the last partition, which is created last, so that a poll is cheap until then.
func (h *Handlers) leadersReady(ctx context.Context, t *metadata.Topic, first int) bool {
	remote := map[int32][]int32{}
	for n := len(t.Partitions) - 1; n >= first; n-- {
		p := t.Partitions[n]
		switch {
		case p.Leader == metadata.NoNode, h.diskIsFull(p.Leader):
		case p.Leader == h.Node.ID:
			s, ok := h.Replicas.State(record.PartitionID{Topic: t.ID, Partition: int32(n)})
			if !ok || !s.Leader || s.LeaderEpoch < p.LeaderEpoch {
				return false
			}
		default:
			remote[p.Leader] = append(remote[p.Leader], int32(n))
		}
	}
	if h.Peers == nil {
		return true
	}
	for node, partitions := range remote {
		if !h.peerLeads(ctx, node, t, partitions) {
			return false
		}
	}
	return true
}

func (h *Handlers) peerLeads(ctx context.Context, node int32, topic *metadata.Topic, partitions []int32) bool {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(7)
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic.Name
	for _, n := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp, p.CurrentLeaderEpoch = n, partition.LatestTimestamp, topic.Partitions[n].LeaderEpoch
		rt.Partitions = append(rt.Partitions, p)
	}
	req.Topics = append(req.Topics, rt)
	ctx, cancel := context.WithTimeout(ctx, leaderProbeTimeout) // a leader that hangs is replaced meanwhile
	defer cancel()
	resp, err := h.Peers.Ask(ctx, node, req)
	if err != nil {
		h.log.Debug("failed to probe a partition leader", "node", node, "topic", topic.Name, "err", err)
		return false
	}
	offsets, ok := resp.(*kmsg.ListOffsetsResponse)
	if !ok {
		return false
	}
	for _, t := range offsets.Topics {
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case kerr.NotLeaderForPartition.Code, kerr.UnknownTopicOrPartition.Code, kerr.LeaderNotAvailable.Code,
				kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code:
				return false
			}
		}
	}
	return true
}

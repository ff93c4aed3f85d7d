package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/wait"
	"cordwood/transport/client"
)

const (
	pollInterval = 10 * time.Millisecond
	// visitTimeout is how long an extra member of a KIP-848 group waits to be given partitions.
	visitTimeout = 5 * time.Second
	// visitorTimeoutMillis is the session and rebalance timeout of an extra member: groups.session_timeout_min.
	visitorTimeoutMillis = 6000
	// transactionTimeoutMillis is Kafka's default. The next producer with the id replaces it.
	transactionTimeoutMillis = 60_000
)

var faultReason = "fault injected by cordwood dev"

// groupState describes a group of any type. classic and consumer are nil for a share group; else one of them is set.
type groupState struct {
	classic  *kmsg.DescribeGroupsResponseGroup
	consumer *kmsg.ConsumerGroupDescribeResponseGroup
	members  []groupMember // never empty
}

type groupMember struct{ id, clientID string }

func describeGroup(ctx context.Context, admin *client.Client, group string) (*groupState, error) {
	g := &groupState{}
	consumers, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}).RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	if len(consumers.Groups) == 1 && consumers.Groups[0].ErrorCode == 0 {
		g.consumer = &consumers.Groups[0]
		for _, m := range g.consumer.Members {
			g.members = append(g.members, groupMember{m.MemberID, m.ClientID})
		}
	} else {
		classic, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, admin)
		if err != nil {
			return nil, err
		}
		for i, found := range classic.Groups {
			if err := kerr.ErrorForCode(found.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
				return nil, err
			}
			g.classic = &classic.Groups[i]
			for _, m := range found.Members {
				g.members = append(g.members, groupMember{m.MemberID, m.ClientID})
			}
		}
	}
	if len(g.members) == 0 && admin.CheckShareGroups(ctx) == nil {
		g = &groupState{}
		if g.members, err = shareMembers(ctx, admin, group); err != nil {
			return nil, err
		}
	}
	if len(g.members) == 0 {
		return nil, fmt.Errorf("group %q has no members", group)
	}
	return g, nil
}

// expireMember removes a member as a session timeout does. Without a member id it takes the first member with the client id, if any.
func expireMember(ctx context.Context, admin *client.Client, group, memberID, clientID string) error {
	if memberID == "" {
		g, err := describeGroup(ctx, admin, group)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(g.members, func(m groupMember) bool { return clientID == "" || m.clientID == clientID })
		if i < 0 {
			return fmt.Errorf("group %q has no member with the client id %q", group, clientID)
		}
		memberID = g.members[i].id
	}
	return removeMember(ctx, admin, group, memberID)
}

func removeMember(ctx context.Context, admin *client.Client, group, memberID string) error {
	if members, err := shareMembers(ctx, admin, group); err == nil && len(members) > 0 { // it fails below the level of share groups
		return removeShareMember(ctx, admin, group, memberID)
	}
	req := &kmsg.LeaveGroupRequest{Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: memberID, Reason: &faultReason}}}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, m := range resp.Members {
		err = errors.Join(err, kerr.ErrorForCode(m.ErrorCode))
	}
	return err
}

// rebalance has an extra member join the group and leave again. It returns when the rebalance has begun: the members may be waiting
// for this call.
func (c *Cluster) rebalance(ctx context.Context, admin *client.Client, group string) error {
	return wait.Until(ctx, pollInterval, func() error {
		g, err := describeGroup(ctx, admin, group)
		switch {
		case err != nil:
			return wait.Final(err)
		case g.consumer != nil:
			return wait.Final(c.visitConsumerGroup(ctx, admin, g.consumer))
		case g.classic == nil:
			return wait.Final(fmt.Errorf("group %q is a share group, whose members keep their records in a rebalance: use expire-member", group))
		case g.classic.State == "Stable":
			return wait.Final(visitClassicGroup(ctx, admin, g.classic))
		case g.classic.State == "PreparingRebalance":
			return nil
		}
		return fmt.Errorf("group %q stays in the state %s", group, g.classic.State)
	})
}

// visitClassicGroup joins with the metadata of an existing member, which the group's assignor can parse whatever its protocol.
func visitClassicGroup(ctx context.Context, admin *client.Client, g *kmsg.DescribeGroupsResponseGroup) error {
	join := kmsg.JoinGroupRequest{
		Group: g.Group, SessionTimeoutMillis: visitorTimeoutMillis, RebalanceTimeoutMillis: visitorTimeoutMillis, Reason: &faultReason,
		ProtocolType: g.ProtocolType, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: g.Protocol, Metadata: g.Members[0].ProtocolMetadata}},
	}
	first, err := join.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	if first.ErrorCode != kerr.MemberIDRequired.Code {
		return fmt.Errorf("JoinGroup returned error code %d instead of a member id", first.ErrorCode)
	}
	join.MemberID = first.MemberID
	go func() { _, _ = join.RequestWith(ctx, admin) }() // parked until the member leaves, or ctx ends
	return wait.Until(ctx, pollInterval, func() error {
		now, err := describeGroup(ctx, admin, g.Group)
		if err != nil {
			return wait.Final(err)
		}
		if !slices.ContainsFunc(now.members, func(m groupMember) bool { return m.id == first.MemberID }) {
			return fmt.Errorf("an extra member could not join group %q", g.Group)
		}
		return wait.Final(removeMember(ctx, admin, g.Group, first.MemberID))
	})
}

// visitConsumerGroup joins a KIP-848 group. Its members notice only partitions that move, so the visitor stays until it has some.
func (c *Cluster) visitConsumerGroup(ctx context.Context, admin *client.Client, g *kmsg.ConsumerGroupDescribeResponseGroup) error {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis = g.Group, rand.Text(), visitorTimeoutMillis
	req.SubscribedTopicNames = append([]string{}, g.Members[0].SubscribedTopics...) // not null
	req.SubscribedTopicRegex = g.Members[0].SubscribedTopicRegex
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	heartbeat := func(ctx context.Context, admin *client.Client) (assigned bool, err error) {
		resp, err := req.RequestWith(ctx, admin)
		if err != nil {
			return false, err
		}
		req.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.Topics) > 0, kerr.ErrorForCode(resp.ErrorCode)
	}
	if _, err := heartbeat(ctx, admin); err != nil {
		return err
	}
	c.spawn(func() {
		err := c.withAdmin(c.ctx, func(ctx context.Context, admin *client.Client) error {
			for began := time.Now(); time.Since(began) < visitTimeout && harness.Sleep(ctx, 10*pollInterval) == nil; {
				if assigned, err := heartbeat(ctx, admin); assigned || err != nil {
					break
				}
			}
			return removeMember(ctx, admin, req.Group, req.MemberID)
		})
		if err != nil && c.ctx.Err() == nil {
			c.event("the extra member of group %q stays until its session expires: %v", req.Group, err)
		}
	})
	return nil
}

// fenceProducer starts a new instance of a transactional producer, which aborts the open transaction of the old one.
func fenceProducer(ctx context.Context, admin *client.Client, id string) error {
	known, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}).RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	for _, state := range known.TransactionStates {
		if state.ErrorCode == kerr.TransactionalIDNotFound.Code {
			return fmt.Errorf("no producer has the transactional id %q", id)
		}
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, transactionTimeoutMillis
	return wait.Until(ctx, pollInterval, func() error {
		resp, err := req.RequestWith(ctx, admin)
		if err != nil {
			return wait.Final(err)
		}
		if resp.ErrorCode == kerr.ConcurrentTransactions.Code {
			return fmt.Errorf("the transaction of %q is not aborted yet", id)
		}
		return wait.Final(kerr.ErrorForCode(resp.ErrorCode))
	})
}

// findCoordinator returns the node that coordinates a key. The first call for a key type creates its internal topic.
func findCoordinator(ctx context.Context, admin *client.Client, keyType int8, key string) (node int, err error) {
	err = wait.Until(ctx, pollInterval, func() error {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKey: key}).RequestWith(ctx, admin)
		if err != nil {
			return wait.Final(err)
		}
		node = int(resp.NodeID)
		if err = kerr.ErrorForCode(resp.ErrorCode); kerr.IsRetriable(err) {
			return err
		}
		return wait.Final(err)
	})
	return node, err
}

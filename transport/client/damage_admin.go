package client

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/dialect"
)

type (
	// OffsetRange is the offsets [From, End).
	OffsetRange = dialect.OffsetRange
	// DamagedRange is a run of offsets that a replica cannot serve until it is repaired.
	DamagedRange = dialect.DamagedRange
	// DamageFacts is what a node knows of damage on its disk.
	DamageFacts = dialect.DamageFacts
	// ReplicaIntegrity is what a node knows of the contents of its own replica.
	ReplicaIntegrity = dialect.ReplicaIntegrity
	// ScrubFinding is a replica that a scrub did not simply find intact.
	ScrubFinding = dialect.ScrubFinding
)

var errNoScrub = &RefusedError{cause: kerr.UnsupportedVersion, text: "its version cannot scrub or give up records"}

// GiveUp has a partition's leader give up its damaged ranges that overlap some offsets, unless one more attempt repairs them. It returns
// the offsets whose records are lost. It does not follow a change of the leader, which may have other damage.
func (c *Client) GiveUp(ctx context.Context, p TopicPartition, leader int32, offsets dialect.OffsetRange) ([]dialect.OffsetRange, error) {
	if err := c.refreshBrokers(ctx); err != nil {
		return nil, err
	}
	q := dialect.DamageRequest{Action: dialect.DamageGiveUp, Topic: p.Topic, Partition: p.Partition, Offsets: offsets, Node: &leader}
	response, err := changeDamage(ctx, c.Broker(int(leader)), q, c.opt.Timeout)
	return response.GivenUp, err
}

type damageCall func(context.Context, kmsg.Requestor, dialect.DamageRequest, time.Duration) (dialect.DamageResponse, error)

func inspectDamage(ctx context.Context, to kmsg.Requestor, q dialect.DamageRequest, timeout time.Duration) (dialect.DamageResponse, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis, req.Topics = int32(min(timeout.Milliseconds(), 1<<31-1)), []kmsg.ListPartitionReassignmentsRequestTopic{}
	req.UnknownTags.Set(dialect.TagDamage, q.Encode())
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return dialect.DamageResponse{}, err
	}
	return damageResponse(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
}

func changeDamage(ctx context.Context, to kmsg.Requestor, q dialect.DamageRequest, timeout time.Duration) (dialect.DamageResponse, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(min(timeout.Milliseconds(), 1<<31-1))
	req.UnknownTags.Set(dialect.TagDamage, q.Encode())
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return dialect.DamageResponse{}, err
	}
	return damageResponse(&resp.UnknownTags, resp.ErrorCode, resp.ErrorMessage)
}

// damageResponse recognizes a node of an earlier release, which takes the request for an empty reassignment.
func damageResponse(tags *kmsg.Tags, code int16, message *string) (dialect.DamageResponse, error) {
	refused := Refused("", code, message)
	field, supported := dialect.Field(tags, dialect.TagDamage)
	switch {
	case !supported && (refused == nil || errors.Is(refused, kerr.NotController)):
		return dialect.DamageResponse{}, errNoScrub
	case refused != nil:
		return dialect.DamageResponse{}, refused
	}
	return dialect.DecodeDamageResponse(field)
}

package logcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// GroupOffset is a committed offset. It has no leader epoch, which would mean nothing in another cluster.
type GroupOffset struct {
	Group     string
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
}

// GroupOffsets returns the offsets of all groups in the selected topics, sorted. It waits for transactions that are committing offsets.
func (c *Conn) GroupOffsets(ctx context.Context, selects func(topic string) bool, wait time.Duration) ([]GroupOffset, error) {
	groups, err := c.listGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	var all []GroupOffset
	for pending := range slices.Chunk(groups, namesPerRequest) {
		err := retry(ctx, max(wait, c.timeout), func(ctx context.Context) (last error) {
			responses := kadm.NewClient(c.Client.Client).FetchManyOffsets(kadm.RequireStable(ctx), pending...)
			var failed []string // only they are retried: busy groups may never be stable at the same time
			for _, group := range pending {
				offsets, err := offsetsOf(responses, group, selects)
				if err != nil {
					failed, last = append(failed, group), fmt.Errorf("offsets of group %s: %w", group, err)
					continue
				}
				all = append(all, offsets...)
			}
			pending = failed
			return last
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b GroupOffset) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

func offsetsOf(responses kadm.FetchOffsetsResponses, group string, selects func(string) bool) (offsets []GroupOffset, err error) {
	r, ok := responses[group]
	switch {
	case !ok:
		return nil, errors.New("the response lacks them")
	case errors.Is(r.Err, kerr.GroupIDNotFound): // deleted since, or a share group
		return nil, nil
	case r.Err != nil:
		return nil, r.Err
	}
	r.Fetched.Each(func(o kadm.OffsetResponse) {
		if !selects(o.Topic) {
			return
		}
		if err = cmp.Or(err, o.Err); o.At >= 0 {
			offsets = append(offsets, GroupOffset{group, o.Topic, o.Partition, o.At, o.Metadata})
		}
	})
	return offsets, err
}

// listGroups lists the groups of all coordinators. ListGroups silently omits those of a coordinator that is down or moving, so the
// offsets topic must keep its leaders during the request.
func (c *Conn) listGroups(ctx context.Context) (names []string, err error) {
	err = retry(ctx, c.timeout, func(ctx context.Context) error {
		before, err := c.coordinators(ctx)
		if err != nil {
			return err
		}
		resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, c)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		names = nil
		for _, g := range resp.Groups {
			names = append(names, g.Group)
		}
		after, err := c.coordinators(ctx)
		if err == nil && !maps.Equal(before, after) {
			err = kerr.CoordinatorLoadInProgress
		}
		return err
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// coordinators returns the leaders of the offsets topic; none if it does not exist or ACLs hide it.
func (c *Conn) coordinators(ctx context.Context) (map[int32]leader, error) {
	t, err := c.topicMetadata(ctx, metadata.OffsetsTopic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	leaders := map[int32]leader{}
	for _, p := range t.Partitions {
		if p.Leader < 0 {
			return nil, kerr.CoordinatorNotAvailable
		}
		leaders[p.Partition] = leader{p.Leader, p.LeaderEpoch}
	}
	return leaders, nil
}

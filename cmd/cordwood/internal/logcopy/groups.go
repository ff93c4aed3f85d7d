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
	"cordwood/transport/client"
)

// GroupOffset is a committed offset. It has no leader epoch, which would mean nothing in another cluster.
type GroupOffset struct {
	Group     string
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
	Share     bool // it is the start offset of a share group
}

// offsetSet collects group offsets. Its keys have neither offset nor metadata.
type offsetSet map[GroupOffset]GroupOffset

// GroupOffsets returns the offsets of all groups in the selected topics, sorted. It waits for transactions that are committing offsets.
// The warnings name the share groups that read a topic and have no offset in it.
func (c *Conn) GroupOffsets(
	ctx context.Context, selects func(topic string) bool, wait time.Duration,
) (offsets []GroupOffset, warnings []string, err error) {
	groups, shareGroups, err := c.listGroups(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list groups: %w", err)
	}
	all := offsetSet{}
	for pending := range slices.Chunk(groups, namesPerRequest) {
		err := retry(ctx, max(wait, c.timeout), func(ctx context.Context) (err error) {
			pending, err = all.fetch(kadm.RequireStable(ctx), c, pending, selects)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	for pending := range slices.Chunk(shareGroups, namesPerRequest) {
		err := c.Retry(ctx, func(ctx context.Context) (err error) {
			pending, err = all.fetchShared(ctx, c, pending, selects)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return all.sorted(), all.unstartedWarnings(), nil
}

// CurrentGroupOffsets is GroupOffsets without waiting: it returns what was committed before any transaction in progress. If some groups
// fail, it returns the offsets of the others with the error.
func (c *Conn) CurrentGroupOffsets(ctx context.Context, selects func(topic string) bool) ([]GroupOffset, error) {
	groups, shareGroups, err := c.listGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("list groups: %w", err)
	}
	all := offsetSet{}
	for groups := range slices.Chunk(groups, namesPerRequest) {
		_, failure := all.fetch(ctx, c, groups, selects)
		err = cmp.Or(err, failure)
	}
	for groups := range slices.Chunk(shareGroups, namesPerRequest) {
		_, failure := all.fetchShared(ctx, c, groups, selects)
		err = cmp.Or(err, failure)
	}
	return all.sorted(), err
}

// fetch adds the offsets that it can read, and returns the groups that lack some. An offset that was read once stays, because those of
// a busy group may never all be stable at the same time.
func (s offsetSet) fetch(ctx context.Context, c *Conn, groups []string, selects func(string) bool) (failed []string, last error) {
	responses := kadm.NewClient(c.Client.Client).FetchManyOffsets(ctx, groups...)
	for _, group := range groups {
		r, ok := responses[group]
		err := r.Err
		if !ok {
			err = errors.New("the response lacks them")
		}
		r.Fetched.Each(func(o kadm.OffsetResponse) {
			key := GroupOffset{Group: group, Topic: o.Topic, Partition: o.Partition}
			if _, known := s[key]; known || !selects(o.Topic) {
				return
			}
			if err = cmp.Or(err, o.Err); o.Err == nil {
				s[key] = GroupOffset{Group: group, Topic: o.Topic, Partition: o.Partition, Offset: o.At, Metadata: o.Metadata}
			}
		})
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // deleted since
			failed, last = append(failed, group), fmt.Errorf("offsets of group %s: %w", group, err)
		}
	}
	return failed, last
}

func (s offsetSet) sorted() []GroupOffset {
	all := slices.DeleteFunc(slices.Collect(maps.Values(s)), func(o GroupOffset) bool { return o.Offset < 0 })
	slices.SortFunc(all, func(a, b GroupOffset) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// ByGroupAndTopic splits offsets into the runs that one CommitImported takes.
func ByGroupAndTopic(offsets []GroupOffset) (runs [][]GroupOffset) {
	for i, o := range offsets {
		if i == 0 || o.Group != offsets[i-1].Group || o.Topic != offsets[i-1].Topic {
			runs = append(runs, nil)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], o)
	}
	return runs
}

// GroupNames lists the groups of all coordinators, sorted.
func (c *Conn) GroupNames(ctx context.Context) ([]string, error) {
	names, shareGroups, err := c.listGroups(ctx)
	return slices.Sorted(slices.Values(slices.Concat(names, shareGroups))), err
}

// listGroups returns the share groups apart from the others. ListGroups silently omits the groups of a coordinator that is down or
// moving, so the offsets topic must keep its leaders during the request.
func (c *Conn) listGroups(ctx context.Context) (names, shareGroups []string, err error) {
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
		names, shareGroups = nil, nil
		for _, g := range resp.Groups {
			if g.GroupType == client.GroupShare {
				shareGroups = append(shareGroups, g.Group)
			} else {
				names = append(names, g.Group)
			}
		}
		after, err := c.coordinators(ctx)
		if err == nil && !maps.Equal(before, after) {
			err = kerr.CoordinatorLoadInProgress
		}
		return err
	})
	slices.Sort(names)
	slices.Sort(shareGroups)
	return slices.Compact(names), slices.Compact(shareGroups), err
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

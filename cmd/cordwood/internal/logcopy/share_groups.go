package logcopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/transport/client"
	"cordwood/transport/dialect"
)

// SkippedOtherType is why CommitImported left the start offsets of a share group alone.
const SkippedOtherType = "it is a consumer group"

// deadLetterTopicConfig is the group config that names a topic.
const deadLetterTopicConfig = "errors.deadletterqueue.topic.name"

// fetchShared is fetch for the start offsets of share groups.
func (s offsetSet) fetchShared(ctx context.Context, c *Conn, groups []string, selects func(string) bool) (failed []string, last error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	outcomes := map[string]error{}
	for _, group := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group})
		outcomes[group] = errors.New("the response lacks them")
	}
	for _, shard := range c.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, g := range shard.Req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
				outcomes[g.GroupID] = shard.Err
			}
			continue
		}
		for _, g := range shard.Resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			outcomes[g.GroupID] = s.addShared(&g, selects)
		}
	}
	for _, group := range groups {
		if err := outcomes[group]; err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // deleted since
			failed, last = append(failed, group), fmt.Errorf("offsets of share group %s: %w", group, err)
		}
	}
	return failed, last
}

func (s offsetSet) addShared(g *kmsg.DescribeShareGroupOffsetsResponseGroup, selects func(string) bool) error {
	failure := kerr.ErrorForCode(g.ErrorCode)
	for _, t := range g.Topics {
		if !selects(t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				failure = kerr.ErrorForCode(p.ErrorCode)
				continue
			}
			key := GroupOffset{Group: g.GroupID, Topic: t.Topic, Partition: p.Partition, Share: true}
			offset := key
			offset.Offset = p.StartOffset
			s[key] = offset
		}
	}
	return failure
}

// ShareGroupsOf returns the share groups among offsets that are sorted by group.
func ShareGroupsOf(sorted []GroupOffset) (groups []string) {
	for _, o := range sorted {
		if o.Share {
			groups = append(groups, o.Group)
		}
	}
	return slices.Compact(groups)
}

// importStartOffsets is CommitImported for a share group. The group is created if necessary.
func (c *Conn) importStartOffsets(ctx context.Context, topic metadata.ImportRef, offsets []GroupOffset) (skipped string, err error) {
	t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: offsets[0].Topic}
	for _, o := range offsets {
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: o.Offset})
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID, req.Topics = offsets[0].Group, []kmsg.AlterShareGroupOffsetsRequestTopic{t}
	dialect.SetImportWriter(&req.UnknownTags, partition.Import{Epoch: topic.Epoch})
	err = retry(ctx, c.timeout, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c)
		if err == nil {
			skipped, err = importOutcome(req.GroupID, resp)
		}
		return err
	})
	return skipped, err
}

func importOutcome(group string, resp *kmsg.AlterShareGroupOffsetsResponse) (skipped string, err error) {
	switch resp.ErrorCode {
	case 0:
	case kerr.NonEmptyGroup.Code:
		return SkippedMembers, nil
	case kerr.GroupIDNotFound.Code:
		return SkippedOtherType, nil
	default:
		return "", client.Refused("share group "+group, resp.ErrorCode, resp.ErrorMessage)
	}
	result, err := only(resp.Topics)
	if err != nil {
		return "", err
	}
	for _, p := range result.Partitions {
		switch p.ErrorCode {
		case 0:
		case kerr.PolicyViolation.Code:
			skipped = SkippedOwn
		default:
			return "", client.Refused(fmt.Sprintf("offset of share group %s in %s/%d", group, result.Topic, p.Partition), p.ErrorCode, nil)
		}
	}
	return skipped, nil
}

// ShareConfigs are the configs of share groups that are set on one group.
type ShareConfigs map[string]string

// ShareConfigs returns those of a group, which need not exist.
func (c *Conn) ShareConfigs(ctx context.Context, group string) (ShareConfigs, error) {
	var configs ShareConfigs
	err := c.Retry(ctx, func(ctx context.Context) error {
		settings, err := c.SetOnGroup(ctx, group, nil, nil)
		configs = ShareConfigs{}
		for _, s := range settings {
			if s.Own && s.OfShareGroups() {
				configs[s.Name] = s.Value
			}
		}
		return err
	})
	return configs, err
}

// Renamed returns the configs with the dead-letter topic under the name that its copy has.
func (s ShareConfigs) Renamed(newName func(topic string) string) ShareConfigs {
	renamed := maps.Clone(s)
	if topic := s[deadLetterTopicConfig]; topic != "" {
		renamed[deadLetterTopicConfig] = newName(topic)
	}
	return renamed
}

// Difference names the first config that differs from those of a copy. It is empty if there is none.
func (s ShareConfigs) Difference(here ShareConfigs) string {
	show := func(configs ShareConfigs, name string) string {
		if value, set := configs[name]; set {
			return fmt.Sprintf("%q", value)
		}
		return "not set"
	}
	names := slices.Concat(slices.Sorted(maps.Keys(s)), slices.Sorted(maps.Keys(here)))
	for _, name := range names {
		if show(s, name) != show(here, name) {
			return fmt.Sprintf("%s is %s in the source and %s here", name, show(s, name), show(here, name))
		}
	}
	return ""
}

// ReplaceShareConfigs changes a group's configs from have to wanted.
func (c *Conn) ReplaceShareConfigs(ctx context.Context, group string, have, wanted ShareConfigs) error {
	var set []client.Setting
	var reset []string
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		set = append(set, client.Setting{Name: name, Value: wanted[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if _, kept := wanted[name]; !kept {
			reset = append(reset, name)
		}
	}
	return c.Retry(ctx, func(ctx context.Context) error {
		_, err := c.SetOnGroup(ctx, group, set, reset)
		return err
	})
}

// Forbidden reports whether ACLs have denied a request about a group's configs.
func Forbidden(err error) bool {
	return errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// GroupHere returns how a group is listed; the zero value if it does not exist.
func (c *Conn) GroupHere(ctx context.Context, name string) (client.ListedGroup, error) {
	groups, err := c.WithGaps(nil).DescribeGroups(ctx, name)
	switch {
	case errors.As(err, new(*client.NoGroupError)):
		return client.ListedGroup{}, nil
	case err != nil:
		return client.ListedGroup{}, err
	}
	return groups[0].ListedGroup, nil
}

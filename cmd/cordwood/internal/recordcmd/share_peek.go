package recordcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// peekShared prints the unfinished records of a share group. It reads the log, and so changes nothing in the group. at has the offsets for
// partitions in which the group has not started.
func peekShared(
	ctx context.Context, a *cli.App, c *client.Client, o *consumeOptions, at map[int32]int64, write func(*kgo.Record) error,
) error {
	groups, err := c.DescribeGroups(ctx, o.share.group)
	if err != nil {
		return err
	}
	if groups[0].Type != client.GroupShare {
		return notAShareGroup(o.share.group)
	}
	isolation, err := ownGroupSetting(ctx, c, o.share.group, metadata.SettingShareIsolation)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		a.Note("the group's isolation level is unknown without DescribeConfigs on it, so aborted records are shown too")
	} else if err != nil {
		return err
	}
	reader := &cli.LogReader{Topic: o.topic, From: at, Committed: isolation == "read_committed"}
	settled, err := seekToStartOffsets(ctx, a, c, o.share.group, reader)
	if err != nil {
		return err
	}
	forEnd := c
	if reader.Committed {
		forEnd = c.WithStableOffsets()
	}
	if reader.Ends, err = forEnd.AllOffsets(ctx, o.topic, cli.SortedKeys(at), client.End); err != nil {
		return err
	}
	left := o.count
	return a.ReadLog(ctx, c, reader, func(r *kgo.Record) (bool, error) {
		ranges := settled[r.Partition]
		for len(ranges) > 0 && ranges[0].Last < r.Offset {
			ranges = ranges[1:]
		}
		settled[r.Partition] = ranges
		if r.Attrs.IsControl() || len(ranges) > 0 && ranges[0].First <= r.Offset {
			return true, nil
		}
		left--
		return left != 0, write(r)
	})
}

// seekToStartOffsets moves a reader to a group's start offsets, and returns the ranges above them that will not be delivered.
func seekToStartOffsets(
	ctx context.Context, a *cli.App, c *client.Client, name string, reader *cli.LogReader,
) (map[int32][]client.SettledRange, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	query := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
		{Topic: reader.Topic, Partitions: cli.SortedKeys(reader.From)},
	}}
	client.RequestSettledRanges(&query)
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{query}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	var partitions []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
	for _, g := range resp.Groups {
		if err := client.Refused("group "+name, g.ErrorCode, g.ErrorMessage); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			partitions = append(partitions, t.Partitions...)
		}
	}
	settled := map[int32][]client.SettledRange{}
	for _, p := range partitions {
		where := fmt.Sprintf("%s/%d", reader.Topic, p.Partition)
		ranges, known := client.SettledRanges(&p)
		switch {
		case p.ErrorCode != 0:
			return nil, client.Refused(where, p.ErrorCode, p.ErrorMessage)
		case p.StartOffset < 0:
			a.Note("%s: the group has not started here, so it may skip the records that are shown", where)
			continue
		case !known:
			a.Note("%s: the cluster reports only the start offset, so finished records after it are shown too", where)
		}
		reader.From[p.Partition], settled[p.Partition] = p.StartOffset, ranges
	}
	return settled, nil
}

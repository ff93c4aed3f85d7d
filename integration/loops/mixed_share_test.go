//go:build integration

package loops

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

var shareGroupAPIs = []kmsg.Key{
	kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge,
	kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
}

// shareGroupSupport returns the share group APIs that a node advertises, and its finalized share.version.
func shareGroupSupport(t *testing.T, n *harness.Node) (keys []kmsg.Key, version int16) {
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "mixed", ClientSoftwareVersion: "1"}
	resp := e2e.Request(t, n, 4, req).(*kmsg.ApiVersionsResponse)
	require.Zero(t, resp.ErrorCode)
	for _, k := range resp.ApiKeys {
		if slices.Contains(shareGroupAPIs, kmsg.Key(k.ApiKey)) {
			keys = append(keys, kmsg.Key(k.ApiKey))
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "share.version" {
			version = f.MaxVersionLevel
		}
	}
	return keys, version
}

func requireNoShareGroups(t *testing.T, n *harness.Node, level int32) {
	keys, version := shareGroupSupport(t, n)
	require.Empty(t, keys, "node %d at metadata level %d", n.ID, level)
	require.Zero(t, version)
}

// consumeFromShareGroup checks that every node offers share groups, and that a record is delivered and its acknowledgement stored.
func consumeFromShareGroup(ctx context.Context, t *testing.T, c *e2e.Cluster) {
	for _, n := range c.Nodes {
		e2e.Await(t, 30*time.Second, "the share group APIs", func() error {
			keys, version := shareGroupSupport(t, n)
			return e2e.Check(slices.Equal(keys, shareGroupAPIs) && version == 2, keys)
		})
	}
	c.CLI("group", "set", "workers", metadata.SettingShareReset+"=earliest").RequireExit(0)
	c.CreateTopic("jobs", 1) // a node that has this topic has the config
	c.Send("jobs", 0, "job")
	cl := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	describe := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}}
	e2e.Await(t, e2e.LongWait, "the acknowledgement", func() error {
		poll, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		cl.PollFetches(poll).EachRecord(func(r *kgo.Record) { // the next poll accepts it
			require.Equal(t, "job", string(r.Value))
		})
		resp, err := describe.RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		topics := resp.Groups[0].Topics
		return e2e.Check(len(topics) == 1 && topics[0].Partitions[0].StartOffset == 1, resp.Groups)
	})
}

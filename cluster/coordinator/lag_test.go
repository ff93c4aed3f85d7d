package coordinator_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cluster/coordinator"
	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

func TestLagIsMeasuredOnRequestAndOutlivesSilentLeaders(t *testing.T) {
	var later atomic.Int64 // by how much the clock is ahead
	silent := coordinator.PartitionLag{End: -1}
	response := coordinator.PartitionLag{End: 10, Left: partition.Left{Next: 6, Time: 1000}}
	var queries atomic.Int32
	var leader atomic.Pointer[coordinator.PartitionLag]
	hang := make(chan struct{})
	c, err := coordinator.New(coordinator.Options{
		Image: metadata.NewState().Image,
		Log:   &memLog{epoch: 1}, Group: group.DefaultOptions(), Exists: func(record.TopicID) bool { return true },
		Now: func() time.Time { return time.Now().Add(time.Duration(later.Load())) },
		Ahead: func(ctx context.Context, at []group.Position) (out []coordinator.PartitionLag) {
			queries.Add(1)
			a := leader.Load()
			if a == nil {
				<-hang
				a = &silent
			}
			for range at {
				out = append(out, *a)
			}
			return out
		},
	})
	require.NoError(t, err)
	defer c.Close()
	defer close(hang)
	c.Lead(id, 1)
	awaitReady(t, c)
	require.Zero(t, commit(t, c, 5))
	lag := func() int64 {
		t.Helper()
		samples, left := c.Readings()
		require.Zero(t, left)
		require.Len(t, samples, 1)
		require.Equal(t, "g", samples[0].Group)
		topics := samples[0].Topics()
		require.Len(t, topics, 1)
		require.Equal(t, time.UnixMilli(1000), topics[0].Oldest)
		return topics[0].Records
	}
	require.Zero(t, queries.Load(), "no scrape yet")
	leader.Store(&response)
	require.EqualValues(t, 4, lag())
	require.EqualValues(t, 4, lag())
	require.EqualValues(t, 1, queries.Load(), "the second reader shares the response")
	later.Add(int64(time.Minute))
	leader.Store(&silent)
	require.EqualValues(t, 4, lag(), "the leader's last response counts")
	later.Add(int64(time.Minute))
	leader.Store(nil)
	require.EqualValues(t, 4, lag(), "nobody waits long for a leader that hangs")
	require.EqualValues(t, 3, queries.Load())
}

func TestEveryGroupHasItsLagBeyondOneQuery(t *testing.T) {
	const groups, partitions = 300, 50
	c, err := coordinator.New(coordinator.Options{
		Image: metadata.NewState().Image,
		Log:   &memLog{epoch: 1}, Group: group.DefaultOptions(), Exists: func(record.TopicID) bool { return true },
		Ahead: func(_ context.Context, at []group.Position) (out []coordinator.PartitionLag) {
			for _, p := range at[:min(len(at), 10_000)] {
				out = append(out, coordinator.PartitionLag{End: groups, Left: partition.Left{Next: p.Offset}})
			}
			return out
		},
	})
	require.NoError(t, err)
	defer c.Close()
	c.Lead(id, 1)
	awaitReady(t, c)
	want, got := map[string]int64{}, map[string]int64{}
	for i := range int64(groups) {
		req := commitOf(i)
		req.Group = fmt.Sprint("g", i)
		for p := int32(1); p < partitions; p++ {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: i})
		}
		require.Zero(t, roundTrip[*kmsg.OffsetCommitResponse](t, c, req).Topics[0].Partitions[0].ErrorCode)
		want[req.Group] = partitions * (groups - i)
	}
	var samples []coordinator.LagSample
	require.Eventually(t, func() bool { samples, _ = c.Readings(); return samples != nil }, time.Minute, time.Millisecond)
	for _, s := range samples {
		got[s.Group] = s.Topics()[0].Records
	}
	require.Equal(t, want, got)
	offsets, _ := c.LagUsage()
	require.Equal(t, groups*partitions, offsets)
}

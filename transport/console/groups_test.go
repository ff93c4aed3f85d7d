package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/transport/client"
)

func TestGroupAtAHeldStableOffsetIsBlocked(t *testing.T) {
	blocked := map[client.TopicPartition]bool{{Topic: "t"}: true}
	for p, want := range map[client.GroupPartition]string{
		{Member: "m", Committed: 5}:               "blocked by a transaction",
		{Member: "m", Committed: 4}:               "blocked by a transaction", // before a marker
		{Member: "m", Committed: 9}:               "keeping up",               // read_uncommitted
		{Member: "m", Committed: 2, Lag: 3}:       "keeping up",
		{Member: "m", Committed: 5, Partition: 1}: "keeping up",
		{Committed: 5}:                            "keeping up", // no longer subscribed
	} {
		p.Topic, p.LogEnd = "t", 5
		g := &client.Group{Members: []client.GroupMember{{ID: "m"}}, Partitions: []client.GroupPartition{p}}
		require.Equal(t, want, groupRow(g, blocked, time.Now()).Says, "%+v", p)
	}
}

func TestMemberThatWorksOffAnotherBacklogIsNotStalled(t *testing.T) {
	now := time.Now()
	waiting := client.GroupPartition{Member: "m", LogEnd: 9, Lag: 9, LagSeconds: 600, Moved: now.Add(-10 * time.Minute).UnixMilli()}
	for other, want := range map[client.GroupPartition]string{
		{Member: "m", LagSeconds: 600}:     "lagging",
		{Member: "m", LagSeconds: 1}:       "stalled", // it has time for new records
		{Member: "other", LagSeconds: 600}: "stalled",
	} {
		other.Partition, other.LogEnd, other.Lag, other.Moved = 1, 9, 1, now.UnixMilli()
		g := &client.Group{Members: []client.GroupMember{{ID: "m"}}, LagSeconds: 600, Partitions: []client.GroupPartition{waiting, other}}
		require.Equal(t, want, groupRow(g, nil, now).Says, "%+v", other)
	}
}

func TestLagWithoutAPartitionIsNotKeepingUp(t *testing.T) {
	g := &client.Group{Members: []client.GroupMember{{ID: "m"}}, Uncommitted: 7, Partitions: []client.GroupPartition{
		{Member: "m", Committed: 5, LogEnd: 5}, {Member: "m", Partition: 1, Committed: -1, Lag: -1, LogEnd: 7, Uncommitted: 7},
	}}
	require.Equal(t, "lag partly unknown", groupRow(g, nil, time.Now()).Says)
}

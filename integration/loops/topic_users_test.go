//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// usersOf is what `cordwood topic users` reports. Any time that the nodes have watched is enough.
func usersOf(t *testing.T, c *e2e.Cluster, topic string) (u client.TopicUsers) {
	t.Helper()
	result := c.CLI("topic", "users", topic, "--watched", "0s", "-o", "json")
	result.DecodeJSON(&u)
	require.Equal(t, u.Verdict == client.TopicUnused, result.Code == 0, "%s", result)
	return u
}

// TestUsersOfATopic lets a producer, a member of a group and a plain consumer use one topic, and nobody another. Only the second may be
// deleted, and only while every node responds.
func TestUsersOfATopic(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("orders", 3)
	c.CreateTopic("idle", 3)
	shop := c.Client(kgo.ClientID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range int32(3) {
		r := &kgo.Record{Topic: "orders", Partition: p, Value: []byte("x")}
		require.NoError(t, shop.ProduceSync(t.Context(), r).FirstErr())
	}
	fromStart := kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())
	for _, reader := range []*kgo.Client{
		c.Client(kgo.ClientID("billing-1"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), fromStart),
		c.Client(kgo.ClientID("audit"), kgo.ConsumeTopics("orders"), fromStart),
	} {
		for read := 0; read < 3; {
			f := reader.PollFetches(t.Context())
			require.NoError(t, f.Err())
			read += f.NumRecords()
		}
	}
	u := usersOf(t, c, "orders")
	require.Equal(t, client.TopicUsed, u.Verdict, u.Reason)
	type use struct{ use, client, group string }
	var uses []use
	for _, x := range u.Users {
		require.Equal(t, "127.0.0.1", x.Host)
		require.Contains(t, x.Software, "kgo")
		uses = append(uses, use{x.Use, x.ClientID, first(x.Groups)})
	}
	require.ElementsMatch(t, []use{{"writes", "shop", ""}, {"reads", "billing-1", "billing"}, {"reads", "audit", ""}}, uses)

	// None of these requests is a use, and neither is replication.
	for _, question := range []string{"describe", "safety", "latency"} {
		c.CLI("topic", question, "idle").RequireExit(0)
	}
	c.AwaitInSync("idle")
	u = usersOf(t, c, "idle")
	require.Equal(t, client.TopicUnused, u.Verdict, u.Reason)
	c.CLI("topic", "users", "idle").RequireExit(7) // the nodes have only just started

	require.NoError(t, c.Nodes[2].Kill())
	for range 2 { // at once, and when the others know that it is dead
		u = usersOf(t, c, "idle")
		require.Equal(t, client.TopicUnknown, u.Verdict, u.Reason)
		require.Equal(t, []int32{int32(c.Nodes[2].ID)}, u.Silent)
		e2e.AwaitFenced(t, c.Nodes[0], c.Nodes[2], 30*time.Second)
	}
	require.NoError(t, c.Nodes[2].Start())
	e2e.Await(t, 30*time.Second, "a response from the node that was killed", func() error {
		u = usersOf(t, c, "idle")
		return e2e.Check(len(u.Silent) == 0, u)
	})
	require.Equal(t, client.TopicUnused, u.Verdict, u.Reason)
	require.Equal(t, "node 3 started", u.Since)

	c.CLI("produce", "idle", "--count", "1").RequireExit(0)
	u = usersOf(t, c, "idle")
	require.Equal(t, client.TopicUsed, u.Verdict, u.Reason)
	require.True(t, slices.ContainsFunc(u.Users, func(x client.TopicUser) bool { return x.ClientID == "cordwood" }))
}

// TestTopicIsNotSafeWhileItsGroupMoves: a group that keeps offsets counts at any moment, also when neither coordinator lists it.
func TestTopicIsNotSafeWhileItsGroupMoves(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("idle", 1)
	asked := c.Admin()
	idle, err := asked.Topics(t.Context(), "idle")
	require.NoError(t, err)
	id, err := record.ParseTopicID(idle[0].ID)
	require.NoError(t, err)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "billing"
	at := kmsg.NewOffsetCommitRequestTopicPartition()
	at.Offset = 5
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: "idle", TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{at},
	}}
	e2e.Await(t, 10*time.Second, "a committed offset", func() error {
		resp, err := commit.RequestWith(t.Context(), asked.Client)
		return e2e.Check(err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0, resp, err)
	})

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var asking sync.WaitGroup
	asking.Go(func() {
		for ctx.Err() == nil {
			if u, err := asked.TopicUsers(ctx, "idle", 0); err == nil && ctx.Err() == nil {
				assert.Equal(t, client.TopicUsed, u.Verdict, u.Reason)
			}
		}
	})
	partition := fmt.Sprintf("%s/%d", metadata.OffsetsTopic, group.PartitionOf("billing", 50))
	for i := range 15 {
		c.CLI("partition", "elect", partition, "--to", fmt.Sprint(i%3+1))
	}
	stop()
	asking.Wait()
}

func first(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return names[0]
}

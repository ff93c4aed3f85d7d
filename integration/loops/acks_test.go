//go:build integration

package loops

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestCommitRuleIsTheSameWhicheverToolSetsIt creates one topic with the quorum rule and alters another one to it as Kafka's
// tools do. Settings, partitions and the sentence of topic describe must be the same.
func TestCommitRuleIsTheSameWhicheverToolSetsIt(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CLI("topic", "create", "o", "-p", "3", "-r", "3", "--acks", "quorum").RequireExit(0)
	c.AwaitTopic("o")
	c.CreateTopic("k", 3)
	admin := kadm.NewClient(c.Client())
	ctx := e2e.Context(t, time.Minute)
	set := func(name, value string) kadm.AlterConfig {
		return kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: kadm.StringPtr(value)}
	}
	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{set("commit.rule", "quorum"), set("min.acks", "all")}, "k")
	require.NoError(t, err)
	for _, a := range altered {
		require.NoError(t, a.Err, a.ErrMessage)
	}

	var records []string
	for _, name := range []string{"o", "k"} {
		for _, v := range c.AwaitEverywhere(name, 30*time.Second, "the quorum rule in force",
			func(v client.Partition) bool { return e2e.Settled(v) && v.Info.Rule == "quorum" }) {
			records = append(records, fmt.Sprintf("%d: %s %s %s %d %d", v.Number, v.Info.Rule, v.Info.Durability, v.Info.Recovery, v.Info.MinISR,
				len(v.Replicas)))
		}
	}
	require.Equal(t, records[:3], records[3:])
	described, err := admin.DescribeTopicConfigs(ctx, "o", "k")
	require.NoError(t, err)
	values := map[string]map[string]string{}
	for _, r := range described {
		require.NoError(t, r.Err)
		values[r.Name] = map[string]string{}
		for _, s := range r.Configs {
			values[r.Name][s.Key] = s.MaybeValue()
		}
	}
	require.Equal(t, "quorum", values["o"]["commit.rule"])
	require.Equal(t, "all", values["o"]["min.acks"])
	require.Equal(t, values["o"], values["k"])

	for _, name := range []string{"o", "k"} {
		c.AwaitInSync(name)
		lines := strings.Split(strings.TrimSpace(c.CLI("topic", "describe", name).RequireExit(0).Stdout), "\n")
		require.Equal(t, []string{
			"acknowledged when  2 of 3 replicas have it in memory",
			"survives           kill -9 of every process and the loss of any 1 of 3 nodes",
			"may be lost with   power loss on 2 nodes",
			"blocked by         fewer than 2 of 3 replicas alive (now 3)",
		}, lines[len(lines)-4:])
	}
}

// TestMinAcksRaisesWeakerAcks pauses both followers of a topic with min.acks=all. A producer with acks=1 must wait
// until one follower is back, and its batches must be counted as raised.
func TestMinAcksRaisesWeakerAcks(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CLI("topic", "create", "o", "-p", "1", "-r", "3", "--acks", "quorum").RequireExit(0)
	c.AwaitTopic("o")
	c.AwaitInSync("o")
	leader := c.Leader("o", 0)
	followers := c.Others(leader)
	end := func() float64 {
		return e2e.Metric(t, leader, `cordwood_partition_log_end_offset{partition="0",topic="o"}`)
	}
	raised := `cordwood_produce_acks_raised_total{topic="o"}`

	client := e2e.At(t, leader.External).Client(kgo.DefaultProduceTopic("o"), kgo.RequiredAcks(kgo.LeaderAck()),
		kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(30*time.Second))
	ctx := e2e.Context(t, time.Minute)
	require.NoError(t, client.ProduceSync(ctx, kgo.StringRecord("warm")).FirstErr())
	before, counted := end(), e2e.Metric(t, leader, raised)
	require.Equal(t, 1.0, counted)

	for _, n := range followers {
		require.NoError(t, n.Pause())
	}
	acked := make(chan error, 1)
	client.Produce(ctx, kgo.StringRecord("waits"), func(_ *kgo.Record, err error) { acked <- err })
	e2e.Await(t, 10*time.Second, "the leader has the record", func() error {
		offset := end()
		return e2e.Check(offset == before+1, offset)
	})
	alone := time.Now()
	e2e.During(t, time.Second, func() { require.Empty(t, acked, "acknowledged by the leader alone") })
	require.NoError(t, followers[0].Resume())
	select {
	case err := <-acked:
		require.NoError(t, err)
	case <-time.After(20 * time.Second):
		require.FailNow(t, "not acknowledged with two of three replicas")
	}
	t.Logf("acks=1 was answered %s after the followers stood still, with one of them back", time.Since(alone).Round(time.Millisecond))
	require.Equal(t, 2.0, e2e.Metric(t, leader, raised))
	require.NoError(t, followers[1].Resume())
	c.AwaitInSync("o")
	require.Contains(t, c.CLI("topic", "describe", "o").RequireExit(0).Stdout, "min.acks=all, since the current leaders started: 2\n")
}

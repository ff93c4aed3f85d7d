//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

const (
	throttledBytes = 12 << 20
	throttledRate  = 2 << 20 // bytes per second
)

// throttles are the settings of a node that kafka-reassign-partitions removes with --verify, set or not.
var throttles = []string{metadata.SettingLeaderRate, metadata.SettingFollowerRate, metadata.SettingMoveRate}

// TestThrottledReassignmentTakesItsTime moves a replica as kafka-reassign-partitions --throttle does, with a writer that waits for
// all in-sync replicas. They are throttled too and must not be delayed. Then it cleans up as --verify does.
func TestThrottledReassignmentTakesItsTime(t *testing.T) {
	e2e.Exclusive(t, "it asserts a copy rate and a latency")
	table := resultTable(t, "round", "rule", "MiB", "MiB/s", "expected", "moved in", "median ack before", "median ack during", "verdict")
	for round := range e2e.Rounds(1) {
		rule := bothRules[round%len(bothRules)]
		c := e2e.Start(t, 4, harness.Options{})
		ctx := e2e.Context(t, 2*time.Minute)
		adminClient := c.Admin()
		tool := reassignTool{t, ctx, adminClient.Client}
		c.CreateTopicOn("moved", [][]int32{{1, 2, 3}}, "commit.rule="+rule)
		fill(t, c, "moved", throttledBytes)
		c.AwaitInSync("moved")
		tool.clear("moved", 1, 2, 3, 4) // --verify of an earlier move: nothing is set

		w := c.StartWriter("moved", fmt.Sprintf("r%d", round), 100)
		require.NoError(t, w.WaitAcked(ctx, 200), "connections and caches are warm")
		from := time.Now()
		require.NoError(t, w.WaitAcked(ctx, 300))
		moving := time.Now()
		tool.topic("moved", kmsg.IncrementalAlterConfigOpSet, map[string]string{
			metadata.SettingLeaderThrottled: "0:1,0:2,0:3", metadata.SettingFollowerThrottled: "0:4",
		})
		for node := range int32(4) {
			rate := strconv.Itoa(throttledRate)
			tool.node(node+1, kmsg.IncrementalAlterConfigOpSet, map[string]string{throttles[0]: rate, throttles[1]: rate})
		}
		tool.reassign("moved", 1, 2, 4)
		e2e.AwaitPartitions(t, c.Nodes[0], "moved", time.Minute, "the replica has moved", func(p client.Partition) bool {
			return slices.Equal(p.Replicas, []int32{1, 2, 4}) && slices.Contains(p.ISR, 4)
		})
		moved := time.Now()
		before, during := percentile(w.Times(from, moving), 0.5), percentile(w.Times(moving, moved), 0.5)
		described := c.CLI("topic", "describe", "moved").RequireExit(0).Stdout
		tool.clear("moved", 1, 2, 3, 4)
		v := c.StopAndVerify("moved", w)

		expected := time.Duration(throttledBytes) * time.Second / throttledRate
		table.Add(round, rule, throttledBytes>>20, throttledRate>>20, expected, moved.Sub(moving), fine(before), fine(during), v.Verdict)
		v.RequireOK(t)
		require.Contains(t, described, "throttled")
		require.Greater(t, moved.Sub(moving), expected*8/10)
		require.Less(t, moved.Sub(moving), 2*expected)
		require.Less(t, during, before+100*time.Millisecond, "a throttled fetch waits for up to 500 ms")
		for _, n := range c.Nodes {
			require.Empty(t, tool.set(kmsg.ConfigResourceTypeBroker, strconv.Itoa(n.ID), throttles...))
		}
		require.Empty(t, tool.set(kmsg.ConfigResourceTypeTopic, "moved", metadata.SettingLeaderThrottled, metadata.SettingFollowerThrottled))
		adminClient.Close()
		require.NoError(t, c.Close())
	}
}

// fill writes records of 10 KiB to the first partition of a topic.
func fill(t *testing.T, c *e2e.Cluster, topic string, bytes int) {
	t.Helper()
	client := c.Client(kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	records := make([]*kgo.Record, bytes/(10<<10))
	value := make([]byte, 10<<10)
	for i := range records {
		records[i] = &kgo.Record{Value: value}
	}
	require.NoError(t, client.ProduceSync(e2e.Context(t, time.Minute), records...).FirstErr())
}

// reassignTool sends what kafka-reassign-partitions 4.4.0 sends.
type reassignTool struct {
	t      *testing.T
	ctx    context.Context
	client *kgo.Client
}

// alter changes settings of one resource. A deletion has no value.
func (r *reassignTool) alter(to kmsg.Requestor, kind kmsg.ConfigResourceType, name string, op kmsg.IncrementalAlterConfigOp,
	settings map[string]string) {
	r.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	x := kmsg.NewIncrementalAlterConfigsRequestResource()
	x.ResourceType, x.ResourceName = kind, name
	for k, v := range settings {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op = k, op
		if op == kmsg.IncrementalAlterConfigOpSet {
			c.Value = &v
		}
		x.Configs = append(x.Configs, c)
	}
	req.Resources = append(req.Resources, x)
	resp, err := req.RequestWith(r.ctx, to)
	require.NoError(r.t, err)
	require.Len(r.t, resp.Resources, 1)
	require.NoError(r.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode), "%s: %v", name, resp.Resources[0].ErrorMessage)
}

func (r *reassignTool) topic(name string, op kmsg.IncrementalAlterConfigOp, settings map[string]string) {
	r.t.Helper()
	r.alter(r.client, kmsg.ConfigResourceTypeTopic, name, op, settings)
}

// node changes settings of a node, at that node.
func (r *reassignTool) node(id int32, op kmsg.IncrementalAlterConfigOp, settings map[string]string) {
	r.t.Helper()
	r.alter(r.client.Broker(int(id)), kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), op, settings)
}

// clear removes all throttles, set or not, as --verify does when the moves are done.
func (r *reassignTool) clear(topic string, nodes ...int32) {
	r.t.Helper()
	for _, id := range nodes {
		r.node(id, kmsg.IncrementalAlterConfigOpDelete, map[string]string{throttles[0]: "", throttles[1]: "", throttles[2]: ""})
	}
	r.topic(topic, kmsg.IncrementalAlterConfigOpDelete, map[string]string{
		metadata.SettingLeaderThrottled: "", metadata.SettingFollowerThrottled: "",
	})
}

func (r *reassignTool) reassign(topic string, replicas ...int32) {
	r.t.Helper()
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	x := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	x.Topic, p.Replicas = topic, replicas
	x.Partitions = append(x.Partitions, p)
	req.Topics = append(req.Topics, x)
	resp, err := req.RequestWith(r.ctx, r.client)
	require.NoError(r.t, err)
	require.NoError(r.t, kerr.ErrorForCode(resp.ErrorCode))
	require.NoError(r.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// set returns those of the settings that have another value than the default.
func (r *reassignTool) set(kind kmsg.ConfigResourceType, name string, settings ...string) (l []string) {
	r.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	x := kmsg.NewDescribeConfigsRequestResource()
	x.ResourceType, x.ResourceName, x.ConfigNames = kind, name, settings
	req.Resources = append(req.Resources, x)
	resp, err := req.RequestWith(r.ctx, r.client)
	require.NoError(r.t, err)
	require.Len(r.t, resp.Resources, 1)
	require.NoError(r.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	for _, c := range resp.Resources[0].Configs {
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			l = append(l, c.Name)
		}
	}
	return l
}

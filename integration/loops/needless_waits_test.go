//go:build integration

package loops

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// These tests check outcomes that used to make clients wait. make pauses measures the waits themselves.

// startAcksOneWriter starts a producer whose acknowledged records the followers lack at almost every moment.
func startAcksOneWriter(c *e2e.Cluster, topic string) *workload.Writer {
	return c.StartWriterWith(workload.WriterOptions{Topic: topic, Tag: "w", Rate: 200, Size: 50,
		Client: []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}})
}

// stopAndFindAcked stops the writers and finds every record that they had acknowledged.
func stopAndFindAcked(t *testing.T, c *e2e.Cluster, writers e2e.Writers) {
	for topic, w := range writers {
		e2e.StopWriter(t, w, time.Minute)
		v := c.Verify(topic, w.File)
		require.Zero(t, v.Lost, topic)
		require.Equal(t, v.Acknowledged, v.Found, topic)
	}
}

// TestSlowFollowerIsNotChosenAndStaysInSync drains and stops leaders whose first follower lags by more than a transfer's pause.
func TestSlowFollowerIsNotChosenAndStaysInSync(t *testing.T) {
	e2e.Parallel(t)
	for _, event := range []string{"drain", "shutdown"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			c := e2e.Start(t, 3, harness.Options{})
			writers := e2e.Writers{}
			for _, rule := range bothRules {
				c.CreateTopicOn(rule, [][]int32{{1, 2, 3}}, "commit.rule="+rule)
				c.AwaitInSync(rule)
			}
			require.NoError(t, c.Admin().DelayNode(t.Context(), 2, 2*time.Second))
			for _, rule := range bothRules {
				writers[rule] = startAcksOneWriter(c, rule)
			}
			writers.AwaitAcked(t.Context(), t, 400)

			if event == "drain" {
				c.CLIf("node drain 1").RequireExit(0)
			} else {
				e2e.StopNodes(t, c.Node(1))
			}
			for _, rule := range bothRules {
				p := e2e.AwaitPartitions(t, c.Node(3), rule, e2e.LongWait, "a successor", func(p client.Partition) bool { return p.Leader > 1 })[0]
				require.EqualValues(t, 3, p.Leader, rule)
				if rule == "isr" {
					require.Subset(t, p.ISR, []int32{2, 3}, "without node 1 the successor would refuse writes")
				}
			}
			require.NoError(t, c.Admin().DelayNode(t.Context(), 2, 0))
			stopAndFindAcked(t, c, writers)
		})
	}
}

// TestSlowHeartbeatsLoseNoAcksOneRecord elects an added replica and then cancels its move, while a heartbeat takes longer than a transfer.
func TestSlowHeartbeatsLoseNoAcksOneRecord(t *testing.T) {
	e2e.Parallel(t)
	opt := e2e.WithRoundTrip(t, 20*time.Millisecond)
	opt.ClusterSettings = []string{"heartbeat_interval: 3s", "session_timeout: 9s"}
	c := e2e.Start(t, 5, opt)
	c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
	c.AwaitInSync("t")
	e2e.StopNodes(t, c.Node(5)) // so that the move cannot finish
	writers := e2e.Writers{"t": startAcksOneWriter(c, "t")}
	c.CLIf("partition move t/0 --to 1,4,5").RequireExit(0)
	c.AwaitEverywhere("t", e2e.LongWait, "node 4 in sync", func(p client.Partition) bool { return slices.Contains(p.ISR, 4) })
	require.Contains(t, c.CLIf("partition move t/0").RequireExit(0).Stdout, "The move waits for node 5, which is down.")

	c.CLIf("partition elect t/0 --to 4").RequireExit(0)
	writers.AwaitAcked(t.Context(), t, 100)
	c.CLIf("partition move t/0 --cancel").RequireExit(0)
	writers.AwaitAcked(t.Context(), t, 100)
	stopAndFindAcked(t, c, writers)
}

// TestMoveWaitsUntilItsCopyKeepsUp moves a quorum partition to two nodes that fetch more slowly than its producer writes. The log is short
// when they begin, so they soon have all that it had then.
func TestMoveWaitsUntilItsCopyKeepsUp(t *testing.T) {
	e2e.Parallel(t)
	added := []int32{4, 5}
	c := e2e.Start(t, 5, harness.Options{NodeSettings: func(node int) string {
		if slices.Contains(added, int32(node)) {
			return "replication: { fetch_max_bytes: 16KiB }"
		}
		return ""
	}})
	c.CreateTopicOn("t", [][]int32{{1, 2, 3}}, "commit.rule=quorum")
	c.AwaitInSync("t")
	for _, id := range added {
		require.NoError(t, c.Admin().DelayNode(t.Context(), id, 2*time.Second))
	}
	w := c.StartWriterWith(workload.WriterOptions{Topic: "t", Tag: "w", Rate: 200, Size: 5000})
	ctx := e2e.Context(t, 2*time.Minute)
	require.NoError(t, w.WaitAcked(ctx, 1))
	c.CLIf("partition move t/0 --to 1,4,5").RequireExit(0)
	require.NoError(t, w.WaitAcked(ctx, 1500))

	partitions, err := e2e.FetchPartitions(ctx, c.Node(1), "t")
	require.NoError(t, err)
	require.Equal(t, []int32{1, 4, 5}, partitions[0].Info.Adding, "joint consensus has not begun")
	require.Contains(t, c.CLIf("partition move t/0").RequireExit(0).Stdout, "The move waits for node 4 to catch up with the producers")
	for _, id := range added {
		require.NoError(t, c.Admin().DelayNode(t.Context(), id, 0))
	}
	c.CLIf("partition move t/0 --to 1,4,5 --wait").RequireExit(0)
	c.StopAndVerify("t", w).RequireOK(t)
}

// TestWriteFailsOnceTooFewReplicasRemain lets a follower hang while a write with min.acks=3 waits for it. The response must come with
// the fencing, not with the request's timeout.
func TestWriteFailsOnceTooFewReplicasRemain(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	for _, rule := range bothRules {
		c.CreateTopicOn(rule, [][]int32{{1, 2, 3}}, "commit.rule="+rule, "min.acks=3")
		c.AwaitInSync(rule)
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(time.Hour.Milliseconds())
	for _, rule := range bothRules {
		batch := record.NewBatch(0, record.NewRecord{Timestamp: time.Now().UnixMilli(), Value: []byte(rule)})
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: rule, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}})
	}
	require.NoError(t, c.Node(3).Pause())
	resp, err := e2e.TryRequest(e2e.Context(t, time.Minute), c.Node(1), 9, req)
	require.NoError(t, err)
	require.NoError(t, c.Node(3).Resume())

	topics := resp.(*kmsg.ProduceResponse).Topics
	require.Len(t, topics, len(bothRules))
	for _, topic := range topics {
		require.Equal(t, kerr.NotEnoughReplicasAfterAppend, kerr.ErrorForCode(topic.Partitions[0].ErrorCode), topic.Topic)
	}
}

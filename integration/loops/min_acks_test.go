//go:build integration

package loops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// acksTopic is a topic on nodes 1, 2 and 3, led by node 1.
type acksTopic struct {
	rule    string
	minAcks int16 // -1: all
	minISR  int
}

func (a acksTopic) name() string { return fmt.Sprintf("%s.acks%d.isr%d", a.rule, a.minAcks, a.minISR) }

// needs restates the table of docs/guarantees.md: the copies that a write waits for, and whether it waits for its commit.
func (a acksTopic) needs(acks int16) (copies int, commit bool) {
	writeQuorum := max(2, a.minISR)
	copies = int(max(1, acks, a.minAcks))
	commit = acks == -1 || a.minAcks == -1 || copies >= writeQuorum
	switch {
	case commit && a.rule == "quorum":
		copies = max(copies, writeQuorum)
	case commit:
		copies = max(copies, a.minISR)
	}
	return copies, commit
}

// acksWrite is one cell of the matrix.
type acksWrite struct {
	topic acksTopic
	acks  int16
}

// produceWithAcks sends one record to the leader and returns the error of the response.
func produceWithAcks(ctx context.Context, leader *harness.Node, topic, value string, acks int16, timeout time.Duration) error {
	batch := record.NewBatch(0, record.NewRecord{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	resp, err := e2e.TryRequest(ctx, leader, 9, &kmsg.ProduceRequest{Acks: acks, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// copiesOnDisk counts the nodes whose segment files contain a value.
func copiesOnDisk(t *testing.T, c *e2e.Cluster, topic, value string) (copies int) {
	for _, n := range c.Nodes {
		segments, err := filepath.Glob(filepath.Join(ondisk.Dir(n.DataDir(), topic, 0), "*.log"))
		assert.NoError(t, err)
		for _, segment := range segments {
			content, err := os.ReadFile(segment)
			assert.NoError(t, err)
			copies += bytes.Count(content, []byte(value))
		}
	}
	return copies
}

// TestEveryCombinationOfAcks writes with every acks to topics with every rule, min.acks and min.insync.replicas, while 0, 1 and 2
// followers are stopped: 288 combinations. With a paused follower, which is not known to be down, it repeats 96 of them.
func TestEveryCombinationOfAcks(t *testing.T) {
	e2e.Parallel(t)
	// Node 1 is the only voter, so that both followers can stop. No timeout removes the paused one.
	c := e2e.Start(t, 3, harness.Options{
		Roles: map[int]string{2: "broker", 3: "broker"}, RaftSettings: []string{"voters: 1"},
		ClusterSettings: []string{"session_timeout: 2m"}, Settings: "replication: { lag_time_max: 2m }",
	})
	leader := c.Node(1)
	var topics []acksTopic
	var writes []acksWrite
	for _, rule := range []string{"isr", "quorum"} {
		for _, minAcks := range []int16{0, 2, 3, -1} {
			for minISR := 1; minISR <= 3; minISR++ {
				topic := acksTopic{rule, minAcks, minISR}
				topics = append(topics, topic)
				c.CreateTopicOn(topic.name(), [][]int32{{1, 2, 3}},
					"commit.rule="+rule, fmt.Sprint("min.acks=", minAcks), "min.insync.replicas="+strconv.Itoa(minISR))
				for _, acks := range []int16{1, 2, 3, -1} {
					writes = append(writes, acksWrite{topic, acks})
				}
			}
		}
	}

	// writeAll sends all writes at once. expect returns nil for those that must be acknowledged.
	writeAll := func(phase string, expect func(topic acksTopic, copies int, commit bool) error) {
		var wg sync.WaitGroup
		for _, w := range writes {
			wg.Go(func() {
				copies, commit := w.topic.needs(w.acks)
				want, timeout := expect(w.topic, copies, commit), 10*time.Second
				if errors.Is(want, kerr.RequestTimedOut) {
					timeout = time.Second
				}
				value := fmt.Sprintf("<%s, %s, acks=%d>", phase, w.topic.name(), w.acks)
				assert.Equal(t, want, produceWithAcks(t.Context(), leader, w.topic.name(), value, w.acks, timeout), value)
				switch held := copiesOnDisk(t, c, w.topic.name(), value); {
				case want == nil:
					assert.GreaterOrEqual(t, held, copies, "%s is acknowledged", value)
				case errors.Is(want, kerr.NotEnoughReplicas):
					assert.Zero(t, held, "%s is rejected", value)
				}
			})
		}
		wg.Wait()
	}
	withLive := func(live int) {
		for _, topic := range topics {
			e2e.AwaitPartitions(t, leader, topic.name(), 30*time.Second, "the ISR", func(p client.Partition) bool {
				return p.Leader == 1 && len(p.ISR) == live && p.Live() == live
			})
		}
		// Replicas apply metadata after the node serves it, but in order: a write to a later topic shows that they have the ISR.
		barrier := fmt.Sprint("barrier", live)
		c.CreateTopicOn(barrier, [][]int32{{1}})
		c.Send(barrier, 0, "applied")
		writeAll(fmt.Sprint(live, " alive"), func(_ acksTopic, copies int, _ bool) error {
			if copies > live {
				return kerr.NotEnoughReplicas
			}
			return nil
		})
		requireVerdictsMatchAcksAll(t, leader, topics, live)
	}

	withLive(3)
	require.NoError(t, c.Node(3).Pause())
	writeAll("paused", func(topic acksTopic, copies int, commit bool) error {
		if copies == 3 || commit && topic.rule == "isr" {
			return kerr.RequestTimedOut
		}
		return nil
	})
	require.NoError(t, c.Node(3).Resume())
	e2e.StopNodes(t, c.Node(3))
	withLive(2)
	e2e.StopNodes(t, c.Node(2))
	withLive(1)
}

// requireVerdictsMatchAcksAll checks that health, topic safety and topic describe call exactly those topics blocked that reject acks=all.
func requireVerdictsMatchAcksAll(t *testing.T, leader *harness.Node, topics []acksTopic, live int) {
	at := e2e.At(t, leader.External)
	admin := at.Admin()
	defer admin.Close()
	ctx := e2e.Context(t, time.Minute)
	blocked := 0
	for _, topic := range topics {
		copies, _ := topic.needs(-1)
		if copies > live {
			blocked++
		}
		safety, err := admin.Safety(ctx, topic.name(), 0, nil)
		require.NoError(t, err)
		assert.Equal(t, copies > live, safety[0].Facts.WhyOffline(nil) != "", "safety of %s with %d alive", topic.name(), live)
		assert.Equal(t, copies > 1, safety[0].Facts.WhyOffline([]int32{2, 3}) != "", "safety of %s without followers", topic.name())
	}
	described, err := admin.Describe(ctx)
	require.NoError(t, err)
	for _, topic := range topics {
		copies, _ := topic.needs(-1)
		want := fmt.Sprintf("fewer than %d of 3 replicas alive", copies)
		if copies > live {
			want = "too few"
		}
		i := slices.IndexFunc(described, func(d client.Topic) bool { return d.Name == topic.name() })
		assert.Contains(t, described[i].Promise.BlockedBy, want, topic.name())
	}
	var health client.Health
	at.CLI("health", "-o", "json").DecodeJSON(&health)
	reported := 0
	for _, reason := range health.Reasons {
		if reason.Kind == client.UnderMinISR {
			reported = reason.Count
		}
	}
	assert.Equal(t, blocked, reported, "health with %d alive", live)
}

// TestPreviousVersionsMinAcksExemptsAcksAll upgrades a topic with min.acks=3 from the last release before the rule for acknowledgements.
func TestPreviousVersionsMinAcksExemptsAcksAll(t *testing.T) {
	e2e.OptIn(t, "mixed")
	r := releases[slices.IndexFunc(releases, func(r release) bool { return r.level == metadata.AcksLevel-1 })]
	c := e2e.Start(t, 3, harness.Options{Binary: r.build(t)})
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}}, "min.acks=3")
	for _, n := range c.Nodes {
		e2e.RestartAs(t, n, e2e.Binary(t))
		c.AwaitInSync("orders")
	}
	require.Contains(t, c.CLIf("topic create before-upgrade -r 3 --acks 3").RequireExit(0).Stdout, "at least 2 of 3")
	c.CLIf("cluster upgrade").RequireExit(0)
	c.AwaitMetadata()
	require.Contains(t, c.CLIf("topic create after-upgrade -r 3 --acks 3").RequireExit(0).Stdout, "at least 3 of 3")
	findings := c.CLIf("doctor").Stdout
	require.Contains(t, findings, "orders has min.acks=3 from before metadata level 18")
	require.Contains(t, findings, "before-upgrade has min.acks=3")
	require.NotContains(t, findings, "after-upgrade has min.acks=3")

	e2e.StopNodes(t, c.Node(3))
	write := func(acks int16) error {
		return produceWithAcks(t.Context(), c.Leader("orders", 0), "orders", "v", acks, 10*time.Second)
	}
	e2e.Await(t, 30*time.Second, "acks=all on two copies", func() error { return write(-1) })
	require.Equal(t, kerr.NotEnoughReplicas, write(1))
	require.Contains(t, c.CLIf("topic describe orders").RequireExit(0).Stdout, "; with a lower acks than all, fewer than 3 alive")

	altered := c.CLIf("topic alter orders -c min.acks=3").RequireExit(0).Stdout
	require.Regexp(t, `(?s)before:.*at least 2 of 3.*after:.*at least 3 of 3`, altered)
	e2e.AwaitEqual(t, error(kerr.NotEnoughReplicas), func() error { return write(-1) })
	c.AwaitMetadata()
	require.NotContains(t, c.CLIf("doctor").Stdout, "orders has min.acks=3")
}

//go:build integration

package loops

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/partition"
	"cordwood/integration/internal/e2e"
)

func (c *tieredCluster) awaitLogStart(topic string, want int64) {
	c.t.Helper()
	e2e.AwaitEqual(c.t, want, func() int64 { return c.offsetAt(topic, 0, partition.EarliestTimestamp).Offset })
}

// KAFKA-15047 and KAFKA-15272: the last segment of an idle partition is never uploaded, or never expires.
func TestTierUploadsAndExpiresAnIdleActiveSegment(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("orders", 1, "local.retention.ms=2000")
	c.fill("orders", "idle")
	require.Equal(t, []string{"0:idle"}, c.CommittedValues("orders"))
	c.AlterConfig("orders", "retention.ms", "2000")
	c.awaitLogStart("orders", 1)
	e2e.AwaitEqual(t, 0, func() int { return len(c.storedKeys(".object")) })
}

// KAFKA-20609: one timestamp in the future keeps its segment, and all later ones, on the disks.
func TestTierLocalRetentionIgnoresFutureTimestamps(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("orders", 1, "message.timestamp.after.max.ms=9223372036854775807", "local.retention.ms=1000")
	future := time.Now().AddDate(1, 0, 0).UnixMilli()
	c.sendAt("orders", future)
	c.awaitRemoteOnly("orders", 0, 1)
	c.fill("orders", "now")
	c.AlterConfig("orders", "retention.ms", "1000")
	e2e.During(t, 3*time.Second, func() {
		require.EqualValues(t, 0, c.offsetAt("orders", 0, future).Offset, "retention.ms goes by the timestamp")
	})
}

// KAFKA-20977 and KAFKA-16890: retention.bytes counts a segment that both tiers have twice.
func TestTierRetentionBytesCountsEachRecordOnce(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const records, valueBytes = 8, 10_000
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "local.retention.ms=-2", "segment.ms=100")
	for i := range int64(records) {
		if i == records/2 {
			c.elect("orders", c.Others(c.Leader("orders", 0))[0])
		}
		c.Send("orders", 0, "k="+strings.Repeat(".", valueBytes))
		e2e.AwaitEqual(t, i, func() int64 { return c.offsetAt("orders", 0, partition.LatestTieredTimestamp).Offset })
	}
	c.AlterConfig("orders", "retention.bytes", fmt.Sprint(5*valueBytes))
	c.awaitLogStart("orders", records-5)
	e2e.AwaitEqual(t, 5, func() int { return len(c.storedKeys(".object")) })

	// KAFKA-17236: without uploads, retention must go on through both tiers.
	c.AlterConfig("orders", "remote.log.copy.disable", "true")
	c.AwaitMetadata()
	for i := range int64(7) {
		c.Send("orders", 0, "k="+strings.Repeat(".", valueBytes))
		c.awaitLogStart("orders", records-4+i)
		for _, n := range c.Nodes { // or two records could share a segment
			e2e.AwaitEqual(t, true, func() bool { return slices.Contains(localSegments(t, n, "orders"), segmentName(records+1+i)) })
		}
	}
	e2e.AwaitEqual(t, 0, func() int { return len(c.storedKeys(".object")) })
	require.Len(t, c.CommittedValues("orders"), 5)
}

// Kafka 4.4 rejects the same. With the last four, local retention would not be enforced (KAFKA-17236).
func TestTierRejectsContradictoryConfigs(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 1)
	c.createTiered("orders", 1, "local.retention.ms=-2")
	for i, configs := range []string{
		"cleanup.policy=compact",
		"retention.ms=10 local.retention.ms=11",
		"retention.bytes=10 local.retention.bytes=-1",
		"remote.log.copy.disable=true local.retention.ms=1000",
		"remote.log.copy.disable=true local.retention.bytes=1000",
		"remote.copy.lag.ms=1001 local.retention.ms=1000",
		"remote.copy.lag.bytes=1001 retention.bytes=1000",
	} {
		values, flags := map[string]*string{"remote.storage.enable": new("true")}, ""
		for config := range strings.FieldsSeq(configs) {
			name, value, _ := strings.Cut(config, "=")
			values[name] = &value
			flags += " -c " + config
		}
		_, err := c.KafkaAdmin().CreateTopic(t.Context(), 1, 1, values, fmt.Sprint("new", i))
		require.ErrorIs(t, err, kerr.InvalidConfig, configs)
		require.NotZero(t, c.CLIf("topic alter orders%s", flags).Code, configs)
	}
	c.CLIf("topic alter orders -c remote.log.copy.disable=true -c retention.ms=1000 -c local.retention.ms=1000").RequireExit(0)
}

// Redpanda's 26052: uploads never resume after the log start offset has moved into a segment during a pause.
func TestTierResumesUploadsAfterAPauseAndAfterDisabling(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTiered(t, 3)
	c.createTiered("orders", 1, "remote.log.delete.on.disable=true")
	alter := func(flags string) {
		e2e.Await(t, e2e.LongWait, flags, func() error {
			result := c.CLIf("topic alter orders %s", flags)
			return e2e.Check(result.Code == 0, result)
		})
		c.AwaitMetadata()
	}
	c.fill("orders", "a")
	alter("-c local.retention.ms=-2 -c remote.log.copy.disable=true")
	c.Send("orders", 0, "b", "c", "d")
	c.DeleteRecords("orders", 0, 2)
	alter("-c local.retention.ms=1 -c remote.log.copy.disable=false")
	c.awaitRemoteOnly("orders", 0, 4)
	require.Equal(t, []string{"2:c", "3:d"}, c.CommittedValues("orders"))

	c.awaitOnlySegment("orders", 4) // disabling keeps what any replica has
	old := c.storedKeys(".object")
	alter("-c remote.storage.enable=false")
	c.Send("orders", 0, "e")
	alter("-c remote.storage.enable=true")
	c.fill("orders", "f")
	for _, n := range c.Nodes {
		c.elect("orders", n)
		require.Equal(t, []string{"4:e", "5:f"}, c.CommittedValues("orders"))
	}
	e2e.AwaitEqual(t, false, func() bool { return slices.Contains(c.storedKeys(".object"), old[len(old)-1]) })
}

//go:build integration && linux

package loops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestSlowLinkSlowsTheProducer limits each replication connection to 1.2 MB/s. kcat sends 64 requests at once, which the followers
// would need 27 s to copy, and it is not idempotent, so every retry would store a duplicate.
func TestSlowLinkSlowsTheProducer(t *testing.T) {
	e2e.OptIn(t, "slow-links")
	const records, recordBytes, rate = 160, 500_000, 1_200_000
	c := e2e.Start(t, 3, e2e.WithRoundTrip(t, 0))
	c.CreateTopicOn("large", [][]int32{{1, 2, 3}})
	c.AwaitInSync("large")
	for _, follower := range []int{2, 3} {
		require.NoError(t, c.Edges.Set(1, follower, harness.Policy{ConnRate: rate}))
	}
	input := filepath.Join(t.TempDir(), "records")
	require.NoError(t, os.WriteFile(input, []byte(strings.Repeat(strings.Repeat("x", recordBytes)+"\n", records)), 0o600))
	before, mark, began := c.Partitions("large")[0], c.MarkLogs(), time.Now()

	e2e.Exec(t, "timeout", "150", "kcat", "-P", "-b", c.Node(1).External, "-t", "large", "-p", "0", "-X", "acks=all", "-l", input)
	t.Logf("kcat took %v; the link needs %d s", time.Since(began).Round(time.Second), records*recordBytes/rate)
	require.Empty(t, isrChanges(c, mark))
	after := c.Partitions("large")[0]
	require.Equal(t, before.PartitionEpoch, after.PartitionEpoch, "the ISR has never changed")
	require.EqualValues(t, records, after.LogEndOffsets[1])
	require.EqualValues(t, records, after.HighWatermark)
}

func isrChanges(c *e2e.Cluster, mark e2e.LogMark) (reasons []string) {
	for _, l := range c.LogsSince(mark) {
		if l.Msg == logmsg.ISRChanged {
			reasons = append(reasons, l.Reason)
		}
	}
	return reasons
}

// TestDistantNodeRejoins puts the controller 600 ms away from the other nodes. It loses that role, and must open a session with its
// successor, which takes several round trips with the cluster secret.
func TestDistantNodeRejoins(t *testing.T) {
	e2e.OptIn(t, "slow-links")
	opt := e2e.WithSASL(t)
	opt.Edges = &harness.EdgeOptions{}
	c := e2e.Start(t, 3, opt)
	c.CreateTopic("orders", 3)
	c.AwaitInSync("orders")
	e2e.AwaitEqual(t, 3, func() (voters int) {
		for _, n := range c.Info().Nodes {
			if n.Voter {
				voters++
			}
		}
		return voters
	})
	distant, mark := c.Node(c.Info().Controller), c.MarkLogs()
	require.NoError(t, c.ForEachLink(distant.ID, func(from, to int) error { return c.Edges.Delay(from, to, 300*time.Millisecond, 0) }))
	c.AwaitLog(mark, e2e.LongWait, "another controller", func(l e2e.LogLine) bool { return l.Msg == logmsg.BecameController })

	const stableFor = 8 * time.Second // two session timeouts
	changed, changes := time.Now(), 0
	e2e.Await(t, 30*time.Second, "the distant node stays unfenced", func() error {
		lines := c.LogsSince(mark)
		fenced, unfenced := len(e2e.Events(lines, "BrokerFenced")), len(e2e.Events(lines, "BrokerUnfenced"))
		if fenced+unfenced != changes {
			changed, changes = time.Now(), fenced+unfenced
		}
		return e2e.Check(fenced == unfenced && time.Since(changed) > stableFor, "fenced", fenced, "unfenced", unfenced)
	})
	c.AwaitInSync("orders")
	t.Logf("ISR changes: %q", isrChanges(c, mark))
}

// TestDistantTransfersElectTheirTargets moves leadership around nodes that are 70 ms apart, under writes.
func TestDistantTransfersElectTheirTargets(t *testing.T) {
	e2e.OptIn(t, "slow-links")
	c := e2e.Start(t, 3, e2e.WithRoundTrip(t, 70*time.Millisecond))
	for _, rule := range []string{"isr", "quorum"} {
		c.CreateTopicOn(rule, [][]int32{{1, 2, 3}}, "commit.rule="+rule)
		w := c.StartWriter(rule, "w", 100)
		for round := range e2e.Rounds(9) {
			c.AwaitInSync(rule)
			target := c.Node(1 + (round+1)%3)
			c.CLIf("partition elect %s/0 --to %d", rule, target.ID).RequireExit(0)
			c.AwaitMetadata()
			require.Equal(t, target.ID, c.Leader(rule, 0).ID, "rule %s, round %d", rule, round)
		}
		c.StopAndVerify(rule, w).RequireOK(t)
	}
}

//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
)

// startOnSmallDisks starts nodes on volumes of 64 MiB. It returns nil where this user may not mount them.
func startOnSmallDisks(t *testing.T, nodes int) *e2e.Cluster {
	c := e2e.Prepare(t, nodes, harness.Options{
		Settings: "storage: { disk_stop: 1MiB, reserve_file: 16MiB, retention_check_interval: 200ms }\ntopics: { internal_partitions: 3 }",
	})
	if !volumes(t, c, 64<<20, "-m", "0") { // no blocks for root, so that all users see the same disk
		return nil
	}
	c.StartAll(time.Minute)
	return c
}

// fillDisk takes all free space of a node's volume, as another program would. The node is frozen meanwhile: otherwise it might release its
// reserve just before the last write, and lose that space too.
func fillDisk(t *testing.T, n *harness.Node) {
	t.Helper()
	require.NoError(t, n.Pause())
	defer func() { require.NoError(t, n.Resume()) }()
	f, err := os.OpenFile(filepath.Join(n.DataDir(), "filler"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	for chunk := make([]byte, 64<<10); err == nil; {
		_, err = f.Write(chunk)
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoError(t, f.Close())
}

func awaitFullDisks(t *testing.T, c *e2e.Cluster) (health string) {
	t.Helper()
	e2e.Await(t, time.Minute, "every disk is full", func() error {
		health = c.CLI("health", "-o", "wide").Output()
		for _, n := range c.Nodes {
			reserve, err := os.Stat(filepath.Join(n.DataDir(), "cordwood-reserve"))
			released := err != nil || reserve.Size() < 16<<20
			if !released || !strings.Contains(health, fmt.Sprintf("node %d refuses records", n.ID)) {
				return fmt.Errorf("node %d: %s", n.ID, health)
			}
		}
		return nil
	})
	return health
}

func TestFilledDisksCommitOffsetsAndCreateTopics(t *testing.T) {
	e2e.Parallel(t)
	c := startOnSmallDisks(t, 3)
	if c == nil {
		return
	}
	c.CreateTopic("orders", 1)
	c.Send("orders", 0, "a", "b")
	for _, n := range c.Nodes {
		fillDisk(t, n)
	}
	health := awaitFullDisks(t, c)
	require.Contains(t, health, "delete records or enlarge the disk")
	require.NotContains(t, health, "inodes")

	c.CommitOffset("readers", "orders", 2)
	c.AwaitOffsets("readers", e2e.Offsets{"orders/0": 2})
	c.CLIf("topic create later -p 3 -r 3 --timeout 20s").RequireExit(0)

	for _, n := range c.Nodes {
		require.NoError(t, os.Remove(filepath.Join(n.DataDir(), "filler")))
	}
	c.CLIf("health --exit-when-healthy --timeout 1m").RequireExit(0)
	c.Send("later", 0, "c")
}

// The disks are filled until nothing is left of the released space, so the nodes cannot create the new topic's logs.
func TestNodesStartOnFilledDisksAndDelete(t *testing.T) {
	e2e.Parallel(t)
	c := startOnSmallDisks(t, 3)
	if c == nil {
		return
	}
	topics := []string{"isr", "quorum"}
	for _, rule := range topics {
		c.CreateTopic(rule, 1, "commit.rule="+rule)
		c.AwaitInSync(rule)
		c.Send(rule, 0, "a", "b", "c")
	}
	for range 2 {
		for _, n := range c.Nodes {
			fillDisk(t, n)
		}
		awaitFullDisks(t, c)
	}
	c.CLIf("topic create later -p 100 -r 3 --timeout 20s").RequireExit(0)
	e2e.StopNodes(t, c.Nodes...)
	c.StartAll(time.Minute)

	c.CLIf("topic alter isr -c retention.bytes=0").RequireExit(0)
	c.CLIf("topic alter quorum -c retention.bytes=0").RequireExit(0)
	e2e.Await(t, time.Minute, "retention on every replica", func() error {
		for _, n := range c.Nodes {
			for _, topic := range topics {
				first := filepath.Join(ondisk.Dir(n.DataDir(), topic, 0), "00000000000000000000.log*")
				if left, err := filepath.Glob(first); err != nil || len(left) > 0 {
					return e2e.Check(false, left, err)
				}
			}
		}
		return nil
	})
}

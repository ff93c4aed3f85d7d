//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// upload sends values to partition 0 of orders, and waits until the store has them.
func (c *tieredCluster) upload(values ...string) {
	c.t.Helper()
	c.Send("orders", 0, values...)
	e2e.AwaitEqual(c.t, c.EndOffset("orders", 0), func() int64 { return c.tierStatus().Partitions[0].RemoteEnd })
}

// createKept creates the tiered topic orders, whose replicas keep what they have uploaded.
func (c *tieredCluster) createKept() {
	c.t.Helper()
	c.createTiered("orders", 1, "segment.ms=100")
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
}

func TestTierCopiedClusterChangesNothingInTheStore(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 3, "a", "b")
	for _, n := range c.Nodes {
		for _, other := range c.Others(n) {
			seenAt(t, n, other, 0)
		}
	}
	moved := c.Nodes[0]
	e2e.StopNodes(t, moved)
	restore(t, moved, copyData(t, moved))
	e2e.StartNode(t, moved)
	c.AwaitInSync("orders")
	require.False(t, c.tierStatus().DeletionPaused, "the originals have confirmed the copy")

	e2e.StopNodes(t, c.Nodes...)
	for _, n := range c.Nodes {
		restore(t, n, copyData(t, n))
	}
	before := c.storedKeys("")
	c.StartAll(e2e.LongWait)
	c.awaitHealth(0, "the disks fill until cordwood tier resume")
	c.AlterConfig("orders", "retention.ms", "1000000")
	c.DeleteRecords("orders", 0, 1)
	unchanged := func() { require.Equal(t, before, c.storedKeys("")) }
	e2e.During(t, 2*time.Second, unchanged)
	c.DeleteTopic("orders")
	e2e.During(t, 3*time.Second, unchanged)
	c.CLI("tier", "resume", "--yes").RequireExit(0)
	e2e.AwaitEqual(t, 1, func() int { return len(c.storedKeys("")) })
}

func TestTierReplicasKeepWhatOnlyAnotherBucketHas(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startTieredOnMounts(t, 3, harness.Options{})
	c.createTiered("orders", 1)
	c.fill("orders", "a")
	leader, copied := c.Leader("orders", 0), filepath.Join(t.TempDir(), "copy")
	e2e.Await(t, e2e.LongWait, "a copy of the store", func() error { return exec.Command("cp", "-aT", c.store, copied).Run() })
	for _, n := range c.Others(leader) {
		c.mount(n.ID, copied)
	}
	c.fill("orders", "b")
	c.fill("orders", "c")
	c.awaitHealth(10, "all nodes use the same bucket")

	c.mount(leader.ID, copied)
	c.elect("orders", c.Others(leader)[0])
	c.EndOffset("orders", 0)
	result, _ := c.check(0, "--repair --deep")
	require.Contains(t, result.Repaired, "uploaded offsets 1 to 2 again")
	c.fill("orders", "d")
	c.awaitHealth(0, "")
	require.Equal(t, []string{"0:a", "1:b", "2:c", "3:d"}, c.CommittedValues("orders"))
}

func TestTierHealthKeepsAFindingUntilItsRepair(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startTiered(t, 3)
	c.createKept()
	c.upload("a")
	c.upload("b")
	require.NoError(t, os.Remove(c.storedKeys(".object")[0]))
	c.check(20, "")
	c.awaitHealth(10, client.TierUnreadable)
	c.elect("orders", c.Others(c.Leader("orders", 0))[0])
	e2e.AwaitEqual(t, true, func() bool { return c.tierStatus().Partitions[0].Unreadable != "" })
	c.AlterConfig("orders", "local.retention.ms", "1")
	e2e.AwaitEqual(t, 3, func() int { return len(c.tierStatus().Partitions[0].Waiting) })

	require.NoError(t, os.Remove(c.storedKeys("identity")[0]))
	result, _ := c.check(0, "--repair")
	require.Equal(t, "restored the store's identity object, and uploaded offsets 0 to 0 again", result.Repaired)
	c.awaitRemoteOnly("orders", 0, 2)
	c.awaitHealth(0, "")
	require.Equal(t, []string{"0:a", "1:b"}, c.CommittedValues("orders"))
}

func TestTierKeepsObjectsThatRestoredMetadataDoesNotKnow(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 1, "a")
	n := c.Nodes[0]
	e2e.StopNodes(t, n)
	old := copyData(t, n)
	e2e.StartNode(t, n)
	c.fill("orders", "only")
	unknown := c.storedKeys(".object")[1]
	e2e.StopNodes(t, n)
	c.recoverFrom(old)
	refused := func() { require.Contains(t, c.CLI("tier", "resume", "--yes").RequireExit(7).Output(), "store-ahead") }
	refused()
	c.check(20, "--repair")
	c.upload("x", "y")
	refused()

	c.CLI("tier", "resume", "--yes", "--accept-loss").RequireExit(0)
	for range 2 {
		c.restart()
		c.fill("orders", "z")
	}
	result, _ := c.check(0, "--delete-orphans")
	require.Equal(t, 1, result.Unknown.Objects)
	c.CLIf("tier restore %s --rename orders=saved -c remote.storage.enable=false --last-object %s",
		c.store, strings.TrimPrefix(unknown, c.store+"/")).RequireExit(0)
	require.Equal(t, []string{"0:a", "1:only"}, c.CommittedValues("saved"))
	c.check(0, "--delete-unknown --yes")
	require.NoFileExists(t, unknown)
	require.NotContains(t, c.CLI("health").Stdout, client.TierStoreAhead)
	require.Equal(t, []string{"0:a", "1:x", "2:y", "3:z", "4:z"}, c.CommittedValues("orders"))
}

func TestTierLeadershipLeavesANodeWithoutTheStore(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startTieredOnMounts(t, 3, harness.Options{})
	c.createTiered("orders", 1)
	c.fill("orders", "a")
	broken := c.Leader("orders", 0)
	c.mount(broken.ID, t.TempDir())
	c.Send("orders", 0, "b")
	c.awaitHealth(0, client.TierStoreUnavailable)
	stuck := c.CLIf("consume orders --from-beginning --exit --timeout 3s").RequireExit(3)
	require.Contains(t, stuck.Output(), fmt.Sprintf("they are in the object store, which node %d cannot use", broken.ID))
	e2e.Await(t, 2*time.Minute, "another leader", func() error { return e2e.Check(c.Leader("orders", 0) != broken, broken.ID) })
	c.awaitRemoteOnly("orders", 0, 2)
	e2e.During(t, 7*time.Second, func() { require.NotEqual(t, broken.ID, c.Leader("orders", 0).ID) })
}

func TestTierNodeWithoutAURLIsExplainedAndYields(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 3, "a")
	broken := c.Leader("orders", 0)
	e2e.StopNodes(t, broken)
	config, err := os.ReadFile(broken.ConfigFile())
	require.NoError(t, err)
	withoutURL := strings.ReplaceAll(string(config), c.store, "")
	require.NoError(t, os.WriteFile(broken.ConfigFile(), []byte(withoutURL), 0o600))
	e2e.StartNode(t, broken)
	c.AwaitInSync("orders")
	c.elect("orders", broken)
	c.CommandLimit = 2 * time.Minute
	var consumers sync.WaitGroup
	outputs := make([]string, 2)
	for i, flags := range []string{"", "-g billing"} {
		consumers.Go(func() { outputs[i] = c.CLIf("consume orders -n 1 --timeout 5s %s", flags).Output() })
	}
	consumers.Wait()
	for _, output := range outputs {
		require.Contains(t, output, fmt.Sprintf("which node %d cannot use: it has no tier.url", broken.ID))
	}
	require.NotEqual(t, broken.ID, c.Leader("orders", 0).ID)
}

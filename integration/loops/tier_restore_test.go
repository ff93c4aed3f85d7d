//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
)

// recoverFrom restarts the only node with an earlier copy of its data directory.
func (c *tieredCluster) recoverFrom(data string) {
	c.t.Helper()
	n := c.Nodes[0]
	restore(c.t, n, data)
	e2e.At(c.t).CLI("cluster", "recover", "--data", n.DataDir(), "--accept-loss", "1").RequireExit(0)
	e2e.StartNode(c.t, n)
	c.OffsetRange("orders", 0)
}

func TestTierCheckFindsAStoreThatIsAhead(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startWithObjects(t, 1, "a")
	n := c.Nodes[0]
	e2e.StopNodes(t, n)
	old := copyData(t, n)
	e2e.StartNode(t, n)
	c.fill("orders", "b", "c", "d")
	e2e.StopNodes(t, n)
	c.recoverFrom(old)

	_, kinds := c.check(20, "--repair --delete-orphans")
	require.Equal(t, []string{"store-ahead"}, kinds)
	require.Contains(t, c.CLI("health").Stdout, "tier-store-ahead")
	require.Len(t, c.storedKeys(".object"), 2)
	require.Equal(t, []string{"0:a"}, c.CommittedValues("orders"))
}

// The store has one history of offsets 1 to 3, and the disk has the end of another. Even their leader epochs are equal.
func TestTierRepairRefusesObjectsOfAnotherHistory(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startWithObjects(t, 1, "a")
	n := c.Nodes[0]
	e2e.StopNodes(t, n)
	old := copyData(t, n)
	oldStore := filepath.Join(t.TempDir(), "store")
	e2e.Exec(t, "cp", "-a", c.store, oldStore)
	history := func(value string) {
		restore(t, n, old)
		require.NoError(t, os.RemoveAll(c.store))
		e2e.Exec(t, "cp", "-a", oldStore, c.store)
		e2e.StartNode(t, n)
		c.AlterConfig("orders", "local.retention.ms", "-2")
		for range 3 {
			c.Send("orders", 0, value)
		}
	}
	history("disk")
	c.DeleteRecords("orders", 0, 2)
	e2e.AwaitEqual(t, 2, func() int64 { return c.tierStatus().Partitions[0].LocalStart })
	e2e.StopNodes(t, n)
	diverged := copyData(t, n)
	history("store")
	c.AlterConfig("orders", "local.retention.ms", "1")
	e2e.AwaitEqual(t, 4, func() int64 { return c.tierStatus().Partitions[0].RemoteEnd })
	e2e.StopNodes(t, n)
	require.NoError(t, os.RemoveAll(filepath.Join(old, "orders-0")))
	e2e.Exec(t, "cp", "-a", filepath.Join(diverged, "orders-0"), old)
	c.recoverFrom(old)

	result, kinds := c.check(20, "--repair")
	require.Contains(t, kinds, "gap")
	require.Contains(t, result.Error, "the replica holds other batches")
	require.EqualValues(t, 1, c.tierStatus().Partitions[0].RemoteEnd)
	require.Contains(t, result.Error, "cordwood topic delete-records orders/0 --before 2")
	c.DeleteRecords("orders", 0, 2)
	require.Equal(t, []string{"2:disk", "3:disk"}, c.CommittedValues("orders"))
}

func TestTierMirrorWaitsForUploadsOnASmallDisk(t *testing.T) {
	e2e.OptIn(t, "tiering")
	const diskBytes, batches = 96 << 20, 160 // of 900 KiB
	source := startMirrorNodes(t, 1, harness.Options{})
	source.CreateTopic("orders", 1)

	target := &tieredCluster{t: t, store: t.TempDir()}
	settings := fmt.Sprintf("tier: { url: %q }\nstorage: { disk_stop: 8MiB, reserve_file: 1MiB }", target.store) + mirrorSettings
	target.Cluster = e2e.Prepare(t, 1, harness.Options{Production: true, Settings: settings})
	if !volumes(t, target.Cluster, diskBytes) {
		t.Skip("SKIPPED: needs volumes")
	}
	target.StartAll(e2e.LongWait)
	target.createTiered("probe", 1) // waits for the store
	m := mirrorBetween(t, source.Bootstrap()[0], target.Cluster)
	configs := []string{"remote.storage.enable=true", "local.retention.ms=1", "segment.bytes=4194304", "file.delete.delay.ms=0"}
	m.exits(0, "create", "-c "+strings.Join(configs, " -c "))
	copier := m.run("--rate 16MiB") // the node measures its backlog once a second, which on a real disk is a small part of the limit

	// A node that has noticed the loss of its store creates no tiered topic, so the store goes only after the mirror has created this one.
	target.AwaitTopic("orders")
	require.NoError(t, os.Rename(target.store, target.store+".away"))
	sendLarge(t, source.Endpoint, "orders", batches)

	pending := func() float64 { return e2e.Metric(t, target.Nodes[0], "cordwood_tier_pending_bytes") }
	_, fileSystemBytes, err := vfs.OS{}.Usage(target.Nodes[0].DataDir()) // less than its volume
	require.NoError(t, err)
	e2e.AwaitEqual(t, true, func() bool { return pending() > float64(fileSystemBytes/4) })
	e2e.During(t, 10*time.Second, func() { require.Less(t, pending(), float64(diskBytes*2/3)) })
	target.Send("probe", 0, "clients are not throttled")
	require.NoError(t, os.Rename(target.store+".away", target.store))
	target.awaitRemoteOnly("orders", 0, batches-10) // the active segment stays
	e2e.AwaitEqual(t, batches, func() int64 { return target.EndOffset("orders", 0) })
	m.exits(0, "verify", "")
	e2e.Await(t, e2e.LongWait, "a total without the rejected imports", func() error {
		return e2e.Check(strings.Contains(copier.log(), "lag 0, 140.6 MiB copied"), copier.log())
	})
}

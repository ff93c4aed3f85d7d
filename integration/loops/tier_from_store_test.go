//go:build integration && linux

package loops

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// storedRange is what tier restore says of partition 0 of its first topic.
type storedRange struct{ LogStartOffset, EndOffset int64 }

func (c *tieredCluster) awaitStored(source string, want storedRange) {
	c.t.Helper()
	e2e.Await(c.t, e2e.LongWait, "a current summary", func() error {
		r := c.CLIf("tier restore %s --dry-run --rename orders=dry -o json", source)
		if r.Code != 0 {
			return e2e.Check(false, r)
		}
		var result struct {
			Topics []struct{ Partitions []storedRange }
		}
		r.DecodeJSON(&result)
		return e2e.Check(len(result.Topics) == 1 && result.Topics[0].Partitions[0] == want, r)
	})
}

// writeAndDestroy leaves only the store, and returns the committed records that it has. Those of the last transaction are uploaded, and
// its marker is not.
func (c *tieredCluster) writeAndDestroy(source string) (want []string) {
	t := c.t
	c.createTiered("orders", 2, "retention.ms=-1")
	c.createTiered("deleted", 1)
	c.Send("deleted", 0, "x")
	c.Send("orders", 0, "deleted", "a")
	c.BeginTransaction("orders", "aborted")(kgo.TryAbort)
	c.elect("orders", c.Others(c.Leader("orders", 0))[0])
	c.BeginTransaction("orders", "b")(kgo.TryCommit)
	end := c.BeginTransaction("orders", "c")
	leader := c.Leader("orders", 0)
	e2e.AwaitEqual(t, true, func() bool { return slices.Contains(localSegments(t, leader, "orders"), segmentName(7)) })
	c.AlterConfig("orders", "local.retention.ms", "-2")
	c.AwaitMetadata()
	end(kgo.TryCommit)
	c.Send("orders", 0, "not uploaded")
	c.DeleteRecords("orders", 0, 1)
	c.DeleteTopic("deleted")
	c.awaitStored(source, storedRange{1, 7})
	for _, n := range c.Nodes {
		require.NoError(t, n.Kill())
		require.NoError(t, n.Wipe())
	}
	return []string{"1:a", "4:b", "6:c"}
}

func TestTierRestoresFromADirectoryAlone(t *testing.T) {
	e2e.Parallel(t)
	c := startTiered(t, 3)
	want := c.writeAndDestroy(c.store)
	before := c.storedKeys("")
	target := startMirrorNodes(t, 1, harness.Options{})
	out := target.CLIf("tier restore %s -r 1", c.store).RequireExit(0).Stdout
	require.Regexp(t, `orders/0 +orders +1 +7 `, out)
	require.Contains(t, out, "records that were not uploaded, untiered topics, group offsets, ACLs")
	require.Equal(t, before, c.storedKeys(""))
	require.NotContains(t, target.TopicNames(), "deleted")
	require.Len(t, target.Partitions("orders"), 2)
	require.Equal(t, "-1", target.Config("orders", "retention.ms"))
	target.Send("orders", 0, "new")
	require.Equal(t, append(want, "7:new"), target.CommittedValues("orders"))
	target.CLIf("tier restore %s -r 1", c.store).RequireExit(5)
}

func TestTierRestoresFromS3Alone(t *testing.T) {
	e2e.OptIn(t, "tiering")
	c := startTieredOnS3(t, 3)
	source := fmt.Sprintf("%s --s3-endpoint %s --s3-region us-east-1 --s3-credentials %s",
		c.store, c.server.EndpointURL(), e2e.SecretFile(t, credentialsText(s3Secret)))
	want := c.writeAndDestroy(source)
	target := startTiered(t, 3)
	target.createTiered("probe", 1) // waits for the store
	target.CLIf("tier restore %s -c local.retention.ms=1", source).RequireExit(0)
	target.awaitRemoteOnly("orders", 0, 7)
	require.Equal(t, want, target.CommittedValues("orders"))
}

func TestTierRestoreResumesAndReportsGaps(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 1, "a", "b", "c")
	c.awaitStored(c.store, storedRange{0, 3})
	e2e.StopNodes(t, c.Nodes...)
	object := c.storedKeys(".object")[1]
	intact := e2e.ReadFile(t, object)
	require.NoError(t, os.WriteFile(object, []byte(intact[:20]+"damage"+intact[26:]), 0o600))
	target := startTieredAt(t, 1, c.store)
	target.createTiered("probe", 1) // waits for the store
	require.Contains(t, target.CLI("tier", "restore", c.store).RequireExit(20).Output(), filepath.Base(object))
	require.EqualValues(t, 1, target.EndOffset("orders", 0))
	require.NoError(t, os.WriteFile(object, []byte(intact), 0o600))
	target.CLI("tier", "restore", c.store).RequireExit(0)
	require.Equal(t, []string{"0:a", "1:b", "2:c"}, target.CommittedValues("orders"))

	require.NoError(t, os.Remove(object))
	require.Contains(t, target.CLIf("tier restore %s --rename orders=rest", c.store).RequireExit(20).Stdout, "gap: offsets 1 to 1")
	require.NotContains(t, target.TopicNames(), "rest")
	target.CLIf("tier restore %s --rename orders=rest --allow-gaps", c.store).RequireExit(8)
	require.Equal(t, []string{"0:a", "2:c"}, target.CommittedValues("rest"))
}

// The release writes the store, reads what this version adds to it until the level is raised, and this version reads it all.
func TestTierStoreOfTheLastReleaseStaysReadable(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	released := release{commit: "cae477e"}.build(t)
	c := &tieredCluster{t: t, store: t.TempDir()}
	c.Cluster = e2e.Start(t, 3, harness.Options{Binary: released,
		Settings: fmt.Sprintf("tier: { url: %q }\nstorage: { retention_check_interval: 1s }", c.store)})
	c.createTiered("orders", 1)
	var want []string
	addObjects := func(leader *harness.Node, n int) {
		c.elect("orders", leader)
		for range n {
			want = append(want, fmt.Sprint(len(want), ":v"))
			c.upload("v")
		}
		c.awaitRemoteOnly("orders", 0, int64(len(want)))
		require.Equal(t, want, c.CommittedValues("orders"))
		c.check(0, "--deep --delete-orphans")
	}
	upgrade := func(n *harness.Node) {
		e2e.RestartAs(t, n, e2e.Binary(t))
		c.AwaitInSync("orders")
	}
	addObjects(c.Node(1), 2)
	require.Contains(t, c.CLI("tier", "restore", c.store).RequireExit(4).Output(), "it has no summary")
	upgrade(c.Node(1))
	addObjects(c.Node(1), 16) // enough for a page
	addObjects(c.Node(2), 1)
	require.Empty(t, c.storedKeys(".page"))

	upgrade(c.Node(2))
	upgrade(c.Node(3))
	c.CLI("cluster", "upgrade").RequireExit(0)
	addObjects(c.Node(3), 1)
	require.Len(t, c.storedKeys(".page"), 1)
	addObjects(c.Node(2), 1)
	c.CLIf("tier restore %s --rename orders=copy", c.store).RequireExit(0)
	require.Equal(t, want, c.CommittedValues("copy"))
}

//go:build integration && linux

package loops

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
	"cordwood/transport/console"
)

func (c *tieredCluster) tierStatus() (status client.TierStatus) {
	c.t.Helper()
	c.CLI("tier", "status", "-o", "json").RequireExit(0).DecodeJSON(&status)
	return status
}

// check runs tier check on a cluster with one tiered partition, and returns its result and the kinds of its problems.
func (c *tieredCluster) check(code int, flags string) (result client.TierCheck, kinds []string) {
	c.t.Helper()
	var all struct{ Partitions []client.TierCheck }
	c.CLIf("tier check -o json %s", flags).RequireExit(code).DecodeJSON(&all)
	require.Len(c.t, all.Partitions, 1)
	for _, p := range all.Partitions[0].Problems {
		kinds = append(kinds, p.Kind)
	}
	return all.Partitions[0], kinds
}

// awaitHealth waits until health has an exit code, and names a reason or no reason on tiered storage.
func (c *tieredCluster) awaitHealth(code int, reason string) {
	c.t.Helper()
	e2e.Await(c.t, e2e.LongWait, "health says "+reason, func() error {
		r := c.CLI("health")
		says := strings.Contains(r.Stdout, reason) && (reason != "" || !strings.Contains(r.Stdout, "tier-"))
		return e2e.Check(r.Code == code && says, r)
	})
}

// startWithObjects returns a cluster whose topic orders has one object for each value.
func startWithObjects(t *testing.T, nodes int, values ...string) *tieredCluster {
	c := startTiered(t, nodes)
	c.createTiered("orders", 1)
	for _, value := range values {
		c.fill("orders", value)
	}
	require.Len(t, c.storedKeys(".object"), len(values))
	return c
}

// restart empties the nodes' caches.
func (c *tieredCluster) restart() {
	c.t.Helper()
	e2e.StopNodes(c.t, c.Nodes...)
	c.StartAll(e2e.LongWait)
	c.AwaitTopic("orders")
}

func TestTierCommandsSayWhereTheRecordsAre(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 3, "a", "b")
	e2e.Await(t, e2e.LongWait, "every replica has deleted both", func() error {
		r := c.CLI("topic", "describe", "orders")
		return e2e.Check(strings.Contains(r.Stdout, "2/2/2        0..1\n"), r)
	})
	require.Contains(t, c.CLI("topic", "describe", "orders").Stdout, "after local retention, the object store alone")
	require.Regexp(t, `0\.\.1 +only the store .*offline`, c.CLI("topic", "safety", "orders", "--if-down", "1,2,3").RequireExit(0).Stdout)
	var page console.Survival
	require.Equal(t, http.StatusOK, consoleClient{}.request(t, c.Nodes[0].HTTP, "GET", "/v1/topics/orders/safety", nil, &page))
	require.Contains(t, page.Text, "Only the object store has the oldest 2 records.")
	var records console.Records
	require.Equal(t, http.StatusOK, consoleClient{}.request(t, c.Nodes[0].HTTP, "GET", "/v1/topics/orders/records", nil, &records))
	require.Len(t, records.Records, 2)
	require.Positive(t, c.MetricSum("cordwood_tier_remote_bytes"))
	c.awaitHealth(0, "")
	e2e.AwaitEqual(t, c.tierStatus().Partitions[0].RemoteBytes, func() int64 {
		var sizes struct {
			Topics map[string]struct{ Bytes int64 }
		}
		require.Equal(t, http.StatusOK, consoleClient{}.request(t, c.Nodes[0].HTTP, "GET", "/v1/sizes", nil, &sizes))
		return sizes.Topics["orders"].Bytes
	})
	e2e.Await(t, e2e.LongWait, "a verdict that names the store", func() error {
		var overview json.RawMessage
		require.Equal(t, http.StatusOK, consoleClient{}.request(t, c.Nodes[0].HTTP, "GET", "/v1/cluster", nil, &overview))
		return e2e.Check(strings.Contains(string(overview), "only copy of the older records of 1 tiered partition"), string(overview))
	})

	end := c.BeginTransaction("orders", "open")
	e2e.Await(t, e2e.LongWait, "the blocking producer", func() error {
		p := c.tierStatus().Partitions[0]
		return e2e.Check(p.ProducerID != nil && p.RemoteEnd == 2 && p.PendingBytes > 0, p)
	})
	t.Log(c.CLI("tier", "status").Stdout, c.CLI("topic", "describe", "orders").Stdout, c.CLI("topic", "safety", "orders").Stdout)
	end(kgo.TryCommit)

	require.NoError(t, os.Rename(c.store, c.store+".away"))
	c.awaitHealth(0, client.TierStoreUnavailable)
	result, _ := c.check(8, "")
	require.Equal(t, client.TierUnknown, result.Verdict)
	require.NoError(t, os.Rename(c.store+".away", c.store))
	c.awaitHealth(0, "")
	require.Equal(t, []string{"0:a", "1:b", "2:open"}, c.CommittedValues("orders"))
}

func TestTierCheckFindsDamageAndRepairsAManifest(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 1, "a", "b", "c")
	objects := c.storedKeys(".object")
	result, _ := c.check(0, "--deep")
	require.Equal(t, 3, result.Objects)

	intact := []byte(e2e.ReadFile(t, objects[1]))
	flipped := []byte(string(intact))
	flipped[50] ^= 1
	require.NoError(t, os.WriteFile(objects[1], flipped, 0o600))
	c.check(0, "")
	_, kinds := c.check(20, "--deep")
	require.Equal(t, []string{"object-corrupt"}, kinds)
	require.NoError(t, os.Remove(objects[1]))
	_, kinds = c.check(20, "--repair")
	require.Equal(t, []string{"object-missing"}, kinds)

	require.NoError(t, os.Remove(c.storedKeys(".manifest")[0]))
	c.restart()
	e2e.Await(t, e2e.LongWait, "a failed read", func() error {
		code := c.fetch(c.Nodes[0], "orders", 0).ErrorCode
		return e2e.Check(c.tierStatus().Partitions[0].Unreadable != "", code)
	})
	c.awaitHealth(10, client.TierUnreadable)
	result, kinds = c.check(20, "--repair --delete-orphans")
	require.Equal(t, []string{"manifest-lost"}, kinds)
	require.Contains(t, result.Error, "cordwood topic delete-records orders/0 --before 2")

	require.NoError(t, os.WriteFile(objects[1], intact, 0o600))
	result, _ = c.check(0, "--repair --deep")
	require.Equal(t, "rebuilt the manifest from the footers of 3 objects", result.Repaired)
	require.Equal(t, []string{"0:a", "1:b", "2:c"}, c.CommittedValues("orders"))
	c.awaitHealth(0, "")
}

func TestTierDeletesOnlySupersededOrphansOfEarlierEpochs(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 1, "a", "b")
	c.restart()
	epoch, objects := c.Partitions("orders")[0].LeaderEpoch, c.storedKeys(".object")
	require.Positive(t, epoch)
	plant := func(offset int64, epoch int32, suffix string) string {
		name := filepath.Join(filepath.Dir(objects[0]), fmt.Sprintf("%020d-%d-planted.%s", offset, epoch, suffix))
		require.NoError(t, os.WriteFile(name, []byte("orphan"), 0o600))
		return name
	}
	orphans := []string{plant(1, 0, "object"), plant(1, 0, "object.tmp"), plant(2, 0, "manifest")}
	kept := append(objects, plant(1, epoch, "object"), plant(2, 0, "object"), plant(1, 0, "foreign"))
	result, _ := c.check(0, "")
	require.Equal(t, 3, result.Orphans.Objects)
	require.FileExists(t, orphans[0])
	result, _ = c.check(0, "--delete-orphans")
	require.EqualValues(t, 18, result.Deleted.Bytes)
	for _, name := range orphans {
		require.NoFileExists(t, name)
	}
	for _, name := range kept {
		require.FileExists(t, name)
	}
	require.Equal(t, []string{"0:a", "1:b"}, c.CommittedValues("orders"))
}

// The metadata is from before two uploads, after which local retention has deleted their segments.
func TestTierRepairClosesTheGapThatOldMetadataLeaves(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	c := startWithObjects(t, 1, "a")
	n := c.Nodes[0]
	e2e.StopNodes(t, n)
	old := copyData(t, n)
	e2e.StartNode(t, n)
	c.fill("orders", "b")
	c.fill("orders", "c")
	e2e.StopNodes(t, n)
	require.NoError(t, os.RemoveAll(filepath.Join(old, "orders-0")))
	e2e.Exec(t, "cp", "-a", filepath.Join(n.DataDir(), "orders-0"), old)
	restore(t, n, old)
	recovered := e2e.At(t).CLI("cluster", "recover", "--data", n.DataDir(), "--accept-loss", "1")
	t.Log(recovered.RequireExit(0).Output())
	e2e.StartNode(t, n)
	c.AwaitTopic("orders")

	require.True(t, c.tierStatus().DeletionPaused)
	c.awaitHealth(10, client.TierUnreadable)
	require.Contains(t, c.CLI("topic", "describe", "orders").Stdout, "1..2 are in neither tier")
	c.CLI("tier", "resume", "--yes").RequireExit(7)
	_, kinds := c.check(20, "--delete-orphans")
	require.Equal(t, []string{"manifest-lost", "gap"}, kinds)
	result, _ := c.check(0, "--repair")
	require.Contains(t, result.Repaired, "added offsets 1 to 2 from 2 objects")
	require.Equal(t, []string{"0:a", "1:b", "2:c"}, c.CommittedValues("orders"))
	require.Contains(t, c.CLI("health").Stdout, client.TierDeletionPaused)
	c.CLI("tier", "resume", "--yes").RequireExit(0)
	c.fill("orders", "d")
	require.False(t, c.tierStatus().DeletionPaused)
}

// tieredSource has a topic with an aborted transaction, all in the store.
func tieredSource(t *testing.T) (source *tieredCluster, want []string) {
	source = startWithObjects(t, 1, "a")
	source.BeginTransaction("orders", "aborted")(kgo.TryAbort)
	source.fill("orders", "b")
	source.AlterConfig("orders", "remote.log.delete.on.disable", "true")
	return source, []string{"0:a", "3:b"}
}

func (c *tieredCluster) requireTieredCopy(want []string) {
	c.t.Helper()
	c.awaitRemoteOnly("orders", 0, 4)
	require.Equal(c.t, want, c.CommittedValues("orders"))
	require.Equal(c.t, "false", c.Config("orders", "remote.log.delete.on.disable"))
}

func TestTierBackupRestoresWithAndWithoutAStore(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	source, want := tieredSource(t)
	dir := t.TempDir()
	source.CLI("backup", "create", dir).RequireExit(0)
	require.NoError(t, os.Rename(source.store, source.store+".away"), "the backup must not need the tier")
	defer func() { require.NoError(t, os.Rename(source.store+".away", source.store)) }()

	target := startTiered(t, 1)
	target.createTiered("probe", 1) // the node has reported its store
	require.NotContains(t, target.CLI("backup", "restore", dir).RequireExit(0).Output(), "no tier.url")
	target.requireTieredCopy(want)

	plain := startMirrorNodes(t, 1, harness.Options{})
	require.Contains(t, plain.CLI("backup", "restore", dir).RequireExit(0).Output(), "this cluster has no tier.url")
	require.Equal(t, want, plain.CommittedValues("orders"))
}

func TestTierMirrorTiersWhileItImports(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	source, want := tieredSource(t)
	require.Contains(t, mirrorOf(t, source.Bootstrap()[0]).exits(0, "create", "--dry-run"), "this cluster has no tier.url")

	target := startTiered(t, 1)
	target.createTiered("probe", 1) // the node has reported its store
	m := mirrorBetween(t, source.Bootstrap()[0], target.Cluster)
	m.start("")
	m.awaitCaughtUp("orders")
	target.requireTieredCopy(want)
	m.exits(0, "verify", "")

	source.AlterConfig("orders", "local.retention.ms", "5000")
	m.promote("")
	require.Equal(t, "1", target.Config("orders", "local.retention.ms"))
	target.requireTieredCopy(want)
}

// tieredStorage is a scenario of TestAlertsAndDashboards.
func (r *alertRun) tieredStorage() {
	t := r.t
	c := startTiered(t, 1)
	r.c = c.Cluster
	r.prometheus.Scrape(mainJob, c.Cluster.Cluster)
	c.createTiered("orders", 1)
	c.fill("orders", "a")
	require.NoError(t, os.Rename(c.store, c.store+".away"))
	r.fires("TierStoreUnavailable", "instance", c.Nodes[0].HTTP)
	require.NoError(t, os.Rename(c.store+".away", c.store))

	require.NoError(t, os.Remove(c.storedKeys(".manifest")[0]))
	e2e.StopNodes(t, c.Nodes...)
	e2e.At(t).CLI("cluster", "recover", "--data", c.Nodes[0].DataDir(), "--accept-loss", "1").RequireExit(0)
	c.StartAll(e2e.LongWait)
	r.fires("TierDeletionPaused")
	c.Send("orders", 0, "needs the manifest")
	r.fires("TierUnreadable")
	r.fires("TierUploadsStalled", "instance", c.Nodes[0].HTTP)
}

func TestTierCheckFailsForWhatTheUserMayNotSee(t *testing.T) {
	e2e.OptIn(t, "tiering")
	e2e.Parallel(t)
	opt := e2e.WithSASL(t)
	opt.Settings += fmt.Sprintf("\ntier: { url: %q }", t.TempDir())
	c := &tieredCluster{Cluster: e2e.Start(t, 1, opt), t: t}
	c.createTiered("orders", 1)
	c.createTiered("payroll", 1)
	password := e2e.SecretFile(t, alicePassword)
	c.CLI("user", "add", "alice", "--new-password-file", password).RequireExit(0)
	check := func() e2e.Result {
		return e2e.At(t, c.BootstrapOf("login")...).CLI("tier", "check", "--user", "alice", "--password-file", password)
	}
	for _, resource := range []string{"--cluster", "--topic orders", "--topic payroll"} {
		require.NotContains(t, check().RequireExit(6).Output(), "no tiered partitions")
		c.CLIf("acl add --user alice --operation describe %s", resource).RequireExit(0)
	}
	check().RequireExit(0)
}

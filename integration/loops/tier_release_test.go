//go:build integration

package loops

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// The last release without tiered storage wrote the records, and its commands still read them from the store.
func TestTierTakesOverFromTheLastRelease(t *testing.T) {
	e2e.OptIn(t, "tiering")
	released := release{commit: "0c2e619"}.build(t)
	opt := harness.Options{Binary: released, Settings: "storage: { retention_check_interval: 1s }\ntopics: { internal_partitions: 2 }"}
	c := &tieredCluster{Cluster: e2e.Start(t, 3, opt), t: t, store: t.TempDir()}
	runReleased := func(args ...string) string {
		return e2e.Exec(t, released, append([]string{"-b", c.Seeds()[0]}, args...)...).Stdout
	}
	runReleased("topic", "create", "orders", "-p", "1", "-r", "3", "-c", "local.retention.ms=1", "-c", "segment.ms=100")
	c.AwaitTopic("orders")
	c.Send("orders", 0, "deleted", "a")
	c.DeleteRecords("orders", 0, 1)
	c.BeginTransaction("orders", "aborted")(kgo.TryAbort)
	c.Send("orders", 0, "b")
	want := []string{"1:a", "4:b"}

	for _, n := range c.Nodes {
		e2e.StopNodes(t, n)
		settings := e2e.ReadFile(t, n.ConfigFile()) + fmt.Sprintf("\ntier: { url: %q }\n", c.store)
		require.NoError(t, os.WriteFile(n.ConfigFile(), []byte(settings), 0o600))
		n.Use(e2e.Binary(t))
		e2e.StartNode(t, n)
		c.AwaitInSync("orders")
		for _, asked := range c.Nodes {
			refused := e2e.At(t, asked.External).CLI("topic", "alter", "orders", "-c", "remote.storage.enable=true")
			require.NotZero(t, refused.Code, refused)
		}
		require.Equal(t, want, c.CommittedValues("orders"))
	}
	require.Contains(t, c.CLI("topic", "alter", "orders", "-c", "remote.storage.enable=true").Output(), "cordwood cluster upgrade")
	c.CLI("cluster", "upgrade").RequireExit(0)
	c.createTiered("probe", 1) // waits for the store
	runReleased("topic", "alter", "orders", "-c", "remote.storage.enable=true")
	c.awaitRemoteOnly("orders", 0, 5)
	require.Equal(t, want, c.CommittedValues("orders"))

	require.Contains(t, runReleased("topic", "describe", "orders"), "orders")
	backup := t.TempDir()
	runReleased("backup", "create", backup, "--topics", "orders")
	runReleased("backup", "verify", backup)
	c.CLI("backup", "restore", backup, "--rename", "orders=copy").RequireExit(0)
	require.Equal(t, want, c.CommittedValues("copy"))
}

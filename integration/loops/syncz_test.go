//go:build integration

package loops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestSynczWaitsOnceForReplicas restarts a node that a throttle keeps from catching up.
func TestSynczWaitsOnceForReplicas(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "replication: { lag_time_max: 2s, fetch_max_bytes: 1MiB }"})
	ctx := e2e.Context(t, 3*time.Minute)
	n := c.Node(3)
	syncz := func() error { _, err := n.Get(ctx, "/syncz"); return err }
	inISR := func() bool { return len(c.Partitions("behind")[0].ISR) == 3 }
	c.CreateTopicOn("behind", [][]int32{{1, 2, 3}})
	adminClient := c.Admin()
	tool := reassignTool{t, ctx, adminClient.Client}
	tool.topic("behind", kmsg.IncrementalAlterConfigOpSet, map[string]string{metadata.SettingFollowerThrottled: "0:3"})
	tool.node(3, kmsg.IncrementalAlterConfigOpSet, map[string]string{metadata.SettingFollowerRate: "1024"})

	require.NoError(t, n.Stop(30*time.Second))
	fill(t, c, "behind", 8<<20)
	require.NoError(t, n.Start())
	require.NoError(t, n.WaitReady(ctx), "/readyz does not wait for replicas")
	require.ErrorContains(t, syncz(), "replicas that are not in sync or not certified: 1")
	require.False(t, inISR())

	restarted := c.Admin() // the first client's connections to the node are closed
	tool.client = restarted.Client
	tool.node(3, kmsg.IncrementalAlterConfigOpDelete, map[string]string{metadata.SettingFollowerRate: ""})
	e2e.Await(t, time.Minute, "/syncz returns 200", syncz)
	c.AwaitInSync("behind")

	require.NoError(t, restarted.DelayNode(ctx, 3, 10*time.Second))
	fill(t, c, "behind", 100<<10)
	fill(t, c, "behind", 100<<10) // the first may have overtaken the delay
	e2e.AwaitPartitions(t, n, "behind", time.Minute, "node 3 has left the ISR", func(p client.Partition) bool { return len(p.ISR) == 2 })
	require.NoError(t, syncz(), "later lag does not take the node out of service")
}

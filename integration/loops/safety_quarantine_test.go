//go:build integration && linux

package loops

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestSafetyDoesNotCountAQuarantinedReplica asks what survives on a quarantined replica alone, kills the other replica, and reads what is
// left. Node 3 only votes, so that a controller remains.
func TestSafetyDoesNotCountAQuarantinedReplica(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}})
	leader, diverged, voter := c.Node(1), c.Node(2), c.Node(3)
	c.CreateTopicOn("orders", [][]int32{{1, 2}}, "commit.rule=isr", "commit.durability=disk", "min.insync.replicas=2")
	c.AwaitInSync("orders")
	send := func(prefix string, n int) {
		for i := range n {
			c.Send("orders", 0, fmt.Sprint(prefix, i))
		}
	}
	awaitLeader := func(id int32) {
		e2e.AwaitPartitions(t, voter, "orders", 30*time.Second, fmt.Sprint("leader ", id), func(p client.Partition) bool {
			return p.Leader == id && (id < 0 || slices.Equal(p.ISR, []int32{id}))
		})
	}

	// Node 1 is rolled back while node 2, the only one that could notice, is down.
	send("shared", 3)
	require.NoError(t, voter.Kill())
	e2e.AwaitFenced(t, leader, voter, 30*time.Second) // so the rollback undoes no election of a controller
	copied := copyConsistent(t, leader)
	forgotten := c.StartWriter("orders", "forgotten", 100)
	require.NoError(t, forgotten.WaitAcked(e2e.Context(t, time.Minute), 20))
	checkpointed(t, diverged)
	require.NoError(t, c.Kill(leader, diverged))
	e2e.Writers{"orders": forgotten}.Abandon()
	restoreOver(t, leader, copied)
	require.NoError(t, voter.Start())
	e2e.StartNode(t, leader)
	awaitLeader(1)
	c.CLIf("topic alter orders -c min.insync.replicas=1").RequireExit(0)
	c.AwaitMetadata()
	send("later", 2)
	e2e.StartNode(t, diverged)
	e2e.AwaitPartitions(t, voter, "orders", 30*time.Second, "a quarantine", func(p client.Partition) bool { return len(p.Info.Missing) > 0 })
	c.AwaitMetadata()

	reader := &state{c: c}
	before := reader.read(t, "orders")
	predicted := map[int64]bool{} // by offset: it is kept
	for _, r := range safety(t, c, "orders", 1)[0].Ranges {
		for offset := r.From; offset < r.End; offset++ {
			predicted[offset] = r.IfDown != "lost"
		}
	}
	scrub := c.CLIf("cluster scrub orders --timeout 20s")

	require.NoError(t, leader.Kill())
	awaitLeader(-1)
	c.CLIf("partition elect orders/0 --unclean --accept-loss 0").RequireExit(0)
	awaitLeader(2)
	after := reader.read(t, "orders")
	kept := map[int64]bool{}
	for offset, value := range before {
		kept[offset] = after[offset] == value
	}
	require.Equal(t, map[int64]bool{0: true, 1: true, 2: true, 3: false, 4: false}, kept)
	require.Equal(t, kept, predicted)
	require.Contains(t, scrub.RequireExit(8).Stdout, "quarantined, so not a copy of the leader's log")
}

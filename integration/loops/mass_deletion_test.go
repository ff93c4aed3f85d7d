//go:build integration

package loops

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// undeletedLogs counts the directories of a topic that a node has not renamed for deletion.
func undeletedLogs(t *testing.T, n *harness.Node, topic string) int {
	dirs, err := filepath.Glob(filepath.Join(n.DataDir(), topic+"-*"))
	require.NoError(t, err)
	return len(slices.DeleteFunc(dirs, func(dir string) bool { return strings.HasSuffix(dir, "-delete") }))
}

// TestFailoverOvertakesAMassDeletion kills a node while the others are deleting a large topic on slow disks. The partitions of other
// topics must get new leaders before that deletion ends, and a new topic its logs.
func TestFailoverOvertakesAMassDeletion(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}, Settings: "storage: { recovery_workers: 4 }"})
	writers := writeToReplicas(c, []int32{2, 1, 3})
	victim := c.Node(2)
	c.CreateTopic("leak", 1000)
	for _, n := range c.Others(victim) {
		e2e.AwaitEqual(t, 1000, func() int { return undeletedLogs(t, n, "leak") })
		// Four workers need a minute for the deletion.
		require.NoError(t, n.SetRules(vfs.Rule{Op: vfs.OpRename, Path: "leak-*", Delay: vfs.Duration(250 * time.Millisecond)}))
	}

	c.DeleteTopic("leak")
	require.NoError(t, victim.Kill())
	writers.AwaitAcked(e2e.Context(t, 2*time.Minute), t, 100)
	c.CreateTopicOn("other", [][]int32{{1, 3}})
	c.Send("other", 0, "first")
	for _, n := range c.Others(victim) {
		require.Positive(t, undeletedLogs(t, n, "leak"), "the other topics have waited for the deletion on node %d", n.ID)
	}

	// The deletion ends, and a new topic of the same name is not affected by it.
	for _, n := range c.Others(victim) {
		require.NoError(t, n.SetRules())
	}
	c.CreateTopicOn("leak", [][]int32{{1, 3}})
	c.Send("leak", 0, "new")
	e2e.StartNode(t, victim)
	for _, n := range c.Others(victim) {
		e2e.AwaitEqual(t, 1, func() int { return undeletedLogs(t, n, "leak") })
	}
	require.Equal(t, []string{"0:new"}, c.CommittedValues("leak"))
	for rule, w := range writers {
		c.StopAndVerify(rule, w).RequireOK(t)
	}
}

// TestSlowDeletionRejectsNoWrites deletes the only topic while one node has a slow disk. Its followers on the other nodes are gone long
// before its leaders, which must not report that as a fault.
func TestSlowDeletionRejectsNoWrites(t *testing.T) {
	e2e.Parallel(t)
	for _, rule := range bothRules {
		t.Run(rule, func(t *testing.T) {
			e2e.Parallel(t)
			const partitions, lagMax = 200, 2 * time.Second
			settings := fmt.Sprintf("storage: { recovery_workers: 1 }\nreplication: { lag_time_max: %s }", lagMax)
			c := e2e.Start(t, 3, harness.Options{Settings: settings})
			slow := c.Node(1)
			c.CreateTopic("leak", partitions, "commit.rule="+rule, "min.insync.replicas=2")
			c.AwaitInSync("leak")
			undeleted := func() int { return undeletedLogs(t, slow, "leak") }
			e2e.AwaitEqual(t, partitions, undeleted)
			require.NoError(t, slow.SetRules(vfs.Rule{Op: vfs.OpRename, Path: "leak-*", Delay: vfs.Duration(500 * time.Millisecond)}))

			c.DeleteTopic("leak")
			e2e.AwaitValue(t, time.Minute, "the deletion begins", undeleted, func(left int) bool { return left < partitions })
			e2e.During(t, 3*lagMax, func() {
				require.Empty(t, detailsOf(healthOfLeaks(c).Reasons, client.WritesRejected))
				require.Zero(t, e2e.Metric(t, slow, `cordwood_acks_all_rejecting_partitions{reason="not_enough_replicas"}`))
			})
			require.Positive(t, undeleted(), "the deletion has ended too soon for this test")

			require.NoError(t, slow.SetRules())
			e2e.AwaitEqual(t, 0, undeleted)
		})
	}
}

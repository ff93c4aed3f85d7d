//go:build integration

package loops

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/lab"
)

// TestLabFollowsAPausedLeadersSuccessor presses Pause on the leader. The lab's producer must find the successor within a few metadata
// requests. One whose metadata request waits behind its retries to the paused node, as every third would, needs 10 s more.
func TestLabFollowsAPausedLeadersSuccessor(t *testing.T) {
	e2e.Parallel(t)
	const limit = 8 * time.Second // after the election
	c := e2e.Start(t, 3, harness.Options{})
	l, err := lab.Open(t.Context(), c.Cluster, c.Admin(), t.TempDir())
	require.NoError(t, err)
	defer l.Close()
	for range e2e.Rounds(2) {
		before := e2e.AwaitValue(t, 30*time.Second, "a healthy lab", l.State, func(s lab.State) bool {
			allInSync := !slices.ContainsFunc(s.Nodes, func(n lab.Node) bool { return !n.InSync })
			return allInSync && s.Leader != "" && s.Acked > 0 && s.Waits == 0
		})
		leader := before.Nodes[slices.IndexFunc(before.Nodes, func(n lab.Node) bool { return n.Name == before.Leader })]
		require.NoError(t, l.Make(leader.ID, lab.Acts["pause"]))
		elected := e2e.AwaitValue(t, 30*time.Second, "a successor", l.State, func(s lab.State) bool { return s.Leader != leader.Name })
		e2e.AwaitValue(t, limit, "new records are acknowledged and read", l.State, func(s lab.State) bool { return s.Found > elected.Acked })
		require.NoError(t, l.Make(leader.ID, lab.Acts["resume"]))
	}
	require.Zero(t, l.State().Lost)
}

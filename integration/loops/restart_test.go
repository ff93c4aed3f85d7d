//go:build integration

package loops

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

const oneYear = 365 * 24 * time.Hour

func TestFailedStartAfterARebootReportsNoLoss(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopic("orders", 3, "recovery.policy=manual")
	c.Send("orders", 0, "a", "b")
	c.AwaitInSync("orders")
	e2e.StopNodes(t, c.Nodes...)
	mark := c.MarkLogs()
	for _, n := range c.Nodes {
		require.NoError(t, n.Reboot())
		busy, err := net.Listen("tcp", n.HTTP)
		require.NoError(t, err)
		require.NoError(t, n.Start())
		code, err := n.Wait(e2e.Context(t, time.Minute))
		require.NoError(t, err)
		require.Equal(t, 1, code, n.LogTail(5))
		require.NoError(t, busy.Close())
	}
	c.StartAll(time.Minute)
	c.AwaitInSync("orders")
	require.Empty(t, e2e.Events(c.LogsSince(mark), "DataLossPossible"))
	require.Equal(t, []string{"0:a", "1:b"}, c.CommittedValues("orders"))
	c.CLI("health", "--exit-when-healthy", "--timeout", "30s").RequireExit(0)
}

// TestMovedSingleNodeSaysWhatHappens follows "Move a node to another disk" in docs/operate/restore.md.
func TestMovedSingleNodeSaysWhatHappens(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	n := c.Node(1)
	c.CreateTopic("orders", 1)
	c.Send("orders", 0, "a", "b")
	e2e.StopNodes(t, n)
	restore(t, n, copyData(t, n))
	mark := c.MarkLogs()
	c.StartAll(time.Minute)
	c.AwaitInSync("orders")

	lines := c.LogsSince(mark)
	explained := 0
	for _, l := range lines {
		require.NotContains(t, l.Raw, "node adopt")
		require.False(t, l.Level == "ERROR" && l.Kind != "DataLossPossible", l.Raw)
		if strings.Contains(l.Msg, "may be a move or a restored backup") {
			explained++
		}
	}
	require.Equal(t, 1, explained)
	require.NotEmpty(t, e2e.Events(lines, "DataLossPossible"))
	require.Equal(t, []string{"0:a", "1:b"}, c.CommittedValues("orders"))
	c.CLI("health", "--accept-loss", "--exit-when-healthy", "--timeout", "30s").RequireExit(0)
	require.Contains(t, c.CLI("health").Output(), "data-loss-possible")

	e2e.StopNodes(t, n)
	c.StartAll(time.Minute)
	c.CLI("health", "--exit-when-healthy", "--timeout", "30s").RequireExit(0)
}

func TestOneWrongClockDoesNotRaiseProducerIDs(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Prepare(t, 3, harness.Options{})
	require.NoError(t, c.Node(1).SetClock(oneYear))
	began := time.Now()
	c.StartAll(time.Minute)
	ids := newProducerIDs(t, c)
	require.Greater(t, slices.Min(ids), metadata.ProducerIDFloorAt(began.UnixMilli()))
	require.Less(t, slices.Max(ids), metadata.ProducerIDFloorAt(time.Now().Add(time.Minute).UnixMilli()))
}

// The only voter's clock is the majority's, so one start with a wrong clock leaves the next id a year ahead.
func TestRestoreRepeatsNoProducerIDThatIsAheadOfTheClock(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Prepare(t, 1, harness.Options{})
	n := c.Node(1)
	require.NoError(t, n.SetClock(oneYear))
	c.StartAll(time.Minute)
	ids := newProducerIDs(t, c)
	require.Greater(t, ids[0], metadata.ProducerIDFloorAt(time.Now().Add(oneYear/2).UnixMilli()))
	e2e.StopNodes(t, n)
	require.NoError(t, n.SetClock(0))
	backup := copyData(t, n)
	for range 3 {
		restoreOver(t, n, backup)
		c.StartAll(time.Minute)
		id := newProducerIDs(t, c)[0]
		require.Greater(t, id, ids[0])
		require.NotContains(t, ids, id)
		ids = append(ids, id)
		e2e.StopNodes(t, n)
	}
}

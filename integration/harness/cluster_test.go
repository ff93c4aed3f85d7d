package harness

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWaitReadyFailsForANodeThatExitedByItself(t *testing.T) {
	c, err := New(Options{Binary: "false", Nodes: 2, Dir: t.TempDir()})
	require.NoError(t, err)
	n := c.Nodes[0]
	for range 2 {
		require.NoError(t, n.Start())
		<-n.exited
		require.ErrorIs(t, c.WaitReady(t.Context(), time.Minute), errExited)
		require.NoError(t, n.Kill())
		require.NoError(t, c.WaitReady(t.Context(), time.Minute), "one node was killed, and the other never started")
	}
}

func TestCloseFailsForARaceReport(t *testing.T) {
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	c, err := New(Options{Binary: "false", Nodes: 3, Dir: t.TempDir()})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(c.Nodes[0].LogFile(), []byte("ready\n"), 0o600))
	require.NoError(t, os.WriteFile(c.Nodes[1].LogFile(), []byte("WARNING: DATA RACE\nWrite at 0x1\n==================\nready\n"), 0o600))
	require.EqualError(t, c.Close(), "node 2 has a data race:\nWrite at 0x1\n")
}

//go:build integration && linux

package loops

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestClusterGoesOnWithItsLastDisk loses the disks of two nodes of three for good. The third has every record, and the blank ones wait for
// it, until an operator tells it to go on without them. One of the old disks comes back later and must be refused.
func TestClusterGoesOnWithItsLastDisk(t *testing.T) {
	e2e.Parallel(t)
	ctx := e2e.Context(t, 3*time.Minute)
	c := e2e.Start(t, 3, harness.Options{})
	left, gone, back := c.Nodes[2], c.Nodes[0], c.Nodes[1]
	writers := writeUnderBothRules(c)
	for _, w := range writers {
		require.NoError(t, w.WaitAcked(ctx, 300))
		require.NoError(t, w.Stop(30*time.Second))
	}
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
	}
	require.NoError(t, c.Kill())
	old := copyData(t, back)
	require.NoError(t, gone.Wipe())
	require.NoError(t, back.Wipe())

	recoverLeft := func(flags ...string) e2e.Result {
		return e2e.At(t).CLI(append([]string{"cluster", "recover", "--data", left.DataDir()}, flags...)...)
	}
	require.NotZero(t, recoverLeft().Code)
	refused := recoverLeft("--accept-loss", "1000")
	require.NotZero(t, refused.Code)
	output := refused.Output()
	require.Contains(t, output, "nothing was changed")
	_, number, _ := strings.Cut(output, "error: ")
	number, _, _ = strings.Cut(number, " partition")
	t.Log(output)
	t.Log(recoverLeft("--accept-loss", number).RequireExit(0).Output())

	c.StartAll(60 * time.Second)
	for _, rule := range bothRules {
		c.AwaitInSync(rule)
		c.AwaitCertified(rule)
		w := c.StartWriter(rule, "after", 200)
		require.NoError(t, w.WaitAcked(ctx, 100))
		c.StopAndVerify(rule, w, writers[rule].File).RequireOK(t)
	}

	require.NoError(t, back.Kill())
	restore(t, back, old)
	require.NoError(t, back.Start())
	code, err := back.Wait(ctx)
	require.NoError(t, err)
	require.NotZero(t, code)
	require.Contains(t, back.LogTail(3), "the cluster was recovered without this data directory")
}

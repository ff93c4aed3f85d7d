//go:build integration

package loops

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
)

// TestDamagedReplicaKeepsItsOnlyCopy flips a bit at the tail of the only replica. Its log is truncated there, but the file must survive.
func TestDamagedReplicaKeepsItsOnlyCopy(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	c.CreateTopic("loop", 1)
	w := c.StartWriterWith(workload.WriterOptions{Topic: "loop", Tag: "only", Rate: 500, Size: 1000})
	require.NoError(t, w.WaitAcked(e2e.Context(t, time.Minute), 200))
	e2e.StopWriter(t, w, 30*time.Second)
	require.NoError(t, c.Kill(c.Node(1)))

	dir := filepath.Join(c.Node(1).DataDir(), "loop-0")
	segment := filesOf(t, dir, ".log")[0]
	damaged, err := os.ReadFile(segment)
	require.NoError(t, err)
	damaged[len(damaged)-500] ^= 1 // in the last record's value
	require.NoError(t, os.WriteFile(segment, damaged, 0o600))
	c.StartAll(30 * time.Second)
	c.AwaitInSync("loop")

	kept, err := os.ReadFile(filepath.Join(dir, "cordwood-aside-0-1", filepath.Base(segment)))
	require.NoError(t, err)
	require.Equal(t, damaged, kept)
}

//go:build integration

package loops

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// damageRaftEntries changes every occurrence of a text in a node's raft log. The node may be running.
func damageRaftEntries(t *testing.T, n *harness.Node, text string) {
	store, err := os.OpenFile(filepath.Join(n.DataDir(), "raft", "raft.db"), os.O_WRONLY, 0)
	require.NoError(t, err)
	content := []byte(e2e.ReadFile(t, store.Name()))
	for at := range content {
		if bytes.HasPrefix(content[at:], []byte(text)) {
			_, err := store.WriteAt([]byte{content[at] ^ 1}, int64(at))
			require.NoError(t, err)
		}
	}
	require.NoError(t, store.Close())
}

// awaitSnapshotWith waits until a complete raft snapshot of a node contains a text.
func awaitSnapshotWith(t *testing.T, n *harness.Node, text string) {
	hasText := func(file string) bool {
		state, err := os.ReadFile(file) // raft may have deleted it meanwhile
		return err == nil && bytes.Contains(state, []byte(text))
	}
	e2e.Await(t, e2e.LongWait, "a snapshot contains "+text, func() error {
		files, err := filepath.Glob(filepath.Join(n.DataDir(), "raft", "snapshots", "*[0-9]", "state.bin"))
		return e2e.Check(slices.ContainsFunc(files, hasText), err)
	})
}

// A node does not read the entries before its snapshot when it starts, so it can become the controller with a damaged one.
func TestWipedNodeRejoinsAControllerWithADamagedRaftEntry(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{RaftSettings: []string{"snapshot_threshold: 1", "snapshot_interval: 500ms"}})
	awaitAllVoters(t, c)
	c.CreateTopic("recognizable", 1, "commit.rule=isr")
	c.CreateTopic("afterwards", 1, "commit.rule=quorum")
	awaitInSync := func() {
		c.AwaitInSync("recognizable")
		c.AwaitInSync("afterwards")
	}
	wiped := c.Node(3)
	for _, n := range c.Others(wiped) {
		awaitSnapshotWith(t, n, "afterwards")
		require.NoError(t, n.Stop(e2e.LongWait))
		damageRaftEntries(t, n, "recognizable")
		e2e.StartNode(t, n)
		awaitInSync()
	}

	require.NoError(t, wiped.Kill())
	require.NoError(t, wiped.Wipe())
	e2e.StartNode(t, wiped)
	awaitInSync()
	logs := e2e.ReadFile(t, c.Node(1).LogFile()) + e2e.ReadFile(t, c.Node(2).LogFile())
	require.Contains(t, logs, "using a snapshot in place of an unreadable raft entry")
}

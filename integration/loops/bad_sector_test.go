//go:build integration && linux

package loops

import (
	"crypto/rand"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/ondisk"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// TestScrubOnADeviceWithFailingSectors injects nothing into the node: the errors come from the kernel.
func TestScrubOnADeviceWithFailingSectors(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Prepare(t, 3, harness.Options{Settings: "storage: { disk_stop: 1MiB, reserve_file: 1MiB }"})
	n := c.Node(2)
	device := mountFailingDevice(t, c, n, 32<<20)
	c.StartAll(time.Minute)
	c.CreateTopicOn("orders", [][]int32{{1, 2, 3}}, "min.insync.replicas=3")
	c.AwaitInSync("orders")
	for range 20 {
		value := make([]byte, deviceBlock)
		_, _ = rand.Read(value) // so that compression leaves a block of it
		c.Send("orders", 0, hex.EncodeToString(value))
	}
	segment := func(n *harness.Node) string {
		return filepath.Join(ondisk.Dir(n.DataDir(), "orders", 0), "00000000000000000000.log")
	}
	want, err := os.ReadFile(segment(c.Node(1)))
	require.NoError(t, err)
	readDevice := func() ([]byte, error) { // in another process, since this one serves the device
		return exec.Command("dd", "if="+segment(n), "iflag=direct", "bs=4096", "status=none").CombinedOutput()
	}
	scrub := func() client.NodeScrub {
		var view struct{ Nodes []client.NodeScrub }
		c.CLIf("cluster scrub -o json --timeout 1m").DecodeJSON(&view)
		return view.Nodes[1]
	}

	device.fail(t, segment(n), 3*deviceBlock, unix.ENODATA)
	device.fail(t, segment(n), 12*deviceBlock, unix.EILSEQ)
	got, err := readDevice()
	require.Error(t, err)
	t.Logf("the kernel says: %s", got[3*deviceBlock:])
	require.Equal(t, client.ScrubIntact, scrub().Verdict)
	got, err = readDevice()
	require.NoError(t, err)
	require.Equal(t, want, got)

	e2e.Await(t, time.Minute, "the scrub finds raft's bad sector before raft overwrites it", func() error {
		device.fail(t, filepath.Join(n.DataDir(), "raft", "raft.db"), 0, unix.ENODATA)
		result := scrub()
		return e2e.Check(result.Verdict == client.ScrubDamaged, result)
	})
	require.Contains(t, c.CLIf("health -o json").Output(), client.RaftFilesDamaged)
}

func TestHealthWarnsOfAScrubThatFails(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{})
	c.CreateTopic("orders", 1)
	c.Send("orders", 0, "a")
	require.NoError(t, c.Node(1).SetRules(vfs.Rule{Op: vfs.OpRead, Path: "orders-0/*.log", Error: "ENOLINK"}))
	const warning = "node 1 cannot scrub 1 log: link has been severed"
	warns := func() bool {
		c.CLIf("cluster scrub")
		return strings.Contains(c.CLIf("health -o wide").Output(), warning)
	}
	e2e.AwaitEqual(t, true, warns)
	require.NoError(t, c.Node(1).SetRules())
	e2e.AwaitEqual(t, false, warns)
}

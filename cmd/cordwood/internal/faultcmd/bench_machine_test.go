package faultcmd

import (
	"bytes"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/logstore/machine"
)

// measuredMachine is a result with made up figures.
func measuredMachine(unseen error) *MachineView {
	f := &machine.Figures{
		Bytes: 256 << 20, Unseen: unseen, DiskRead: machine.Order{InOrder: 500e6, Random: 50e6},
		DiskWrite: machine.Order{InOrder: 200e6, Random: 100e6}, MemoryRead: machine.Order{InOrder: 4e9, Random: 4e8},
		MemoryWrite: machine.Order{InOrder: 3e9, Random: 3e8}, CacheRead: 5e9, Sendfile: 6e9, SendCopy: 2e9, SendOwn: 4e9,
		FlushEach: 500, FlushGroup: 40_000, FlushNever: 400_000, FlushP50: 2 * time.Millisecond, FlushP99: 9 * time.Millisecond,
		Roll: 4 * time.Millisecond,
	}
	return newMachineView("/var/lib/cordwood", machine.Mount{FileSystem: "ext4", Device: "/dev/sda1"}, f, 17*time.Second)
}

func TestBenchMachinePutsRatiosBesideTheirMeaning(t *testing.T) {
	var b bytes.Buffer
	measuredMachine(nil).Table(&b, false)
	clitest.Golden(t, "bench-machine.txt", b.String())
	b.Reset()
	measuredMachine(errors.New("the file system keeps the file in memory")).Table(&b, false)
	clitest.Golden(t, "bench-machine-memory.txt", b.String())
	b.Reset()
	require.NoError(t, cli.WriteJSON(&b, measuredMachine(nil), false))
	clitest.Golden(t, "bench-machine.json", b.String())
}

// A node reads every directory of its data directory that ends in a number as a partition.
func TestBenchMachineDirectoryIsNoPartition(t *testing.T) {
	dir, remove, err := makeOwnedDir(t.TempDir(), machinePattern)
	require.NoError(t, err)
	require.NotRegexp(t, regexp.MustCompile(`-\d+$`), dir)
	require.NoError(t, remove())
}

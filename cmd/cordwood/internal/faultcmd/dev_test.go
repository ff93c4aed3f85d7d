package faultcmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/clitest"
	"cordwood/integration/dev"
)

func TestDevGuardKillsOnlyWhatStillRuns(t *testing.T) {
	in := strings.NewReader("10 true\n11 true\n-12 true\n10 false\n0 true\n-1 true\n1 true\n")
	require.Equal(t, map[int]bool{11: true, -12: true}, watchedAtEnd(in))
}

func TestDevGuardRemovesOnlyTemporaryDirectories(t *testing.T) {
	owned, remove, err := makeOwnedDir(t.TempDir(), DemoPrefix)
	require.NoError(t, err)
	defer func() { require.NoError(t, remove()) }()
	kept, err := os.MkdirTemp(t.TempDir(), DemoPrefix)
	require.NoError(t, err)
	require.NoError(t, removeAbandoned(kept))
	require.NoError(t, removeAbandoned(owned))
	require.DirExists(t, kept)
	require.NoDirExists(t, owned)
}

func TestFaultOutput(t *testing.T) {
	var out strings.Builder
	v := &faultsView{APIVersion: cli.APIVersion, Faults: []dev.Fault{
		{ID: 1, Spec: dev.Spec{Action: "error", API: "Produce", Topic: "orders", Partition: new(int32), Error: "REQUEST_TIMED_OUT", Count: 3},
			Matched: 2, Fired: 2, Active: true},
		{ID: 2, Spec: dev.Spec{Action: "kill-coordinator", Group: "bill\x1b[2Jing", Count: 1}, Fired: 1, Node: 3},
	}}
	for _, format := range []string{"table", "json"} {
		require.NoError(t, (&cli.App{Out: &out, Output: format}).Print(v))
	}
	clitest.Golden(t, "fault_list", out.String())
}

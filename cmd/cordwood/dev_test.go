package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/integration/dev"
)

func TestDevRejectsBadFlags(t *testing.T) {
	foreign, kept := t.TempDir(), t.TempDir()
	for _, name := range []string{filepath.Join(foreign, "notes"), filepath.Join(kept, devMarker), filepath.Join(kept, "n1")} {
		require.NoError(t, os.WriteFile(name, nil, 0o600))
	}
	for args, want := range map[string]string{
		"go test":                 "put -- before the command",
		"--":                      "no command",
		"--nodes 0":               "use 1 to 9",
		"--nodes 3 --port 65534":  "between 0 and 65535",
		"--bind 0.0.0.0:9092":     "without a port",
		"--seed 1":                "needs --chaos",
		"--topic a:0":             "at least 1 partition",
		"--topic a/b":             "--topic a/b:",
		"--topic a --topic a:2":   "given twice",
		"-o yaml":                 "table or json",
		"--dir " + foreign:        "not from cordwood dev",
		"--nodes 3 --dir " + kept: "use --nodes 1",
	} {
		var out strings.Builder
		require.Equal(t, exitUsage, run(t.Context(), strings.Fields("dev "+args), strings.NewReader(""), &out, &out), args)
		require.Contains(t, out.String(), want)
	}
}

func TestDevGuardKillsOnlyWhatStillRuns(t *testing.T) {
	in := strings.NewReader("10 true\n11 true\n-12 true\n10 false\n0 true\n-1 true\n1 true\n")
	require.Equal(t, map[int]bool{11: true, -12: true}, watchedAtEnd(in))
}

func TestDevGuardRemovesOnlyTemporaryDirectories(t *testing.T) {
	owned, remove, err := makeOwnedDir(t.TempDir(), demoPrefix)
	require.NoError(t, err)
	defer func() { require.NoError(t, remove()) }()
	kept, err := os.MkdirTemp(t.TempDir(), demoPrefix)
	require.NoError(t, err)
	require.NoError(t, removeAbandoned(kept))
	require.NoError(t, removeAbandoned(owned))
	require.DirExists(t, kept)
	require.NoDirExists(t, owned)
}

func TestFaultOutput(t *testing.T) {
	var out strings.Builder
	v := &faultsView{APIVersion: apiVersion, Faults: []dev.Fault{
		{ID: 1, Spec: dev.Spec{Action: "error", API: "Produce", Topic: "orders", Partition: new(int32), Error: "REQUEST_TIMED_OUT", Count: 3},
			Matched: 2, Fired: 2, Active: true},
		{ID: 2, Spec: dev.Spec{Action: "kill-coordinator", Group: "bill\x1b[2Jing", Count: 1}, Fired: 1, Node: 3},
	}}
	for _, format := range []string{"table", "json"} {
		require.NoError(t, (&app{out: &out, output: format}).print(v))
	}
	golden(t, "fault_list", out.String())
}

func TestFaultWithoutDev(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	for url, want := range map[string]int{"http://" + l.Addr().String(): exitUnreachable, l.Addr().String(): exitUsage} {
		var out strings.Builder
		require.Equal(t, want, run(t.Context(), []string{"fault", "list", "--url", url}, nil, &out, &out), out.String())
	}
}

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/faultcmd"
)

func TestDevRejectsBadFlags(t *testing.T) {
	foreign, kept := t.TempDir(), t.TempDir()
	for _, name := range []string{filepath.Join(foreign, "notes"), filepath.Join(kept, faultcmd.DevMarker), filepath.Join(kept, "n1")} {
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
		require.Equal(t, cli.ExitUsage, run(t.Context(), strings.Fields("dev "+args), strings.NewReader(""), &out, &out), args)
		require.Contains(t, out.String(), want)
	}
}

func TestFaultWithoutDev(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	for url, want := range map[string]int{"http://" + l.Addr().String(): cli.ExitUnreachable, l.Addr().String(): cli.ExitUsage} {
		var out strings.Builder
		require.Equal(t, want, run(t.Context(), []string{"fault", "list", "--url", url}, nil, &out, &out), out.String())
	}
}

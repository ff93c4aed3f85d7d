package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/faultcmd"
	"cordwood/logstore/machine"
)

func TestBenchMachineRejectsWrongFlags(t *testing.T) {
	for args, code := range map[string]int{
		"--size 1MiB": cli.ExitUsage, "--size 8GiB": cli.ExitUsage, "--size big": cli.ExitUsage, "here": cli.ExitUsage,
		"--dir /no/such/place": cli.ExitNotFound,
	} {
		r := cordwood(t, "", "", append([]string{"bench", "machine"}, strings.Fields(args)...)...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
	}
}

// A node beside the measurement must not refuse records because of it.
func TestBenchMachineLeavesWhatANodeNeeds(t *testing.T) {
	t.Setenv("CORDWOOD_STORAGE_DISK_STOP", "4000000GiB")
	r := cordwood(t, "", "", "bench", "machine", "--dir", t.TempDir(), "--size", "16MiB")
	require.Equal(t, cli.ExitRefused, r.code, r.err)
	require.Contains(t, r.err, "1GiB more than storage.disk_stop=4000000GiB")
}

// heard gets what a command says, line by line.
type heard func(string)

func (h heard) Write(b []byte) (int, error) {
	h(string(b))
	return len(b), nil
}

// A real, small measurement: its figures are those of the machine.
func TestBenchMachineLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	stale := filepath.Join(dir, faultcmd.DemoPrefix+"1.bench")
	require.NoError(t, os.Mkdir(stale, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(stale, faultcmd.DemoOwner), nil, 0o644))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var written []string
	interrupt := heard(func(said string) { // once it has filled its file
		if strings.HasPrefix(said, "round 1 ") {
			written, _ = filepath.Glob(filepath.Join(dir, "*", "data"))
			cancel()
		}
	})
	var out, errs bytes.Buffer
	require.Equal(t, cli.ExitInterrupted, run(ctx, []string{"bench", "machine", "--dir", dir, "--size", "16MiB"}, nil, &out, interrupt))
	require.NotEmpty(t, written)
	require.Empty(t, out.String())
	requireEmpty(t, dir)

	a := &cli.App{Out: &out, Err: &errs, Output: "json"}
	require.NoError(t, faultcmd.BenchMachine(t.Context(), a,
		&faultcmd.MachineOptions{Dir: dir, Bytes: machine.LeastBytes, RoundTime: 5 * time.Millisecond}))
	var v faultcmd.MachineView
	require.NoError(t, json.Unmarshal(out.Bytes(), &v))
	require.Greater(t, len(v.Experiments), 5)
	require.Contains(t, errs.String(), "measuring "+dir)
	requireEmpty(t, dir)
}

func requireEmpty(t *testing.T, dir string) {
	t.Helper()
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/admincmd"
	"cordwood/cmd/cordwood/internal/cli"
)

// closedAddress returns an address where nothing listens any more.
func closedAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return l.Addr().String()
}

func unzipBundle(t *testing.T, data []byte) (files map[string]string, manifest admincmd.BundleView) {
	t.Helper()
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	require.NoError(t, err)
	files = map[string]string{}
	for _, f := range archive.File {
		require.Equal(t, os.FileMode(0o600), f.Mode())
		r, err := f.Open()
		require.NoError(t, err)
		text, err := io.ReadAll(r)
		require.NoError(t, err)
		files[strings.TrimPrefix(f.Name, "cordwood-bundle/")] = string(text)
	}
	require.NoError(t, json.Unmarshal([]byte(files["manifest.json"]), &manifest))
	return files, manifest
}

func TestBundleOfAnUnreachableClusterHasTheLocalParts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	var log strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&log, "line %d\n", i)
	}
	path := filepath.Join(dir, "b.zip")
	args := []string{"debug", "bundle", path, "--max-size", "64KiB", "--log", write("node.log", log.String()), "--log", "-",
		"--log", write("00000000000000000000.log", "a record"), "--log", write("renamed.log", "\x00\x00\x00\x00a record"),
		"--config", write("cordwood.yaml", "cluster: { password: PLANTED }\nraft: { voters: PLANTED }\n")}
	r := cordwood(t, closedAddress(t), "from stdin\n", args...)
	require.Equal(t, cli.ExitPartial, r.code, r.err)

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	files, manifest := unzipBundle(t, data)
	require.Equal(t, []string{"doctor.json", "doctor.txt", "logs/1-node.log", "logs/2-stdin.log", "manifest.json"}, cli.SortedKeys(files))
	require.Contains(t, files["doctor.txt"], "connection-refused")
	require.Equal(t, "from stdin\n", files["logs/2-stdin.log"])
	require.True(t, strings.HasSuffix(log.String(), "\n"+files["logs/1-node.log"]), "a log keeps its last whole lines")
	size := 0
	for _, f := range manifest.Files {
		size += len(files[f.Name])
		require.Equal(t, f.Name == "logs/1-node.log", f.Truncated, f.Name)
	}
	require.InDelta(t, 64<<10-10, size, 10)
	var missing []string
	for _, gap := range manifest.Missing {
		missing = append(missing, gap.Name)
	}
	require.Equal(t, []string{"cluster", "local/", "logs/3-00000000000000000000.log", "logs/4-renamed.log"}, missing)
	require.NotContains(t, fmt.Sprint(files), "PLANTED")

	require.Equal(t, cli.ExitExists, cordwood(t, closedAddress(t), "", args...).code)
	again, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, data, again)

	files, _ = unzipBundle(t, []byte(cordwood(t, closedAddress(t), "", "debug", "bundle", "-").out))
	require.Contains(t, files, "doctor.json")
}

func TestBundleRejectsBadFlagsAndLeavesNoFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for args, code := range map[string]int{
		"--max-size 1KiB": cli.ExitUsage, "--max-size lots": cli.ExitUsage, "--log " + dir + "/none": cli.ExitNotFound,
		"--config " + dir + "/none": cli.ExitNotFound, "-b 127.0.0.1:port": cli.ExitUsage,
	} {
		r := cordwood(t, closedAddress(t), "", append([]string{"debug", "bundle", filepath.Join(dir, "b.zip")}, strings.Fields(args)...)...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
		require.NoFileExists(t, filepath.Join(dir, "b.zip"))
	}
}

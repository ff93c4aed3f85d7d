package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/transport/certs"
)

// closedAddress returns an address where nothing listens any more.
func closedAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, l.Close())
	return l.Addr().String()
}

func unzipBundle(t *testing.T, data []byte) (files map[string]string, manifest bundleView) {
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
	require.Equal(t, exitPartial, r.code, r.err)

	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	files, manifest := unzipBundle(t, data)
	require.Equal(t, []string{"doctor.json", "doctor.txt", "logs/1-node.log", "logs/2-stdin.log", "manifest.json"}, sortedKeys(files))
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

	require.Equal(t, exitExists, cordwood(t, closedAddress(t), "", args...).code)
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
		"--max-size 1KiB": exitUsage, "--max-size lots": exitUsage, "--log " + dir + "/none": exitNotFound,
		"--config " + dir + "/none": exitNotFound, "-b 127.0.0.1:port": exitUsage,
	} {
		r := cordwood(t, closedAddress(t), "", append([]string{"debug", "bundle", filepath.Join(dir, "b.zip")}, strings.Fields(args)...)...)
		require.Equal(t, code, r.code, "%s: %s", args, r.err)
		require.NoFileExists(t, filepath.Join(dir, "b.zip"))
	}
}

func TestLogThatNeverEndsIsCutOff(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe()
	defer func() { _ = w.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = w.Write([]byte("so far\n"))
		_, _ = w.Write(nil) // returns once the reader has stored the line and reads again
		cancel()
	}()
	text, _, err := readLogTail(ctx, "-", r)
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, "so far\n", string(text))
}

func TestLongLogKeepsItsEnd(t *testing.T) {
	t.Parallel()
	line := strings.Repeat(".", 1023) + "\n"
	whole := strings.Repeat(line, 2*maxTextBytes/len(line)+5) + "last\n"
	path := filepath.Join(t.TempDir(), "long")
	require.NoError(t, os.WriteFile(path, []byte(whole), 0o600))
	for _, name := range []string{path, "-"} {
		text, truncated, err := readLogTail(t.Context(), name, strings.NewReader(whole))
		require.NoError(t, err)
		require.True(t, truncated)
		require.True(t, string(text) == whole[len(whole)-(maxTextBytes-len(line)+len("last\n")):], name)
	}
}

func TestRedactLog(t *testing.T) {
	for in, want := range map[string]string{
		`GET https://bob:a/b@c@registry:8081/x?key=k failed`:   `GET https://[redacted]registry:8081/x?[redacted] failed`,
		`token eyJhbGciOi.eyJzdWIiOi.c2ln expired`:             `token [redacted] expired`,
		`Authorization: Basic YWRtaW46eA==`:                    `Authorization: Basic [redacted]`,
		`required username="a" password="p w\"x";`:             `required username="a" password=[redacted];`,
		`{"clientSecret": "s3", "err":"password=\"a b\" bad"}`: `{"clientSecret": [redacted], "err":"password=[redacted] bad"}`,
		`CORDWOOD_PASSWORD=abc cordwood`:                       `CORDWOOD_PASSWORD=[redacted] cordwood`,
		`my own-password here`:                                 `my [redacted] here`,
		`key="-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END"`: `key="-----BEGIN EC PRIVATE KEY-----[redacted]`,
		`wrong user name or password: the token has no exp`:    `wrong user name or password: the token has no exp`,
		`cluster.secret_file=/etc/secret`:                      `cluster.secret_file=/etc/secret`,
	} {
		require.Equal(t, want+"\n", string(redactLog([]byte(in+"\n"), "own-password")))
	}
	ca, err := certs.NewAuthority("test", time.Now())
	require.NoError(t, err)
	key, err := ca.Key()
	require.NoError(t, err)
	for _, prefix := range []string{"", "Jan 02 03:04:05 n1 init[7]: "} {
		var log string
		for line := range strings.Lines(string(key)) {
			log += prefix + line
		}
		want := prefix + "-----BEGIN PRIVATE KEY-----\n" + strings.Repeat("[redacted]\n", 3) + prefix + "-----END PRIVATE KEY-----\nnext\n"
		require.Equal(t, want, string(redactLog([]byte(log+"next\n"), "")))
	}
}

func FuzzRedactLog(f *testing.F) {
	f.Add("a://b:c@d?e password=\"", "x\n")
	f.Fuzz(func(t *testing.T, before, after string) {
		const password = "0wn-pa55w0rd"
		require.NotContains(t, string(redactLog([]byte(before+password+after), password)), password)
	})
}

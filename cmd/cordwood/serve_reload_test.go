package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/harness"
	"cordwood/transport/certs"
	"cordwood/transport/certs/certstest"
)

// Not parallel: the signal reaches every node in this process.
func TestSIGHUPReloadsCertificatesAndLogLevel(t *testing.T) {
	ports, err := harness.FreePorts(4)
	require.NoError(t, err)
	kit, dir := certstest.New(t), t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)
	file := filepath.Join(dir, "node.yaml")
	args := []string{"serve", "--config", file, "--set=node.data_dir=" + filepath.Join(dir, "data"), "--set=storage.reserve_file=0",
		"--set=http.tls.cert_file=" + kit.Files.Cert, "--set=http.tls.key_file=" + kit.Files.Key, "--set=http.tls.client_ca_file=" + kit.Files.CA}
	for i, section := range []string{"listeners.internal", "raft", "gossip", "http"} {
		for _, key := range []string{"bind", "advertise"} {
			args = append(args, fmt.Sprintf("--set=%s.%s=127.0.0.1:%d", section, key, ports[i]))
		}
	}
	configure := func(settings string) {
		require.NoError(t, os.WriteFile(file, []byte("listeners: { internal: { login: { lifetime: 0s } } }\n"+settings), 0o600))
	}
	logged := func(pattern string) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			text, err := os.ReadFile(log.Name())
			require.NoError(t, err)
			require.Regexp(t, pattern, string(text))
		}, 30*time.Second, 10*time.Millisecond)
	}
	configure("log: { level: warn }")
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan int)
	go func() { done <- run(ctx, args, nil, io.Discard, log) }()
	defer func() {
		stop()
		require.Equal(t, cli.ExitDone, <-done)
		require.NoError(t, log.Close())
	}()
	logged(`security setting.*http.tls.client_ca_file`) // logged once the signal is handled

	configure("log: { level: info }\naudit: { enabled: true }")
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	logged(`"INFO".*certificate reloaded`)
	logged(`needs a restart.*audit.enabled`)

	expiry := time.Date(2099, 6, 1, 0, 0, 0, 0, time.UTC)
	ca, err := certs.NewAuthority("next", expiry)
	require.NoError(t, err)
	kit.Renew(ca, certs.Leaf{Till: expiry})
	configure("log: { level: loud }")
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	logged(`configuration reload failed.*log.level`)
	logged(`certificate reloaded.*2099-06-01`)
}

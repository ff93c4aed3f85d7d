package clitest

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// BadAddresses are addresses at which no node answers.
func BadAddresses(t *testing.T) (refuses, silent, web string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nobody reads them
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	return "127.0.0.1:1", l.Addr().String(), server.Listener.Addr().String()
}

// HostileName has control characters that must never reach a terminal.
const HostileName = "red\x1b[31m\nsecond line\t\u009b\u202e\x7f"

// FileWith makes a file in a directory of the test.
func FileWith(t *testing.T, name string, text []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}

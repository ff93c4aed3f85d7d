//go:build integration

package loops

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/proc"
)

func TestNodeTakesItsUsersFromAJAASFile(t *testing.T) {
	e2e.Parallel(t)
	ports, err := harness.FreePorts(4)
	require.NoError(t, err)
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	dir, node := t.TempDir(), e2e.At(t, at(0))
	listAs := func(password string) e2e.Result {
		return node.CLIf("topic list --timeout 1m --mechanism PLAIN --user ann --password-file %s", e2e.SecretFile(t, password))
	}
	for _, c := range []struct{ right, wrong string }{{"first;secret", "other"}, {"second", "first;secret"}} {
		jaas := e2e.SecretFile(t, `KafkaServer {
			org.apache.kafka.common.security.plain.PlainLoginModule required
			username="admin" password="admin-secret" // between brokers
			user_admin="admin-secret"
			user_ann="`+c.right+`";
		};`)
		cmd := exec.CommandContext(t.Context(), e2e.Binary(t), "serve")
		cmd.Env = []string{
			"KAFKA_LISTENERS=SASL_PLAINTEXT://" + at(0), "KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT",
			"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_OPTS=-Djava.security.auth.login.config=" + jaas,
			"CORDWOOD_NODE_DATA_DIR=" + dir, "CORDWOOD_STORAGE_RESERVE_FILE=0",
			"CORDWOOD_RAFT_BIND=" + at(1), "CORDWOOD_GOSSIP_BIND=" + at(2), "CORDWOOD_HTTP_BIND=" + at(3),
		}
		process, err := proc.Start(cmd, filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		e2e.Await(t, e2e.LongWait, "the node is ready", func() error {
			log := process.Tail(1000)
			require.True(t, process.Running(), log)
			return e2e.Check(strings.Contains(log, "ready: accepting clients") && strings.Contains(log, "stored a user"), log)
		})
		listAs(c.right).RequireExit(0)
		e2e.Await(t, e2e.LongWait, "the level is remembered", func() error {
			_, err := os.Stat(filepath.Join(dir, "cordwood-dialer-first"))
			return err
		})
		require.Equal(t, 4+32, handshakeResponseSize(t, at(1)), "a correlation id and a nonce, but no MAC")
		require.Contains(t, listAs(c.wrong).Stderr, "wrong user name or password")
		require.Contains(t, node.CLIf("topic list").Stderr, "it wants a login")
		require.NoError(t, process.Stop(syscall.SIGTERM, e2e.LongWait))
		require.NotContains(t, process.Tail(1000), "admin-secret")
	}
}

// handshakeResponseSize begins the inter-node handshake on a raft port as a node of 0.5.0 does, and returns the size of the response.
func handshakeResponseSize(t *testing.T, address string) int {
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	require.NoError(t, err)
	defer func() { _ = conn.Close() }()
	require.NoError(t, conn.SetDeadline(time.Now().Add(e2e.LongWait)))
	first := []byte{'P', 0, 0, 0, 42, 0x79, 0x18, 0, 0, 0, 0, 0, 0, 0xff, 0xff} // key 31000, version 0, correlation id 0, no client id
	_, err = conn.Write(append(first, make([]byte, 32)...))
	require.NoError(t, err)
	var size int32
	require.NoError(t, binary.Read(conn, binary.BigEndian, &size))
	return int(size)
}

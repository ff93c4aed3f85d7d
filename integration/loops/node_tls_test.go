//go:build integration

package loops

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/torture/workload"
	"cordwood/transport/certs/certstest"
)

// application is a consumer that reads a topic until the test ends. It keeps what it has read and the first error that its client saw.
type application struct {
	mu     sync.Mutex
	read   map[string]bool // by record id
	failed string
}

func startApplication(t *testing.T, topic string, opts ...kgo.Opt) *application {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
	require.NoError(t, err)
	a := &application{read: map[string]bool{}}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			a.take(ctx, client.PollFetches(ctx))
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		client.Close()
	})
	return a
}

func (a *application) take(ctx context.Context, fetches kgo.Fetches) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fetches.EachError(func(topic string, p int32, err error) {
		if ctx.Err() == nil && a.failed == "" {
			a.failed = fmt.Sprintf("%s %s/%d: %v", time.Now().Format(time.TimeOnly), topic, p, err)
		}
	})
	fetches.EachRecord(func(r *kgo.Record) { a.read[string(r.Headers[0].Value)] = true })
}

// has returns how many records with a tag the application has read, and fails the test if its client saw an error.
func (a *application) has(t *testing.T, tag string) (n int) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	require.Empty(t, a.failed, "the consumer saw an error")
	for id := range a.read {
		if strings.HasPrefix(id, tag+"-") {
			n++
		}
	}
	return n
}

// configure writes a node's configuration again: without the listeners in leave, and with more lines in its cluster section.
func configure(t *testing.T, n *harness.Node, base string, leave []string, cluster string) {
	t.Helper()
	var out strings.Builder
lines:
	for line := range strings.Lines(base) {
		for _, l := range leave {
			if strings.HasPrefix(line, "  "+l+": {") {
				continue lines
			}
		}
		out.WriteString(line)
		if line == "cluster:\n" {
			out.WriteString(cluster)
		}
	}
	require.NoError(t, os.WriteFile(n.ConfigFile(), []byte(out.String()), 0o600))
}

// TestRunningClusterMovesToTLS follows docs/operate/tls.md. Three nodes go from plain text to mutual TLS in rolling restarts, and their
// clients to a listener with TLS and a login, while producers with acks=all write and consumers read.
func TestRunningClusterMovesToTLS(t *testing.T) {
	e2e.Parallel(t)
	dir := t.TempDir()
	first, secret := filepath.Join(dir, "first-user"), filepath.Join(dir, "secret")
	require.NoError(t, os.WriteFile(first, []byte("admin:first-secret\n"), 0o600))
	require.NoError(t, os.WriteFile(secret, []byte("between nodes\n"), 0o600))
	file := func(name string) string { return filepath.Join(dir, "certs", name) }
	c := e2e.Prepare(t, 3, harness.Options{
		ClusterSettings: []string{"secret_file: " + secret}, Settings: "access: { first_user_file: " + first + " }",
		Listeners: map[string]string{"secure": fmt.Sprintf("tls: { cert_file: %s, key_file: %s }, login: { mechanisms: [SCRAM-SHA-512] }",
			file("node.pem"), file("node.key"))},
	})
	base := map[int]string{}
	for _, n := range c.Nodes {
		b, err := os.ReadFile(n.ConfigFile())
		require.NoError(t, err)
		base[n.ID] = string(b)
		configure(t, n, base[n.ID], []string{"secure"}, "")
	}
	c.StartAll(30 * time.Second)
	c.CLI("cert", "dev", file("")).RequireExit(0)
	c.CreateTopic("loop", 3)
	pair, err := tls.LoadX509KeyPair(file("client.pem"), file("client.key"))
	require.NoError(t, err)
	plain, client := certstest.Stranger{}, certstest.Stranger{TLS: true, Cert: &pair}
	require.Equal(t, []string{"listener"}, portsOpenToClients(t, c.Nodes[0], plain), "the secret guards the raft port")

	table := resultTable(t, "step", "node", "restarted in", "acknowledged", "read")
	ctx := e2e.Context(t, 5*time.Minute)
	write := func(tag string, seeds []string, opts ...kgo.Opt) *workload.Writer {
		return c.StartWriterWith(workload.WriterOptions{Seeds: seeds, Topic: "loop", Tag: tag, Rate: 300, Client: opts})
	}
	roll := func(step string, w *workload.Writer, a *application, leave []string, mode string) {
		for _, n := range c.Nodes {
			c.AwaitInSync("loop")
			began := time.Now()
			require.NoError(t, n.Stop(30*time.Second))
			configure(t, n, base[n.ID], leave, fmt.Sprintf("  tls: { cert_file: %s, key_file: %s, ca_file: %s, mode: %s }\n",
				file("node.pem"), file("node.key"), file("ca.pem"), mode))
			e2e.StartNode(t, n)
			took := time.Since(began)
			require.NoError(t, w.WaitAcked(ctx, 100))
			table.Add(step, n.ID, took.Round(time.Millisecond), w.Acked(), a.has(t, w.Tag))
		}
	}

	w, a := write("plain", c.Bootstrap()), startApplication(t, "loop", kgo.SeedBrokers(c.Bootstrap()...))
	roll("accept", w, a, nil, "accept")

	roots := x509.NewCertPool()
	pem, err := os.ReadFile(file("ca.pem"))
	require.NoError(t, err)
	require.True(t, roots.AppendCertsFromPEM(pem))
	admin := scram.Auth{User: "admin", Pass: "first-secret"}
	login := []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(admin.AsSha512Mechanism())}
	seeds := c.BootstrapOf("secure")
	moved, b := write("secure", seeds, login...), startApplication(t, "loop", append(login, kgo.SeedBrokers(seeds...))...)
	require.NoError(t, moved.WaitAcked(ctx, 100))
	e2e.StopWriter(t, w, 30*time.Second)

	roll("prefer", moved, b, nil, "prefer")
	roll("require", moved, b, nil, "require")
	for _, n := range c.Nodes {
		require.Empty(t, portsOpenToClients(t, n, plain), "without TLS")
		require.Empty(t, portsOpenToClients(t, n, client), "with a client's certificate")
	}
	require.Equal(t, w.Acked(), a.has(t, "plain"))
	commandsLogIn(t, c, dir)
	roll("no plain listener", moved, b, []string{"external"}, "require")
	e2e.StopWriter(t, moved, 30*time.Second)
	v := c.Verify("loop", w.File, moved.File)
	v.RequireOK(t)
	e2e.Await(t, 20*time.Second, "the consumer has read everything", func() error {
		read := b.has(t, "secure")
		return e2e.Check(read == moved.Acked(), read)
	})
	for _, l := range c.LogsSince(e2e.LogMark{}) {
		require.True(t, l.Level == "INFO" || strings.HasPrefix(l.Msg, "dev_mode"), "nobody has to act: %s", l.Raw)
	}
}

// commandsLogIn lets the command line reach the cluster as its clients do from now on.
func commandsLogIn(t *testing.T, c *e2e.Cluster, dir string) {
	t.Helper()
	profiles, password := filepath.Join(dir, "cordwood", "cordwood.yaml"), filepath.Join(dir, "password")
	require.NoError(t, os.WriteFile(password, []byte("first-secret\n"), 0o600))
	require.NoError(t, os.MkdirAll(filepath.Dir(profiles), 0o700))
	text := fmt.Sprintf("current: test\nprofile:\n  test: { ca: %s, user: admin, password_file: %s }\n", filepath.Join(dir, "certs/ca.pem"),
		password)
	require.NoError(t, os.WriteFile(profiles, []byte(text), 0o600))
	c.Env = []string{"XDG_CONFIG_HOME=" + dir}
	for _, n := range c.Nodes {
		n.External = n.More["secure"]
	}
}

// portsOpenToClients returns which inter-node ports respond to an unauthenticated peer: the listener and raft's.
func portsOpenToClients(t *testing.T, n *harness.Node, s certstest.Stranger) (ports []string) {
	t.Helper()
	question := `{"version":1,"clusterName":"harness"}`
	for name, p := range map[string]struct{ address, request string }{
		"listener": {n.Internal, "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"}, // ApiVersions
		"raft":     {n.Raft, "Q\x00\x00\x00" + string(rune(len(question))) + question},
	} {
		if _, err := s.Try(p.address, []byte(p.request)); err == nil {
			ports = append(ports, name)
		} else {
			require.ErrorIs(t, err, certstest.ErrNothing)
		}
	}
	slices.Sort(ports)
	return ports
}

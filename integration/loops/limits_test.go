//go:build integration && linux

package loops

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/certs/certstest"
)

const (
	hostileHost   = "127.0.0.2"      // all other clients come from 127.0.0.1
	hostileFor    = 10 * time.Second // and as long without them
	hostileRate   = 400              // records per second of the normal producer
	hostileMax    = 300              // limits.connections_max
	hostileMore   = 100              // connections beyond it
	hostileSlows  = 3.0              // times the p99 without them
	probeInterval = 10 * time.Millisecond
)

// TestCrowdAtEveryLimitLeavesCapacity opens more hostile connections to a node than it accepts, all from one address. A producer must
// go on, new clients must be served, and no node may be fenced.
func TestCrowdAtEveryLimitLeavesCapacity(t *testing.T) {
	e2e.OptIn(t, "overload")
	table := resultTable(t, "round", "hostile connections", "sent", "p99 before", "p99", "times", "new clients before", "new clients", "times",
		"failed", "replaced", "verdict")
	t.Log(floodPriority)
	files := certstest.New(t).Files
	for round := range e2e.Rounds(1) {
		c := e2e.Start(t, 3, harness.Options{
			Settings: fmt.Sprintf("limits: { connections_max: %d, request_max_bytes: 8MiB, inflight_bytes: 64MiB }", hostileMax),
			Listeners: map[string]string{
				"encrypted": fmt.Sprintf("tls: { cert_file: %q, key_file: %q }", files.Cert, files.Key),
				"login":     "login: { mechanisms: [PLAIN, SCRAM-SHA-256], without_tls: true }",
			}})
		c.CreateTopic("normal", 3)
		c.AwaitInSync("normal")
		w := c.StartWriter("normal", fmt.Sprintf("r%d", round), hostileRate)
		require.NoError(t, w.WaitAcked(t.Context(), 2*hostileRate), "connections and caches are warm")
		mark := c.MarkLogs()
		node := c.Nodes[round%len(c.Nodes)]
		s := slowRound{w: w}
		for _, h := range hostiles {
			calm := probeConnections(t, node)
			before := s.window(t, hostileFor, nil)
			visitsBefore, failedBefore := calm()
			require.Zero(t, failedBefore, "visits without hostile connections")
			end := h.begin(t, node)
			e2e.Await(t, 20*time.Second, "a full node, by "+h.name, func() error {
				open := openConnections(t, node)
				return e2e.Check(h.listener == "login" || open >= hostileMax*9/10, open)
			})
			replaced := e2e.MetricOrZero(t, node, `cordwood_connections_closed_total{reason="replaced"}`)
			busy := probeConnections(t, node)
			during := s.window(t, hostileFor, nil)
			visits, failed := busy()
			replaced = e2e.MetricOrZero(t, node, `cordwood_connections_closed_total{reason="replaced"}`) - replaced
			sent := end()
			verdict := "ok"
			if failed > 0 {
				verdict = "refused"
				t.Errorf("%s: %d new clients were not served", h.name, failed)
			}
			for _, x := range [][2][]time.Duration{{before, during}, {visitsBefore, visits}} {
				if times := p99Ratio(x[0], x[1]); times > hostileSlows {
					verdict = "slow"
					t.Errorf("%s: p99 %s, %.1f times as long", h.name, percentile(x[1], 0.99), times)
				}
			}
			table.Add(round, h.name, fmt.Sprintf("%d MB", sent/1e6), fine(percentile(before, 0.99)), fine(percentile(during, 0.99)),
				fmt.Sprintf("%.1f", p99Ratio(before, during)), fine(percentile(visitsBefore, 0.99)), fine(percentile(visits, 0.99)),
				fmt.Sprintf("%.1f", p99Ratio(visitsBefore, visits)), failed, replaced, verdict)
		}
		v := c.StopAndVerify("normal", w)
		v.RequireOK(t)
		require.Empty(t, e2e.Events(c.LogsSince(mark), "BrokerFenced"))
		require.NoError(t, c.Close())
	}
}

// openConnections counts those of all listeners.
func openConnections(t *testing.T, n *harness.Node) (sum float64) {
	t.Helper()
	for _, l := range []string{"internal", "external", "encrypted", "login"} {
		sum += e2e.MetricOrZero(t, n, fmt.Sprintf("cordwood_connections{listener=%q}", l))
	}
	return sum
}

// probeConnections opens one connection after the other, requests metadata and closes it, until the result is called: it returns how long
// each took, sorted, and how often it failed.
func probeConnections(t *testing.T, n *harness.Node) (result func() (took []time.Duration, failed int)) {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(9)
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	ctx, end := context.WithCancel(t.Context())
	var took []time.Duration
	var failures atomic.Int64
	var done sync.WaitGroup
	done.Go(func() {
		for harness.Sleep(ctx, probeInterval) == nil {
			began := time.Now()
			if err := visitOnce(n.External, frame); err != nil {
				failures.Add(1)
				t.Logf("a new client was not served: %v", err)
			}
			took = append(took, time.Since(began))
		}
	})
	return func() ([]time.Duration, int) {
		end()
		done.Wait()
		return slices.Sorted(slices.Values(took)), int(failures.Load())
	}
}

func visitOnce(address string, frame []byte) error {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := conn.Write(frame); err != nil {
		return err
	}
	return readResponse(conn)
}

var hostiles = []flood{
	hostile("silent", "", func(_ context.Context, conn net.Conn) error {
		_, err := io.ReadAll(conn)
		return err
	}),
	hostile("half a TLS handshake", "encrypted", func(_ context.Context, conn net.Conn) error {
		if _, err := conn.Write([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}); err != nil {
			return err
		}
		_, err := io.ReadAll(conn)
		return err
	}),
	hostile("half a frame", "", func(_ context.Context, conn net.Conn) error {
		if err := begin(conn, 1<<20, 128<<10); err != nil {
			return err
		}
		_, err := io.ReadAll(conn)
		return err
	}),
	hostile("one byte a second", "", func(ctx context.Context, conn net.Conn) error {
		err := begin(conn, 1<<20, 0)
		for err == nil {
			if _, err = conn.Write([]byte{0}); err == nil {
				err = harness.Sleep(ctx, time.Second)
			}
		}
		return err
	}),
	hostile("wrong passwords", "login", logIn([]byte("\x00nobody\x00wrong"))),
	hostile("tokens of 512 KiB", "login", logIn(make([]byte, 511<<10))),
}

// hostile is more connections than a node accepts, all from one address.
func hostile(name, listener string, do func(context.Context, net.Conn) error) flood {
	return flood{name: name, listener: listener, clients: hostileMax + hostileMore, from: hostileHost,
		client: func() func(context.Context, net.Conn) error { return do }}
}

// logIn tries one login with PLAIN on each connection.
func logIn(token []byte) func(context.Context, net.Conn) error {
	shake, login := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	shake.Version, login.Version = 1, 2
	shake.Mechanism, login.SASLAuthBytes = "PLAIN", token
	var frames [][]byte
	for _, req := range []kmsg.Request{shake, login} {
		frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	}
	return exchange(frames...)
}

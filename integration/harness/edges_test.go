package harness

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const testLimit = 10 * time.Second

// world is an echo server behind a proxy as node 2, and clients as node 1.
type world struct {
	edges *Edges
	proxy string
	tcp   net.Listener
	udp   *net.UDPConn  // receives the datagrams for node 2
	conns chan net.Conn // first connections of the echo server

	unknown atomic.Bool // clients do not count as a node
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return newDistantWorld(t, 0)
}

func newDistantWorld(t *testing.T, roundTrip time.Duration) *world {
	t.Helper()
	w := &world{conns: make(chan net.Conn, 10)}
	w.edges = NewEdges(EdgeOptions{Seed: 1, RoundTrip: roundTrip, Source: func(string, netip.AddrPort, netip.AddrPort) (int, bool) {
		return 1, !w.unknown.Load()
	}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.tcp = l
	u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(l.Addr().(*net.TCPAddr).AddrPort()))
	require.NoError(t, err)
	w.udp = u
	var echoes sync.WaitGroup
	echoes.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			select {
			case w.conns <- c:
			default:
			}
			echoes.Go(func() {
				_, _ = io.Copy(c, c)
				c.Close()
			})
		}
	})
	w.proxy, err = w.edges.Road(2, l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, w.edges.Close())
		l.Close()
		u.Close()
		echoes.Wait()
	})
	return w
}

func (w *world) dial(t *testing.T) *net.TCPConn {
	t.Helper()
	c, err := net.DialTimeout("tcp", w.proxy, testLimit)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(testLimit)))
	return c.(*net.TCPConn)
}

func say(t *testing.T, c net.Conn, s string) {
	t.Helper()
	_, err := c.Write([]byte(s))
	require.NoError(t, err)
}

func hear(t *testing.T, c net.Conn, s string) {
	t.Helper()
	b := make([]byte, len(s))
	_, err := io.ReadFull(c, b)
	require.NoError(t, err)
	require.Equal(t, s, string(b))
}

func (w *world) state(from, to int) EdgeState {
	for _, s := range w.edges.State() {
		if s.From == from && s.To == to {
			return s
		}
	}
	return EdgeState{}
}

func reached(t *testing.T, what string, f func() bool) {
	t.Helper()
	require.Eventually(t, f, testLimit, time.Millisecond, what)
}

func TestCutHoldsDataUntilHealed(t *testing.T) {
	w := newWorld(t)
	c := w.dial(t)
	say(t, c, "before")
	hear(t, c, "before")
	reached(t, "they are counted", func() bool { return w.state(1, 2).Bytes == 6 })
	require.NoError(t, w.edges.Cut(1, 2))
	say(t, c, "held")
	reached(t, "the bytes are held", func() bool { return w.state(1, 2).Held == 4 })
	require.EqualValues(t, 6, w.state(1, 2).Bytes)
	w.edges.Heal()
	hear(t, c, "held")
	reached(t, "nothing is held", func() bool { return w.state(1, 2).Held == 0 })
}

func TestCutAffectsOneDirection(t *testing.T) {
	w := newWorld(t)
	c := w.dial(t)
	say(t, c, "a")
	hear(t, c, "a")
	require.NoError(t, w.edges.Cut(2, 1))
	say(t, c, "question")
	reached(t, "the answer is held, the question got through", func() bool { return w.state(2, 1).Held == 8 && w.state(1, 2).Bytes == 9 })
	require.NoError(t, w.edges.Mend(2, 1))
	hear(t, c, "question")
}

func TestNewConnectionHangsUntilHealed(t *testing.T) {
	for name, cut := range map[string][2]int{"there": {1, 2}, "back": {2, 1}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			require.NoError(t, w.edges.Cut(cut[0], cut[1]))
			c := w.dial(t)
			say(t, c, "hello")
			reached(t, "it is held", func() bool { return w.state(1, 2).Held == 5 })
			require.Zero(t, w.state(1, 2).Bytes)
			w.edges.Heal()
			hear(t, c, "hello")
		})
	}
}

func TestConnectionAbandonedDuringCutNeverArrives(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.edges.Cut(1, 2))
	c := w.dial(t)
	say(t, c, "never said")
	reached(t, "it is held", func() bool { return w.state(1, 2).Held == 10 })
	c.Close()
	reached(t, "it is dropped", func() bool { return w.state(1, 2).Held == 0 })
	w.edges.Heal()
	d := w.dial(t)
	say(t, d, "x")
	hear(t, d, "x")
	reached(t, "only this byte is counted", func() bool { return w.state(1, 2).Bytes == 1 })
}

func TestCutHidesTheEndOfAConnection(t *testing.T) {
	w := newWorld(t)
	c := w.dial(t)
	say(t, c, "a")
	hear(t, c, "a")
	require.NoError(t, w.edges.Cut(1, 2))
	require.NoError(t, c.CloseWrite())
	// The echo server closes its side once it sees the end, which must not happen before the cut is healed.
	require.NoError(t, c.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testLimit)))
	w.edges.Heal()
	_, err = c.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
}

func TestOneWayCutHidesPeerReset(t *testing.T) {
	w := newWorld(t)
	c := w.dial(t)
	say(t, c, "a")
	hear(t, c, "a")
	require.NoError(t, w.edges.Cut(2, 1))
	server := (<-w.conns).(*net.TCPConn)
	require.NoError(t, server.SetLinger(0))
	require.NoError(t, server.Close())
	reads := make(chan error, 1)
	go func() {
		_, err := c.Read(make([]byte, 1))
		reads <- err
	}()
	for range 20 { // the first writes succeed, because the kernel has not seen the reset yet
		say(t, c, "b")
		select {
		case err := <-reads:
			t.Fatalf("the reset crossed the cut: %v", err)
		case <-time.After(5 * time.Millisecond):
		}
	}
	w.edges.Heal()
	require.Error(t, <-reads)
}

func TestHeldDataIsBounded(t *testing.T) {
	w := newWorld(t)
	c := w.dial(t)
	require.NoError(t, w.edges.Cut(1, 2))
	all := bytes.Repeat([]byte("0123456789abcdef"), 4*maxQueuedBytes/16)
	sent := make(chan error, 1)
	go func() {
		_, err := c.Write(all)
		sent <- err
	}()
	reached(t, "the queue is full", func() bool { return w.state(1, 2).Held >= maxQueuedBytes })
	require.Less(t, w.state(1, 2).Held, int64(maxQueuedBytes+4*proxyBufferSize),
		"one chunk may overfill the queue, one waits for capacity, one is being written")
	select {
	case err := <-sent:
		t.Fatalf("all bytes were accepted: %v", err)
	default:
	}
	w.edges.Heal()
	got := make([]byte, len(all))
	_, err := io.ReadFull(c, got)
	require.NoError(t, err)
	require.True(t, bytes.Equal(all, got))
	require.NoError(t, <-sent)
	reached(t, "nothing is held", func() bool { return w.state(1, 2).Held == 0 })
}

func TestDelayAddsUpAndKeepsTheOrder(t *testing.T) {
	w := newWorld(t)
	const delayedChunk = 40 * time.Millisecond
	require.NoError(t, w.edges.Delay(1, 2, delayedChunk, delayedChunk))
	require.NoError(t, w.edges.Delay(2, 1, delayedChunk, 0))
	c := w.dial(t)
	began := time.Now()
	for range 20 {
		say(t, c, "0123456789")
	}
	for range 20 {
		hear(t, c, "0123456789")
	}
	require.GreaterOrEqual(t, time.Since(began), 2*delayedChunk)
	reached(t, "all are counted", func() bool { return w.state(1, 2).Changed == 200 })
}

func TestRoundTripAddsToFaultsAndSurvivesHealing(t *testing.T) {
	const roundTrip, fault = 40 * time.Millisecond, 30 * time.Millisecond
	w := newDistantWorld(t, roundTrip)
	echo := func(c net.Conn) time.Duration {
		began := time.Now()
		say(t, c, "x")
		hear(t, c, "x")
		return time.Since(began)
	}
	dialed := time.Now()
	c := w.dial(t)
	echo(c)
	require.GreaterOrEqual(t, time.Since(dialed), 2*roundTrip, "the handshake and the echo")
	require.Zero(t, w.state(1, 2).Changed, "the round trip is no fault")

	require.NoError(t, w.edges.Delay(1, 2, fault, 0))
	require.GreaterOrEqual(t, echo(c), roundTrip+fault)
	w.edges.Heal()
	require.GreaterOrEqual(t, echo(c), roundTrip)
	require.Zero(t, w.edges.edge(2, 2).latency, "a node is not far from itself")
}

func TestRateLimitsAllConnectionsTogether(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.edges.Rate(1, 2, 100<<10))
	began := time.Now()
	a, b := w.dial(t), w.dial(t)
	part := string(bytes.Repeat([]byte("x"), 10<<10))
	say(t, a, part)
	say(t, b, part)
	hear(t, a, part)
	hear(t, b, part)
	require.GreaterOrEqual(t, time.Since(began), 190*time.Millisecond)
}

func TestConnRateLimitsEachConnection(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.edges.Set(1, 2, Policy{ConnRate: 100 << 10}))
	busy, c := w.dial(t), w.dial(t)
	go func() { _, _ = busy.Write(make([]byte, 4<<20)) }() // 40 s of work, far beyond testLimit; it ends with the connection
	reached(t, "the first connection has a backlog", func() bool { return w.state(1, 2).Held >= maxRateLimitedBytes })
	began := time.Now()
	part := string(bytes.Repeat([]byte("x"), 20<<10))
	say(t, c, part)
	hear(t, c, part)
	require.GreaterOrEqual(t, time.Since(began), 190*time.Millisecond)
}

func TestCutAndLossDropDatagrams(t *testing.T) {
	w := newWorld(t)
	c, err := net.Dial("udp", w.proxy)
	require.NoError(t, err)
	defer c.Close()
	heard := func(want string) {
		t.Helper()
		b := make([]byte, 100)
		require.NoError(t, w.udp.SetReadDeadline(time.Now().Add(testLimit)))
		n, err := w.udp.Read(b)
		require.NoError(t, err)
		require.Equal(t, want, string(b[:n]))
	}
	say(t, c, "a")
	heard("a")
	require.NoError(t, w.edges.Cut(1, 2))
	say(t, c, "lost")
	reached(t, "it is dropped", func() bool { return w.state(1, 2).Dropped == 1 })
	w.edges.Heal()
	say(t, c, "b")
	heard("b")

	require.NoError(t, w.edges.Loss(1, 2, 0.5))
	for i := range 200 {
		say(t, c, "x")
		reached(t, "it came", func() bool { return w.state(1, 2).Datagrams == int64(i+4) })
	}
	dropped := w.state(1, 2).Dropped
	require.Greater(t, dropped, int64(60))
	require.Less(t, dropped, int64(140))
}

func TestTrafficFromNoNodeIsRefused(t *testing.T) {
	w := newWorld(t)
	w.unknown.Store(true)
	requireRefused(t, w)
}

func requireRefused(t *testing.T, w *world) {
	t.Helper()
	c, err := net.DialTimeout("tcp", w.proxy, testLimit)
	if err == nil { // otherwise the connection was refused at once
		defer c.Close()
		require.NoError(t, c.SetDeadline(time.Now().Add(testLimit)))
		_, err = c.Read(make([]byte, 1))
	}
	require.Error(t, err)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	require.NotErrorIs(t, err, io.EOF)
}

func TestStoppedNodeRefusesConnections(t *testing.T) {
	w := newWorld(t)
	w.tcp.Close()
	requireRefused(t, w)

	require.NoError(t, w.edges.Runs(2, false))
	_, err := net.DialTimeout("tcp", w.proxy, testLimit)
	require.ErrorIs(t, err, syscall.ECONNREFUSED, "by its port, so that others see at once that the process is gone")

	require.NoError(t, w.edges.Cut(2, 1))
	w.dial(t) // nobody can tell behind a cut
	w.edges.Heal()
	_, err = net.DialTimeout("tcp", w.proxy, testLimit)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)

	require.NoError(t, w.edges.Runs(2, true))
	_, err = net.DialTimeout("tcp", w.proxy, testLimit)
	require.NotErrorIs(t, err, syscall.ECONNREFUSED, "the proxy takes it, and finds nobody behind")
}

func TestRejectsInvalidEdges(t *testing.T) {
	w := newWorld(t)
	require.ErrorIs(t, w.edges.Cut(1, 1), ErrNoEdge)
	require.ErrorIs(t, w.edges.Delay(0, 1, 1, 1), ErrNoEdge)
}

func TestCloseDropsHeldData(t *testing.T) {
	w := newWorld(t)
	require.NoError(t, w.edges.Cut(1, 2))
	c := w.dial(t)
	say(t, c, "held")
	reached(t, "it is held", func() bool { return w.state(1, 2).Held == 4 })
	require.NoError(t, w.edges.Close())
	_, err := c.Read(make([]byte, 1))
	require.Error(t, err)
	_, err = w.edges.Road(2, w.tcp.Addr().String())
	require.ErrorIs(t, err, net.ErrClosed)
}

func TestSourceFindsTheProcessOfAConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	me, other := &Node{ID: 1}, &Node{ID: 2}
	me.pid.Store(int64(os.Getpid()))
	other.pid.Store(int64(os.Getppid()))
	cluster := &Cluster{Nodes: []*Node{other, me}}
	id, ok := cluster.source("tcp", addrPort(c.LocalAddr()), addrPort(c.RemoteAddr()))
	require.True(t, ok)
	require.Equal(t, 1, id)
	me.pid.Store(0)
	_, ok = cluster.source("tcp", addrPort(c.LocalAddr()), addrPort(c.RemoteAddr()))
	require.False(t, ok)
}

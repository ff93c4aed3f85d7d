package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/cluster/loop"
)

// The first byte of a connection to the raft port identifies its protocol.
const (
	helloRaft  byte = 'R' // then the directory id of the intended node: one length byte, the text
	helloProbe byte = 'Q' // then one probe request and its response (probe.go)
	helloAuth  byte = 'P' // then the cluster secret handshake, followed by one of the other bytes (auth.go)
)

const (
	handshakeTimeout     = 5 * time.Second        // for everything before a connection is handed to raft
	dialTimeout          = time.Second            // one attempt to connect, without the handshakes
	dialRetry            = 100 * time.Millisecond // between attempts
	maxDirectoryID       = 64                     // bytes of the text form
	maxPendingHandshakes = 256                    // accepted connections that raft does not own yet
)

// raftAddress is the address of a server in raft's configuration: the advertised name and port, and the directory id of the
// intended process. So two directories of one node have different addresses, as raft requires, and a dial for a wiped
// directory never reaches the process that took its place.
func raftAddress(hostPort, directoryID string) raft.ServerAddress {
	return raft.ServerAddress(hostPort + "/" + directoryID)
}

// splitRaftAddress is the inverse of raftAddress. The directory id may be empty.
func splitRaftAddress(a raft.ServerAddress) (hostPort, directoryID string) {
	hostPort, directoryID, _ = strings.Cut(string(a), "/")
	return hostPort, directoryID
}

// serverID names a server in raft. A wiped node has a new directory id, so it is another server.
func serverID(node int32, directoryID string) raft.ServerID {
	return raft.ServerID(fmt.Sprintf("%d.%s", node, directoryID))
}

// splitServerID is the inverse of serverID. node is metadata.NoNode if the id has another format.
func splitServerID(id raft.ServerID) (node int32, directoryID string) {
	head, dir, ok := strings.Cut(string(id), ".")
	var n int32
	if _, err := fmt.Sscanf(head, "%d", &n); !ok || err != nil {
		return -1, ""
	}
	return n, dir
}

// stream implements raft.StreamLayer. It multiplexes raft and probes on one listener by the first byte, and resolves names at every
// dial. It owns the listener and all accepted connections.
type stream struct {
	listener    net.Listener
	advertise   raft.ServerAddress
	directoryID string
	auth        *authenticator
	serveProbe  func(ctx context.Context, conn net.Conn)
	checkPeer   func(ctx context.Context, hostPort string) error // must pass before raft gets a connection that it has dialled
	log         *slog.Logger
	logLimit    *loop.LogLimiter // for rejected connections

	accepted    chan net.Conn
	ended       loop.Waker      // an inbound raft connection has closed
	ctx         context.Context // ends with Close
	cancel      context.CancelFunc
	dials       context.Context // ends before raft stops
	cancelDials context.CancelFunc
	// withoutRaft rejects raft connections while startup is blocked and raft cannot accept them.
	withoutRaft atomic.Bool
	pending     pendingConns
	wait        sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	conns   map[net.Conn]struct{}
	refused string // directory id of the last refused connection
}

// openStream listens on the raft port. serveProbe runs in its own goroutine for each probe and must return by the connection's
// deadline.
func openStream(auth *authenticator, serveProbe func(context.Context, net.Conn), log *slog.Logger) (*stream, error) {
	opt := auth.opt
	l, err := net.Listen("tcp", opt.RaftBind)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", opt.RaftBind, err)
	}
	s := &stream{
		listener: l, advertise: raftAddress(opt.RaftAdvertise, opt.DirectoryID), directoryID: opt.DirectoryID,
		auth: auth, serveProbe: serveProbe, log: log, logLimit: loop.NewLogLimiter(time.Minute),
		accepted: make(chan net.Conn), ended: loop.NewWaker(), conns: map[net.Conn]struct{}{},
	}
	s.checkPeer = func(context.Context, string) error { return nil }
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.dials, s.cancelDials = context.WithCancel(s.ctx)
	s.wait.Add(1)
	go s.acceptLoop()
	return s, nil
}

func (s *stream) acceptLoop() {
	defer s.wait.Done()
	for pause := time.Duration(0); ; {
		conn, err := s.listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// Mostly out of file descriptors: retry with growing pauses.
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			s.log.Warn("failed to accept a connection to the raft port: trying again", "err", err)
			select {
			case <-time.After(pause):
				continue
			case <-s.ctx.Done():
				return
			}
		}
		pause = 0
		s.receive(conn, false)
	}
}

// receive starts the handshake of a new connection, or closes it if the stream is closed.
func (s *stream) receive(conn net.Conn, inProcess bool) {
	if !s.track(conn) {
		_ = conn.Close()
		return
	}
	ctx, evict := context.WithCancel(s.ctx)
	release := s.pending.add(conn.RemoteAddr(), evict)
	go func() {
		defer s.wait.Done()
		defer evict()
		defer release()
		s.handshake(ctx, conn, inProcess)
	}()
}

// track registers an accepted connection and its handshake goroutine for Close. It returns false after Close.
func (s *stream) track(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.conns[conn] = struct{}{}
	s.wait.Add(1)
	return true
}

func (s *stream) untrack(conn net.Conn) {
	s.mu.Lock()
	delete(s.conns, conn)
	s.mu.Unlock()
}

// logWrongDirectory logs a connection addressed to another data directory of this node, once per directory: after a wipe, peers dial
// the old directory several times a second until it is removed from raft.
func (s *stream) logWrongDirectory(id string, conn net.Conn) {
	s.mu.Lock()
	known := s.refused == id
	s.refused = id
	s.mu.Unlock()
	if !known {
		s.log.Info("refusing raft connections that are meant for another data directory of this node",
			"address", conn.RemoteAddr().String(), "directoryId", id)
	}
}

// logRejected logs a rejected connection, at most once a minute for each kind.
func (s *stream) logRejected(conn net.Conn, kind string, args ...any) {
	if suppressed, ok := s.logLimit.Pass(kind, time.Now()); ok {
		if suppressed > 0 {
			args = append(args, "suppressed", suppressed)
		}
		s.log.Info("closed a connection to the raft port: "+kind, append([]any{"address", conn.RemoteAddr().String()}, args...)...)
	}
}

// handshake authenticates a connection, then passes it to raft or serves its probe. Cancelling ctx before that closes the connection.
func (s *stream) handshake(ctx context.Context, raw net.Conn, inProcess bool) {
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	var conn net.Conn
	kept := false
	defer func() {
		if kept {
			return
		}
		s.untrack(raw)
		_ = raw.Close()
		if conn != nil {
			_ = conn.Close() // releases what the authenticator has registered
		}
	}()
	if err := raw.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return
	}
	var first [2]byte
	conn, err := s.auth.accept(ctx, raw, inProcess, first[:1])
	if err != nil {
		switch {
		case errors.Is(err, io.EOF) || s.ctx.Err() != nil: // a liveness check connects and closes
		case ctx.Err() != nil:
			s.logRejected(raw, "too many pending handshakes", "limit", maxPendingHandshakes)
		default:
			s.logRejected(raw, "authentication failed", "err", err)
		}
		return
	}
	switch first[0] {
	case helloProbe:
		s.serveProbe(ctx, conn)
	case helloRaft:
		if _, err := io.ReadFull(conn, first[1:]); err != nil || first[1] > maxDirectoryID {
			return
		}
		target := make([]byte, first[1])
		if _, err := io.ReadFull(conn, target); err != nil {
			return
		}
		if s.withoutRaft.Load() {
			return
		}
		if string(target) != s.directoryID {
			s.logWrongDirectory(string(target), conn)
			return
		}
		if err := conn.SetDeadline(time.Time{}); err != nil {
			return
		}
		select {
		case s.accepted <- &trackedConn{Conn: conn, closed: func() { s.untrack(raw); s.ended.Wake() }}:
			kept = true
		case <-ctx.Done():
		}
	default:
		s.logRejected(raw, "not the raft protocol", "firstByte", first[0])
	}
}

// trackedConn calls closed once, when it is closed.
type trackedConn struct {
	net.Conn
	once   sync.Once
	closed func()
}

func (c *trackedConn) Close() error {
	c.once.Do(c.closed)
	return c.Conn.Close()
}

// Accept returns raft's next connection.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Addr returns the advertised address, which other servers dial.
func (s *stream) Addr() net.Addr { return advertised(s.advertise) }

type advertised string

func (a advertised) Network() string { return "tcp" }
func (a advertised) String() string  { return string(a) }

// Dial connects to a server and resolves its name at every attempt. It retries until the timeout: after each reported
// failure raft waits longer, up to ten seconds, and would reach a restarted server late.
func (s *stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	hostPort, directoryID := splitRaftAddress(address)
	if len(directoryID) > maxDirectoryID {
		return nil, fmt.Errorf("raft: dial %s: directory id longer than %d bytes", address, maxDirectoryID)
	}
	ctx, cancel := context.WithTimeout(s.dials, timeout)
	defer cancel()
	for {
		conn, err := s.dialServer(ctx, hostPort, directoryID)
		if err == nil {
			return &progressConn{Conn: conn}, nil
		}
		if !loop.Sleep(ctx, dialRetry) {
			return nil, err
		}
	}
}

// authenticatedDialTimeout covers the connection and the two round trips that authentication may take.
const authenticatedDialTimeout = 3 * dialTimeout

// dialServer makes one attempt to open a raft connection to the server with this directory id.
func (s *stream) dialServer(ctx context.Context, hostPort, directoryID string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, authenticatedDialTimeout)
	defer cancel()
	conn, err := s.connect(ctx, hostPort, directoryID)
	if err != nil {
		return nil, fmt.Errorf("raft: dial %s: %w", hostPort, err)
	}
	handshake := append([]byte{helloRaft, byte(len(directoryID))}, directoryID...)
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil {
		if _, err = conn.Write(handshake); err == nil {
			err = conn.SetDeadline(time.Time{})
		}
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("raft: handshake with %s: %w", hostPort, err)
	}
	return conn, nil
}

// connect dials a server. The local server is reached through a pipe, since its advertised address may be unreachable from this host.
func (s *stream) connect(ctx context.Context, hostPort, directoryID string) (net.Conn, error) {
	if raftAddress(hostPort, directoryID) == s.advertise {
		here, there := net.Pipe()
		s.receive(there, true)
		return here, nil
	}
	checked := make(chan error, 1)
	go func() { checked <- s.checkPeer(ctx, hostPort) }() // beside the dial, which saves a distant peer's handshakes
	conn, err := s.auth.dial(ctx, hostPort)
	if err != nil {
		return nil, err
	}
	if err := <-checked; err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// stopDialling cancels running dials and makes later ones fail, so that raft can stop.
func (s *stream) stopDialling() { s.cancelDials() }

// dropInbound closes the accepted connections.
func (s *stream) dropInbound() {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

// Close stops listening, ends every accepted connection and waits for the stream's goroutines. It may be called twice.
func (s *stream) Close() error {
	s.mu.Lock()
	s.cancel()
	err := s.listener.Close()
	for c := range s.conns {
		_ = c.Close()
	}
	s.mu.Unlock()
	s.wait.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

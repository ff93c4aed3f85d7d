package controller

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/transport/certs"
	"cordwood/transport/certs/certstest"
)

func testStream(t *testing.T, directory string) (*stream, string) {
	return tlsStream(t, directory, nil)
}

func tlsStream(t *testing.T, directory string, nodes *certs.Nodes) (*stream, string) {
	bind := testAddress(t)
	opt := Options{RaftBind: bind, RaftAdvertise: bind, DirectoryID: directory, TLS: nodes}
	opt.setDefaults()
	serveProbe := func(_ context.Context, conn net.Conn) {
		if readMessage(conn, &probeRequest{}) == nil {
			_ = writeMessage(conn, probeResponse{Version: probeVersion, ClusterName: "test"})
		}
	}
	s, err := openStream(newAuthenticator(&opt), serveProbe, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s, bind
}

func TestDialForWipedDirectoryDoesNotReachNewProcess(t *testing.T) {
	s, address := testStream(t, "new")
	other, _ := testStream(t, "other")

	meant, err := other.Dial(raftAddress(address, "old"), time.Second)
	require.NoError(t, err)
	defer meant.Close()
	require.NoError(t, meant.SetReadDeadline(time.Now().Add(10*time.Second)))
	_, err = meant.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "it is closed without having been given to raft")

	right, err := other.Dial(raftAddress(address, "new"), time.Second)
	require.NoError(t, err)
	defer right.Close()
	got, err := s.Accept()
	require.NoError(t, err)
	_, err = right.Write([]byte("raft"))
	require.NoError(t, err)
	b := make([]byte, 4)
	_, err = io.ReadFull(got, b)
	require.NoError(t, err)
	require.Equal(t, "raft", string(b), "raft's bytes follow the hello")
	require.NoError(t, got.Close())
	require.Empty(t, s.conns)
}

func TestLogsConnectionsForWipedDirectoryOnce(t *testing.T) {
	var log bytes.Buffer
	address := testAddress(t)
	opt := Options{RaftBind: address, RaftAdvertise: address, DirectoryID: "new"}
	s, err := openStream(newAuthenticator(&opt), nil, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	other, _ := testStream(t, "other")
	for range 3 {
		c, err := other.Dial(raftAddress(address, "old"), time.Second)
		require.NoError(t, err)
		require.NoError(t, c.SetReadDeadline(time.Now().Add(10*time.Second)))
		_, err = c.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.NoError(t, c.Close())
	}
	require.NoError(t, s.Close())
	require.Equal(t, 1, strings.Count(log.String(), "directoryId=old"), log.String())
}

func TestClosesConnectionsOfOtherProtocols(t *testing.T) {
	s, address := testStream(t, "d")
	for _, hello := range []string{"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01", "", "R\xff" + strings.Repeat("x", 255), "R\x05ab"} {
		c, err := net.Dial("tcp", address)
		require.NoError(t, err)
		_, err = c.Write([]byte(hello))
		require.NoError(t, err)
		_ = c.(*net.TCPConn).CloseWrite() // the other side may have closed already
		require.NoError(t, c.SetReadDeadline(time.Now().Add(10*time.Second)))
		_, err = c.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, context.DeadlineExceeded, hello)
		require.NoError(t, c.Close())
	}
	// A silent connection blocks nobody.
	silent, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer silent.Close()
	c, err := s.Dial(raftAddress(address, "d"), time.Second)
	require.NoError(t, err)
	defer c.Close()
	got, err := s.Accept()
	require.NoError(t, err)
	require.NoError(t, got.Close())
}

func TestServerIDAndAddressRoundTrip(t *testing.T) {
	node, dir := splitServerID(serverID(12, "abc.def"))
	require.Equal(t, int32(12), node)
	require.Equal(t, "abc.def", dir)
	for _, bad := range []string{"", "12", "x.d", "."} {
		node, _ := splitServerID(raft.ServerID(bad))
		require.Equal(t, int32(-1), node, bad)
	}
	hostPort, dir := splitRaftAddress(raftAddress("[::1]:9093", "abc"))
	require.Equal(t, "[::1]:9093", hostPort)
	require.Equal(t, "abc", dir)
}

func TestRejectsProbeResponseOfOtherClusterOrVersion(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, writeMessage(&b, probeResponse{Version: probeVersion, ClusterName: "a", NodeID: 3}))
	good := b.Bytes()
	a, err := readProbeResponse(bytes.NewReader(good), "a")
	require.NoError(t, err)
	require.Equal(t, int32(3), a.NodeID)
	_, err = readProbeResponse(bytes.NewReader(good), "b")
	require.ErrorIs(t, err, errMalformedProbe)
	_, err = readProbeResponse(bytes.NewReader([]byte{0xff, 0xff, 0xff, 0xff}), "a")
	require.ErrorIs(t, err, errMalformedProbe, "refused before anything is allocated")
}

func FuzzProbeResponse(f *testing.F) {
	var b bytes.Buffer
	if err := writeMessage(&b, probeResponse{Version: probeVersion, ClusterName: "a", Join: []string{"x"}}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte{0, 0, 0, 2, '{', '}'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, in []byte) {
		a, err := readProbeResponse(bytes.NewReader(in), "a")
		if err != nil {
			return
		}
		var out bytes.Buffer
		require.NoError(t, writeMessage(&out, a))
		back, err := readProbeResponse(&out, "a")
		require.NoError(t, err)
		require.Equal(t, a.NodeID, back.NodeID)
		require.Equal(t, a.Version, back.Version)
	})
}

// TestOnlyNodesGetIntoTheRaftPort tries each kind of stranger with the hello of raft and with a question.
func TestOnlyNodesGetIntoTheRaftPort(t *testing.T) {
	kit := certstest.New(t)
	requested := 0
	bind := testAddress(t)
	opt := Options{RaftBind: bind, RaftAdvertise: bind, DirectoryID: "d", TLS: kit.Nodes(certs.Require)}
	opt.setDefaults()
	s, err := openStream(newAuthenticator(&opt), func(context.Context, net.Conn) { requested++ }, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	for _, stranger := range kit.Strangers() {
		for _, hello := range []string{"R\x01d", "Q"} {
			_, err := stranger.Try(bind, []byte(hello))
			require.ErrorIs(t, err, certstest.ErrNothing, stranger.Name)
		}
	}
	require.Zero(t, requested, "a stranger's question was answered")
	select {
	case <-s.accepted:
		require.Fail(t, "raft got a stranger's connection")
	default:
	}

	node, _ := tlsStream(t, "other", kit.Nodes(certs.Require))
	out, err := node.Dial(raftAddress(bind, "d"), 5*time.Second)
	require.NoError(t, err)
	defer out.Close()
	in, err := s.Accept()
	require.NoError(t, err)
	require.NoError(t, in.Close())

	// Its own address leads through a pipe, without TLS.
	self, err := s.Dial(raftAddress(bind, "d"), 5*time.Second)
	require.NoError(t, err)
	defer self.Close()
	in, err = s.Accept()
	require.NoError(t, err)
	require.NoError(t, in.Close())
}

// TestReportsThatNodesRefuseEachOthersCertificates: a node that cannot join for that reason says so, whichever side refuses.
func TestReportsThatNodesRefuseEachOthersCertificates(t *testing.T) {
	ours, theirs := certstest.New(t), certstest.New(t)
	_, address := tlsStream(t, "other", theirs.Nodes(certs.Require))
	for _, trusts := range []bool{false, true} {
		if trusts { // this node accepts the other one, but not the other way round
			ca := append(slices.Clone(ours.CA.PEM), theirs.CA.PEM...)
			require.NoError(t, os.WriteFile(ours.Files.CA, ca, 0o600))
		}
		var log bytes.Buffer
		c, err := New(Options{
			DataDir: t.TempDir(), DirectoryID: "d", RaftAdvertise: "n1:9093", TLS: ours.Nodes(certs.Require),
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		require.NoError(t, err)
		require.Empty(t, c.probeAll(t.Context(), []string{address}, probeRequest{}))
		require.Empty(t, c.probeAll(t.Context(), []string{address}, probeRequest{}))
		require.Equal(t, 1, strings.Count(log.String(), "do not accept each other's certificates"), "%t: %s", trusts, log.String())
		require.NoError(t, c.Close())
	}
}

func TestIdleConnectionsDoNotBlockRaftPort(t *testing.T) {
	for _, sent := range []string{"", "P"} {
		s, address, _ := guarded(t, "secret", true)
		peer, _, _ := guarded(t, "secret", true)
		connect := func() (out, in net.Conn) {
			out, err := peer.dialServer(t.Context(), address, "d")
			require.NoError(t, err)
			t.Cleanup(func() { _ = out.Close() })
			in, err = s.Accept()
			require.NoError(t, err)
			return out, in
		}
		out, in := connect()
		for range maxPendingHandshakes + 10 {
			idle, err := net.Dial("tcp", address)
			require.NoError(t, err)
			t.Cleanup(func() { _ = idle.Close() })
			_, err = idle.Write([]byte(sent))
			require.NoError(t, err)
		}
		connect()
		_, err := out.Write([]byte{1})
		require.NoError(t, err)
		_, err = in.Read(make([]byte, 1))
		require.NoError(t, err, "an established connection is never evicted")
	}
}

func TestFloodingHostEvictsOnlyItsOwnConnections(t *testing.T) {
	var p pendingConns
	var evicted []int
	release := p.add(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, func() { t.Error("another host's connection was evicted") })
	for i := range maxPendingHandshakes + 2 {
		p.add(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: i}, func() { evicted = append(evicted, i) })
	}
	require.Equal(t, []int{0, 1, 2}, evicted)
	release()
	require.Len(t, p.conns, maxPendingHandshakes-1)
}

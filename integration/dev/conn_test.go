package dev

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
)

// proxied returns a cluster whose only proxy is in front of kfake.
func proxied(t *testing.T) *Cluster {
	backend, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(backend.Close)
	c := newCluster(Options{Nodes: 1, Bind: netip.MustParseAddr("127.0.0.1")})
	require.NoError(t, c.listen())
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	c.proxies[0].backend = backend.ListenAddrs()[0]
	c.proxies[0].setProcess(1)
	require.NoError(t, c.openProxy(c.proxies[0], 1))
	return c
}

func dial(t *testing.T, c *Cluster) net.Conn {
	conn, err := net.Dial("tcp", c.Brokers()[0])
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

func TestInjectedResponsesKeepTheirPlaceInThePipeline(t *testing.T) {
	c := proxied(t)
	for _, body := range []string{
		`{"action":"error","api":"Heartbeat","error":"REBALANCE_IN_PROGRESS","nth":2,"count":2}`,
		`{"action":"drop-response","api":"Heartbeat","nth":5}`,
	} {
		r, err := parse(body)
		require.NoError(t, err)
		_, err = c.add(t.Context(), r)
		require.NoError(t, err)
	}
	conn := dial(t, c)
	var pipeline []byte
	for i := range int32(5) {
		pipeline = append(pipeline, (&request{body: &kmsg.HeartbeatRequest{Group: "g"}, correlation: i}).encode()...)
	}
	_, err := conn.Write(pipeline)
	require.NoError(t, err)
	for i, injected := range []bool{false, true, true, false} {
		raw, err := frame.Read(conn, maxResponseBytes)
		require.NoError(t, err)
		require.EqualValues(t, i, binary.BigEndian.Uint32(raw[4:]))
		require.Equal(t, injected, int16(binary.BigEndian.Uint16(raw[8:])) == kerr.RebalanceInProgress.Code)
	}
	_, err = frame.Read(conn, maxResponseBytes)
	require.ErrorIs(t, err, io.EOF)
}

func TestProxyClosesOnGarbageAndRefusesWhileTheNodeIsDown(t *testing.T) {
	c := proxied(t)
	conn := dial(t, c)
	_, err := io.WriteString(conn, "GET / HTTP/1.1\r\n\r\n")
	require.NoError(t, err)
	_, err = conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)

	c.proxies[0].setProcess(0)
	require.NoError(t, c.openProxy(c.proxies[0], 1), "a late report that the dead process was ready")
	_, err = net.Dial("tcp", c.Brokers()[0])
	require.ErrorContains(t, err, "refused")

	c.proxies[0].setProcess(2)
	require.NoError(t, c.openProxy(c.proxies[0], 2))
	dial(t, c)
}

func TestChangedResponseWithALongStringIsAnError(t *testing.T) {
	c := proxied(t)
	k := &conn{cluster: c, client: dial(t, c)}
	lengthen := func(resp kmsg.Response) {
		resp.(*kmsg.FindCoordinatorResponse).ErrorMessage = new(strings.Repeat("x", math.MaxInt16+1))
	}
	_, err := k.response(exchange{request: &request{body: &kmsg.FindCoordinatorRequest{Version: 3}}, local: true, edit: lengthen}, nil)
	require.EqualError(t, err, "encode the changed FindCoordinator response: it has a string above 32,767 bytes")
}

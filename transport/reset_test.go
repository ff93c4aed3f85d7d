package transport_test

import (
	"context"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
)

func TestHandlerResetsConnection(t *testing.T) {
	s := &stub{handle: func(context.Context, *transport.Request) transport.Response {
		return transport.Response{Close: true, Reset: true}
	}}
	c := dialRaw(t, start(t, s, nil), "external")
	_, err := c.Write(frameOf(1, metadata(1)))
	require.NoError(t, err)
	_, err = io.ReadAll(c)
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

// franz-go fails its buffered records if a connection ends normally before the first response after the handshake.
func TestShutdownResetsConnectionsThatServedNoRequest(t *testing.T) {
	for name, tc := range map[string]struct {
		requests []kmsg.Request
		want     error
	}{
		"after the handshake": {[]kmsg.Request{kmsg.NewPtrApiVersionsRequest()}, syscall.ECONNRESET},
		"after a request":     {[]kmsg.Request{kmsg.NewPtrApiVersionsRequest(), metadata(1)}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			srv := start(t, &stub{}, nil)
			c := dialRaw(t, srv, "external")
			for _, req := range tc.requests {
				_, err := c.Write(frameOf(1, req))
				require.NoError(t, err)
				readFrame(t, c)
			}
			require.NoError(t, srv.Shutdown(t.Context()))
			_, err := io.ReadAll(c)
			require.ErrorIs(t, err, tc.want)
		})
	}
}

func TestShutdownResetsIdleConnectionsOfFranzGo(t *testing.T) {
	for software, want := range map[string]error{"kgo": syscall.ECONNRESET, "librdkafka": nil} {
		srv := start(t, &stub{handle: func(_ context.Context, r *transport.Request) transport.Response {
			r.Conn.SoftwareName = software
			return transport.Response{Body: r.Body.ResponseKind()}
		}}, nil)
		c := dialRaw(t, srv, "external")
		require.False(t, srv.HasClients(), "it has sent no request")
		_, err := c.Write(frameOf(1, metadata(1)))
		require.NoError(t, err)
		readFrame(t, c)
		require.True(t, srv.HasClients())
		require.Eventually(t, srv.AllResponsesDelivered, time.Minute, 10*time.Millisecond)
		require.NoError(t, srv.Shutdown(t.Context()))
		_, err = io.ReadAll(c)
		require.ErrorIs(t, err, want, software)
	}
}

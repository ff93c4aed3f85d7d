package transport_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
)

// A handler that gives up leaves its request in the queue of a coordinator, which reads it after the frame was released.
func TestLaterRequestsDoNotOverwriteAReleasedOne(t *testing.T) {
	const requests, privateTag = 100, 10_000
	for name, size := range map[string]int{"small": 16, "large": 100_000} {
		t.Run(name, func(t *testing.T) {
			fieldOf := func(correlation int32) []byte { return bytes.Repeat([]byte{byte(correlation)}, size) }
			queued := make(chan *transport.Request, requests)
			srv := start(t, &stub{handle: func(_ context.Context, r *transport.Request) transport.Response {
				queued <- r
				return transport.Response{Body: r.Body.ResponseKind()}
			}}, nil)
			conn := dialRaw(t, srv, "external")
			for correlation := range int32(requests) {
				req := kmsg.NewPtrMetadataRequest()
				req.SetVersion(9)
				req.UnknownTags.Set(privateTag, fieldOf(correlation))
				_, err := conn.Write(frameOf(correlation, req))
				require.NoError(t, err)
				readFrame(t, conn)
			}

			for correlation := range int32(requests) {
				var field []byte
				(<-queued).Body.(*kmsg.MetadataRequest).UnknownTags.Each(func(_ uint32, value []byte) { field = value })
				require.True(t, bytes.Equal(fieldOf(correlation), field), "request %d was overwritten", correlation)
			}
		})
	}
}

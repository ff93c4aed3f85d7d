package transport_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
)

func produceTo(partitions int) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: make([]kmsg.ProduceRequestTopicPartition, partitions)}}
	return req
}

// delayedUntil returns a delayed response that becomes resp when the channel is closed.
func delayedUntil(acknowledged <-chan struct{}, resp transport.Response) transport.Response {
	return transport.Response{Wait: func(ctx context.Context) transport.Response {
		select {
		case <-acknowledged:
		case <-ctx.Done():
		}
		return resp
	}}
}

// The second request of each case is answered at once, while the first waits for its acknowledgement.
func TestWhichReadyResponsesHoldBackTheNextRequest(t *testing.T) {
	const (
		waiting, ready, next = 0, 1, 2
		// An early request is handled within microseconds. A pause of the machine can only hide a fault, never report one.
		observed = 100 * time.Millisecond
	)
	for name, c := range map[string]struct {
		request   kmsg.Request
		change    func(*transport.Response)
		holdsBack bool
		lastSent  int32
	}{
		"produce":       {request: produceTo(1), lastSent: next},
		"large produce": {request: produceTo(20_000), holdsBack: true, lastSent: next},
		"metadata":      {request: metadata(9), holdsBack: true, lastSent: next},
		"last produce":  {request: produceTo(1), change: func(r *transport.Response) { r.Last = true }, holdsBack: true, lastSent: ready},
		"closing produce": {request: produceTo(1), change: func(r *transport.Response) { *r = transport.Response{Close: true} },
			holdsBack: true, lastSent: waiting},
	} {
		t.Run(name, func(t *testing.T) {
			var handled atomic.Int32
			acknowledged := make(chan struct{})
			s := &stub{handle: func(_ context.Context, r *transport.Request) transport.Response {
				handled.Add(1)
				resp := transport.Response{Body: r.Body.ResponseKind()}
				if r.CorrelationID == waiting {
					return delayedUntil(acknowledged, resp)
				}
				if r.CorrelationID == ready && c.change != nil {
					c.change(&resp)
				}
				return resp
			}}
			conn := dialRaw(t, start(t, s, nil), "external")
			for id, req := range []kmsg.Request{produceTo(1), c.request, produceTo(1)} {
				_, err := conn.Write(frameOf(int32(id), req))
				require.NoError(t, err)
			}
			require.Eventually(t, func() bool { return handled.Load() > ready }, 10*time.Second, time.Millisecond)
			nextIsHandled := func() bool { return handled.Load() > next }
			if c.holdsBack {
				require.Never(t, nextIsHandled, observed, time.Millisecond)
			} else {
				require.Eventually(t, nextIsHandled, 10*time.Second, time.Millisecond)
			}

			close(acknowledged)
			for id := range c.lastSent + 1 {
				got, _ := readFrame(t, conn)
				require.Equal(t, id, got)
			}
			if c.lastSent != next {
				_, err := conn.Read(make([]byte, 1))
				require.ErrorIs(t, err, io.EOF)
			}
		})
	}
}

// The decoded form of a large request and its response are many times the frame's size, and only the frame's charge accounts for them.
func TestLargeProduceStaysChargedWhileItsReadyResponseIsQueued(t *testing.T) {
	const waiting, large = 0, 1
	var largeIsHandled atomic.Bool
	acknowledged := make(chan struct{})
	srv := start(t, &stub{handle: func(_ context.Context, r *transport.Request) transport.Response {
		resp := transport.Response{FrameDone: true, Body: r.Body.ResponseKind()}
		if r.CorrelationID == waiting {
			return delayedUntil(acknowledged, resp)
		}
		largeIsHandled.Store(true)
		return resp
	}}, nil)
	conn := dialRaw(t, srv, "external")
	largeFrame := frameOf(large, produceTo(20_000))
	_, err := conn.Write(append(frameOf(waiting, produceTo(1)), largeFrame...))
	require.NoError(t, err)

	require.Eventually(t, largeIsHandled.Load, 10*time.Second, time.Millisecond)
	isReleased := func() bool { return srv.Usage().Bytes < int64(len(largeFrame)) }
	require.Never(t, isReleased, 100*time.Millisecond, time.Millisecond)

	close(acknowledged)
	for _, want := range []int32{waiting, large} {
		got, _ := readFrame(t, conn)
		require.Equal(t, want, got)
	}
	require.Eventually(t, func() bool { return srv.Usage().Bytes == 0 }, 10*time.Second, time.Millisecond)
}

package transport_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
)

// throttling answers every Produce with a throttle, at once or after a wait, and everything else without.
func throttling(throttle time.Duration, waits bool) *stub {
	return &stub{handle: func(_ context.Context, r *transport.Request) transport.Response {
		resp := transport.Response{Body: r.Body.ResponseKind()}
		if r.Key == kmsg.Produce.Int16() {
			resp.Throttle, resp.Quota = throttle, "bytes"
		}
		if !waits {
			return resp
		}
		return transport.Response{Wait: func(context.Context) transport.Response { return resp }}
	}}
}

func produce9() kmsg.Request {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(9)
	return req
}

func TestThrottledClientGetsAResponseAtOnceAndReadLater(t *testing.T) {
	const throttle = 2 * time.Second // far longer than a busy machine delays a response
	for name, waits := range map[string]bool{"answered by the handler": false, "answered after a wait": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reg := prometheus.NewRegistry()
			srv := start(t, throttling(throttle, waits), func(o *transport.Options) { o.Registerer = reg })
			c, other := dialRaw(t, srv, "external"), dialRaw(t, srv, "external")
			began := time.Now()
			if _, err := c.Write(frameOf(1, produce9())); err != nil {
				t.Fatal(err)
			}
			readFrame(t, c)
			if took := time.Since(began); took > throttle*9/10 {
				t.Fatalf("the answer itself took %s", took)
			}
			if _, err := c.Write(frameOf(2, metadata(1))); err != nil {
				t.Fatal(err)
			}
			if _, err := other.Write(frameOf(3, metadata(1))); err != nil {
				t.Fatal(err)
			}
			readFrame(t, other)
			if took := time.Since(began); took > throttle*9/10 {
				t.Fatalf("another connection was answered after %s", took)
			}
			readFrame(t, c)
			if took := time.Since(began); took < throttle {
				t.Fatalf("the next request was answered after %s", took)
			}
			if n := counter(t, reg, "cordwood_throttle_seconds_total", "quota", "bytes"); n != throttle.Seconds() {
				t.Fatalf("counted %v s", n)
			}
		})
	}
}

func TestUrgentRequestGetsAResponseOnAThrottledConnection(t *testing.T) {
	c := dialRaw(t, start(t, throttling(time.Hour, false), nil), "external")
	hello := kmsg.NewPtrApiVersionsRequest()
	if _, err := c.Write(frameOf(1, produce9())); err != nil {
		t.Fatal(err)
	}
	readFrame(t, c)
	if _, err := c.Write(frameOf(2, hello)); err != nil {
		t.Fatal(err)
	}
	readFrame(t, c)
}

func TestThrottledConnectionEndsWithItsClientAndWithTheServer(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	srv := start(t, throttling(time.Hour, false), func(o *transport.Options) { o.Registerer = reg })
	gone, stays := dialRaw(t, srv, "external"), dialRaw(t, srv, "external")
	for i, c := range []net.Conn{gone, stays} {
		if _, err := c.Write(append(frameOf(int32(i), produce9()), frameOf(9, metadata(1))...)); err != nil {
			t.Fatal(err)
		}
	}
	readFrame(t, gone)
	readFrame(t, stays)
	_ = gone.Close()
	for began := time.Now(); counter(t, reg, "cordwood_connections", "listener", "external") > 1; {
		if time.Since(began) > 10*time.Second {
			t.Fatal("the connection outlives its client")
		}
		time.Sleep(10 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := srv.Shutdown(ctx); err != nil {
		t.Fatal("a throttled connection holds up the stop: ", err)
	}
}

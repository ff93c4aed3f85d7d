package transport

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Urgent reports whether an API is exempt from throttling: a late heartbeat would expire a group member, and an unauthenticated client has
// no quota yet.
func Urgent(key kmsg.Key) bool {
	switch key {
	case kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.LeaveGroup,
		kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.ApiVersions:
		return true
	}
	return false
}

var processStart = time.Now()

// steadyNanos returns Unix nanoseconds that ignore steps of the wall clock: one that is set back must not mute a connection for as long.
func steadyNanos() int64 { return processStart.UnixNano() + int64(time.Since(processStart)) }

// mute pauses reading for the response's throttle time, because not all clients back off by themselves (KIP-219).
func (c *conn) mute(r *Response) {
	if r.Throttle <= 0 {
		return
	}
	c.server.metrics.throttled.WithLabelValues(r.Quota).Add(r.Throttle.Seconds())
	until := steadyNanos() + int64(r.Throttle)
	for was := c.muted.Load(); was < until && !c.muted.CompareAndSwap(was, until); was = c.muted.Load() {
	}
}

// waitUnmuted blocks while the connection is muted, unless the next request is exempt from throttling. It reads no more than fits the read
// buffer, which applies backpressure to the client.
func (c *conn) waitUnmuted(secured bool) error {
	for {
		until := c.muted.Load()
		if until == 0 {
			return nil
		}
		if secured && c.urgentNext() {
			return nil
		}
		left := time.Duration(until - steadyNanos())
		if left <= 0 {
			c.muted.CompareAndSwap(until, 0)
			return nil
		}
		t := time.NewTimer(min(left, disconnectCheckInterval))
		select {
		case <-t.C:
		case <-c.ctx.Done():
			t.Stop()
			return c.ctx.Err()
		}
		if c.draining.Load() {
			return errDraining
		}
		if !secured {
			continue // what the client sends first may belong to TLS
		}
		if err := c.checkDisconnect(c.in.br.Buffered()); err != nil {
			return err
		}
	}
}

// urgentNext peeks at the API key of the next request, if it is buffered.
func (c *conn) urgentNext() bool {
	const size, key = 4, 2
	if c.in.br.Buffered() < size+key {
		return false
	}
	head, err := c.in.br.Peek(size + key)
	return err == nil && Urgent(kmsg.Key(binary.BigEndian.Uint16(head[size:])))
}

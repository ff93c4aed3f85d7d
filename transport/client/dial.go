package client

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeChunk is how much of a request must be sent within one write timeout.
const writeChunk = 16 << 10

// connectionOptions are those of Security, and of FollowProgress.
func (o *Options) connectionOptions() []kgo.Opt {
	if !o.FollowProgress {
		return o.Options()
	}
	login := o.Security
	login.TLS = nil // left to dial
	return append(login.Options(), kgo.Dialer(o.dial))
}

// dial connects to a node. The deadlines of the connection follow its progress.
func (o *Options) dial(ctx context.Context, network, address string) (net.Conn, error) {
	tcp := &net.Dialer{Timeout: min(dialTimeout, o.Timeout)}
	dial := tcp.DialContext
	if o.TLS != nil {
		dial = (&tls.Dialer{NetDialer: tcp, Config: o.TLS}).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if o.OnProduced != nil {
		return &produceWatchConn{Conn: newProgressConn(conn), report: o.OnProduced, versions: map[int32]int16{}}, nil
	}
	return newProgressConn(conn), nil
}

// progressConn renews a deadline whenever bytes move. kgo sets one deadline for a whole request or response, which a large one on a slow
// link could never meet.
type progressConn struct {
	net.Conn
	read, write slidingDeadline
}

func newProgressConn(conn net.Conn) *progressConn {
	return &progressConn{Conn: conn, read: slidingDeadline{apply: conn.SetReadDeadline}, write: slidingDeadline{apply: conn.SetWriteDeadline}}
}

func (c *progressConn) SetReadDeadline(t time.Time) error  { return c.read.set(t) }
func (c *progressConn) SetWriteDeadline(t time.Time) error { return c.write.set(t) }

func (c *progressConn) SetDeadline(t time.Time) error {
	if err := c.read.set(t); err != nil {
		return err
	}
	return c.write.set(t)
}

func (c *progressConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.read.renew()
	}
	return n, err
}

func (c *progressConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = c.Conn.Write(p[written:min(len(p), written+writeChunk)])
		written += n
		c.write.renew()
	}
	return written, err
}

// slidingDeadline is the deadline of one direction.
type slidingDeadline struct {
	apply func(time.Time) error

	mu      sync.Mutex
	timeout time.Duration // not positive without a deadline, and for one in the past, which cancels a call
}

func (d *slidingDeadline) set(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = time.Until(t)
	return d.apply(t)
}

func (d *slidingDeadline) renew() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timeout > 0 {
		_ = d.apply(time.Now().Add(d.timeout)) // it fails only on a closed connection, which the next call reports
	}
}

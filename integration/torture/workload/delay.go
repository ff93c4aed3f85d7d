package workload

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
)

// delayer delays requests of one transactional producer, as a network can. It takes a request away from the client together with its
// connection, so the request is still authenticated when it is delivered.
type delayer struct {
	tls *tls.Config // nil: plaintext

	armed      atomic.Pointer[delay]
	held       chan *heldRequest // capacity 1
	version    atomic.Int32      // of the transaction protocol, as seen in the last Produce request
	endPending atomic.Bool       // an EndTxn request got no response, so it may still arrive
}

// delay selects the next request to hold.
type delay struct {
	key   kmsg.Key
	reset bool // the client sees a connection reset and retries; otherwise it keeps waiting
}

// The first API versions of transaction protocol version 2 (KIP-890).
const (
	produceV2         = 12
	endTxnV2          = 5
	txnOffsetCommitV2 = 5
)

func newDelayer(config *tls.Config) *delayer {
	return &delayer{tls: config, held: make(chan *heldRequest, 1)}
}

func (d *delayer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	dial := dialer.DialContext
	if d.tls != nil {
		dial = (&tls.Dialer{NetDialer: dialer, Config: d.tls}).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	broker := &framedConn{Conn: conn}
	return &delayConn{Conn: broker, broker: broker, delayer: d, current: broker}, nil
}

// OnBrokerE2E implements kgo.HookBrokerE2E. It sees the delays that other faults cause too.
func (d *delayer) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.EndTxn.Int16() && e.Err() != nil {
		d.endPending.Store(true)
	}
}

// take disarms the delayer and returns the request that it holds, or nil.
func (d *delayer) take() *heldRequest {
	d.armed.Store(nil)
	select {
	case r := <-d.held:
		return r
	default:
		return nil
	}
}

// delayConn is the client's end of a connection.
type delayConn struct {
	net.Conn
	broker  *framedConn // the same as Conn
	delayer *delayer

	mu      sync.Mutex
	current net.Conn // Conn until a request is held, then a pipe that never responds
}

func (c *delayConn) conn() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

func (c *delayConn) Read(b []byte) (int, error)         { return c.conn().Read(b) }
func (c *delayConn) Close() error                       { return c.conn().Close() }
func (c *delayConn) SetDeadline(t time.Time) error      { return c.conn().SetDeadline(t) }
func (c *delayConn) SetReadDeadline(t time.Time) error  { return c.conn().SetReadDeadline(t) }
func (c *delayConn) SetWriteDeadline(t time.Time) error { return c.conn().SetWriteDeadline(t) }

// Write relies on franz-go writing one whole request per call. A request starts with its size, API key, version and correlation id.
func (c *delayConn) Write(frame []byte) (int, error) {
	if len(frame) < 12 {
		return c.conn().Write(frame)
	}
	d, key := c.delayer, kmsg.Key(binary.BigEndian.Uint16(frame[4:]))
	if key == kmsg.Produce {
		version := int32(1)
		if binary.BigEndian.Uint16(frame[6:]) >= produceV2 {
			version = 2
		}
		d.version.Store(version)
	}
	armed := d.armed.Load()
	if armed == nil || armed.key != key || !d.armed.CompareAndSwap(armed, nil) {
		return c.conn().Write(frame)
	}
	c.mu.Lock()
	c.current, _ = net.Pipe()
	c.mu.Unlock()
	d.held <- &heldRequest{key: key, frame: slices.Clone(frame), conn: c.broker} // never blocks: take precedes the next arming
	if armed.reset {
		return 0, os.NewSyscallError("write", syscall.ECONNRESET)
	}
	return len(frame), nil
}

// framedConn reads only whole responses from a broker, so that a second reader can take over at a frame boundary.
type framedConn struct {
	net.Conn
	unread []byte // of the frame that Read is returning

	mu sync.Mutex // serialises readFrame
}

func (c *framedConn) Read(b []byte) (n int, err error) {
	if len(c.unread) == 0 {
		if c.unread, err = c.readFrame(); err != nil {
			return 0, err
		}
	}
	n = copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// readFrame returns the next response, including its size.
func (c *framedConn) readFrame() ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	response, err := frame.Read(c.Conn, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	return response, nil
}

// heldRequest is a request that the broker has not received yet.
type heldRequest struct {
	key   kmsg.Key
	frame []byte
	conn  *framedConn
}

// deliverTimeout bounds the wait for the response to a delayed request.
const deliverTimeout = 2 * time.Second

// deliver sends the request and reports whether the broker responded. Only the effect on the logs is checked, not the response.
func (r *heldRequest) deliver() bool {
	defer r.drop()
	if r.conn.SetDeadline(time.Now().Add(deliverTimeout)) != nil {
		return false
	}
	if _, err := r.conn.Write(r.frame); err != nil {
		return false
	}
	// Responses to earlier requests, which the client never read, may come first.
	correlationID := r.frame[8:12]
	for {
		response, err := r.conn.readFrame()
		if err != nil {
			return false
		}
		if bytes.HasPrefix(response[4:], correlationID) {
			return true
		}
	}
}

// drop discards the request, which may be nil.
func (r *heldRequest) drop() {
	if r != nil {
		_ = r.conn.Close()
	}
}

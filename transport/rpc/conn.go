package rpc

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport"
	"cordwood/transport/certs"
	"cordwood/transport/internal/codec"
)

// Defaults of Options.
const (
	DefaultDialTimeout = 2 * time.Second
	DefaultTimeout     = 30 * time.Second
	DefaultMaxPending  = 64
	DefaultMaxBytes    = 128 << 20

	firstChunk = 64 << 10
	growth     = 16 // maximum ratio of buffer size to bytes received
)

var (
	// ErrClosed is returned after Close or a connection failure. In the second case the error also wraps the cause.
	ErrClosed = errors.New("connection is closed")
	// ErrNotSent means that no byte of the request was written, so the peer has not seen it.
	ErrNotSent = errors.New("request was not sent")
	// ErrMalformed means that the peer has sent bytes that are no response to the oldest request. It closes the connection.
	ErrMalformed = errors.New("malformed response")
)

// Options of a connection. Zero values mean the defaults.
type Options struct {
	ClientID    string
	Secret      *transport.Secret // authenticates connections without TLS; optional
	TLS         *certs.Nodes      // mutual TLS between nodes; nil disables it
	DialTimeout time.Duration     // covers name resolution, connecting and authentication
	Timeout     time.Duration     // of a request whose context has no deadline
	MaxPending  int               // maximum requests in flight
	MaxBytes    int64             // maximum response size
	// MaxUnreleased stops reading while responses of so many bytes await Pending.Release, which must then be called for each
	// result of Start. 0: no limit.
	MaxUnreleased int64
	// Dial replaces the TCP dialer.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Conn is a connection to a node. It is safe for concurrent use. Any failure, including a request timeout, closes it, and its owner
// must redial.
type Conn struct {
	opt       Options
	raw       net.Conn
	writeLock chan struct{} // held while a request is queued and written, so that queue order is wire order
	queue     chan *Pending // requests awaiting a response
	closed    chan struct{}
	once      sync.Once
	cause     error // why it is closed; read after closed
	reader    sync.WaitGroup
	last      int32 // correlation id; guarded by writeLock

	unreleased atomic.Int64  // bytes of responses that await Release
	released   chan struct{} // signalled when that falls

	opened   time.Time
	lastRead atomic.Int64 // nanoseconds since opened
}

// Pending is a request in flight.
type Pending struct {
	conn        *Conn
	req         kmsg.Request
	correlation int32
	done        chan struct{}
	resp        kmsg.Response
	err         error
	buf         []byte // backs the byte slices of resp
	arrived     time.Time
	receiving   time.Duration
}

// Dial resolves addr, connects and authenticates as a node.
func Dial(ctx context.Context, addr string, opt Options) (*Conn, error) {
	if opt.Timeout == 0 {
		opt.Timeout = DefaultTimeout
	}
	if opt.MaxPending == 0 {
		opt.MaxPending = DefaultMaxPending
	}
	if opt.MaxBytes == 0 {
		opt.MaxBytes = DefaultMaxBytes
	}
	raw, err := Open(ctx, addr, opt)
	if err != nil {
		return nil, err
	}
	c := &Conn{
		opt: opt, raw: raw, writeLock: make(chan struct{}, 1), queue: make(chan *Pending, opt.MaxPending), closed: make(chan struct{}),
		released: make(chan struct{}, 1), opened: time.Now(),
	}
	c.reader.Add(1)
	go c.read()
	return c, nil
}

// Open is like Dial but returns the raw connection.
func Open(ctx context.Context, addr string, opt Options) (net.Conn, error) {
	if opt.DialTimeout == 0 {
		opt.DialTimeout = DefaultDialTimeout
	}
	if opt.Dial == nil {
		opt.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", addr)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, opt.DialTimeout)
	defer cancel()
	raw, err := opt.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	plain := raw
	if raw, err = opt.TLS.Dial(ctx, plain); err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	if raw == plain && opt.Secret.Known() {
		stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
		err := transport.Prove(raw, opt.Secret)
		if !stop() && err == nil {
			err = ctx.Err()
		}
		if err != nil {
			_ = raw.Close()
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
	}
	return raw, nil
}

// Do sends req in the version set on it and returns the response, whose byte slices belong to the caller. An error that wraps
// ErrNotSent means that the peer has not seen the request; after any other it may have been processed.
func (c *Conn) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	p, err := c.start(ctx, req)
	if err != nil {
		return nil, err
	}
	defer p.uncount()
	return p.Wait(ctx)
}

// Start sends req without waiting for the response. It blocks while MaxPending requests are in flight.
func (c *Conn) Start(req kmsg.Request) (*Pending, error) {
	return c.start(context.Background(), req)
}

// AckKey is the private API key of a follower's acknowledgement, for Tell.
const AckKey = transport.AckKey

// Tell sends a one-way request with a private API key. It blocks only for the write; an error closes the connection.
func (c *Conn) Tell(key int16, body []byte) error {
	_, err := c.write(context.Background(), &Pending{conn: c, req: transport.NewOneWay(key, body)}, false)
	return err
}

// Closed returns a channel that is closed with the connection.
func (c *Conn) Closed() <-chan struct{} { return c.closed }

// RemoteAddr is the address that was dialled, resolved.
func (c *Conn) RemoteAddr() net.Addr { return c.raw.RemoteAddr() }

// Err is why the connection is closed; nil while it is open.
func (c *Conn) Err() error {
	select {
	case <-c.closed:
		return c.cause
	default:
		return nil
	}
}

// Close closes the connection and returns when its goroutine has ended. Requests in flight fail.
func (c *Conn) Close() error {
	c.fail(ErrClosed)
	c.reader.Wait()
	return nil
}

func (c *Conn) fail(cause error) {
	c.once.Do(func() {
		if !errors.Is(cause, ErrClosed) {
			cause = fmt.Errorf("%w: %w", ErrClosed, cause)
		}
		c.cause = cause
		close(c.closed)
		_ = c.raw.Close()
	})
}

func (c *Conn) start(ctx context.Context, req kmsg.Request) (*Pending, error) {
	return c.write(ctx, &Pending{conn: c, req: req, done: make(chan struct{})}, true)
}

// write sends p under writeLock, within ctx's deadline or, without one, Options.Timeout.
func (c *Conn) write(ctx context.Context, p *Pending, expectResponse bool) (*Pending, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(c.opt.Timeout)
	}
	if err := put(ctx, c, deadline, c.writeLock, struct{}{}); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	defer func() { <-c.writeLock }()
	if err := cmp.Or(c.Err(), ctx.Err()); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	c.last++
	p.correlation = c.last
	buf, err := c.encode(transport.GetBuffer(0), p)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	if expectResponse {
		if err := put(ctx, c, deadline, c.queue, p); err != nil {
			transport.PutBuffer(buf)
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	_ = c.raw.SetWriteDeadline(deadline)
	n, err := c.raw.Write(buf)
	transport.PutBuffer(buf)
	if err != nil {
		c.fail(err)
		if n == 0 {
			err = fmt.Errorf("%w: %w", ErrNotSent, err)
		}
		return nil, err
	}
	return p, nil
}

// put sends v to ch, blocking until the deadline passes, ctx ends or the connection closes. The fast path needs no timer.
func put[T any](ctx context.Context, c *Conn, deadline time.Time, ch chan<- T, v T) error {
	select {
	case ch <- v:
		return nil
	default:
	}
	t := startTimer(time.Until(deadline))
	defer stopTimer(t)
	select {
	case ch <- v:
		return nil
	case <-c.closed:
		return c.cause
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return context.DeadlineExceeded
	}
}

// timers pools stopped timers.
var timers = sync.Pool{New: func() any {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}}

func startTimer(d time.Duration) *time.Timer {
	t := timers.Get().(*time.Timer)
	t.Reset(d)
	return t
}

func stopTimer(t *time.Timer) {
	t.Stop() // also drains the channel
	timers.Put(t)
}

// encode appends the frame: size, request header, body.
func (c *Conn) encode(b []byte, p *Pending) ([]byte, error) {
	b = append(b, 0, 0, 0, 0)
	b = binary.BigEndian.AppendUint16(b, uint16(p.req.Key()))
	b = binary.BigEndian.AppendUint16(b, uint16(p.req.GetVersion()))
	b = binary.BigEndian.AppendUint32(b, uint32(p.correlation))
	b = binary.BigEndian.AppendUint16(b, uint16(len(c.opt.ClientID)))
	b = append(b, c.opt.ClientID...)
	if p.req.IsFlexible() {
		b = append(b, 0)
	}
	b = p.req.AppendTo(b)
	if b == nil {
		return nil, codec.TooLong(p.req)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b, nil
}

// Done is closed when the request has completed.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait returns the response and must be called only once. If ctx ends first, or Options.Timeout expires for a ctx without a deadline,
// the connection is closed and the outcome is unknown.
func (p *Pending) Wait(ctx context.Context) (kmsg.Response, error) {
	var late <-chan time.Time
	if _, ok := ctx.Deadline(); !ok {
		t := startTimer(p.conn.opt.Timeout)
		defer stopTimer(t)
		late = t.C
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		p.conn.fail(fmt.Errorf("no response to %s: %w", kmsg.NameForKey(p.req.Key()), ctx.Err()))
		<-p.done
	case <-late:
		p.conn.fail(fmt.Errorf("no response to %s in %v", kmsg.NameForKey(p.req.Key()), p.conn.opt.Timeout))
		<-p.done
	}
	return p.resp, p.err
}

// Release returns the response's buffer to the pool. It may be called once after Wait, when the response's byte slices are no longer
// referenced. Calling it is optional without Options.MaxUnreleased.
func (p *Pending) Release() {
	if p.buf == nil {
		return
	}
	p.uncount()
	transport.PutBuffer(p.buf)
	p.buf = nil
}

// uncount makes room for further responses.
func (p *Pending) uncount() {
	p.conn.unreleased.Add(-int64(len(p.buf)))
	select {
	case p.conn.released <- struct{}{}:
	default:
	}
}

// Arrived returns when the response began to arrive. Call it after Wait.
func (p *Pending) Arrived() time.Time { return p.arrived }

// Transfer returns the size of the response, and the time from its first byte to its last. Call it between Wait and Release.
func (p *Pending) Transfer() (bytes int64, took time.Duration) { return int64(len(p.buf)), p.receiving }

// LastRead returns when the last bytes arrived, or else when the connection was opened.
func (c *Conn) LastRead() time.Time { return c.opened.Add(time.Duration(c.lastRead.Load())) }

// progressReader reads from a connection and maintains LastRead.
type progressReader struct{ c *Conn }

func (r progressReader) Read(b []byte) (int, error) {
	n, err := r.c.raw.Read(b)
	if n > 0 {
		r.c.lastRead.Store(int64(time.Since(r.c.opened)))
	}
	return n, err
}

// awaitRoom waits until the next response may be read, or the connection closes. Meanwhile TCP holds the peer back.
func (c *Conn) awaitRoom() error {
	for c.opt.MaxUnreleased > 0 && c.unreleased.Load() >= c.opt.MaxUnreleased {
		select {
		case <-c.released:
		case <-c.closed:
			return c.cause
		}
	}
	return nil
}

// read reads responses in request order until the connection closes, then fails all requests in flight.
func (c *Conn) read() {
	defer c.reader.Done()
	br := bufio.NewReaderSize(progressReader{c}, 4<<10)
	for {
		p, err := c.readResponse(br)
		if err != nil {
			c.fail(err)
			if p != nil {
				p.err = c.cause
				close(p.done)
			}
			break
		}
		close(p.done)
	}
	// The current holder of writeLock may still queue a request; later holders see the closed connection.
	c.writeLock <- struct{}{}
	defer func() { <-c.writeLock }()
	for {
		select {
		case p := <-c.queue:
			p.err = c.cause
			close(p.done)
		default:
			return
		}
	}
}

// readResponse reads one frame and decodes it for the oldest request in flight.
func (c *Conn) readResponse(br *bufio.Reader) (*Pending, error) {
	if err := c.awaitRoom(); err != nil {
		return nil, err
	}
	head, err := br.Peek(8)
	if err != nil {
		return nil, err
	}
	n, correlation := int64(int32(binary.BigEndian.Uint32(head))), int32(binary.BigEndian.Uint32(head[4:]))
	_, _ = br.Discard(4)
	if n < 4 || n > c.opt.MaxBytes {
		return nil, fmt.Errorf("%w: %d bytes, expected 4 to %d", ErrMalformed, n, c.opt.MaxBytes)
	}
	var p *Pending
	select {
	case p = <-c.queue:
	default:
		return nil, fmt.Errorf("%w: there is no request", ErrMalformed)
	}
	if p.correlation != correlation {
		return p, fmt.Errorf("%w: correlation id %d, expected %d", ErrMalformed, correlation, p.correlation)
	}
	p.arrived = time.Now()
	buf, err := readAll(br, int(n))
	if err != nil {
		return p, err
	}
	p.receiving = time.Since(p.arrived)
	body := buf[4:]
	resp := p.req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		if len(body) == 0 || body[0] != 0 {
			return p, fmt.Errorf("%w: header tags", ErrMalformed)
		}
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		return p, fmt.Errorf("%w to %s: %w", ErrMalformed, kmsg.NameForKey(resp.Key()), err)
	}
	p.resp, p.buf = resp, buf
	c.unreleased.Add(n)
	return p, nil
}

// readAll reads n bytes into a pooled buffer that grows as they arrive.
func readAll(r io.Reader, n int) ([]byte, error) {
	buf := transport.GetBuffer(min(n, firstChunk))
	for len(buf) < n {
		if len(buf) == cap(buf) {
			next := append(transport.GetBuffer(min(n, growth*len(buf))), buf...)
			transport.PutBuffer(buf)
			buf = next
		}
		m, err := io.ReadFull(r, buf[len(buf):min(n, cap(buf))])
		buf = buf[:len(buf)+m]
		if err != nil {
			transport.PutBuffer(buf)
			return nil, err
		}
	}
	return buf, nil
}

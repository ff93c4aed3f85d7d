package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/transport/internal/codec"
	"cordwood/transport/internal/limit"
)

// maxUnauthenticatedFrame is the largest frame of an unauthenticated client. Kafka allows eight times as much, but the largest such
// frame holds a signed token, which elsewhere has to fit into an HTTP header.
const maxUnauthenticatedFrame = 64 << 10

// admitFrame checks the size of the next frame, and waits until the connection may hold n more bytes.
func (c *conn) admitFrame(n int) error {
	if n > maxUnauthenticatedFrame && c.needsAuth() {
		return badFrame("size", "frame too large before authentication: %d bytes, limit %d", n, maxUnauthenticatedFrame)
	}
	if err := c.checkRequestSize(n); err != nil {
		return err
	}
	if err := c.awaitWindow(n); err != nil {
		return err
	}
	for c.held.Load() > 0 && c.held.Load()+int64(n) > c.server.opt.ConnectionBytes {
		select {
		case <-c.freed:
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
	return nil
}

// awaitWindow holds a Produce request of n bytes back while earlier ones fill the window. Its body stays in the socket, so that it takes no
// memory from other connections.
func (c *conn) awaitWindow(n int) error {
	if c.queued.Load() == 0 || !c.window.Full() {
		return nil
	}
	key, err := c.in.key(n)
	if err != nil || key != kmsg.Produce.Int16() {
		return err
	}
	return c.window.Await(c.ctx)
}

// read reads the available bytes of a frame of n bytes. A large frame needs a slot: hundreds that arrive together would occupy every CPU,
// and a busy Go scheduler polls the network for small requests only every 10 ms. TLS reads take none, because they can block mid-record.
func (r *reader) read(ctx context.Context, b []byte, n int) (int, error) {
	if plain, ok := r.conn.(*net.TCPConn); ok && n > smallFrame && r.info.largeFrames != nil && !r.info.TLS && r.br.Buffered() == 0 {
		got, err := readWithSlot(ctx, plain, r.info.largeFrames, b)
		if !errors.Is(err, errors.ErrUnsupported) {
			return got, err
		}
	}
	return r.br.Read(b)
}

// WithCPUSlot calls f, which processes size bytes of a request and must not block. Above 64 KiB it holds a large-frame slot meanwhile.
func (c *ConnInfo) WithCPUSlot(size int, f func()) {
	if c.largeFrames != nil && size > smallFrame {
		_ = c.largeFrames.Acquire(context.Background()) // cannot fail, and ends soon because no holder blocks
		defer c.largeFrames.Release()
	}
	f()
}

// admitRequest acquires memory and a slot for a request that is large excluding its records. Such a request may name hundreds of
// thousands of partitions, and decodes into many times its size. The slot is nil for other requests.
func (c *conn) admitRequest(f *frame) (*limit.Slot, error) {
	if c.info.Bare || len(f.b) <= smallFrame {
		return nil, nil
	}
	size, err := c.nonRecordBytes(f.b)
	if err != nil || size <= smallFrame {
		return nil, err
	}
	extra := c.in.budget.weight(int64(size))
	if err := c.in.budget.acquire(c.ctx, c.info.owner(), stageDecode, f.charged, extra, c.server.opt.Patience); err != nil {
		return nil, err
	}
	f.charged += extra
	c.held.Add(extra)
	if c.info.Internal {
		return nil, nil // brokers must not wait for clients
	}
	return c.server.largeRequests.AcquireSlot(c.ctx)
}

// admitResponse encodes a response and charges the buffer's capacity to the budget.
//
// The size is known only after encoding. If it does not fit, the bytes are dropped and encoded again once the memory is granted: keeping
// them would exceed the budget, and keeping the slot would block small responses behind slow readers.
func (c *conn) admitResponse(p *pending, flexible bool) ([]byte, error) {
	memory, slots := c.in.budget, c.in.budget.encoders
	if p.large {
		slots = c.server.largeRequests
	}
	held := int64(0)
	if p.frame != nil {
		held = p.frame.charged
	}
	if err := slots.Acquire(c.ctx); err != nil {
		return nil, err
	}
	p.observed.Errors = c.server.metrics.failures(p.req.Key, &p.resp)
	buf, err := p.encode(GetBuffer(0), flexible)
	if err != nil {
		slots.Release()
		return nil, err
	}
	size, class := int64(len(buf)), stageSmallResponse
	if size > smallFrame {
		class = stageLargeResponse
	}
	fits := memory.tryAcquire(class, held, int64(cap(buf)))
	slots.Release()
	if fits {
		return buf, nil
	}

	if err := memory.acquire(c.ctx, c.info.owner(), class, held, size, c.server.opt.Patience); err != nil {
		return nil, err
	}
	if err := slots.Acquire(c.ctx); err != nil {
		memory.release(size)
		return nil, err
	}
	defer slots.Release()
	buf, err = p.encode(make([]byte, 0, size), flexible)
	if err != nil {
		memory.release(size)
	}
	return buf, err
}

// encode writes the response's frame into the empty buffer buf.
func (p *pending) encode(buf []byte, flexible bool) ([]byte, error) {
	buf, err := codec.AppendResponse(appendResponseHeader(buf, p.req.CorrelationID, flexible), p.resp.Body)
	if err != nil {
		return nil, &closedByHandler{reason: "long-string", detail: "the response to " + err.Error()}
	}
	binary.BigEndian.PutUint32(buf, uint32(len(buf)-4))
	return buf, nil
}

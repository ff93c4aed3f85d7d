package harness

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	proxyBufferSize = 32 << 10
	dialTimeout     = time.Second
)

// proxy is the proxy in front of one address of one node.
type proxy struct {
	e           *Edges
	node        int
	port        Port // empty: unknown
	target      string
	tcpListener *tcpListener // Edges.mu guards it
	udp         *net.UDPConn
	to          netip.AddrPort

	flows map[int]*queue // datagrams by sender; owned by the loop that reads them

	// Edges.mu guards these.
	gates map[int]*edge        // by sender; cut while a block drops its traffic
	conns map[*net.TCPConn]int // senders of the open connections
}

// accept serves connections until the listener is closed. It identifies one sender at a time: that can be slow and cannot be cancelled, so
// a backlog must stay in the listener's queue, which Close discards.
func (r *proxy) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if !sleepUntil(time.Now().Add(10*time.Millisecond), r.e.done) { // out of file descriptors, for now
				return
			}
			continue
		}
		in := c.(*net.TCPConn)
		if !r.e.track(in) {
			return
		}
		from, ok := r.e.opt.Source("tcp", addrPort(in.RemoteAddr()), addrPort(in.LocalAddr()))
		if !ok {
			_ = in.SetLinger(0)
			r.e.untrack(in)
			continue
		}
		r.e.loops.Go(func() {
			defer r.e.untrack(in)
			r.forwardConn(in, from)
		})
	}
}

// forwardConn forwards one connection from a node until both directions have ended.
func (r *proxy) forwardConn(in *net.TCPConn, from int) {
	gate, ok := r.admit(in, from)
	if !ok {
		_ = in.SetLinger(0)
		return
	}
	defer r.forget(in)
	forward, reverse := r.e.edge(from, r.node), r.e.edge(r.node, from)
	forward.count(func(s *EdgeState) { s.Conns++ })
	if !sleepUntil(time.Now().Add(forward.latency+reverse.latency), r.e.done) { // the TCP handshake
		return
	}
	out := &stream{e: r.e, edge: forward, reverse: reverse, gate: gate, from: in, q: newQueue()}
	var streams sync.WaitGroup
	streams.Go(out.read)
	if !r.dialTarget(out) {
		out.q.kill()
		_ = in.SetLinger(0) // reset it, which is as close to refused as possible
		_ = in.Close()
		streams.Wait()
		out.drop()
		return
	}
	responses := &stream{e: r.e, edge: reverse, reverse: forward, gate: gate, from: out.to, to: in, q: newQueue()}
	streams.Go(out.write)
	streams.Go(responses.read)
	streams.Go(responses.write)
	streams.Wait()
	out.drop()
	responses.drop()
	r.e.untrack(out.to)
}

// dialTarget dials the target once neither direction is cut, because opening a connection needs both. If the client gives up first, the
// target never sees the connection.
func (r *proxy) dialTarget(w *stream) bool {
	for {
		if !w.waitPassable(w.q.ended) || !w.reverse.waitConnected(r.e.done, w.q.ended) {
			return false
		}
		if cut, _ := w.edge.isCut(); !cut {
			break
		}
	}
	c, err := net.DialTimeout("tcp", r.target, dialTimeout)
	if err != nil {
		return false
	}
	w.to = c.(*net.TCPConn)
	return r.e.track(w.to) // own closes it on false
}

// stream is one direction of a connection. One goroutine reads, another writes with delay.
type stream struct {
	e             *Edges
	edge, reverse *edge
	gate          *edge // of the port; it holds both directions
	from, to      *net.TCPConn
	q             *queue
}

// waitPassable waits until neither a cut nor a block holds the stream. It returns false if Edges or aborted is closed first.
func (w *stream) waitPassable(aborted <-chan struct{}) bool {
	return w.gate.waitConnected(w.e.done, aborted) && w.edge.waitConnected(w.e.done, aborted)
}

func (w *stream) read() {
	defer w.q.end()
	b := make([]byte, proxyBufferSize)
	for {
		n, err := w.from.Read(b)
		if n > 0 {
			w.edge.count(func(s *EdgeState) { s.Held += int64(n) })
			if !w.q.put(delayedChunk{w.edge.due(n, w.e.chance()), bytes.Clone(b[:n])}, w.edge.queueLimit(), w.e.done) {
				w.edge.count(func(s *EdgeState) { s.Held -= int64(n) })
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// drop uncounts the data that is still held. Both goroutines must have ended.
func (w *stream) drop() {
	n := int64(w.q.bytes)
	w.edge.count(func(s *EdgeState) { s.Held -= n })
}

// write forwards data until the connection ends on either side. Like data, the end of a connection does not cross a cut.
func (w *stream) write() {
	defer w.q.kill()
	var due time.Time // of the previous chunk
	for {
		l, ok := w.q.take(w.e.done)
		if !ok {
			break
		}
		n := int64(len(l.b))
		if l.due.After(due) {
			due = l.due
		}
		due = due.Add(w.edge.pace(n))
		ok = sleepUntil(due, w.e.done) && w.waitPassable(nil)
		w.edge.count(func(s *EdgeState) { s.Held -= n })
		if !ok {
			return
		}
		if _, err := w.to.Write(l.b); err != nil {
			if w.reverse.waitConnected(w.e.done, nil) { // the receiver has closed the connection, so close the sender's side too
				_ = w.from.Close()
			}
			return
		}
		w.edge.count(func(s *EdgeState) { s.Bytes += n })
	}
	if w.waitPassable(nil) {
		_ = w.to.CloseWrite()
	}
}

// forwardDatagrams forwards datagrams until the socket is closed. Replies do not return through this socket, because every gossip message
// carries its reply address.
func (r *proxy) forwardDatagrams() {
	var writers sync.WaitGroup
	defer writers.Wait()
	b := make([]byte, 64<<10)
	for {
		n, addr, err := r.udp.ReadFromUDPAddrPort(b)
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil {
			continue // the last datagram reached a closed port
		}
		from, ok := r.e.opt.Source("udp", netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()), addrPort(r.udp.LocalAddr()))
		if !ok {
			continue
		}
		x := r.e.edge(from, r.node)
		if x.dropsDatagram(r.e.chance()) {
			continue
		}
		if r.blocksDatagram(from) {
			x.count(func(s *EdgeState) { s.Dropped++ })
			continue
		}
		q := r.flows[from]
		if q == nil {
			q = newQueue()
			r.flows[from] = q
			writers.Go(func() { r.send(q, x) })
		}
		if !q.offer(delayedChunk{x.due(n, r.e.chance()), bytes.Clone(b[:n])}, x.queueLimit()) {
			x.count(func(s *EdgeState) { s.Dropped++ })
		}
	}
	for _, q := range r.flows {
		q.end()
	}
}

// send forwards datagrams when they are due. It drops those that meet a cut by then.
func (r *proxy) send(q *queue, x *edge) {
	for {
		l, ok := q.take(r.e.done)
		if !ok || !sleepUntil(l.due, r.e.done) {
			return
		}
		if cut, _ := x.isCut(); cut {
			x.count(func(s *EdgeState) { s.Dropped++ })
			continue
		}
		_, _ = r.udp.WriteToUDPAddrPort(l.b, r.to) // a datagram may always be lost
	}
}

func addrPort(a net.Addr) netip.AddrPort {
	switch a := a.(type) {
	case *net.TCPAddr:
		return netip.AddrPortFrom(a.AddrPort().Addr().Unmap(), a.AddrPort().Port())
	case *net.UDPAddr:
		return netip.AddrPortFrom(a.AddrPort().Addr().Unmap(), a.AddrPort().Port())
	}
	return netip.AddrPort{}
}

package dev

import (
	"errors"
	"net"
	"sync"
	"time"

	"cordwood/integration/harness"
)

// acceptBackoff follows a failed accept, which means that file descriptors are exhausted.
const acceptBackoff = 10 * time.Millisecond

// proxy is the client listener of one node. While the node's process is down it refuses connections, as a dead broker does. Clients
// treat a connection that is accepted and closed at once as a configuration error.
type proxy struct {
	address string
	backend string // the node's own listener

	mu       sync.Mutex
	pid      int          // of the node; 0 while it is down
	listener net.Listener // nil while closed
	serving  bool
}

// setProcess closes the listener if the node has exited.
func (p *proxy) setProcess(pid int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pid = pid; pid == 0 && p.listener != nil {
		_ = p.listener.Close()
		p.listener, p.serving = nil, false
	}
}

// openProxy starts to accept clients for a node's process that has become ready. It does nothing if that process has exited since.
func (c *Cluster) openProxy(p *proxy, pid int) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.serving || pid == 0 || p.pid != pid {
		return nil
	}
	if p.listener == nil {
		if p.listener, err = net.Listen("tcp", p.address); err != nil {
			return err
		}
	}
	listener := p.listener
	p.serving = c.spawn(func() { c.accept(listener, p.backend) })
	return nil
}

func (c *Cluster) accept(l net.Listener, backend string) {
	for {
		client, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			if harness.Sleep(c.ctx, acceptBackoff) != nil {
				return
			}
		case !c.spawn(func() { c.serveConn(client, backend) }):
			_ = client.Close()
		}
	}
}

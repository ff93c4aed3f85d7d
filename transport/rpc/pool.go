package rpc

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// Reconnect backoff.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
)

// ErrPause is returned during the reconnect backoff. The error also wraps the last dial failure.
var ErrPause = errors.New("waiting before the next attempt to connect")

// PoolOptions of a Pool.
type PoolOptions struct {
	Options
	// Address returns the present address of a node. A host name in it is resolved at every dial.
	Address func(node int32) (string, error)
	Now     func() time.Time // nil: time.Now
	// ClusterID returns the id of the nodes' cluster, for DialNode. nil: peers are not verified.
	ClusterID func() string
}

// Pool keeps connections to nodes, one for each purpose, and dials again when one has failed. It is safe for concurrent
// use.
type Pool struct {
	opt    PoolOptions
	mu     sync.Mutex
	slots  map[slotKey]*slot
	closed bool
}

// slotKey includes the purpose to avoid head-of-line blocking, such as a heartbeat behind a long-polling fetch.
type slotKey struct {
	node    int32
	purpose string
}

type slot struct {
	dialing chan struct{} // lock held during a dial
	mu      sync.Mutex
	conn    *Conn
	failure error
	backoff time.Duration
	until   time.Time // end of the backoff
	address string    // address that failed; a new one skips the backoff
}

// NewPool makes a pool without connections.
func NewPool(opt PoolOptions) *Pool {
	if opt.Now == nil {
		opt.Now = time.Now
	}
	return &Pool{opt: opt, slots: map[slotKey]*slot{}}
}

// Get returns the connection to a node for a purpose, dialling if needed. After a failed dial it returns ErrPause during an
// exponential backoff of at most a second.
func (p *Pool) Get(ctx context.Context, node int32, purpose string) (*Conn, error) {
	s, err := p.slot(slotKey{node, purpose})
	if err != nil {
		return nil, err
	}
	if c := s.open(); c != nil {
		return c, nil
	}
	select {
	case s.dialing <- struct{}{}:
		defer func() { <-s.dialing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c := s.open(); c != nil {
		return c, nil
	}
	addr, err := p.opt.Address(node)
	if err != nil {
		return nil, err
	}
	if err := s.checkBackoff(p.opt.Now(), addr); err != nil {
		return nil, fmt.Errorf("node %d at %s: %w", node, addr, err)
	}
	c, err := p.dial(ctx, node, addr)
	if err != nil {
		s.failed(p.opt.Now(), addr, err)
		return nil, fmt.Errorf("node %d at %s: %w", node, addr, err)
	}
	if !p.keep(slotKey{node, purpose}, s, c) {
		_ = c.Close()
		return nil, ErrClosed
	}
	return c, nil
}

func (p *Pool) dial(ctx context.Context, node int32, addr string) (*Conn, error) {
	if p.opt.ClusterID == nil {
		return Dial(ctx, addr, p.opt.Options)
	}
	return DialNode(ctx, addr, p.opt.ClusterID(), node, p.opt.Options)
}

func (p *Pool) slot(key slotKey) (*slot, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrClosed
	}
	s := p.slots[key]
	if s == nil {
		s = &slot{dialing: make(chan struct{}, 1)}
		p.slots[key] = s
	}
	return s, nil
}

// keep stores a new connection. It returns false if the slot was removed meanwhile.
func (p *Pool) keep(key slotKey, s *slot, c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.slots[key] != s {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn, s.failure, s.backoff = c, nil, 0
	return true
}

// open is the slot's connection if it has not failed.
func (s *slot) open() *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.conn.Err() == nil {
		return s.conn
	}
	s.conn = nil
	return nil
}

func (s *slot) checkBackoff(now time.Time, addr string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil || s.address != addr || !now.Before(s.until) {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrPause, s.failure)
}

func (s *slot) failed(now time.Time, addr string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backoff = min(max(2*s.backoff, minBackoff), maxBackoff)
	jitter := time.Duration(rand.Int64N(int64(s.backoff)/4 + 1))
	s.failure, s.address, s.until = err, addr, now.Add(s.backoff-jitter)
}

// Forget closes the connections to a node that has left.
func (p *Pool) Forget(node int32) {
	for _, c := range p.take(func(k slotKey) bool { return k.node == node }, false) {
		_ = c.Close()
	}
}

// Close closes all connections and returns when their goroutines have ended. Get fails from then on.
func (p *Pool) Close() error {
	for _, c := range p.take(func(slotKey) bool { return true }, true) {
		_ = c.Close()
	}
	return nil
}

// take removes the matching slots and returns their connections.
func (p *Pool) take(which func(slotKey) bool, closing bool) []*Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = p.closed || closing
	var conns []*Conn
	for k, s := range p.slots {
		if !which(k) {
			continue
		}
		delete(p.slots, k)
		s.mu.Lock()
		if s.conn != nil {
			conns = append(conns, s.conn)
		}
		s.mu.Unlock()
	}
	return conns
}

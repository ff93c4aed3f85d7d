package harness

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"
)

// Edges controls the traffic between nodes, separately for each direction between two nodes. Every inter-node address has a proxy, which
// identifies the sending node by the source port. Traffic of clients does not pass through the proxies.
//
// Edges works on bytes, not on packets, so one direction can be cut and the other not. A cut from i to j holds the data that i sends.
// Existing connections are neither closed nor reset, and continue with all held data once the link is restored. New connections are
// accepted and hang. Datagrams are dropped. A node whose process has ended refuses connections, as without proxies.
type Edges struct {
	opt  EdgeOptions
	done chan struct{} // closed by Close

	mu      sync.Mutex // guards all below
	rng     *rand.Rand
	edges   map[[2]int]*edge
	proxies []*proxy
	blocks  []Block
	down    map[int]bool // nodes whose process does not run
	closers map[io.Closer]struct{}
	closed  bool

	loops sync.WaitGroup
}

// EdgeOptions configure Edges.
type EdgeOptions struct {
	Seed uint64 // for losses and jitter
	// RoundTrip is the constant round-trip time between any two nodes, half of it in each direction. A new connection takes one round
	// trip more, for its handshake. It is no fault: a Policy applies on top of it, and Mend and Heal keep it.
	RoundTrip time.Duration
	// Source returns the node that sent a connection or datagram from an address to a proxy. Traffic from no node is refused. New
	// sets it if it is nil.
	Source func(network string, from, proxy netip.AddrPort) (node int, ok bool)
}

// Policy is what happens to the traffic from one node to another. The zero value lets everything pass.
type Policy struct {
	Cut    bool          // nothing gets through
	Delay  time.Duration // added to every byte and datagram
	Jitter time.Duration // maximum additional random delay; bytes of one connection stay in order
	Loss   float64       // share of datagrams that are dropped, 0 to 1
	Rate   int64         // bytes per second over all connections; 0: no limit
	// ConnRate is the bytes per second of each connection, so that a busy one does not delay the others; 0: no limit.
	ConnRate int64
}

// EdgeState is the state of the traffic from one node to another. The counts cover the whole time.
type EdgeState struct {
	From, To int
	Policy
	Conns     int64 // that From opened
	Bytes     int64 // forwarded on connections
	Held      int64 // bytes that the proxies hold now
	Datagrams int64 // received, including dropped ones
	Dropped   int64 // datagrams
	Changed   int64 // bytes and datagrams to which a delay, a loss or a rate limit applied
}

// ErrNoEdge means that there can be no traffic: from a node to itself, or with a node id below 1.
var ErrNoEdge = errors.New("no traffic between these nodes")

// HasEdges reports whether the OS exposes the owner of each socket, which the inter-node proxies need.
func HasEdges() bool {
	_, err := os.Stat(sockets)
	return err == nil
}

// NewEdges returns Edges without proxies.
func NewEdges(opt EdgeOptions) *Edges {
	return &Edges{opt: opt, done: make(chan struct{}), rng: rand.New(rand.NewPCG(opt.Seed, 0)),
		edges: map[[2]int]*edge{}, down: map[int]bool{}, closers: map[io.Closer]struct{}{}}
}

// Road starts a proxy in front of an address of a node, for TCP and UDP on the same port, and returns the address of the proxy.
func (e *Edges) Road(node int, target string) (string, error) { return e.startProxy(node, "", target) }

// startProxy is Road for a port that Block can name.
func (e *Edges) startProxy(node int, port Port, target string) (string, error) {
	to, err := net.ResolveUDPAddr("udp", target)
	if err != nil {
		return "", err
	}
	d, err := newTCPListener()
	if err != nil {
		return "", err
	}
	u, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(d.l.Addr().(*net.TCPAddr).AddrPort()))
	if err != nil {
		d.l.Close()
		d.port.Close()
		return "", err
	}
	r := &proxy{e: e, node: node, port: port, target: target, tcpListener: d, udp: u, to: to.AddrPort(), flows: map[int]*queue{},
		gates: map[int]*edge{}, conns: map[*net.TCPConn]int{}}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		d.l.Close()
		d.port.Close()
		u.Close()
		return "", net.ErrClosed
	}
	e.proxies = append(e.proxies, r)
	e.closers[u], e.closers[d.port] = struct{}{}, struct{}{}
	e.serve(r)
	e.loops.Go(r.forwardDatagrams)
	return d.address, nil
}

// edge returns one edge, and creates it at its first use.
func (e *Edges) edge(from, to int) *edge {
	e.mu.Lock()
	defer e.mu.Unlock()
	k := [2]int{from, to}
	if e.edges[k] == nil {
		x := &edge{changed: make(chan struct{})}
		if from != to {
			x.latency = e.opt.RoundTrip / 2
		}
		e.edges[k] = x
	}
	return e.edges[k]
}

// Set replaces the policy of one edge.
func (e *Edges) Set(from, to int, p Policy) error {
	return e.alter(from, to, func(old *Policy) { *old = p })
}

// Cut blocks traffic from one node to another until Mend or Heal.
func (e *Edges) Cut(from, to int) error {
	return e.alter(from, to, func(p *Policy) { p.Cut = true })
}

// Delay delays traffic from one node to another by d and up to jitter more.
func (e *Edges) Delay(from, to int, d, jitter time.Duration) error {
	return e.alter(from, to, func(p *Policy) { p.Delay, p.Jitter = d, jitter })
}

// Loss drops a share of the datagrams from one node to another.
func (e *Edges) Loss(from, to int, share float64) error {
	return e.alter(from, to, func(p *Policy) { p.Loss = share })
}

// Rate limits the traffic from one node to another to the given bytes per second.
func (e *Edges) Rate(from, to int, bytes int64) error {
	return e.alter(from, to, func(p *Policy) { p.Rate = bytes })
}

// Mend removes all faults from the link from one node to another.
func (e *Edges) Mend(from, to int) error {
	return e.alter(from, to, func(p *Policy) { *p = Policy{} })
}

func (e *Edges) alter(from, to int, f func(*Policy)) error {
	if from == to || from < 1 || to < 1 {
		return fmt.Errorf("%w: from %d to %d", ErrNoEdge, from, to)
	}
	e.edge(from, to).alter(f)
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.updateListeners()
}

// Heal removes all faults from all links and ports.
func (e *Edges) Heal() {
	e.mu.Lock()
	all := make([]*edge, 0, len(e.edges))
	for _, x := range e.edges {
		all = append(all, x)
	}
	e.mu.Unlock()
	for _, x := range all {
		x.alter(func(p *Policy) { *p = Policy{} })
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.blocks = nil
	_ = e.applyBlocks() // listeners are only closed, or opened on ports that stayed reserved
}

// State returns the state between all pairs of nodes that had traffic or limits, sorted by From and To.
func (e *Edges) State() []EdgeState {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []EdgeState
	for k, x := range e.edges {
		if k[0] == k[1] {
			continue
		}
		s := x.state()
		s.From, s.To = k[0], k[1]
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b EdgeState) int {
		if a.From != b.From {
			return a.From - b.From
		}
		return a.To - b.To
	})
	return out
}

// track registers c to be closed by Close. If Edges is already closed, it closes c and returns false.
func (e *Edges) track(c io.Closer) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		c.Close()
		return false
	}
	e.closers[c] = struct{}{}
	return true
}

func (e *Edges) untrack(c io.Closer) {
	e.mu.Lock()
	delete(e.closers, c)
	e.mu.Unlock()
	c.Close()
}

// chance returns a random number from 0 to 1.
func (e *Edges) chance() float64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.rng.Float64()
}

// Close stops all proxies and drops the data that they hold.
func (e *Edges) Close() error {
	e.mu.Lock()
	if !e.closed {
		e.closed = true
		close(e.done)
	}
	for c := range e.closers {
		c.Close()
	}
	e.mu.Unlock()
	e.loops.Wait()
	return nil
}

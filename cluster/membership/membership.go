package membership

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"cordwood/cluster/loop"
)

const (
	maxEvents     = 256                    // capacity of the events channel
	rejoinFirst   = 100 * time.Millisecond // initial backoff between join attempts; doubles up to rejoinMax
	rejoinMax     = 2 * time.Second
	joinedCheck   = 5 * time.Second // between two checks while every node of the join list is alive
	startupPeriod = time.Minute     // see keepJoined
	leaveTimeout  = 2 * time.Second
	reclaimAfter  = time.Millisecond // until a dead node may come back with another address
)

// State is the state of a node according to gossip.
type State string

// The states of a member.
const (
	Alive State = "alive"
	Dead  State = "dead" // it responds to no node
	Left  State = "left" // it left gracefully
)

// Member is a node as gossip shows it.
type Member struct {
	NodeID        int32
	DirectoryID   string
	ClusterID     string // empty: none yet
	RaftAddress   string // name and port
	GossipAddress string // as written in cluster.join
	State         State
	Since         time.Time // of the state
}

// Event is a change of a member.
type Event struct{ Member Member } // its new state

// Options configure a Membership.
type Options struct {
	NodeID      int32
	DirectoryID string
	ClusterID   string // empty: none yet
	ClusterName string // nodes with another name are ignored
	Bind        string // host:port, TCP and UDP
	Advertise   string // name:port; the name is looked up at start and before each rejoin
	RaftAddress string // passed on to other nodes
	Join        []string

	// Keys encrypt gossip: 16, 24 or 32 bytes each. The first one is used, all are accepted. None: gossip is not encrypted.
	Keys      [][]byte
	TakePlain bool // also accept plaintext, while a running cluster enables encryption
	SendPlain bool // send plaintext although keys are set

	Registerer prometheus.Registerer // nil: no metrics are registered
	Logger     *slog.Logger          // nil: discards
	// Resolve looks up a host name; nil: net.DefaultResolver.
	Resolve func(ctx context.Context, host string) ([]net.IP, error)
}

// Membership is this node's gossip agent. Its methods are safe for concurrent use.
type Membership struct {
	opt      Options
	log      *slog.Logger
	host     string // of Advertise
	port     int
	bindHost string
	bindPort int
	logLimit *loop.LogLimiter
	events   chan Event
	metrics  *metrics
	ring     *memberlist.Keyring // nil: gossip is not encrypted

	ctx    context.Context
	cancel context.CancelFunc
	wait   sync.WaitGroup

	mu   sync.Mutex             // guards list and ip; held while memberlist starts and stops, never by its callbacks
	list *memberlist.Memberlist // nil before Start, after Close, and after a failed restart
	ip   net.IP                 // that list advertises

	table table
}

// New checks the options. Start begins to gossip.
func New(opt Options) (*Membership, error) {
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.Resolve == nil {
		opt.Resolve = func(ctx context.Context, host string) ([]net.IP, error) {
			return net.DefaultResolver.LookupIP(ctx, "ip", host)
		}
	}
	host, port, err := splitAddress(opt.Advertise)
	if err != nil {
		return nil, fmt.Errorf("gossip.advertise: %w", err)
	}
	bindHost, bindPort, err := splitAddress(opt.Bind)
	if err != nil {
		return nil, fmt.Errorf("gossip.bind: %w", err)
	}
	m := &Membership{
		opt: opt, log: opt.Logger, host: host, port: port, bindHost: bindHost, bindPort: bindPort,
		logLimit: loop.NewLogLimiter(time.Minute), events: make(chan Event, maxEvents),
	}
	if len(opt.Keys) > 0 {
		if err := checkKeys(opt.Keys); err != nil {
			return nil, err
		}
		if m.ring, err = memberlist.NewKeyring(opt.Keys, opt.Keys[0]); err != nil {
			return nil, fmt.Errorf("gossip: %w", err)
		}
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.table.nodes, m.table.seeds = map[memberKey]entry{}, map[string]meta{}
	m.table.resolved = map[string][]string{}
	m.table.self = meta{
		NodeID: opt.NodeID, DirectoryID: opt.DirectoryID, ClusterID: opt.ClusterID,
		RaftAddress: opt.RaftAddress, GossipAddress: opt.Advertise,
	}
	longest := m.table.self
	longest.ClusterID, longest.Leaving = "0123456789012345678901", true // the longest that it can become
	if _, err := longest.encode(); err != nil {
		return nil, err
	}
	m.metrics = newMetrics(m)
	if opt.Registerer != nil {
		if err := m.metrics.register(opt.Registerer); err != nil {
			return nil, fmt.Errorf("gossip: metrics: %w", err)
		}
	}
	return m, nil
}

func splitAddress(a string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(a)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("port %q: %w", p, err)
	}
	return host, int(n), nil
}

// Start listens and joins in the background. First it waits until the advertised name resolves, for at most five minutes.
func (m *Membership) Start(ctx context.Context) error {
	ip, err := m.awaitAdvertisedIP(ctx)
	if err != nil {
		return fmt.Errorf("gossip.advertise: %w", err)
	}
	bind, err := m.resolveBind(ctx, ip)
	if err != nil {
		return err
	}
	m.mu.Lock()
	err = m.open(bind, ip)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	m.wait.Go(m.keepJoined)
	return nil
}

// open starts a memberlist that listens on bind and advertises ip. The caller holds mu.
func (m *Membership) open(bind, ip net.IP) error {
	c := memberlist.DefaultLANConfig()
	c.Name = fmt.Sprintf("%d.%s", m.opt.NodeID, m.opt.DirectoryID)
	c.Label = m.opt.ClusterName
	c.EnableCompression = false // messages are too small to be worth compressing
	c.BindAddr, c.BindPort = bind.String(), m.bindPort
	c.AdvertiseAddr, c.AdvertisePort = ip.String(), m.port
	c.Keyring, c.GossipVerifyIncoming, c.GossipVerifyOutgoing = m.ring, !m.opt.TakePlain, !m.opt.SendPlain
	c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = 500*time.Millisecond, 200*time.Millisecond, 3
	c.PushPullInterval, c.GossipToTheDeadTime = 15*time.Second, 15*time.Second
	c.DeadNodeReclaimTime = reclaimAfter
	c.TCPTimeout = 3 * time.Second
	c.Delegate, c.Events, c.Alive = &delegate{m}, &delegate{m}, &delegate{m}
	c.Logger = log.New(newGossipLog(m.log, func() bool { return m.ctx.Err() != nil }), "", 0)
	l, err := memberlist.Create(c)
	if err != nil {
		return fmt.Errorf("gossip: listen on %s: %w", m.opt.Bind, err)
	}
	m.list, m.ip = l, ip
	return nil
}

// keepJoined retries the join addresses that have no live member, resolving their names each time. During startupPeriod it contacts
// all addresses, because a peer that still has this node's previous address rejects the new one.
func (m *Membership) keepJoined() {
	wait, begin := rejoinFirst, time.Now()
	for loop.Sleep(m.ctx, wait) {
		missing := m.table.missing(m.opt.Join, time.Since(begin) < startupPeriod)
		if len(missing) == 0 {
			wait = joinedCheck
			continue
		}
		wait = min(2*wait, rejoinMax)
		m.rejoin(missing)
	}
}

// followAddress restarts gossip if the advertised name resolves to a new address. If a lookup fails, the last address stays in use.
func (m *Membership) followAddress() error {
	ctx, cancel := context.WithTimeout(m.ctx, refreshTimeout)
	defer cancel()
	ip, err := m.resolve(ctx, m.host)
	if err != nil {
		return err
	}
	bind, err := m.resolveBind(ctx, ip)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.list != nil && !ip.Equal(m.ip) {
		m.log.Info("restarting gossip: the address of this node has changed", "from", m.ip, "to", ip)
		if err := m.list.Shutdown(); err != nil {
			m.log.Info("gossip did not stop cleanly", "err", err)
		}
		m.list = nil
	}
	if m.list == nil && m.ctx.Err() == nil {
		if err := m.open(bind, ip); err != nil {
			m.log.Warn("cannot restart gossip; it is tried again", "err", err)
		}
	}
	return nil
}

// rejoin contacts the addresses.
func (m *Membership) rejoin(addresses []string) {
	if err := m.followAddress(); err != nil && m.ctx.Err() == nil {
		if _, ok := m.logLimit.Pass("lookup", time.Now()); ok {
			m.log.Info("this node's name does not resolve: keeping its last address", "address", m.opt.Advertise, "err", err)
		}
	}
	m.mu.Lock()
	list := m.list
	m.mu.Unlock()
	if list == nil {
		return
	}
	var lookups sync.WaitGroup // all before the first join, whose response may describe every seed
	for _, a := range addresses {
		lookups.Go(func() {
			if err := m.resolveSeed(a); err != nil {
				m.log.Debug("cannot resolve a seed", "address", a, "err", err)
			}
		})
	}
	lookups.Wait()
	for _, a := range addresses {
		if _, err := list.Join([]string{a}); err != nil {
			m.log.Debug("cannot join a node", "address", a, "err", err)
		}
	}
}

// Members returns the admitted nodes and this one, sorted by node id. A node that returned with a new directory appears once.
func (m *Membership) Members() []Member { return m.table.members() }

// Events returns the channel of changes. It buffers the latest 256; a slow receiver loses older ones and should call Members.
func (m *Membership) Events() <-chan Event { return m.events }

// SetClusterID announces the cluster that this node belongs to.
func (m *Membership) SetClusterID(id string) {
	if !m.table.setClusterID(id) {
		return
	}
	m.mu.Lock()
	list := m.list
	m.mu.Unlock()
	if list == nil {
		return
	}
	if err := list.UpdateNode(leaveTimeout); err != nil {
		m.log.Debug("the cluster id has not reached another node yet", "err", err)
	}
}

// Close announces that this node leaves, stops gossip and waits for its goroutines.
func (m *Membership) Close() error {
	m.cancel()
	m.wait.Wait()
	m.mu.Lock()
	list := m.list
	m.list = nil
	m.mu.Unlock()
	defer m.metrics.unregister()
	if list == nil {
		return nil
	}
	m.table.leave()
	if err := list.UpdateNode(leaveTimeout / 4); err != nil {
		m.log.Debug("failed to announce that this node is leaving", "err", err)
	}
	if err := list.Leave(leaveTimeout); err != nil {
		m.log.Debug("leaving gossip took too long", "err", err)
	}
	if err := list.Shutdown(); err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

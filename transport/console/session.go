package console

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"cordwood/transport/client"
)

const (
	sessionsMax        = 64
	sessionIdleTimeout = time.Minute
	snapshotMaxAge     = time.Second
	nodeStatusMaxAge   = 5 * time.Second
	topicsMaxAge       = 30 * time.Second // even if the metadata is unchanged
	snapshotTimeout    = 5 * time.Second
)

// session is the Kafka client and the caches shared by all requests with the same principal and host.
type session struct {
	caller Caller
	client *client.Client
	opt    *Options

	snapshot   *cached[*snapshot]
	topicsOnly *cached[*snapshot] // for a caller who may not describe the cluster
	nodeStatus *cached[[]client.NodeFacts]
	fenced     *cached[[]client.NodeFacts] // the status of fenced nodes
	event      *cached[[]byte]
	groups     *cached[groupList]
	history    *cached[*Replication]
	sizes      *cached[*topicSizes]

	mu       sync.Mutex
	lastUsed time.Time
	refs     int // open requests and streams
}

type sessionPool struct {
	opt *Options

	mu     sync.Mutex // never held during I/O
	all    map[Caller]*session
	sweep  *time.Timer // calls expireIdle; nil while the pool is empty
	closed bool
}

var errTooManySessions = errors.New("too many users on this node's console: close some pages or use another node")

// acquire returns the caller's session, which must be released.
func (pool *sessionPool) acquire(caller Caller) (*session, error) {
	now := time.Now()
	var expired []*client.Client
	defer func() { closeAll(expired) }() // after unlocking
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.closed {
		return nil, context.Canceled
	}
	a := pool.all[caller]
	if a == nil {
		expired = pool.removeIdle(now)
		if len(pool.all) >= sessionsMax {
			return nil, errTooManySessions
		}
		c, err := pool.opt.Client(caller)
		if err != nil {
			return nil, err
		}
		a = &session{caller: caller, client: c, opt: pool.opt, snapshot: newCached[*snapshot](), nodeStatus: newCached[[]client.NodeFacts](),
			event: newCached[[]byte](), groups: newCached[groupList](), history: newCached[*Replication](), sizes: newCached[*topicSizes](),
			fenced: newCached[[]client.NodeFacts](), topicsOnly: newCached[*snapshot]()}
		if pool.all[caller] = a; pool.sweep == nil {
			pool.sweep = time.AfterFunc(sessionIdleTimeout, pool.expireIdle)
		}
	}
	a.mu.Lock()
	a.refs++
	a.lastUsed = now
	a.mu.Unlock()
	return a, nil
}

func (a *session) release() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refs--
	a.lastUsed = time.Now()
}

// expireIdle runs periodically while there are sessions.
func (pool *sessionPool) expireIdle() {
	var expired []*client.Client
	defer func() { closeAll(expired) }()
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if expired = pool.removeIdle(time.Now()); len(pool.all) == 0 {
		pool.sweep = nil
		return
	}
	pool.sweep.Reset(sessionIdleTimeout)
}

func closeAll(clients []*client.Client) {
	for _, c := range clients {
		c.Close()
	}
}

// removeIdle requires mu. The caller closes the returned clients after unlocking, because that does I/O.
func (pool *sessionPool) removeIdle(now time.Time) (clients []*client.Client) {
	for caller, a := range pool.all {
		a.mu.Lock()
		expired := a.refs == 0 && now.Sub(a.lastUsed) > sessionIdleTimeout
		a.mu.Unlock()
		if expired {
			clients = append(clients, a.client)
			delete(pool.all, caller)
		}
	}
	return clients
}

func (pool *sessionPool) close() {
	var expired []*client.Client
	defer func() { closeAll(expired) }()
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.closed = true
	if pool.sweep != nil {
		pool.sweep.Stop()
	}
	for caller, a := range pool.all {
		expired = append(expired, a.client)
		delete(pool.all, caller)
	}
}

// snapshot is an immutable view of the cluster.
type snapshot struct {
	at         time.Time
	index      uint64    // lower bound of the topics' metadata index
	topicsAt   time.Time // when the topics were fetched
	view       *client.View
	nodeStatus []client.NodeFacts
	health     *client.Health
	counts     counts
	rejecting  map[string][]int32 // by topic, the sorted partitions that health reports with too few replicas for acks=all
	// stopImpact lazily computes the effect of stopping each node.
	stopImpact func() map[int32]*client.Leaving
}

type counts struct {
	partitions, underReplicated, singleISR, offline int // singleISR excludes replication factor 1
}

// loadSnapshot returns a snapshot no older than snapshotMaxAge.
func (a *session) loadSnapshot(ctx context.Context) (*snapshot, error) {
	return a.snapshot.get(ctx, snapshotMaxAge, func(ctx context.Context, last *snapshot) (*snapshot, error) {
		ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
		defer cancel()
		cluster, err := a.client.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		p := &snapshot{at: time.Now(), index: a.opt.Metadata()}
		if last != nil && last.index == p.index && sameStates(last.view.Nodes, cluster.Nodes) && p.at.Sub(last.topicsAt) < topicsMaxAge {
			p.topicsAt, p.view, p.counts = last.topicsAt, &client.View{Cluster: *cluster, Topics: last.view.Topics}, last.counts
			p.stopImpact = last.stopImpact
		} else {
			topics, err := a.client.Topics(ctx)
			if err != nil {
				return nil, err
			}
			p.topicsAt, p.view, p.counts = p.at, &client.View{Cluster: *cluster, Topics: topics}, countPartitions(topics)
			p.stopImpact = lazyStopImpact(p.view)
		}
		statusMaxAge := nodeStatusMaxAge
		if last != nil && last.counts != p.counts { // the leaders' verdicts on acks=all may have changed with the ISRs
			statusMaxAge = 0
		}
		p.nodeStatus, _ = a.nodeStatus.get(ctx, statusMaxAge, func(ctx context.Context, _ []client.NodeFacts) ([]client.NodeFacts, error) {
			return a.client.NodeFacts(ctx, cluster.Nodes), nil
		})
		fenced, _ := a.fenced.get(ctx, nodeStatusMaxAge, func(ctx context.Context, _ []client.NodeFacts) ([]client.NodeFacts, error) {
			return a.client.FencedFacts(ctx, cluster.Nodes), nil
		})
		p.health, err = a.client.HealthWithFenced(ctx, p.view, p.nodeStatus, fenced)
		if err != nil {
			return nil, err
		}
		p.rejecting = rejectingPartitions(p.health)
		return p, nil
	})
}

func rejectingPartitions(h *client.Health) map[string][]int32 {
	rejecting := map[string][]int32{}
	for _, r := range h.Reasons {
		if r.Kind != client.UnderMinISR {
			continue
		}
		for _, at := range r.Partitions {
			rejecting[at.Topic] = append(rejecting[at.Topic], at.Partition)
		}
	}
	return rejecting
}

func (p *snapshot) rejectsAcksAll(topic string, partition int32) bool {
	_, found := slices.BinarySearch(p.rejecting[topic], partition)
	return found
}

func lazyStopImpact(v *client.View) func() map[int32]*client.Leaving {
	return sync.OnceValue(func() map[int32]*client.Leaving {
		out := map[int32]*client.Leaving{}
		for i := range v.Nodes {
			out[v.Nodes[i].ID] = v.Leaving(v.Nodes[i].ID)
		}
		return out
	})
}

func sameStates(a, b []client.Node) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].ID != b[i].ID || a[i].State != b[i].State {
			return false
		}
	}
	return true
}

func countPartitions(topics []client.Topic) (n counts) {
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			n.partitions++
			switch inSync, all := len(p.InSync()), len(p.Present()); {
			case !p.Led():
				n.offline++
			case inSync == 1 && all > 1:
				n.singleISR++
				n.underReplicated++
			case inSync < all:
				n.underReplicated++
			}
		}
	}
	return n
}

package meter

import (
	"context"
	"slices"
	"sync"
	"time"

	"cordwood/cluster/loop"
	"cordwood/transport/dialect"
)

const (
	fetchEvery   = 10              // seconds between fetches while no console is open
	fetchTimeout = 2 * time.Second // for the samples of one node
	liveFor      = 3 * time.Second // fast polling continues this long after a live request
	// liveMax is the largest cluster in which all nodes poll every second. In larger ones only nodes with an open console do.
	liveMax = 10
	drift   = 3 // tolerated jitter of a response, in seconds
	// At most nodesMax nodes have a history, and only the first nodesOfDay have a full day.
	nodesMax   = 64
	nodesOfDay = 16
)

// Options configure a Meter. All are required.
type Options struct {
	Node int32
	// Look samples the interval since its last call. It is called from one goroutine.
	Look func() dialect.Sample
	// Peers returns the other nodes that are registered.
	Peers func() []int32
	// Ask fetches samples from a peer, which serves them with Meter.Answer.
	Ask func(ctx context.Context, node int32, cursor dialect.SamplesWanted) (dialect.Samples, error)
	// Console is this node's console URL, or empty.
	Console string
}

// Meter samples this node and stores the samples of all nodes. All methods except Run are safe for concurrent use.
type Meter struct {
	opt     Options
	began   time.Time // monotonic time base, so wall clock jumps do not shift samples
	woken   loop.Waker
	fetches sync.WaitGroup

	mu              sync.Mutex // a leaf lock, never held during a fetch
	localSamples    localSamples
	cluster         history
	nodes           map[int32]*node
	topics          topics
	contacts        map[int32]*contact // with the other nodes
	inFlight        map[int32]bool     // peers with an outstanding fetch
	watchers        int
	lastLiveRequest time.Time // last request from a node with an open console
}

// contact is a peer's reachability from this node.
type contact struct {
	took time.Duration // latency of the last response, or 0
	lost time.Time     // unreachable since; zero if reachable
}

// history is one time series at two resolutions.
type history struct{ seconds, day *ring }

func (p *history) add(at int64, s *dialect.Sample) {
	p.seconds.add(at, s)
	if p.day != nil {
		p.day.add(at, s)
	}
}

// node is the stored state of one node, local or remote.
type node struct {
	history
	process      int64
	next         int64 // sequence number of the next sample to fetch
	upto         int64 // first second without a sample
	reachability []dialect.PeerProbe
	console      string
}

// New returns a meter. Nothing is measured before Run.
func New(opt Options) *Meter {
	return &Meter{
		opt: opt, began: time.Now(), woken: loop.NewWaker(), localSamples: localSamples{process: time.Now().UnixNano()}, nodes: map[int32]*node{},
		topics: topics{}, contacts: map[int32]*contact{}, inFlight: map[int32]bool{},
		cluster: history{newRing(secondStep, seconds, true), newRing(dayStep, daySteps, true)},
	}
}

// Run measures until ctx ends.
func (m *Meter) Run(ctx context.Context) {
	defer m.fetches.Wait()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for n := 1; ; n++ {
		var watched bool
		select {
		case <-ctx.Done():
			return
		case <-m.woken:
			watched = true
		case now := <-tick.C:
			watched = m.measure(now)
		}
		if watched || n%fetchEvery == 1 {
			m.fetch(ctx)
		}
	}
}

// measure samples this node and reports whether to poll the peers every second.
func (m *Meter) measure(now time.Time) (pollPeers bool) {
	sample := m.opt.Look()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.localSamples.add(sample)
	// The new sample takes the same path as those of a peer.
	onlyNewest := dialect.SamplesWanted{Process: m.localSamples.process, Next: m.localSamples.next - 1}
	samples := m.localSamples.since(onlyNewest)
	samples.Console = m.opt.Console
	samples.Hears = m.reachability(now)
	m.ingest(m.opt.Node, now, &samples)
	if end := m.second(now); end%rankEvery == 0 {
		m.topics.rank(end)
	}
	watchedHere := m.watchers > 0
	watchedElsewhere := now.Sub(m.lastLiveRequest) < liveFor
	smallCluster := len(m.contacts) < liveMax
	return watchedHere || (watchedElsewhere && smallCluster)
}

// fetch requests new samples from all peers asynchronously, so that a hung peer does not delay the others.
func (m *Meter) fetch(ctx context.Context) {
	peers := m.opt.Peers()
	m.forget(peers)
	for _, id := range peers {
		if cursor, free := m.begin(id); free {
			m.fetches.Go(func() { m.fetchFrom(ctx, id, cursor) })
		}
	}
}

// begin returns the cursor for a peer's next fetch, or false if a fetch is in flight.
func (m *Meter) begin(id int32) (cursor dialect.SamplesWanted, free bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inFlight[id] {
		return cursor, false
	}
	m.inFlight[id] = true
	cursor.Live = m.watchers > 0
	if n := m.nodes[id]; n != nil {
		cursor.Process, cursor.Next = n.process, n.next
	}
	return cursor, true
}

func (m *Meter) fetchFrom(parent context.Context, id int32, cursor dialect.SamplesWanted) {
	ctx, cancel := context.WithTimeout(parent, fetchTimeout)
	defer cancel()
	began := time.Now()
	samples, err := m.opt.Ask(ctx, id, cursor)
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.inFlight, id)
	if parent.Err() != nil {
		return // shutting down
	}
	if m.recordContact(id, err == nil, began, now); err == nil {
		m.ingest(id, now, &samples)
	}
}

// recordContact records the outcome of a fetch. The caller holds mu.
func (m *Meter) recordContact(id int32, responded bool, began, now time.Time) {
	c := m.contacts[id]
	if c == nil {
		c = &contact{}
		m.contacts[id] = c
	}
	switch {
	case responded:
		*c = contact{took: now.Sub(began)}
	case c.lost.IsZero():
		c.lost = began
	}
}

// forget drops nodes that have left the cluster.
func (m *Meter) forget(peers []int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.nodes {
		if id != m.opt.Node && !slices.Contains(peers, id) {
			delete(m.nodes, id)
		}
	}
	for id := range m.contacts {
		if !slices.Contains(peers, id) {
			delete(m.contacts, id)
		}
	}
}

// second returns a monotonic timestamp that equals Unix time unless the wall clock has jumped since startup.
func (m *Meter) second(now time.Time) int64 {
	return (m.began.UnixNano() + now.Sub(m.began).Nanoseconds()) / int64(time.Second)
}

// clockOffset returns how many seconds the wall clock has jumped since startup.
func (m *Meter) clockOffset(now time.Time) int64 {
	if d := now.Unix() - m.second(now); d < -1 || d > 1 {
		return d
	}
	return 0
}

// ingest stores a node's samples. It ignores that node's clock: the latest sample is assigned to the second before now. The caller
// holds mu.
func (m *Meter) ingest(id int32, now time.Time, samples *dialect.Samples) {
	n := m.nodes[id]
	if n == nil {
		if len(m.nodes) >= nodesMax {
			return
		}
		n = &node{history: history{seconds: newRing(secondStep, seconds, false)}, upto: m.second(now) - max(1, int64(len(samples.List)))}
		if len(m.nodes) < nodesOfDay {
			n.day = newRing(dayStep, daySteps, false)
		}
		m.nodes[id] = n
	}
	n.reachability, n.console = samples.Hears, samples.Console
	if samples.Process != n.process {
		n.process, n.next = samples.Process, samples.Next-int64(len(samples.List))
	}
	end := m.second(now)
	for i := range samples.List {
		if number := samples.Next - int64(len(samples.List)-i); number < n.next {
			continue // duplicate from an earlier response
		}
		// Absorb response jitter, so that no second is skipped or counted twice.
		s, at := &samples.List[i], end-int64(len(samples.List)-i)
		if at < n.upto+drift {
			at = n.upto
		}
		n.add(at, s)
		m.cluster.add(at, s)
		m.topics.add(at, s.Topics)
		n.upto = at + 1
	}
	n.next = samples.Next
}

// Answer serves a peer's fetch with the samples after its cursor.
func (m *Meter) Answer(cursor dialect.SamplesWanted) dialect.Samples {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if cursor.Live {
		m.lastLiveRequest = now
	}
	samples := m.localSamples.since(cursor)
	samples.Hears, samples.Console = m.reachability(now), m.opt.Console
	return samples
}

// reachability returns this node's connectivity to each peer. The caller holds mu.
func (m *Meter) reachability(now time.Time) []dialect.PeerProbe {
	out := make([]dialect.PeerProbe, 0, len(m.contacts))
	for id, c := range m.contacts {
		h := dialect.PeerProbe{Node: id, Micros: c.took.Microseconds()}
		if !c.lost.IsZero() {
			h.Lost = max(1, now.Sub(c.lost).Milliseconds())
		}
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b dialect.PeerProbe) int { return int(a.Node - b.Node) })
	return out
}

// Watch makes the meter fetch every second, until stop is called.
func (m *Meter) Watch() (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchers++
	m.woken.Wake()
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.watchers--
	})
}

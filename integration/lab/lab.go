package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/torture/workload"
	"cordwood/transport/client"
)

const (
	topic           = "lab"
	rate            = 240 // records a second
	maxInFlight     = 100 // unacknowledged records; bounded so that an outage shows as a gap and no burst follows
	sampleInterval  = 250 * time.Millisecond
	samplesKept     = int(time.Minute / sampleInterval)
	eventsKept      = 8
	metadataTimeout = 200 * time.Millisecond // per node
	// requestTimeoutOverhead is how long clients wait for an unresponsive node. Kafka's default of 30 s would dominate the demo.
	requestTimeoutOverhead = time.Second
	// metadataMaxAge is how often clients refresh their metadata. A paused leader sends no error that would make them.
	metadataMaxAge = 500 * time.Millisecond
	// produceTimeout must outlast an election. After a timeout, franz-go dials the paused node twice for each request that was in
	// flight, and a metadata request that happens to go to that node waits behind them all.
	produceTimeout = 10 * time.Second
)

// State is what the page shows.
type State struct {
	Rule    string   `json:"rule"`    // commit rule in force
	Leader  string   `json:"leader"`  // empty if unknown
	Acked   int      `json:"acked"`   // records
	Found   int      `json:"found"`   // acknowledged and consumed
	Lost    int      `json:"lost"`    // acknowledged but missing
	Waits   float64  `json:"waits"`   // seconds since the last acknowledgement; 0 unless stalled
	Longest float64  `json:"longest"` // the longest wait, in seconds
	Millis  float64  `json:"millis"`  // latency of the latest record
	Nodes   []Node   `json:"nodes"`
	Events  []Event  `json:"events"` // newest first
	Past    []Moment `json:"past"`   // the last minute, oldest first
	Edges   bool     `json:"edges"`  // whether nodes can be isolated or delayed here
}

// Node is one node, and what was done to it.
type Node struct {
	ID     int    `json:"id"`
	Name   string `json:"name"`
	Is     string `json:"is"` // runs, killed, paused, cut, slow or full
	InSync bool   `json:"inSync"`
}

// Event is a user action or a resulting cluster change.
type Event struct {
	At    int64  `json:"at"` // milliseconds since 1970
	Level string `json:"level"`
	Text  string `json:"text"`
}

// Moment is one 250 ms sample.
type Moment struct {
	Rate   int      `json:"rate"` // acknowledged records a second
	Leader string   `json:"leader"`
	Is     []string `json:"is"` // by node
}

// Lab runs a verified workload and injects faults on request.
type Lab struct {
	cluster  *harness.Cluster
	client   *client.Client
	verifier *verifier
	writer   *workload.Writer
	running  context.Context // ends with Close
	stop     context.CancelFunc
	loops    sync.WaitGroup

	faultMu sync.Mutex // serializes fault injection

	mu      sync.Mutex // guards state; never held during a request
	state   State
	waiting bool // nothing was acknowledged for a while
}

// Open creates the topic, and begins to write and to read. The files go to dir.
func Open(ctx context.Context, c *harness.Cluster, admin *client.Client, dir string) (*Lab, error) {
	created, err := admin.CreateTopics(ctx, []client.NewTopic{{Name: topic, Partitions: 1, Replication: 3,
		Settings: []client.Setting{{Name: "commit.rule", Value: "quorum"}}}}, client.ChangeOptions{})
	for _, t := range created {
		err = errors.Join(err, t.Err)
	}
	if err != nil {
		return nil, fmt.Errorf("create topic %s: %w", topic, err)
	}
	l := &Lab{cluster: c, client: admin, verifier: newVerifier(), state: State{
		Rule: "quorum", Events: []Event{}, Past: []Moment{}, Edges: c.Edges != nil,
	}}
	for _, n := range c.Nodes {
		l.state.Nodes = append(l.state.Nodes, Node{ID: n.ID, Name: name(n.ID), Is: stateRunning, InSync: true})
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	l.writer, err = workload.StartWriter(workload.WriterOptions{
		Seeds: c.Bootstrap(), Topic: topic, Tag: topic, File: filepath.Join(dir, "lab.acked"), Rate: rate, Size: 100, Ahead: maxInFlight,
		Client: []kgo.Opt{
			kgo.ProduceRequestTimeout(produceTimeout), kgo.RequestTimeoutOverhead(requestTimeoutOverhead), kgo.MetadataMaxAge(metadataMaxAge),
		},
		Acked: func(_ int32, offset int64, id string, latency time.Duration) {
			l.verifier.acknowledged(offset, id, latency)
		},
	})
	if err != nil {
		return nil, err
	}
	l.running, l.stop = context.WithCancel(context.Background())
	l.loops.Go(func() { _ = l.verifier.consume(l.running, c.Bootstrap(), topic) }) // it fails only for wrong options
	l.loops.Go(func() { l.run(l.running) })
	return l, nil
}

// Close stops the producer and the consumer. In-flight records may remain unacknowledged.
func (l *Lab) Close() {
	l.stop()
	l.loops.Wait()
	_ = l.writer.Stop(time.Second)
}

func name(id int) string { return fmt.Sprintf("n%d", id) }

// run takes a sample every sampleInterval.
func (l *Lab) run(ctx context.Context) {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	before := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		p := l.partition(ctx)
		t := l.verifier.now()
		l.mu.Lock()
		l.addSample(p, &t, t.acked-before)
		l.mu.Unlock()
		before = t.acked
	}
}

// partition returns the partition's metadata from the first node that responds, or nil.
func (l *Lab) partition(ctx context.Context) *client.Partition {
	for _, n := range l.cluster.Answering() {
		if l.isolated(n.ID) {
			continue // its metadata is stale
		}
		p, err := describePartition(ctx, n.External)
		if err == nil {
			return p
		}
	}
	return nil
}

func describePartition(ctx context.Context, address string) (*client.Partition, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	c, err := client.Open(address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	all, err := c.Partitions(ctx, topic)
	if err != nil {
		return nil, err
	}
	return &all[0], nil
}

// stallThreshold is the time without an acknowledgement that counts as an outage.
const stallThreshold = 300 * time.Millisecond

// addSample adds one sample to the state. The caller holds mu.
func (l *Lab) addSample(p *client.Partition, t *counters, acked int) {
	s := &l.state
	s.Acked, s.Found, s.Lost, s.Millis = t.acked, t.found, t.lost, float64(t.latency.Microseconds())/1000
	gap := time.Since(t.last)
	if s.Waits = 0; gap > stallThreshold && t.acked > 0 {
		s.Waits = gap.Seconds()
	}
	s.Longest = max(t.longest.Seconds(), s.Waits)
	leader := ""
	if p != nil && p.Leader >= 0 && l.reachable(int(p.Leader)) {
		leader = name(int(p.Leader))
	}
	if leader != "" && s.Leader != "" && leader != s.Leader {
		l.addEvent("ok", "%s was elected leader", leader)
	}
	if leader != "" {
		s.Leader = leader
	}
	switch {
	case s.Waits > 0:
		l.waiting = true
	case l.waiting:
		l.waiting = false
		l.addEvent("ok", "Records are acknowledged again, after %.1f s at most", s.Longest)
	}
	m := Moment{Rate: acked * int(time.Second/sampleInterval), Leader: leader}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if p != nil {
			in := slices.Contains(p.ISR, int32(n.ID))
			if in != n.InSync {
				if in {
					l.addEvent("ok", "%s rejoined the ISR", n.Name)
				} else {
					l.addEvent("none", "%s left the ISR", n.Name)
				}
			}
			n.InSync = in
		}
		m.Is = append(m.Is, n.Is)
	}
	if s.Past = append(s.Past, m); len(s.Past) > samplesKept {
		s.Past = slices.Clone(s.Past[1:])
	}
}

// addEvent adds an event. The caller holds mu.
func (l *Lab) addEvent(level, format string, args ...any) {
	e := Event{At: time.Now().UnixMilli(), Level: level, Text: fmt.Sprintf(format, args...)}
	l.state.Events = append([]Event{e}, l.state.Events[:min(len(l.state.Events), eventsKept-1)]...)
}

// reachable reports whether a node runs and others can reach it. The caller holds mu.
func (l *Lab) reachable(id int) bool {
	nodeState := l.state.Nodes[id-1].Is
	return nodeState == stateRunning || nodeState == stateSlow || nodeState == stateDiskFull
}

func (l *Lab) isolated(id int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Nodes[id-1].Is == stateIsolated
}

// State returns what the page shows. The lists in it do not change.
func (l *Lab) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.state
	s.Nodes = slices.Clone(s.Nodes)
	return s
}

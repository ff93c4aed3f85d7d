package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/txn"
	"cordwood/logstore/record"
)

// txnCluster simulates transactions over several partitions. Each partition is a World with its own nodes and faults, and all share a
// clock. Between them run the requests of producers, coordinators and partition leaders.
type txnCluster struct {
	rng   *rand.Rand
	state *World // __transaction_state; it also holds the trace of all worlds
	data  []*txnPartition
	// worlds lists state and the data partitions.
	worlds []*World
	// image is the coordinators' metadata about the data partitions. It lags until refreshImage.
	image   *metadata.Image
	options txn.Options

	shards         []*txnShard
	markers        []*markerTask
	nextProducerID int64
	producers      []*txnProducer
	transactions   []*transaction

	net     []*rpc
	history []*rpc // everything sent, including what was lost
	drop    string // a script loses the messages whose description starts with this

	staleImage bool // a script suspends refreshImage
}

// rpc is a request or a response in flight.
type rpc struct {
	what    string
	deliver func()
}

const (
	txnTimeout = 30 * time.Second
	// redeliveryWindow is how many later messages can overtake one. It spans several transactions.
	redeliveryWindow = 120
)

func newTxnCluster(seed uint64, state Profile, data ...Profile) *txnCluster {
	c := &txnCluster{rng: rand.New(rand.NewPCG(seed, 0x7c)), options: txn.DefaultOptions(), nextProducerID: firstPID}
	state.Durability = metadata.DurabilityDisk
	c.state = newWorld(c.rng.Uint64(), state)
	c.state.onLeadership = c.onLeadership
	c.worlds = []*World{c.state}
	var topics []metadata.NewTopic
	for i, p := range data {
		w, name := newWorld(c.rng.Uint64(), p), sprintf("t%d", i)
		if p.Groups {
			name = metadata.OffsetsTopic
		}
		w.id.Topic, w.Counts = record.TopicIDOf([]byte(name)), c.state.Counts
		w.forward = func(line string) { c.state.note("%s: %s", name, line) }
		c.data = append(c.data, &txnPartition{World: w, topic: name, records: map[int]*txnRecord{}})
		c.worlds, topics = append(c.worlds, w), append(topics, singleNodeTopic(name, 1))
	}
	for _, w := range c.worlds {
		w.create()
	}
	c.image = singleNodeImage(topics...)
	c.refreshImage()
	return c
}

// refreshImage lets the coordinators catch up with the metadata of the data partitions.
func (c *txnCluster) refreshImage() {
	if c.staleImage {
		return
	}
	for _, d := range c.data {
		*c.image.Partition(d.id) = *d.partitionState()
	}
}

// advanceClock sets all clocks to d past the latest one.
func (c *txnCluster) advanceClock(d time.Duration) {
	now := slices.MaxFunc(c.worlds, func(a, b *World) int { return a.now.Compare(b.now) }).now.Add(d)
	for _, w := range c.worlds {
		w.now = now
	}
}

func (c *txnCluster) send(what string, deliver func()) {
	m := &rpc{what, deliver}
	c.history = append(c.history, m)
	if c.drop == "" || !strings.HasPrefix(what, c.drop) {
		c.net = append(c.net, m)
	}
}

func (c *txnCluster) takeMessage(i int) *rpc {
	m := c.net[i]
	c.net = slices.Delete(c.net, i, i+1)
	return m
}

func (c *txnCluster) deliver(m *rpc) {
	c.state.note("%s", m.what)
	m.deliver()
}

// runHealthy lets everything but the producers work for a moment without faults.
func (c *txnCluster) runHealthy(dead map[*World][]int32) {
	for _, w := range c.worlds {
		w.runHealthy(dead[w])
		w.runCallbacks()
	}
	c.refreshImage()
	c.stepShards()
	c.sendMarkers()
	for _, d := range c.data {
		c.resolveDue(d)
	}
	for len(c.net) > 0 {
		c.deliver(c.takeMessage(0))
	}
}

// runCallbacks reports leadership changes and committed appends on every node that does not lag.
func (w *World) runCallbacks() {
	for _, n := range w.nodes {
		for n.up() && (n.lag != oldLeadership || w.healing) && n.replicas.CallStep() {
		}
		n.runCoordinator()
	}
	w.check()
}

// anyLeader returns a node that considers itself the leader, or nil.
func (w *World) anyLeader() *node {
	leaders := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.leader() == nil })
	if len(leaders) == 0 {
		return nil
	}
	return pick(w.rng, leaders...)
}

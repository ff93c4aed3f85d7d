package membership

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// table holds the newest state of every node. delegate writes to it under memberlist's locks, so its methods must neither
// block nor call back.
type table struct {
	mu    sync.Mutex // guards the fields below; a leaf lock
	self  meta
	nodes map[memberKey]entry
	seeds map[string]meta // by address in the join list

	resolved map[string][]string // IP addresses with port, by entry of the join list
	sets     int64               // calls of set
}

// memberKey keeps equal node ids of different clusters apart.
type memberKey struct {
	nodeID    int32
	clusterID string
}

type entry struct {
	Member
	order int64 // higher is newer
}

// set stores a member. It returns the previous state of its node, empty for a new one, and whether the member has changed what is visible
// of that node. A directory that is dead or has left does not replace the live directory of the same node.
func (t *table) set(m Member) (was State, changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.visible()[m.NodeID].Member
	if old.State == m.State {
		m.Since = old.Since
	}
	// A directory changes its key when it gets its cluster id.
	maps.DeleteFunc(t.nodes, func(_ memberKey, e entry) bool { return e.NodeID == m.NodeID && e.DirectoryID == m.DirectoryID })
	key := memberKey{m.NodeID, m.ClusterID}
	if m.State == Alive || t.nodes[key].State != Alive {
		t.sets++
		t.nodes[key] = entry{m, t.sets}
	}
	return old.State, m != old && t.visible()[m.NodeID].Member == m
}

// visible returns one admitted entry for each node id: a live one if there is any, and of those the newest. The caller holds mu.
func (t *table) visible() map[int32]entry {
	out := map[int32]entry{}
	for _, e := range t.nodes {
		other := out[e.NodeID]
		preferred := e.order > other.order
		if isAlive := e.State == Alive; isAlive != (other.State == Alive) {
			preferred = isAlive
		}
		if preferred && t.admits(e.ClusterID) {
			out[e.NodeID] = e
		}
	}
	return out
}

func (t *table) setClusterID(id string) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	changed = t.self.ClusterID != id
	t.self.ClusterID = id
	return changed
}

// leave marks this node as leaving.
func (t *table) leave() {
	t.mu.Lock()
	t.self.Leaving = true
	t.mu.Unlock()
}

func (t *table) own() meta {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.self
}

func (t *table) members() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]Member, 0, len(t.nodes))
	for _, m := range t.visible() {
		out = append(out, m.Member)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}

// missing returns the addresses of a join list that no live member has, or all of them. The own address is left out.
func (t *table) missing(join []string, all bool) (out []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range join {
		if a == t.self.GossipAddress {
			continue
		}
		if all || !t.alive(a) {
			out = append(out, a)
		}
	}
	return out
}

// alive reports whether a live member has a gossip address. The caller holds mu.
func (t *table) alive(address string) bool {
	for _, m := range t.visible() {
		if m.State == Alive && m.GossipAddress == address {
			return true
		}
	}
	return false
}

// count returns the number of members in each state.
func (t *table) count() map[State]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := map[State]int{Alive: 0, Dead: 0, Left: 0}
	for _, m := range t.visible() {
		n[m.State]++
	}
	return n
}

// member returns the node as a Member that has just entered state s.
func (m meta) member(s State) Member {
	return Member{
		NodeID: m.NodeID, DirectoryID: m.DirectoryID, ClusterID: m.ClusterID, RaftAddress: m.RaftAddress, GossipAddress: m.GossipAddress,
		State: s, Since: time.Now(),
	}
}

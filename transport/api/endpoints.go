package api

import (
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

// endpoint returns where clients of a listener reach a node. ok is false if the node is not registered, is controller-only or
// lacks the listener. The caller checks whether it is fenced.
func endpoint(img *metadata.Image, node int32, listener string) (at metadata.Endpoint, rack *string, ok bool) {
	b := img.Broker(node)
	if !b.HostsReplicas() {
		return at, nil, false
	}
	at, ok = b.Listeners[listener]
	return at, rackOf(b), ok
}

// controllerFor returns the controller id to advertise on a listener. Clients give up without a reachable controller, so it falls back to
// this or another live node: any node holds admin requests until a controller is elected.
func (h *Handlers) controllerFor(img *metadata.Image, listener string) int32 {
	for _, id := range []int32{h.Metadata.ControllerID(), h.Node.ID} {
		if _, _, ok := endpoint(img, id, listener); ok && img.Broker(id).Alive() {
			return id
		}
	}
	for b := range img.ReplicaHosts() {
		if _, ok := b.Listeners[listener]; ok && b.Alive() {
			return b.ID
		}
	}
	return metadata.NoNode
}

// rackOf is a node's rack, nil for none.
func rackOf(b *metadata.Broker) *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

// leaderHint is a partition's CurrentLeader in a response (KIP-951).
type leaderHint struct{ id, epoch int32 }

var noLeaderHint = leaderHint{metadata.NoNode, record.NoEpoch}

// hintLeader returns the hint for a rejected partition, and adds its node to hints. It comes from the metadata, which the replica that
// rejected the request may not have applied yet. It may name this node in a new epoch, unless this node may have been replaced.
func (h *Handlers) hintLeader(id record.PartitionID, hints *hintedLeaders) leaderHint {
	p := hints.img.Partition(id)
	if p == nil || p.Leader == metadata.NoNode {
		return noLeaderHint
	}
	if p.Leader == h.Node.ID && h.SessionExpired != nil && h.SessionExpired() {
		return noLeaderHint
	}
	hints.add(p.Leader)
	return leaderHint{p.Leader, p.LeaderEpoch}
}

// hintedLeaders collects the nodes that a response names as new leaders (KIP-951), each once.
type hintedLeaders struct {
	img      *metadata.Image
	listener string
	nodes    []int32
}

func (l *hintedLeaders) add(node int32) {
	if !slices.Contains(l.nodes, node) {
		l.nodes = append(l.nodes, node)
	}
}

// each calls f for every node that the client can reach.
func (l *hintedLeaders) each(f func(node int32, at metadata.Endpoint, rack *string)) {
	for _, n := range l.nodes {
		if at, rack, ok := endpoint(l.img, n, l.listener); ok {
			f(n, at, rack)
		}
	}
}

// endpoints are the nodes as a Fetch response names them; nil where there are none.
func (l *hintedLeaders) endpoints() (nodes []dialect.FetchNode) {
	l.each(func(node int32, at metadata.Endpoint, rack *string) {
		nodes = append(nodes, dialect.FetchNode{ID: node, Host: at.Host, Port: at.Port, Rack: rack})
	})
	return nodes
}

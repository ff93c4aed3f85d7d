package broker

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"cordwood/cluster/controller"
	"cordwood/cluster/membership"
)

// watchGossip passes on which nodes gossip has declared dead. To the controller that is a hint to dial the node, never a
// reason to fence it.
func (b *Broker) watchGossip(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-b.members.Events():
			if e.Member.State == membership.Dead {
				b.controller.Suspect(e.Member.NodeID)
			}
		}
	}
}

// peers returns the other nodes as gossip shows them.
func (b *Broker) peers() []controller.Peer {
	var out []controller.Peer
	for _, m := range append(b.members.Members(), b.members.ForeignSeeds()...) {
		if m.NodeID == b.cfg.Node.ID && m.DirectoryID == b.dir.Session().DirectoryID {
			continue
		}
		out = append(out, controller.Peer{
			NodeID: m.NodeID, DirectoryID: m.DirectoryID, ClusterID: m.ClusterID, RaftAddress: m.RaftAddress,
			Alive: m.State == membership.Alive,
		})
	}
	return out
}

// dead reports whether gossip has declared a node dead or it is a voter that fails probes. It is for display only.
func (b *Broker) dead(node int32) bool {
	if b.controller.Silent(node) {
		return true
	}
	for _, m := range b.members.Members() {
		if m.NodeID == node {
			return m.State != membership.Alive
		}
	}
	return false
}

// address returns the registered address of a node's inter-broker listener.
func (b *Broker) address(node int32) (string, error) {
	reg := b.controller.Image().Broker(node)
	if reg == nil {
		return "", fmt.Errorf("node %d is not registered", node)
	}
	e, ok := reg.Listeners[b.cfg.InterBrokerListener]
	if !ok {
		return "", fmt.Errorf("node %d registered no listener %q (inter_broker_listener)", node, b.cfg.InterBrokerListener)
	}
	return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), nil
}

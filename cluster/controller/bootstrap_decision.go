package controller

import (
	"fmt"
	"slices"
	"strings"

	"cordwood/fsm/metadata"
)

// bootstrapAction is what a node without any raft state does next.
type bootstrapAction int

const (
	bootstrapWait     bootstrapAction = iota // probe again
	bootstrapCreate                          // create the cluster, with this node as the only voter
	bootstrapJoin                            // wait for a leader to add this node; never create a cluster
	bootstrapConflict                        // an operator must act: the nodes' configurations contradict each other
)

const noFounder = "no node of cluster.join has the controller role in node.roles"

// bootstrapState is the input of decideBootstrap.
type bootstrapState struct {
	Self probeResponse
	// Responses are from the current round of probes.
	Responses []probeResponse
	// Seen are the cluster ids that peers have gossiped, whether or not they responded.
	Seen []string
}

// joinSet returns the addresses of a join list, sorted, without duplicates.
func joinSet(join []string) []string {
	set := slices.Clone(join)
	slices.Sort(set)
	return slices.Compact(set)
}

// commonLevel returns the highest metadata level that all nodes in cluster.join support. A node that did not respond, or reports no
// level, counts as supporting only the lowest.
func commonLevel(self probeResponse, responses []probeResponse) int32 {
	level := self.MaxLevel
	for _, address := range joinSet(self.Join) {
		if address == self.GossipAddress {
			continue
		}
		known := metadata.MinLevel
		for _, a := range responses {
			if a.GossipAddress == address {
				known = max(known, a.MaxLevel)
			}
		}
		level = min(level, known)
	}
	return level
}

// decideBootstrap returns the next action of a node without raft state, and the reason. Only the node with the lowest id in
// cluster.join bootstraps, and only after every listed node has reported no cluster and the same list. A node that sees an existing
// cluster never bootstraps. Broker-only nodes are passed over.
func decideBootstrap(f bootstrapState) (bootstrapAction, string) {
	if f.Self.HasState {
		return bootstrapJoin, "this node has raft state"
	}
	if f.Self.ClusterID != "" {
		return bootstrapJoin, fmt.Sprintf("this node's data directory belongs to cluster %s: waiting to rejoin it", f.Self.ClusterID)
	}
	join := joinSet(f.Self.Join)
	if len(join) == 0 || len(join) == 1 && join[0] == f.Self.GossipAddress {
		if f.Self.Roles == metadata.BrokerOnly {
			return bootstrapConflict, noFounder
		}
		return bootstrapCreate, "a cluster of one"
	}
	for _, id := range f.Seen {
		if id != "" {
			return bootstrapJoin, fmt.Sprintf("a peer belongs to cluster %s", id)
		}
	}
	for _, a := range f.Responses {
		if a.ClusterID != "" {
			return bootstrapJoin, fmt.Sprintf("node %d belongs to cluster %s", a.NodeID, a.ClusterID)
		}
		if a.HasState {
			return bootstrapJoin, fmt.Sprintf("node %d has raft state: a cluster exists or is being created", a.NodeID)
		}
	}
	if !slices.Contains(join, f.Self.GossipAddress) {
		return bootstrapJoin, fmt.Sprintf("%s is not in cluster.join", f.Self.GossipAddress)
	}

	byAddress := map[string]probeResponse{f.Self.GossipAddress: f.Self}
	for _, a := range f.Responses {
		if !slices.Contains(join, a.GossipAddress) {
			continue // it joins later
		}
		if other, taken := byAddress[a.GossipAddress]; taken && other.DirectoryID != a.DirectoryID {
			return bootstrapConflict, fmt.Sprintf("two nodes claim the address %s: %d and %d", a.GossipAddress, other.NodeID, a.NodeID)
		}
		byAddress[a.GossipAddress] = a
	}
	smallest := f.Self
	ids := map[int32]string{}
	var missing []string
	for _, address := range join {
		a, ok := byAddress[address]
		if !ok {
			missing = append(missing, address)
			continue
		}
		if other, taken := ids[a.NodeID]; taken {
			return bootstrapConflict, fmt.Sprintf("%s and %s both have node id %d", other, address, a.NodeID)
		}
		ids[a.NodeID] = address
		if !slices.Equal(joinSet(a.Join), join) {
			return bootstrapConflict, fmt.Sprintf("node %d has another cluster.join: %s", a.NodeID, strings.Join(joinSet(a.Join), ","))
		}
		precedes := a.NodeID < smallest.NodeID || smallest.Roles == metadata.BrokerOnly
		if precedes && a.Roles != metadata.BrokerOnly {
			smallest = a
		}
	}
	if len(missing) > 0 {
		return bootstrapWait, "no response yet from " + strings.Join(missing, ", ")
	}
	if smallest.Roles == metadata.BrokerOnly {
		return bootstrapConflict, noFounder
	}
	if smallest.NodeID != f.Self.NodeID {
		return bootstrapWait, fmt.Sprintf("node %d creates the cluster", smallest.NodeID)
	}
	return bootstrapCreate, "every node of cluster.join has no cluster yet, and this one has the smallest id"
}

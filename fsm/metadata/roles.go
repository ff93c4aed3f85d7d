package metadata

import "iter"

// Roles says whether a node may hold replicas, vote in the metadata quorum, or both. Every node registers, sends heartbeats and follows
// the metadata log, whatever its roles.
type Roles string

// The roles of a node. All but BothRoles need RolesLevel.
const (
	BothRoles      Roles = ""
	ControllerOnly Roles = "controller"
	BrokerOnly     Roles = "broker"
	// FallbackController is a broker that gives up its vote once the cluster has a controller-only node and enough other voters.
	FallbackController Roles = "broker,fallback-controller"
)

// String returns the roles as node.roles spells them.
func (r Roles) String() string {
	if r == BothRoles {
		return "broker,controller"
	}
	return string(r)
}

// HostsReplicas reports whether the node has the broker role. Clients see only such nodes.
func (b *Broker) HostsReplicas() bool { return b != nil && b.Roles != ControllerOnly }

// ReplicaHosts is Brokers without the controller-only nodes.
func (i *Image) ReplicaHosts() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		for b := range i.Brokers() {
			if b.HostsReplicas() && !yield(b) {
				return
			}
		}
	}
}

// countOthers counts the nodes that match, except one.
func (i *Image) countOthers(node int32, matches func(*Broker) bool) (n int) {
	for b := range i.Brokers() {
		if b.ID != node && matches(b) {
			n++
		}
	}
	return n
}

// MayVote reports whether a node with these roles can fill a vacancy among the voters.
func (r Roles) MayVote() bool { return r != BrokerOnly }

// PossibleVotersWithout counts the other nodes that may be voters, including those that are down.
func (i *Image) PossibleVotersWithout(node int32) int {
	return i.countOthers(node, func(b *Broker) bool { return b.Roles.MayVote() && !i.Decommissioning(b.ID) })
}

// CheckRoles rejects a change of roles that would strand a node's replicas, or leave fewer than voters nodes that may vote.
func (i *Image) CheckRoles(node int32, roles Roles, voters int) error {
	switch roles {
	case BothRoles, ControllerOnly, BrokerOnly, FallbackController:
	default:
		return reject(ErrInvalidRequest, "node %d has the unknown roles %q", node, roles)
	}
	old := i.Broker(node)
	if old == nil || old.Roles == roles {
		return nil
	}
	if roles == ControllerOnly {
		if held := i.ReplicaCountOf(node); held > 0 {
			return reject(ErrInfeasible, "node %d needs the broker role while it holds replicas (%d): reassign them first", node, held)
		}
		if running := i.RunningOperation(); running != nil {
			return reject(ErrInfeasible, "node %d needs the broker role until %s has ended", node, running.Title())
		}
	}
	losesVote := old.Roles.MayVote() && !roles.MayVote()
	if left := i.PossibleVotersWithout(node); losesVote && left < voters {
		return reject(ErrInfeasible, "node %d needs the controller role: only %d of %d voters would be left: "+
			"add a node with that role, or lower raft.voters", node, left, voters)
	}
	return nil
}

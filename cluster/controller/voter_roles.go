package controller

import (
	"slices"

	"github.com/hashicorp/raft"

	"cordwood/fsm/metadata"
)

// Only registered roles take a vote away, because the controller may refuse those that a probe reports. The reported ones are enough to
// withhold a promotion: a new node joins raft before it registers.

// voteRole is what a server's roles mean for its vote. The zero value means that it may vote.
type voteRole int

const (
	votePreferred voteRole = iota + 1 // it is controller-only
	voteWithheld                      // it is not promoted
	voteForbidden                     // it is also demoted
)

// registeredRoles returns the roles of the servers that have registered.
func registeredRoles(image *metadata.Image, f *voterState) map[raft.ServerID]metadata.Roles {
	roles := map[raft.ServerID]metadata.Roles{}
	for _, s := range f.Servers {
		node, _ := splitServerID(s.ID)
		b := image.Broker(node)
		if b == nil {
			continue
		}
		roles[s.ID] = b.Roles
		if b.Roles == metadata.BothRoles && f.Responses[s.ID].Roles == metadata.FallbackController {
			roles[s.ID] = metadata.FallbackController // it may have registered below RolesLevel, and this change is never refused
		}
	}
	return roles
}

// voteRoles returns the servers whose roles affect their vote.
func (f *voterState) voteRoles(registered map[raft.ServerID]metadata.Roles) map[raft.ServerID]voteRole {
	fallbacksYield := f.fallbacksYield(registered)
	barred := func(r metadata.Roles) bool { return !r.MayVote() || r == metadata.FallbackController && fallbacksYield }
	roles := map[raft.ServerID]voteRole{}
	for _, s := range f.Servers {
		switch {
		case barred(registered[s.ID]):
			roles[s.ID] = voteForbidden
		case barred(f.Responses[s.ID].Roles):
			roles[s.ID] = voteWithheld
		case registered[s.ID] == metadata.ControllerOnly:
			roles[s.ID] = votePreferred
		}
	}
	return roles
}

// fallbacksYield reports whether nodes with the controller role, one of them controller-only, can hold every vote. Until then the
// fallback controllers vote like any node, so that adding a controller-only node never lowers the number of voters.
func (f *voterState) fallbacksYield(registered map[raft.ServerID]metadata.Roles) bool {
	controllers := map[int32]bool{} // by node, because a wiped one has two servers
	hasControllerOnly := false
	for id, roles := range registered {
		hasRole := roles == metadata.BothRoles || roles == metadata.ControllerOnly
		if hasRole && f.Departures[id] == 0 && !f.expired(id) {
			node, _ := splitServerID(id)
			controllers[node] = true
			hasControllerOnly = hasControllerOnly || roles == metadata.ControllerOnly
		}
	}
	return hasControllerOnly && len(controllers) >= f.Limit
}

// promotable reports whether a server is a non-voter that could take a vote now.
func (f *voterState) promotable(s raft.Server) bool {
	eligible := f.Departures[s.ID] == 0 && f.Roles[s.ID] < voteWithheld
	return s.Suffrage != raft.Voter && eligible && f.caughtUp(s.ID) && f.quorumWith(s.ID, "")
}

// planForbiddenVote returns the next change that takes the vote from a node without the controller role, or nil. A successor is promoted
// first. The number of voters drops below the limit only if too few nodes may vote, even with those that are down.
func (f *voterState) planForbiddenVote(servers []raft.Server, voters int) *voterChange {
	var leaving raft.Server
	eligible := 0
	for _, s := range servers {
		switch {
		case f.Roles[s.ID] != voteForbidden:
			eligible++
		case s.Suffrage != raft.Voter:
		case leaving.ID == "" || leaving.ID == f.Self || !f.caughtUp(s.ID):
			leaving = s // one that is down goes first and the leader last, so that the next leader may vote
		}
	}
	const why = "it lacks the controller role"
	next := slices.IndexFunc(servers, f.promotable)
	switch {
	case leaving.ID == "":
		return nil
	case voters <= f.Limit && next >= 0:
		return &voterChange{addVoter, servers[next].ID, servers[next].Address, "it replaces the broker " + string(leaving.ID)}
	case eligible == 0 || voters <= min(f.Limit, max(eligible, f.PossibleVoters)) || !f.quorumWith("", leaving.ID):
		return nil
	case leaving.ID == f.Self:
		return &voterChange{transferLeadership, leaving.ID, leaving.Address, why}
	}
	return &voterChange{demoteVoter, leaving.ID, leaving.Address, why}
}

// displacesBroker reports whether a server is controller-only, and can take the vote of a broker without crowding a rack. The demotion
// that follows improves the spread over racks, or keeps it and leaves one broker fewer among the voters, so the process ends.
func (f *voterState) displacesBroker(id raft.ServerID) bool {
	return f.Roles[id] == votePreferred && slices.ContainsFunc(f.Servers, func(s raft.Server) bool {
		keepsSpread := f.Racks[id] == f.Racks[s.ID] || f.rackPeers(id) <= f.rackPeers(s.ID)
		return s.Suffrage == raft.Voter && f.Roles[s.ID] != votePreferred && keepsSpread
	})
}

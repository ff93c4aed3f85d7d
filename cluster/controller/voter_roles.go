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

// voteRoles returns the servers whose roles affect their vote.
func voteRoles(image *metadata.Image, f *voterState) map[raft.ServerID]voteRole {
	roles := map[raft.ServerID]voteRole{}
	for _, s := range f.Servers {
		node, _ := splitServerID(s.ID)
		registered, reported := metadata.BothRoles, f.Responses[s.ID].Roles
		if b := image.Broker(node); b != nil {
			registered = b.Roles
		}
		if registered == metadata.BothRoles && reported == metadata.FallbackController {
			registered = reported // it may have registered below RolesLevel, and this change is never refused
		}
		// The founder of a new cluster leads before it has registered.
		yieldsToLeader := reported == metadata.FallbackController && f.Responses[f.Self].Roles == metadata.ControllerOnly
		switch {
		case !image.MayVote(node, registered):
			roles[s.ID] = voteForbidden
		case reported == metadata.BrokerOnly || yieldsToLeader:
			roles[s.ID] = voteWithheld
		case registered == metadata.ControllerOnly:
			roles[s.ID] = votePreferred
		}
	}
	return roles
}

// promotable reports whether a server is a non-voter that could take a vote now.
func (f *voterState) promotable(s raft.Server) bool {
	eligible := f.Departures[s.ID] == 0 && f.Roles[s.ID] < voteWithheld
	return s.Suffrage != raft.Voter && eligible && f.caughtUp(s.ID) && f.quorumWith(s.ID, "")
}

// planForbiddenVote returns the next change that takes the vote from a node without the controller role, or nil. A successor is promoted
// first. The number of voters drops below the limit only if too few servers may vote.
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
	case eligible == 0 || voters <= min(f.Limit, eligible) || !f.quorumWith("", leaving.ID):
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

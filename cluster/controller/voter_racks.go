package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/fsm/metadata"
)

// The voters are spread over racks, so that the loss of one rack leaves a majority. Every promotion prefers the rack with the fewest
// voters, and every demotion the one with the most. If that still leaves a rack with two voters more than another, a node of the other is
// promoted, and the surplus voter is demoted in a later step. Each such pair lowers the sum of the squares of the racks' voters, so the
// process ends. A node without a rack shares none, and no vote is moved to it.

// spreadAfter is how long a server must have responded to every probe before a vote is moved to it.
const spreadAfter = 5 * time.Second

// racksOf returns the racks of the registered servers that have one.
func racksOf(image *metadata.Image, servers []raft.Server) map[raft.ServerID]string {
	racks := map[raft.ServerID]string{}
	for _, s := range servers {
		node, _ := splitServerID(s.ID)
		if b := image.Broker(node); b != nil && b.Rack != "" {
			racks[s.ID] = b.Rack
		}
	}
	return racks
}

// rackPeers counts the other voters in a server's rack, except those that are being replaced.
func (f *voterState) rackPeers(id raft.ServerID) (peers int) {
	rack := f.Racks[id]
	if rack == "" {
		return 0
	}
	for _, s := range f.Servers {
		staysVoter := s.Suffrage == raft.Voter && !f.expired(s.ID) && f.Departures[s.ID] < evacuated && f.Roles[s.ID] != voteForbidden
		if s.ID != id && staysVoter && f.Racks[s.ID] == rack {
			peers++
		}
	}
	return peers
}

// voteCost ranks the servers as voters, the best lowest: by rackPeers, and among equals the controller-only ones first.
func (f *voterState) voteCost(id raft.ServerID) int {
	cost := 2 * f.rackPeers(id)
	if f.Roles[id] != votePreferred {
		cost++
	}
	return cost
}

// leastCrowdedFirst stably sorts a copy of servers by voteCost.
func (f *voterState) leastCrowdedFirst(servers []raft.Server) []raft.Server {
	return slices.SortedStableFunc(slices.Values(servers), func(a, b raft.Server) int {
		return cmp.Compare(f.voteCost(a.ID), f.voteCost(b.ID))
	})
}

// planSpread returns the promotion that begins to move a vote to a less crowded rack or a controller-only node, or nil.
// servers are sorted by leastCrowdedFirst.
func (f *voterState) planSpread(servers []raft.Server, voters int) *voterChange {
	if voters != f.Limit || !allCaughtUp(f, servers) {
		return nil
	}
	var crowded raft.ServerID
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			crowded = s.ID
		}
	}
	for _, s := range servers {
		available := f.promotable(s) && f.Steady[s.ID]
		if available && f.Racks[s.ID] != "" && f.rackPeers(s.ID) < f.rackPeers(crowded) {
			why := fmt.Sprintf("rack %s has %d of %d voters", f.Racks[crowded], f.rackPeers(crowded)+1, voters)
			return &voterChange{addVoter, s.ID, s.Address, why}
		}
		if available && f.displacesBroker(s.ID) {
			return &voterChange{addVoter, s.ID, s.Address, "it is controller-only"}
		}
	}
	return nil
}

// steadiness tracks which servers have been up for long enough to be given another rack's vote. A rack that has lost its vote by being
// away for ReplaceAfter must stay up for as long, so that the vote does not follow a flapping rack.
type steadiness struct {
	upSince      map[raft.ServerID]time.Time
	expiredRacks map[string]bool
}

func newSteadiness() *steadiness { return &steadiness{expiredRacks: map[string]bool{}} }

// observe takes one round of probes, and returns the steady servers.
func (t *steadiness) observe(f *voterState) map[raft.ServerID]bool {
	upSince, recovered := map[raft.ServerID]time.Time{}, map[string]bool{}
	for _, s := range f.Servers {
		if s.Suffrage == raft.Voter && f.expired(s.ID) {
			t.expiredRacks[f.Racks[s.ID]] = true
		}
		if !f.responding(s.ID) {
			continue
		}
		upSince[s.ID] = cmp.Or(t.upSince[s.ID], f.Now)
		if f.Now.Sub(upSince[s.ID]) >= f.ReplaceAfter {
			recovered[f.Racks[s.ID]] = true
		}
	}
	t.upSince = upSince
	maps.DeleteFunc(t.expiredRacks, func(rack string, _ bool) bool { return recovered[rack] })
	steady := map[raft.ServerID]bool{}
	for id, since := range upSince {
		steady[id] = f.Now.Sub(since) >= spreadAfter && !t.expiredRacks[f.Racks[id]]
	}
	return steady
}

package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/cluster/loop"
)

// Raft detects a dead leader only by timeout, but the host of a killed process refuses connections immediately. So a voter that
// suspects the leader dials its raft port and, if refused, probes the other voters. If a majority confirms, one of them starts an
// election without waiting. All voters pick the same candidate, which avoids a split vote.
const (
	suspectPeriod      = 200 * time.Millisecond // how long a suspected leader is checked
	leaderDialInterval = 10 * time.Millisecond  // between two dials of its raft port
	leaderDialTimeout  = 100 * time.Millisecond // for each dial; at a greater distance raft's own timeout is as quick
	voterProbeTimeout  = 250 * time.Millisecond // in addition to the round trips
	checksPerProbe     = 3                      // a probe's handshakes, its request and the voter's own check take as long as this many checks
	candidateStagger   = 50 * time.Millisecond  // delay per better-ranked candidate
	minLeaderAge       = time.Second            // limits fast failover to one election per second
)

// watchLeader checks the raft leader's liveness when a raft connection closes or gossip reports it dead.
func (c *Controller) watchLeader() {
	for {
		select {
		case <-c.node.stream.ended:
		case <-c.leaderSuspected:
		case <-c.ctx.Done():
			return
		}
		for begun := time.Now(); !c.tryFailover() && time.Since(begun) < suspectPeriod && loop.Sleep(c.ctx, leaderDialInterval); {
		}
	}
}

// tryFailover triggers an election if the raft leader's process is dead. It returns false if the check was inconclusive.
func (c *Controller) tryFailover() (done bool) {
	_, leader := c.node.raft.LeaderWithID()
	if leader == "" || leader == c.node.id || !loop.Sleep(c.ctx, minLeaderAge-c.leaders.age(leader, time.Now())) {
		return true
	}
	begun := time.Now()
	candidates := c.electionCandidates(leader)
	if rank := slices.IndexFunc(candidates, c.isSelf); rank > 0 {
		_ = loop.Sleep(c.ctx, time.Duration(rank)*candidateStagger)
		candidates = c.electionCandidates(leader) // excludes voters that have started an election meanwhile
	}
	if len(candidates) == 0 || !c.follows(leader) {
		return false
	}
	node, _ := splitServerID(leader)
	c.log.Warn("the controller process has exited: starting an election", "broker", node, "candidate", candidates[0].ID,
		"reason", fmt.Sprintf("its raft port refuses connections of %d voters", len(candidates)),
		"took", time.Since(begun).Round(time.Millisecond))
	if err := c.node.elect(candidates[0]); err != nil {
		c.log.Info("failed to begin an election: raft will after its timeout", "err", err)
	}
	return true
}

func (c *Controller) isSelf(s raft.Server) bool { return s.ID == c.node.id }

// electionCandidates probes whether the other voters also find the leader down, and returns the ranked candidates. It returns nil if this
// node is not a voter or can reach the leader.
func (c *Controller) electionCandidates(leader raft.ServerID) []raft.Server {
	servers, _, err := c.node.servers()
	if err != nil {
		return nil
	}
	var voters []raft.Server
	var addresses []string
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters = append(voters, s)
		if s.ID == leader || c.isSelf(s) {
			continue
		}
		addresses = append(addresses, c.addressOf(s))
	}
	began := time.Now()
	if !slices.ContainsFunc(voters, c.isSelf) || !c.leaderIsDown(c.ctx, leader) {
		return nil
	}
	twoRoundTrips := time.Since(began) - leaderDialInterval
	ctx, cancel := context.WithTimeout(c.ctx, voterProbeTimeout+checksPerProbe*twoRoundTrips)
	defer cancel()
	self := c.self()
	self.LeaderGone = true
	return rankCandidates(voters, append(c.probeAll(ctx, addresses, probeRequest{Leader: leader}), self))
}

// rankCandidates returns the voters that report the leader as down, or nil if they are not a majority. The longest log comes first,
// since that voter can win the election; ties go to the lowest id.
func rankCandidates(voters []raft.Server, responses []probeResponse) []raft.Server {
	last := map[raft.ServerID]uint64{}
	for _, a := range responses {
		if a.LeaderGone {
			last[a.serverID()] = a.LastIndex
		}
	}
	var candidates []raft.Server
	for _, v := range voters {
		if _, ok := last[v.ID]; ok {
			candidates = append(candidates, v)
		}
	}
	if len(candidates) <= len(voters)/2 {
		return nil
	}
	slices.SortFunc(candidates, func(a, b raft.Server) int {
		return cmp.Or(cmp.Compare(last[b.ID], last[a.ID]), cmp.Compare(a.ID, b.ID))
	})
	return candidates
}

// leaderIsDown reports whether this node follows leader and the leader's port refuses connections.
func (c *Controller) leaderIsDown(ctx context.Context, leader raft.ServerID) bool {
	if leader == "" || !c.ready.Load() || !c.follows(leader) {
		return false
	}
	address, _ := c.node.raft.LeaderWithID()
	hostPort, _ := splitRaftAddress(address)
	return c.refusesTwice(ctx, hostPort, leaderDialTimeout, leaderDialInterval) && c.follows(leader)
}

// follows reports whether this node follows that leader: it knows no later one, and takes part in no election.
func (c *Controller) follows(leader raft.ServerID) bool {
	_, id := c.node.raft.LeaderWithID()
	return id == leader && c.node.raft.State() == raft.Follower
}

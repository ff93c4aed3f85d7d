package controller

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// patientRaft is a timeout of raft that no test here lives to see. So whoever leads was elected without it.
const patientRaft = 5 * time.Minute

// startPatient returns a cluster of these nodes in which raft never begins an election by itself. All of them follow the leader.
func startPatient(t *testing.T, nodes int, options func(*Options)) (tc *testCluster, leader *testNode) {
	tc = newTestCluster(t, nodes, func(o *Options) {
		o.HeartbeatTimeout, o.ElectionTimeout, o.Voters = patientRaft, patientRaft, nodes
		if options != nil {
			options(o)
		}
	})
	t.Cleanup(func() { // a clean stop would hand the leadership over, and the last node would wait for somebody to take it
		if n := tc.controller(); n != nil {
			n.kill() // first: without its followers, a pending command would wait until the lease ends
		}
		for _, n := range tc.nodes {
			if n.ctl != nil {
				n.kill()
			}
		}
	})
	var all []int32
	for id := int32(1); id <= int32(nodes); id++ {
		all = append(all, id)
		tc.nodes[id].start()
	}
	tc.awaitVoters(all...) // the founder does not wait for an election timeout
	leader = tc.awaitController()
	last := leader.ctl.node.raft.LastIndex()
	for _, n := range tc.followers(leader) {
		eventually(t, "it follows and knows all voters", func() bool {
			return n.ctl.leaders.age(leader.ctl.node.id, time.Now()) > minLeaderAge && n.ctl.node.raft.LastIndex() >= last
		})
	}
	return tc, leader
}

// followers returns the running nodes without this one, by id.
func (tc *testCluster) followers(leader *testNode) (all []*testNode) {
	for id := int32(1); id <= int32(len(tc.nodes)); id++ {
		if n := tc.nodes[id]; n != leader && n.ctl != nil {
			all = append(all, n)
		}
	}
	return all
}

func TestKilledLeaderIsReplacedWithoutTimeout(t *testing.T) {
	t.Parallel()
	tc, old := startPatient(t, 3, nil)
	term := old.ctl.node.raft.CurrentTerm()
	old.kill()
	begun := time.Now()
	fresh := tc.awaitController()
	t.Logf("replaced after %s", time.Since(begun))
	require.NotEqual(t, old.id, fresh.id)
	require.Equal(t, term+1, fresh.ctl.node.raft.CurrentTerm(), "one election was enough")
}

// dialsRefused makes a node's dials of one address fail as if no process listened there.
type dialsRefused struct{ address atomic.Pointer[string] }

func (d *dialsRefused) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if refused := d.address.Load(); refused != nil && *refused == address {
		return nil, fmt.Errorf("dial %s: %w", address, syscall.ECONNREFUSED)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

func TestLeaderThatOnlyOneVoterCannotReachStays(t *testing.T) {
	t.Parallel()
	refused := map[int32]*dialsRefused{1: {}, 2: {}, 3: {}}
	tc, leader := startPatient(t, 3, func(o *Options) { o.Dial = refused[o.NodeID].dial })
	id, term := leader.ctl.node.id, leader.ctl.node.raft.CurrentTerm()
	others := tc.followers(leader)
	alone, other := others[0].ctl, others[1].ctl

	refused[alone.opt.NodeID].address.Store(&leader.raft)
	require.True(t, alone.leaderIsDown(t.Context(), id))
	require.False(t, other.leaderIsDown(t.Context(), id))
	require.Empty(t, alone.electionCandidates(id))
	require.False(t, alone.tryFailover(), "it looks again, and does nothing")
	require.Equal(t, term, leader.ctl.node.raft.CurrentTerm())
	require.True(t, leader.ctl.IsController())
}

func TestMajorityReplacesLeaderItCannotReachOnceASecond(t *testing.T) {
	t.Parallel()
	refused := map[int32]*dialsRefused{1: {}, 2: {}, 3: {}}
	tc, leader := startPatient(t, 3, func(o *Options) { o.Dial = refused[o.NodeID].dial })
	term := leader.ctl.node.raft.CurrentTerm()
	others := tc.followers(leader)
	for _, n := range others {
		refused[n.id].address.Store(&leader.raft)
	}
	c := others[0].ctl
	elected := time.Now()
	c.leaders.mu.Lock()
	c.leaders.since = elected
	c.leaders.mu.Unlock()
	require.True(t, c.tryFailover())
	require.GreaterOrEqual(t, time.Since(elected), time.Second)
	eventually(t, "it leads", c.IsController)
	require.Equal(t, term+1, c.node.raft.CurrentTerm())
}

func TestProbeReportsDeadLeader(t *testing.T) {
	t.Parallel()
	tc, leader := startPatient(t, 2, nil)
	n := tc.followers(leader)[0]
	id := leader.ctl.node.id
	gone := func(about raft.ServerID) bool {
		responses := n.ctl.probeAll(t.Context(), []string{n.raft}, probeRequest{Leader: about})
		require.Len(t, responses, 1)
		require.Equal(t, n.id, responses[0].NodeID)
		return responses[0].LeaderGone
	}
	require.False(t, gone(id), "it lives")
	term := n.ctl.node.raft.CurrentTerm()
	leader.kill()
	eventually(t, "the leader's port is closed", func() bool { return gone(id) })
	require.False(t, gone(""), "nobody was named")
	require.False(t, gone("7.other"), "this node follows another leader")
	require.False(t, gone(n.ctl.node.id), "it lives itself")
	require.False(t, n.ctl.tryFailover())
	require.Equal(t, term, n.ctl.node.raft.CurrentTerm(), "one of two voters begins no election")
}

package controller

import (
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestLeaderIsCertainOnlyOfWhatAMajorityAccepted(t *testing.T) {
	now := time.Now()
	ago := func(ms int) time.Time { return now.Add(-time.Duration(ms) * time.Millisecond) }
	voters := func(ids ...raft.ServerID) (servers []raft.Server) {
		for _, id := range ids {
			servers = append(servers, raft.Server{ID: id})
		}
		return servers
	}
	c := &contactTracker{at: map[raft.ServerID]time.Time{}}
	require.Equal(t, now, c.lastQuorumContact("1", voters("1"), now), "the only voter")
	require.Zero(t, c.lastQuorumContact("1", voters("1", "2", "3"), now), "nobody answered yet")
	require.Zero(t, c.lastQuorumContact("1", voters("1", "2"), now))

	c.accepted("2", 5, ago(100))
	require.Equal(t, ago(100), c.lastQuorumContact("1", voters("1", "2", "3"), now))
	require.Zero(t, c.lastQuorumContact("1", voters("1", "2", "3", "4"), now), "two of four are no majority")
	c.accepted("3", 5, ago(50))
	c.accepted("3", 5, ago(70)) // its answer came late
	require.Equal(t, ago(50), c.lastQuorumContact("1", voters("1", "2", "3"), now))
	require.Equal(t, ago(100), c.lastQuorumContact("1", voters("1", "2", "3", "4"), now))
	require.Equal(t, ago(50), c.lastQuorumContact("1", append(voters("1", "3"), raft.Server{ID: "2", Suffrage: raft.Nonvoter}), now))
	require.Equal(t, ago(100), c.lastQuorumContact("1", voters("2", "3"), now), "a leader that no longer votes")

	c.accepted("2", 7, ago(20)) // another node may have led in term 6
	require.Zero(t, c.lastQuorumContact("1", voters("1", "3"), now))
	c.accepted("3", 5, ago(10))
	require.Zero(t, c.lastQuorumContact("1", voters("1", "3"), now))
}

func TestVoterInNewerTermDoesNotConfirmLeader(t *testing.T) {
	voter := loopbackTransport(t)
	c := &contactTracker{
		NetworkTransport: loopbackTransport(t), at: map[raft.ServerID]time.Time{}, roundTrips: map[raft.ServerID]time.Duration{},
	}
	servers := []raft.Server{{ID: "1"}, {ID: "2", Address: voter.LocalAddr()}}
	ask := func(term, answer uint64) time.Time {
		served := make(chan struct{})
		go func() {
			defer close(served)
			rpc := <-voter.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Term: answer}, nil)
		}()
		var resp raft.AppendEntriesResponse
		require.NoError(t, c.AppendEntries("2", servers[1].Address, &raft.AppendEntriesRequest{Term: term}, &resp))
		<-served
		require.Equal(t, answer, resp.Term)
		return c.lastQuorumContact("1", servers, time.Now())
	}
	require.Zero(t, ask(5, 6), "the voter knows another leader")
	first := ask(5, 5)
	require.NotZero(t, first)
	require.Equal(t, first, ask(5, 6))
}

func TestRoundTripIgnoresOutliersAndSilentServers(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	c := &contactTracker{at: map[raft.ServerID]time.Time{}, roundTrips: map[raft.ServerID]time.Duration{}}
	c.accepted("2", 1, now)
	c.accepted("3", 1, now.Add(-time.Minute))
	c.measured("2", 70*ms)
	c.measured("3", 300*ms)
	require.Equal(t, 300*ms, c.longestRoundTrip(now.Add(-time.Hour)))
	recently := now.Add(-time.Second)
	require.Equal(t, 70*ms, c.longestRoundTrip(recently))
	c.measured("2", 5*time.Second)
	require.Equal(t, 140*ms, c.longestRoundTrip(recently))
	c.measured("2", 71*ms)
	require.Equal(t, 71*ms, c.longestRoundTrip(recently))
}

func TestShutdownWaitsForHeartbeatBeingHandled(t *testing.T) {
	leader, c := loopbackTransport(t), &contactTracker{NetworkTransport: loopbackTransport(t)}
	began, handled := make(chan struct{}), false
	c.SetHeartbeatHandler(func(rpc raft.RPC) {
		close(began)
		for c.handling.TryRLock() { // until awaitHeartbeats waits
			c.handling.RUnlock()
			runtime.Gosched()
		}
		handled = true
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	})
	sent := make(chan error, 1)
	go func() {
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("leader")}, Term: 1}
		sent <- leader.AppendEntries("2", c.LocalAddr(), heartbeat, &raft.AppendEntriesResponse{})
	}()
	<-began
	c.awaitHeartbeats()
	require.True(t, handled)
	require.NoError(t, <-sent)
}

func loopbackTransport(t *testing.T) *raft.NetworkTransport {
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, 10*time.Second, io.Discard)
	require.NoError(t, err)
	t.Cleanup(func() {
		transport.CloseStreams()
		require.NoError(t, transport.Close())
	})
	return transport
}

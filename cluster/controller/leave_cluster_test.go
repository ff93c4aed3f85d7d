package controller

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// A node that closed its listeners while its partitions await reports would leave them without a leader until the others
// have another controller.
func TestControllerLeavesOnceItsPartitionsHaveLeaders(t *testing.T) {
	t.Parallel()
	tc, old := startPatient(t, 3, func(o *Options) { o.SessionTimeout = time.Hour })
	b1, b2, b3 := threeBrokers(t, tc)
	brokers := map[int32]*testBroker{1: b1, 2: b2, 3: b3}
	mine, second, third := brokers[old.id], brokers[old.id%3+1], brokers[(old.id+1)%3+1]
	id := createQuorum(tc, "q", 1, mine, second, third)[0]
	second.setMute(true)
	third.setMute(true)
	mine.mu.Lock()
	mine.want.WantShutdown = true
	mine.mu.Unlock()
	eventually(t, "nobody leads", func() bool { return old.ctl.Image().Partition(id).Leader == metadata.NoNode })

	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, old.ctl.AwaitSuccessors(short), context.DeadlineExceeded, "the others have not reported")
	require.True(t, old.ctl.IsController())

	second.setMute(false)
	third.setMute(false)
	long, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	require.NoError(t, old.ctl.AwaitSuccessors(long))
	heir := old.ctl.Image().Partition(id).Leader
	require.NotEqual(t, metadata.NoNode, heir)

	// The role goes to a node that stays.
	staying := brokers[6-old.id-heir]
	stopping := brokers[heir]
	stopping.mu.Lock()
	stopping.want.WantShutdown = true
	stopping.mu.Unlock()
	eventually(t, "a second node is stopping", func() bool { return !old.ctl.Image().Broker(heir).MayLead() })
	require.True(t, old.ctl.HandOver())
	require.False(t, old.ctl.HandOver(), "it has none any more")
	eventually(t, "another node is the controller", func() bool { n := tc.controller(); return n != nil && n != old })
	require.Equal(t, staying.id, tc.controller().id)
}

func TestLeadershipTransferSkipsDeadVoter(t *testing.T) {
	t.Parallel()
	tc, leader := startPatient(t, 3, func(o *Options) { o.SessionTimeout = time.Hour })
	threeBrokers(t, tc)
	dead := leader.ctl.Quorum().Voters[1].ID
	tc.nodes[dead].kill() // its broker is not fenced yet
	require.True(t, leader.ctl.HandOver())
	eventually(t, "the live voter leads", tc.followers(leader)[0].ctl.IsController)
}

// Raft rejects every command until TimeoutNow returns.
func TestTimeoutNowDialsDeadVoterOnce(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	tc := newTestCluster(t, 1, func(o *Options) {
		o.Dial = func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			return nil, syscall.ECONNREFUSED
		}
	})
	err := tc.nodes[1].start().node.elect(raft.Server{ID: "2.d", Address: "n2:9093/d"})
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.EqualValues(t, 1, dials.Load())
}

func TestLeadershipTransferSkipsFrozenVoter(t *testing.T) {
	t.Parallel()
	tc, leader := startPatient(t, 3, func(o *Options) { o.SessionTimeout = time.Hour })
	frozen := tc.nodes[leader.ctl.Quorum().Voters[1].ID]
	frozen.kill()
	l, err := net.Listen("tcp", frozen.raft) // the kernel completes connections that nothing reads
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	require.True(t, leader.ctl.HandOver())
	eventually(t, "the live voter leads", tc.followers(leader)[0].ctl.IsController)
}

func TestLeadershipIsNotTransferredToObserver(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 2, func(o *Options) { o.Voters = 1 })
	c := tc.nodes[1].start()
	tc.nodes[2].start()
	eventually(t, "node 2 is an observer", func() bool { return len(c.Quorum().Observers) == 1 })
	require.False(t, c.HandOver())
	require.True(t, c.IsController())
}

// The removed voter's log still lists it as a voter (hashicorp/raft issue 524).
func TestRemovedVoterRejoinsWithoutDisruptingLeader(t *testing.T) {
	t.Parallel()
	tc, leader := startPatient(t, 3, func(*Options) {})
	term := leader.ctl.Quorum().Term
	removed := tc.followers(leader)[0]
	removed.stop()
	eventually(t, "the voter is removed", func() bool { return leader.ctl.RemoveVoter(t.Context(), removed.id) == nil })
	tc.options = func(*Options) {} // short timeouts, so that it campaigns
	removed.start()
	tc.awaitVoters(1, 2, 3)
	require.Equal(t, term, leader.ctl.Quorum().Term)
}

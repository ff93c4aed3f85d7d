//go:build integration

package loops

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/internal/wait"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

const reelectionTimeout = 2 * time.Second // after it is back

// TestLeaderFencedByMistakeLeadsAgain cuts the power of both followers of a quorum topic, so that they are untrusted, and
// pauses the leader until it is fenced. Only the leader is known to have every record. It must lead again as soon as it is
// back, without a loss and without a loss event.
func TestLeaderFencedByMistakeLeadsAgain(t *testing.T) {
	e2e.Exclusive(t, "it asserts reelectionTimeout")
	rng := e2e.Random(t)
	table := resultTable(t, "round", "leader", "fences", "unsynced bytes", "stood still for", "leads again in", "epochs",
		"acknowledged", "lost", "verdict")
	var all []time.Duration
	for round := range e2e.Rounds(1) {
		mode, how := vfs.CrashLose, "all gone"
		if round%2 == 1 {
			mode, how = vfs.CrashTear, "torn"
		}
		ctx := e2e.Context(t, 3*time.Minute)
		c := e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}})
		c.CreateTopic("loop", 1, "commit.rule=quorum")
		c.AwaitInSync("loop")
		w := c.StartWriter("loop", fmt.Sprintf("r%d", round), 300)
		require.NoError(t, w.WaitAcked(ctx, 200))
		mark := c.MarkLogs()
		leader := c.Leader("loop", 0)
		for fence := range 2 {
			s := falseFencingRound{c: c, leader: leader}
			s.run(t, ctx, mode, rng.Uint64())
			all = append(all, s.took)
			c.AwaitInSync("loop")
			c.AwaitCertified("loop")
			require.NoError(t, w.WaitAcked(ctx, 100))
			table.Add(round, leader.ID, fence+1, how, s.still, s.took, fmt.Sprintf("%d to %d", s.from, s.to), w.Acked(), "", "")
			require.LessOrEqual(t, s.took, reelectionTimeout)
		}
		v := c.StopAndVerify("loop", w)
		table.Add(round, leader.ID, "all", how, "", "", "", v.Acknowledged, v.Lost, v.Verdict)
		v.RequireOK(t)
		lines := c.LogsSince(mark)
		require.Empty(t, e2e.Events(lines, "DataLossPossible"))
		require.Empty(t, e2e.Events(lines, "PartitionOfflineUnsafe"), "its last leader has everything")
		require.NoError(t, c.Close())
	}
	t.Logf("leads again after a mistaken fence: %s", Spread(all))
}

// falseFencingRound is one round.
type falseFencingRound struct {
	c      *e2e.Cluster
	leader *harness.Node

	still, took time.Duration
	from, to    int // leader epochs
}

func (s *falseFencingRound) run(t *testing.T, ctx context.Context, mode vfs.CrashMode, seed uint64) {
	t.Helper()
	before, err := e2e.FetchPartitions(ctx, s.leader, "loop")
	require.NoError(t, err)
	require.Equal(t, s.leader.ID, int(before[0].Leader))
	s.from = int(before[0].LeaderEpoch)
	followers := s.c.Others(s.leader)
	// Pause the leader before the followers are back, or it would certify them within milliseconds.
	for _, n := range followers {
		_, err := n.LosePower(mode, seed)
		require.NoError(t, err)
	}
	stood := time.Now()
	require.NoError(t, s.leader.Pause())
	for _, n := range followers {
		require.NoError(t, n.Start())
	}
	e2e.AwaitFenced(t, followers[0], s.leader, 30*time.Second)
	for _, n := range followers {
		require.NoError(t, n.WaitReady(ctx))
		e2e.AwaitUnfenced(t, followers[0], n, 30*time.Second)
	}
	e2e.AwaitPartitions(t, followers[0], "loop", 10*time.Second, "nobody leads", func(v client.Partition) bool { return v.Leader < 0 })
	s.still = time.Since(stood)
	came := time.Now()
	require.NoError(t, s.leader.Resume())
	after := e2e.AwaitPartitions(t, followers[0], "loop", 20*time.Second, "led by the same node",
		func(v client.Partition) bool { return int(v.Leader) == s.leader.ID })
	s.took, s.to = time.Since(came), int(after[0].LeaderEpoch)
	require.Greater(t, s.to, s.from)
}

// TestKillsDuringRegistrationKeepTrust repeatedly kills all nodes with SIGKILL while they register: between writing the session
// file, committing the registration, and what follows. No such start may have lost anything, so every partition must keep a
// replica that is trusted to have every record.
func TestKillsDuringRegistrationKeepTrust(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "topics", "kills", "before it registered", "after", "led again in", "acknowledged", "lost", "verdict")
	const kills = 6 // per round
	c := e2e.Start(t, 3, harness.Options{})
	files := map[string][]string{}
	for _, k := range commitKinds {
		c.CreateTopic(k.name(), 1, k.settings()...)
		c.AwaitInSync(k.name())
	}
	for round := range e2e.Rounds(1) {
		ctx := e2e.Context(t, 3*time.Minute)
		for _, k := range commitKinds {
			w := c.StartWriter(k.name(), fmt.Sprintf("r%d-%s", round, k.name()), 300)
			require.NoError(t, w.WaitAcked(ctx, 50+rng.IntN(100)))
			e2e.StopWriter(t, w, 30*time.Second)
			files[k.name()] = append(files[k.name()], w.File)
		}
		mark := c.MarkLogs()
		require.NoError(t, c.Kill())
		early, late := 0, 0
		for range kills {
			e, l := killAroundRegistration(t, c, rng)
			early, late = early+e, late+l
		}
		began := time.Now()
		c.StartAll(60 * time.Second)
		for _, k := range commitKinds {
			c.AwaitInSync(k.name())
		}
		took := time.Since(began)
		lines := c.LogsSince(mark)
		require.Empty(t, e2e.Events(lines, "PartitionOfflineUnsafe"), "a kill is no power cut")
		require.Empty(t, e2e.Events(lines, "DataLossPossible"))
		for _, l := range lines {
			if l.Kind == "BrokerRegistered" || l.Msg == logmsg.Registered {
				require.NotContains(t, l.Raw, "lossy", "a kill is no power cut")
			}
		}
		acked, lost, verdict := 0, 0, "ok"
		for _, k := range commitKinds {
			v := c.Verify(k.name(), files[k.name()]...)
			acked, lost = acked+v.Acknowledged, lost+v.Lost
			if v.Verdict != "ok" {
				verdict = v.Verdict
			}
		}
		table.Add(round, len(commitKinds), kills*len(c.Nodes), early, late, took, acked, lost, verdict)
		require.Equal(t, "ok", verdict)
	}
}

// killAroundRegistration starts all nodes and kills each one either shortly after it opened its data directory, when it begins
// to register, or after it was registered. It counts both kinds.
func killAroundRegistration(t *testing.T, c *e2e.Cluster, rng *rand.Rand) (early, late int) {
	t.Helper()
	mark := c.MarkLogs()
	after := make([]string, len(c.Nodes))
	delay := make([]time.Duration, len(c.Nodes))
	for i := range c.Nodes {
		after[i] = logmsg.DataOpened
		if rng.IntN(2) == 0 {
			after[i] = logmsg.Registered
		}
		delay[i] = time.Duration(rng.IntN(30)) * time.Millisecond
	}
	require.NoError(t, c.Start())
	var wg sync.WaitGroup
	errs := make([]error, len(c.Nodes))
	for i, n := range c.Nodes {
		wg.Go(func() { errs[i] = killAfter(n, mark[n], after[i], delay[i]) })
	}
	wg.Wait()
	for i, n := range c.Nodes {
		require.NoError(t, errs[i])
		if lineAfter(n, mark[n], logmsg.Registered) {
			late++
		} else {
			early++
		}
	}
	return early, late
}

// killAfter kills a node some time after a message appears in its log. A node without a majority may never log it, so after 2 s
// it is killed anyway.
func killAfter(n *harness.Node, from int64, msg string, delay time.Duration) error {
	logged := func() error { return e2e.Check(lineAfter(n, from, msg), "no such line") }
	if wait.For(context.Background(), 2*time.Second, 2*time.Millisecond, logged) == nil {
		<-time.After(delay)
	}
	return n.Kill()
}

// lineAfter reports whether a node's log has a message after an offset.
func lineAfter(n *harness.Node, from int64, msg string) bool {
	b, err := os.ReadFile(n.LogFile())
	return err == nil && int64(len(b)) >= from && strings.Contains(string(b[from:]), `"msg":"`+msg+`"`)
}

//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/configs/logmsg"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/client"
)

// TestOneClusterFormsInAnyOrder starts five nodes in random order and wipes one of them. Then it stops all, wipes two, and
// starts these two first. There must be one cluster with one id, created once, and no topic may be lost.
func TestOneClusterFormsInAnyOrder(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "voters", "order", "founded by", "ready in", "wiped", "non-voter first", "votes again in", "wiped first",
		"all in sync in", "cluster ids", "verdict")
	for round := range e2e.Rounds(1) {
		ctx := e2e.Context(t, 4*time.Minute)
		votes := 3 + round%2*2
		c := e2e.Prepare(t, 5, harness.Options{RaftSettings: []string{fmt.Sprintf("voters: %d", votes)}})
		b := bootstrap{c: c, ctx: ctx, votes: votes}

		order := rng.Perm(5)
		began := time.Now()
		for _, i := range order {
			require.NoError(t, c.Nodes[i].Start())
		}
		require.NoError(t, c.WaitReady(ctx, 60*time.Second))
		ready := time.Since(began)
		b.id = c.Info().ClusterID
		b.voters(t, "all votes given", func([]client.Voter) bool { return true })
		c.CreateTopic("loop", 5)
		w := c.StartWriter("loop", fmt.Sprintf("r%d", round), 300)
		require.NoError(t, w.WaitAcked(ctx, 300))
		c.AwaitInSync("loop")

		// Wipe one voter while the others run.
		all := b.voters(t, "all votes given", func([]client.Voter) bool { return true })
		wiped := c.Node(int(all[rng.IntN(votes)].ID))
		mark := c.MarkLogs()
		require.NoError(t, wiped.Kill())
		old := b.directoryOf(t, wiped, all)
		require.NoError(t, wiped.Wipe())
		began = time.Now()
		e2e.StartNode(t, wiped)
		b.voters(t, "the wiped voter from its new directory, and not from the old one", func(voters []client.Voter) bool {
			return slices.ContainsFunc(voters, func(v client.Voter) bool { return v.ID == int32(wiped.ID) && v.Directory != old }) &&
				!slices.ContainsFunc(voters, func(v client.Voter) bool { return v.Directory == old })
		})
		again := time.Since(began)
		b.nonVoterFirst(t, c.LogsSince(mark), wiped)
		c.AwaitInSync("loop")
		require.NoError(t, w.WaitAcked(ctx, 100))
		e2e.StopWriter(t, w, 60*time.Second)

		// Stop all, wipe two, and start these first. One replica of each partition is left.
		first := b.twoToWipe(t, rng.Perm(5))
		e2e.StopNodes(t, c.Nodes...)
		mark = c.MarkLogs()
		for _, n := range first {
			require.NoError(t, n.Wipe())
			require.NoError(t, n.Start())
		}
		b.checkWipedNodesWait(t, first, mark)
		began = time.Now()
		c.StartAll(60 * time.Second)
		c.AwaitInSync("loop")
		whole := time.Since(began)
		founded, by := b.countBootstraps(t)
		require.Equal(t, 1, founded, "no second bootstrap")
		v := c.Verify("loop", w.File)
		v.RequireOK(t)
		clusters := b.clusterIDs(t)
		require.Equal(t, []string{b.id}, clusters)
		for i := range order {
			order[i]++
		}
		table.Add(round, votes, fmt.Sprint(order), by, ready, wiped.ID, "yes", again, ids(first), whole, len(clusters), v.Verdict)
		require.NoError(t, c.Close())
	}
}

// bootstrap is one round.
type bootstrap struct {
	c   *e2e.Cluster
	ctx context.Context
	id  string // of the cluster

	votes int // raft.voters
}

// voters waits until the nodes report the wanted raft voters.
func (b *bootstrap) voters(t *testing.T, what string, want func([]client.Voter) bool) []client.Voter {
	t.Helper()
	admin := b.c.Admin()
	defer admin.Close()
	var quorum *client.Quorum
	e2e.Await(t, 30*time.Second, what, func() error {
		ctx, cancel := context.WithTimeout(b.ctx, 5*time.Second)
		defer cancel()
		var err error
		quorum, err = admin.Quorum(ctx)
		return e2e.Check(err == nil && len(quorum.Voters) == b.votes && want(quorum.Voters), quorum, err)
	})
	return quorum.Voters
}

func (b *bootstrap) directoryOf(t *testing.T, n *harness.Node, voters []client.Voter) [16]byte {
	t.Helper()
	i := slices.IndexFunc(voters, func(v client.Voter) bool { return v.ID == int32(n.ID) })
	require.GreaterOrEqual(t, i, 0)
	return voters[i].Directory
}

// nonVoterFirst checks the changes of raft's membership: the wiped node joins without a vote, gets one, and only then its old
// identity is removed.
func (b *bootstrap) nonVoterFirst(t *testing.T, lines []e2e.LogLine, wiped *harness.Node) {
	t.Helper()
	var changes []string
	for _, l := range lines {
		if l.Msg == logmsg.MembershipChanged && strings.HasPrefix(l.Server, fmt.Sprintf("%d.", wiped.ID)) {
			changes = append(changes, l.Reason)
		}
	}
	require.Equal(t, []string{logmsg.ServerJoined, logmsg.VoterReturned, logmsg.OldVoterRemoved}, changes)
}

// twoToWipe returns two nodes without which the voters still have a majority.
func (b *bootstrap) twoToWipe(t *testing.T, order []int) []*harness.Node {
	t.Helper()
	votes := map[int]bool{}
	for _, v := range b.voters(t, "all votes given", func([]client.Voter) bool { return true }) {
		votes[int(v.ID)] = true
	}
	var out []*harness.Node
	voters := 0
	for _, i := range order {
		n := b.c.Nodes[i]
		if votes[n.ID] {
			if voters == b.votes/2 {
				continue
			}
			voters++
		}
		if out = append(out, n); len(out) == 2 {
			return out
		}
	}
	t.Fatal("no two of five nodes leave a majority of the voters")
	return nil
}

// checkWipedNodesWait checks that wiped nodes do not create a cluster without the others, and log that they wait.
func (b *bootstrap) checkWipedNodesWait(t *testing.T, nodes []*harness.Node, mark e2e.LogMark) {
	t.Helper()
	for _, n := range nodes {
		b.c.AwaitLog(mark, 10*time.Second, fmt.Sprintf("node %d waits", n.ID), func(l e2e.LogLine) bool {
			return l.Node == n && l.Msg == logmsg.WaitingForCluster
		})
		require.False(t, n.Ready(b.ctx))
	}
}

// countBootstraps counts how often any node created a cluster.
func (b *bootstrap) countBootstraps(t *testing.T) (n, by int) {
	t.Helper()
	for _, l := range b.c.LogsSince(nil) {
		if l.Msg == logmsg.CreatingCluster {
			n++
			by = l.Node.ID
		}
	}
	return n, by
}

// clusterIDs returns the cluster id that each node reports.
func (b *bootstrap) clusterIDs(t *testing.T) []string {
	t.Helper()
	var ids []string
	for _, n := range b.c.Nodes {
		ids = append(ids, e2e.At(t, n.External).Info().ClusterID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

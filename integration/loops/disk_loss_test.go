//go:build integration

package loops

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
	"cordwood/transport/client"
)

// watchedFor is how long there must be no election while no safe replica is up: many times the length of an election.
const watchedFor = 3 * time.Second

// TestNodeThatLostRecordsElectsNobody restarts a node that lost its unsynced bytes, in a majority that lacks acknowledged
// records. Of three nodes the first is paused while the other two acknowledge. Then one of these loses power and the other is
// paused, and the first resumes. Under neither rule may the two elect a leader until the node with all records is back.
func TestNodeThatLostRecordsElectsNobody(t *testing.T) {
	e2e.Parallel(t)
	rng := e2e.Random(t)
	table := resultTable(t, "round", "topic", "paused first", "lost power", "has all", "unsynced bytes", "untrusted", "no leader for",
		"led again in", "certified in", "acknowledged", "lost", "verdict")
	for round := range e2e.Rounds(1) {
		mode, how := vfs.CrashLose, "all gone"
		if round%2 == 1 {
			mode, how = vfs.CrashTear, "torn"
		}
		a := newAmnesia(t, rng)
		a.run(t, mode, rng.Uint64())
		for _, rule := range bothRules {
			v := a.c.StopAndVerify(rule, a.writers[rule])
			table.Add(round, rule, a.first.ID, a.amnesiac.ID, a.holder.ID, how, list(a.untrusted[rule]), a.leaderless, a.ledAgain, a.certified,
				v.Acknowledged, v.Lost, v.Verdict)
			v.RequireOK(t)
			require.Equal(t, a.writers[rule].Acked(), v.Acknowledged)
		}
		lines := a.c.LogsSince(a.mark)
		require.Empty(t, e2e.Events(lines, "DataLossPossible"), "nothing is lost, and nothing is said to be")
		require.Empty(t, e2e.Events(lines, "PartitionOfflineUnsafe"), "one that has everything is only away")
		require.NoError(t, a.c.Close())
	}
}

// diskLossRound is one round.
type diskLossRound struct {
	c                       *e2e.Cluster
	mark                    e2e.LogMark
	writers                 e2e.Writers // by rule
	first, amnesiac, holder *harness.Node

	untrusted                       map[string][]int32 // as reported while the holder was away
	leaderless, ledAgain, certified time.Duration
}

func newAmnesia(t *testing.T, rng *rand.Rand) *diskLossRound {
	t.Helper()
	a := &diskLossRound{c: e2e.Start(t, 3, harness.Options{ClusterSettings: []string{shortSession}}), untrusted: map[string][]int32{}}
	a.writers = writeUnderBothRules(a.c)
	order := rng.Perm(3)
	a.first, a.amnesiac, a.holder = a.c.Nodes[order[0]], a.c.Nodes[order[1]], a.c.Nodes[order[2]]
	a.mark = a.c.MarkLogs()
	return a
}

func (a *diskLossRound) run(t *testing.T, mode vfs.CrashMode, seed uint64) {
	t.Helper()
	ctx := e2e.Context(t, 3*time.Minute)
	a.writers.AwaitAcked(ctx, t, 100)

	// The first node lacks everything that is acknowledged from here on.
	require.NoError(t, a.first.Pause())
	for _, rule := range bothRules {
		e2e.AwaitPartitions(t, a.holder, rule, 20*time.Second, "the paused node leads nothing and is out of sync", func(v client.Partition) bool {
			return int(v.Leader) != a.first.ID && v.Leader >= 0 && !slices.Contains(v.ISR, int32(a.first.ID))
		})
	}
	a.writers.AwaitAcked(ctx, t, 200)

	_, err := a.amnesiac.LosePower(mode, seed)
	require.NoError(t, err)
	require.NoError(t, a.holder.Pause())
	require.NoError(t, a.first.Resume())
	require.NoError(t, a.amnesiac.Start())

	// These two are a majority, of raft and of the replicas, without the newest acknowledged records.
	e2e.AwaitFenced(t, a.first, a.holder, 30*time.Second) // only the new controller can have written that, so the image is current
	require.NoError(t, a.amnesiac.WaitReady(ctx))
	e2e.AwaitUnfenced(t, a.first, a.first, 30*time.Second)
	e2e.AwaitUnfenced(t, a.first, a.amnesiac, 30*time.Second)
	began := time.Now()
	for _, rule := range bothRules {
		e2e.AwaitPartitions(t, a.first, rule, 10*time.Second, "nobody leads", func(v client.Partition) bool { return v.Leader < 0 })
	}
	e2e.During(t, watchedFor, func() {
		for _, rule := range bothRules {
			all, err := e2e.FetchPartitions(t.Context(), a.first, rule)
			require.NoError(t, err)
			for _, v := range all {
				require.Negative(t, v.Leader, "%s/%d: node %d was elected without node %d, which alone has all that was acknowledged", rule, v.Number,
					v.Leader, a.holder.ID)
			}
		}
	})
	for _, rule := range bothRules {
		a.untrusted[rule] = untrusted(t, a.first, rule)
		require.Equal(t, []int32{int32(a.amnesiac.ID)}, a.untrusted[rule], "the one that forgot is named")
	}
	a.leaderless = time.Since(began)

	began = time.Now()
	require.NoError(t, a.holder.Resume())
	for _, rule := range bothRules {
		e2e.AwaitPartitions(t, a.holder, rule, 20*time.Second, "led again", func(v client.Partition) bool { return v.Leader >= 0 })
	}
	a.ledAgain = time.Since(began)
	a.writers.AwaitAcked(ctx, t, 100)
	for _, rule := range bothRules {
		a.c.AwaitInSync(rule)
		a.c.AwaitCertified(rule)
	}
	a.certified = time.Since(began)
	a.writers.AwaitAcked(ctx, t, 100)
}

// untrusted returns the nodes with an untrusted replica of a topic, in the image of a node.
func untrusted(t *testing.T, by *harness.Node, topic string) (ids []int32) {
	t.Helper()
	all, err := e2e.FetchPartitions(t.Context(), by, topic)
	require.NoError(t, err)
	for _, v := range all {
		for _, id := range v.Untrusted() {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

package control

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// preferring gives all partitions the same leader.racks.
func (l *Layout) preferring(racks ...string) *Layout {
	for i := range l.Partitions {
		l.Partitions[i].LeaderRacks = racks
	}
	return l
}

func (l *Layout) ranks(p *PartitionLoad) (ranks []int) {
	for _, id := range p.Replicas {
		ranks = append(ranks, p.LeaderRacks.Rank(l.Nodes[id-1].Rack))
	}
	return ranks
}

func TestBalanceEvensOutLeadersWithinTheirRack(t *testing.T) {
	l := emptyLayout("a", "a", "b")
	for range 6 {
		l.add("t", mib, 3, 1, 2)
	}
	plan := l.preferring("a").Balance(manualTolerance)
	after := l.after(t, plan).preferring("a")
	require.Equal(t, []int{3, 3, 0}, []int{after.Nodes[0].Leaders, after.Nodes[1].Leaders, after.Nodes[2].Leaders})
	for _, m := range plan.Moves {
		require.Empty(t, m.Added())
	}
	require.Empty(t, after.Balance(manualTolerance).Moves)
}

func TestEveryBalanceEndsInTheOrderOfLeaderRacks(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			before, _ := randomCluster(rng)
			racks := metadata.LeaderRacks{before.Nodes[rng.IntN(len(before.Nodes))].Rack, before.Nodes[0].Rack}
			after := before.after(t, before.preferring(racks...).Balance(manualTolerance)).preferring(racks...)
			for i := range after.Partitions {
				ranks := after.ranks(&after.Partitions[i])
				require.True(t, slices.IsSorted(ranks), "partition %d has the ranks %v", i, ranks)
				require.LessOrEqual(t, ranks[0], slices.Min(before.ranks(&before.Partitions[i])), "partition %d has left its rack", i)
			}
			require.Empty(t, after.Balance(manualTolerance).Moves)
		})
	}
}

func TestDecommissionAndResizeFollowLeaderRacks(t *testing.T) {
	l := emptyLayout("a", "b", "c", "a", "d")
	l.add("load", 100*mib, 4)
	l.add("t", mib, 1, 3, 2)
	l.preferring("a", "b").Nodes[0].Eligible = false
	plan, obstacles := l.Evacuate(1, false)
	require.Empty(t, obstacles)
	require.Equal(t, []int32{4, 2, 3}, plan.Moves[0].To, "node 5 is emptier, but in another rack")

	l = emptyLayout("a", "b", "c")
	l.add("t", mib, 1)
	plan, err := l.preferring("c").Resize(2)
	require.NoError(t, err)
	require.Equal(t, []int32{3, 1}, plan.Moves[0].To)

	l = emptyLayout("a", "b", "c")
	l.add("t", mib, 1, 2, 3)
	l.Nodes[1].Bytes += 100 * mib
	plan, err = l.preferring("a", "b").Resize(2)
	require.NoError(t, err)
	require.Equal(t, []int32{1, 2}, plan.Moves[0].To)
}

func TestSecondRackLeadsWhileTheFirstIsDown(t *testing.T) {
	for racks, want := range map[string]int32{"a,b": 2, "a": 3, "": 3} {
		sessions := newSessionWorld(t)
		sessions.racks = map[int32]string{1: "a", 2: "b", 3: "c"}
		w := newPlanWorldIn(sessions, metadata.RuleISR, metadata.RecoverWaitAll, 1, 2, 3)
		w.apply(&metadata.AlterTopicConfigs{Topics: []metadata.TopicConfigChange{
			{Topic: w.id.Topic, Set: map[string]string{metadata.SettingLeaderRacks: racks}},
		}})
		w.fence(2)
		w.fence(1)
		w.comeBack(2)
		require.Empty(t, w.plan().transferees, "it is not in sync")
		w.isr(3, 2)
		if starts := w.plan().transferees; len(starts) > 0 {
			w.transfer(starts)
		}
		require.Equal(t, want, w.partition().Leader, "leader.racks=%s", racks)
	}
}

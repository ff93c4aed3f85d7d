package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// manyPartitions is a world with more partitions than may be moved at once, which node 1 prefers and node 2 leads.
func manyPartitions(t *testing.T, rule metadata.CommitRule) *planWorld {
	w := newPlanWorldOf(t, rule, metadata.RecoverWaitAll, 1, 2, 3)
	topic := metadata.NewTopic{
		ID: record.TopicID{1}, Name: "many", Rule: rule, Durability: metadata.DurabilityMemory, Recovery: metadata.RecoverWaitAll, MinISR: 1,
	}
	for range 3 * maxMoves {
		topic.Assignment = append(topic.Assignment, []int32{2, 1, 3})
	}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}})
	var reorder []metadata.Reassignment
	for i := range topic.Assignment {
		reorder = append(reorder, metadata.Reassignment{
			Partition: record.PartitionID{Topic: topic.ID, Partition: int32(i)}, PartitionEpoch: metadata.AnyPartitionEpoch,
			Target: []int32{1, 2, 3},
		})
	}
	w.apply(&metadata.Reassign{Items: reorder})
	return w
}

func TestPlanDoesNotDependOnMapOrder(t *testing.T) {
	for _, rule := range []metadata.CommitRule{metadata.RuleISR, metadata.RuleQuorum} {
		w := manyPartitions(t, rule)
		var first *planner
		for range 5 {
			d := NewReconciler(w.duties.opt, w.now)
			d.scanAll(w.state.Image())
			l := d.newPlanner(w.state.Image(), w.now.Add(time.Minute))
			l.plan()
			if first == nil {
				first = l
			}
			require.NotZero(t, len(l.transferees), rule)
			require.Equal(t, first.draft, l.draft, rule)
		}
	}
}

func TestLimitsMovesOfLeadershipUnderWay(t *testing.T) {
	w := manyPartitions(t, metadata.RuleQuorum)
	w.after(time.Minute)
	p := w.duties.Next(w.state.Image(), w.now)
	require.Len(t, p.Successors, maxMoves)
	w.duties.HandOver(p.Successors, w.state.Image(), w.now)
	require.Empty(t, w.duties.Next(w.state.Image(), w.now).Successors, "the others wait")
}

func TestSlowProposalsDoNotShortenLeadershipTransfers(t *testing.T) {
	w := manyPartitions(t, metadata.RuleQuorum)
	w.after(time.Minute)
	p := w.duties.Next(w.state.Image(), w.now)
	leader := metadata.BrokerEpoch{ID: 2, Epoch: w.epoch[2]}
	require.Empty(t, w.duties.Asked(leader), "it would pause while the controller is busy with proposals")
	w.after(TransferTimeout)
	w.duties.HandOver(p.Successors, w.state.Image(), w.now)
	w.duties.Next(w.state.Image(), w.now)
	require.Empty(t, w.duties.moveBackoff)
	require.Len(t, w.duties.Asked(leader), maxMoves)
}

package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// TestS94_LostNodeIsRetiredWithoutSilentLoss loses a node during reassignments, and accepts the loss. Only partitions without a live
// replica may be abandoned, and none of those may get a leader without the data-loss event unless an old replica returns.
func TestS94_LostNodeIsRetiredWithoutSilentLoss(t *testing.T) {
	abandoned := 0
	for seed := range uint64(60) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			f := newFleet(t, 2*seed, map[string]int{})
			f.addNode()
			f.addNode()
			f.createSparseTopics()
			f.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{f.epoch(4), f.epoch(5)}})
			spec := metadata.OperationSpec{Kind: metadata.OperationDecommission, Node: 4}
			_, err := control.PlanOperation(f.image(), spec, f.usage(), 3)
			require.ErrorContains(t, err, "--accept-data-loss")
			plan, err := control.PlanDataLoss(f.image(), spec, f.usage(), 3)
			require.NoError(t, err)
			begin := &metadata.BeginOperation{Spec: spec, Plan: plan.OperationPlan(), Abandoned: plan.Abandoned}

			if seed%4 == 0 { // the node returns before the command is applied
				f.restoreNodes()
				require.Error(t, f.apply(begin).Err, "the replicas of a live node were abandoned")
				return
			}
			require.NoError(t, f.apply(begin).Err)
			f.apply(&metadata.UnfenceBroker{Broker: f.epoch(5)})
			for _, m := range plan.Abandoned {
				abandoned++
				p := f.image().Partition(m.Partition)
				require.Subset(t, []int32{4, 5}, m.From)
				require.False(t, metadata.Trusted(p, m.Added()[0], f.image().Broker), "an incomplete replica counts as complete")
			}
			f.finish()
			require.Nil(t, f.image().Broker(4))
			for _, m := range plan.Abandoned {
				p := f.image().Partition(m.Partition)
				require.NotEqual(t, metadata.NoNode, p.Leader)
				require.Equal(t, !slices.Contains(m.From, 5), p.LossEpoch > 0, "%v", m)
			}
		})
	}
	require.Positive(t, abandoned)
}

// createSparseTopics creates partitions that only nodes 4 and 5 have, and starts to move some of them.
func (f *fleet) createSparseTopics() {
	for i, replicas := range [][]int32{{4}, {4}, {4}, {4, 5}} {
		t := metadata.NewTopic{
			ID: record.TopicID{byte(i), 0, 2}, Name: fmt.Sprint("sparse", i), Assignment: [][]int32{replicas}, Rule: metadata.RuleISR,
		}
		if len(replicas) == 1 {
			t.Rule = pick(f.rng, metadata.RuleISR, metadata.RuleQuorum)
		} else {
			t.MinISR = 2
		}
		require.NoError(f.t, f.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{t}}).Items[0])
		if i != 1 && i != 2 {
			continue
		}
		id, target := partitionID{Topic: t.ID}, 1+f.rng.Int32N(3)
		f.apply(&metadata.Reassign{Items: []metadata.Reassignment{
			{Partition: id, PartitionEpoch: metadata.AnyPartitionEpoch, Target: []int32{target}},
		}})
		if p := f.image().Partition(id); p.Rule == metadata.RuleQuorum { // it catches up once, and then falls behind
			f.apply(&metadata.Certify{Items: []metadata.Certification{{
				Partition: id, LeaderEpoch: p.LeaderEpoch, LeaderBrokerEpoch: p.LeaderBrokerEpoch,
				Broker: f.epoch(target), JoinPE: p.Member(target).JoinPE,
			}}})
		}
	}
}

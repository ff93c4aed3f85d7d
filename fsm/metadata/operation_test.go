package metadata

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func operationSamples() []Command {
	p := record.PartitionID{Topic: record.TopicID{1, 2, 3}, Partition: 4}
	plan := OperationPlan{Pending: []PlannedMove{{Partition: p, From: []int32{1, 2}, To: []int32{3, 2}, Bytes: 9}}, Later: Tally{1, 2}}
	spec := OperationSpec{Kind: OperationDecommission, Node: 1, Rate: 1000, Force: true, Automatic: true, Began: 1700000000000}
	return []Command{
		&BeginOperation{Spec: spec, Plan: plan, Request: RequestID{0xab}},
		&AdvanceOperation{ID: 17, Plan: &plan, Start: []record.PartitionID{p}, End: true},
		&AlterOperation{ID: 17, Cancel: true, Rate: 5, Request: RequestID{0xab}},
		&SetContinuousBalancing{Setting: ContinuousBalancing{Enabled: true, Rate: 5}, Request: RequestID{0xab}},
	}
}

var balanceSpec = OperationSpec{Kind: OperationBalance, Node: NoNode, Rate: 1200}

func decommissionOf(node int32) OperationSpec {
	return OperationSpec{Kind: OperationDecommission, Node: node}
}

// startMoves begins an operation and starts all of its moves.
func (w *world) startMoves(spec OperationSpec, moves ...PlannedMove) uint64 {
	w.t.Helper()
	r := w.apply(&BeginOperation{Spec: spec, Plan: OperationPlan{Pending: moves}})
	require.NoError(w.t, r.Err)
	step := &AdvanceOperation{ID: r.Index}
	for _, m := range moves {
		step.Start = append(step.Start, m.Partition)
	}
	require.NoError(w.t, w.apply(step).Err)
	return r.Index
}

func TestRefusesOperationsThatCannotComplete(t *testing.T) {
	w := newWorldOf(t, TransactionsLevel, 1, 2, 3)
	w.topic("a", 2, []int32{1, 2, 3})
	begin := func(spec OperationSpec) error { return w.apply(&BeginOperation{Spec: spec}).Err }
	require.ErrorIs(t, begin(balanceSpec), ErrLevel)
	require.NoError(t, w.apply(&SetLevel{Level: OperationsLevel}).Err)
	require.ErrorContains(t, begin(decommissionOf(1)), "too few nodes: topic a has 3 replicas and 2 would be left")
	require.ErrorIs(t, begin(decommissionOf(9)), ErrBrokerNotRegistered)
	require.ErrorIs(t, begin(OperationSpec{Kind: "other"}), ErrInvalidRequest)
	require.ErrorIs(t, begin(OperationSpec{Kind: OperationBalance, Rate: -1}), ErrInvalidRequest)
	w.fence(3)
	require.ErrorContains(t, begin(balanceSpec), "node 3 is down")
	require.Nil(t, w.s.Image().LatestOperation())
	w.unfence(3)
	require.NoError(t, begin(balanceSpec))
	require.ErrorIs(t, begin(balanceSpec), ErrOperationRunning)
}

func TestDecommissioningNodeGetsNoNewReplica(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2, 3)
	a, b := w.topic("a", 1, []int32{1, 2}), w.topic("b", 1, []int32{2, 3})
	id := w.startMoves(decommissionOf(1))
	move := func(p record.PartitionID, to ...int32) error {
		return w.one(&Reassign{Items: []Reassignment{{Partition: p, PartitionEpoch: AnyPartitionEpoch, Target: to}}})
	}
	const refused = "node 1 is being decommissioned"
	require.ErrorContains(t, move(b, 1, 2), refused)
	require.NoError(t, move(a, 2, 1), "it has that replica already")
	require.ErrorContains(t, w.one(&CreateTopics{Topics: []NewTopic{{ID: topicID("c"), Name: "c", Assignment: [][]int32{{1}}}}}), refused)
	require.ErrorContains(t, w.one(&CreatePartitions{Topics: []MorePartitions{{Topic: a.Topic, First: 1, Assignment: [][]int32{{1, 2}}}}}),
		refused)
	placed, err := Place(w.s.Image(), 2, 2, 0)
	require.NoError(t, err)
	require.Equal(t, [][]int32{{2, 3}, {3, 2}}, placed)
	_, err = Place(w.s.Image(), 1, 3, 0)
	require.ErrorContains(t, err, "2 nodes are left after the decommission of node 1")
	require.Equal(t, 2, ShapeOfInternal(w.s.Image(), RuleQuorum).Replicas)

	require.NoError(t, w.apply(&AlterOperation{ID: id, Cancel: true}).Err)
	require.NoError(t, move(b, 1, 2))
}

func TestDecommissionRetiresEveryDirectoryOfTheNode(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2)
	id := w.startMoves(decommissionOf(1))
	w.fence(1)
	w.restart(1, func(c *RegisterBroker) { c.Broker.DirectoryID = "wiped" })
	before := w.s.Image()
	require.NoError(t, w.apply(&AdvanceOperation{ID: id, End: true}).Err)
	require.Nil(t, w.s.Image().Broker(1))
	require.Equal(t, OperationRunning, before.LatestOperation().State, "a published image is immutable")
	require.False(t, before.Retired("d1"))

	restored, err := DecodeState(bytes.NewReader(encoded(t, w.s)))
	require.NoError(t, err)
	for dir, retired := range map[string]bool{"d1": true, "wiped": true, "new": false} {
		c := &RegisterBroker{Broker: Broker{ID: 1, Incarnation: "x", DirectoryID: dir, MinLevel: MinLevel, MaxLevel: LatestLevel}}
		require.Equal(t, retired, restored.Image().CheckRegistration(c) != nil, dir)
	}
}

func TestCancelRevertsOnlyTheOperationsOwnMoves(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2, 3, 4)
	from, to := []int32{1, 2}, []int32{1, 3}
	own, redirected, needed := w.topic("a", 1, from), w.topic("b", 1, from), w.topic("c", 2, from)
	deleted := w.topic("d", 1, from)
	var moves []PlannedMove
	for _, p := range []record.PartitionID{own, redirected, needed, deleted} {
		moves = append(moves, PlannedMove{Partition: p, From: from, To: to})
	}
	id := w.startMoves(balanceSpec, moves...)
	require.NoError(t, w.one(&Reassign{Items: []Reassignment{{Partition: redirected, PartitionEpoch: -1, Target: []int32{1, 4}}}}))
	require.NoError(t, w.alter(needed, 1, 3))
	require.NoError(t, w.one(&DeleteTopics{Topics: []record.TopicID{deleted.Topic}}))

	require.NoError(t, w.apply(&AlterOperation{ID: id, Cancel: true}).Err)
	require.Equal(t, from, w.at(own).TargetReplicas())
	require.Equal(t, []int32{1, 4}, w.at(redirected).TargetReplicas())
	require.Equal(t, to, w.at(needed).TargetReplicas(), "node 3 is needed for min.insync.replicas")
	require.Equal(t, 2, w.s.Image().LatestOperation().Skipped)
	require.Empty(t, w.s.Image().CopyRates(3))
	require.ErrorIs(t, w.apply(&AlterOperation{ID: id, Cancel: true}).Err, ErrNoOperation)
}

func TestMovesShareTheRateOfSenderAndReceiver(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2, 3, 4)
	move := func(name string, from, to int32) PlannedMove {
		return PlannedMove{Partition: w.topic(name, 1, []int32{from}), From: []int32{from}, To: []int32{to}}
	}
	a, b, c, d := move("a", 1, 3), move("b", 1, 4), move("c", 1, 4), move("d", 2, 3)
	id := w.startMoves(balanceSpec, a, b, c, d)
	require.Equal(t, map[record.PartitionID]int64{a.Partition: 400, d.Partition: 600}, w.s.Image().CopyRates(3))
	require.NoError(t, w.alter(a.Partition, 1, 3))
	require.Equal(t, map[record.PartitionID]int64{d.Partition: 1200}, w.s.Image().CopyRates(3), "an in-sync replica is not throttled")
	require.NoError(t, w.apply(&AlterOperation{ID: id}).Err)
	require.Empty(t, w.s.Image().CopyRates(3))
}

func TestOperationExcludesNoNodeFromGrowth(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2, 3)
	p := w.topic(OffsetsTopic, 1, []int32{1})
	w.startMoves(balanceSpec, PlannedMove{Partition: p, From: []int32{1}, To: []int32{2}})
	require.Equal(t, []int32{2}, w.at(p).Adding)
	require.Empty(t, w.at(p).Excluded)
}

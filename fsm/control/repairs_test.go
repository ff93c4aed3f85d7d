package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestReplicaIsKeptWhileRemainingOneIsDamaged(t *testing.T) {
	w := newSessionWorld(t)
	brokers := map[int32]metadata.BrokerEpoch{}
	for id := int32(1); id <= 4; id++ {
		brokers[id] = metadata.BrokerEpoch{ID: id, Epoch: w.alive(id)}
	}
	id := record.PartitionID{Topic: record.TopicID{1}}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: id.Topic, Name: "t", Assignment: [][]int32{{1, 2, 3}}}}})
	var r Repairs
	note := func(node int32, unrepaired ...record.PartitionID) { r.Note(w.state.Image(), brokers[node], unrepaired) }
	move := func(target ...int32) {
		w.apply(&metadata.Reassign{Items: []metadata.Reassignment{{Partition: id, PartitionEpoch: metadata.AnyPartitionEpoch, Target: target}}})
	}
	expect := func(held bool, why string) {
		t.Helper()
		gotHeld, gotWhy := r.Holds(w.state.Image(), w.state.Image().Partition(id))
		require.Equal(t, held, gotHeld)
		require.Equal(t, why, gotWhy)
	}
	const damaged = "t/0 has a damaged range on node 2, and node 3 may hold the only intact copy: see cordwood cluster health"

	move(1, 2, 3, 4)
	expect(false, "") // it removes no replica
	move(1, 2, 4)
	note(1)
	note(4)
	expect(true, "") // a new controller has not heard from node 2
	note(2)
	note(3, id)
	expect(false, "") // only the removed replica is damaged
	note(2, id)
	expect(true, damaged)

	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{brokers[2]}})
	note(2) // as before its logs are open
	expect(true, damaged)

	begun := w.apply(&metadata.BeginOperation{Spec: metadata.OperationSpec{Kind: metadata.OperationDecommission, Node: 3}})
	expect(true, damaged+", or cancel the decommission and begin it with --accept-data-loss")
	r.AcceptLoss(begun.Index)
	expect(false, "")
	w.apply(&metadata.AlterOperation{ID: begun.Index, Cancel: true})
	expect(true, damaged)

	w.apply(&metadata.UnfenceBroker{Broker: brokers[2]})
	note(2)
	expect(false, "")
}

package history

import (
	"fmt"
	"testing"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// world applies commands to the metadata and notes each change in a history.
type world struct {
	t     *testing.T
	state *metadata.State
	index uint64
	h     *History
	at    time.Time
}

func (w *world) apply(cmd metadata.Command) metadata.Result {
	w.t.Helper()
	w.index++
	res, d := w.state.Apply(w.index, cmd)
	if res.Err != nil {
		w.t.Fatal(res.Err)
	}
	for _, err := range res.Items {
		if err != nil {
			w.t.Fatal(err)
		}
	}
	w.h.Note(&d, w.at)
	return res
}

// addBroker registers a node and unfences it.
func (w *world) addBroker(id int32) {
	w.t.Helper()
	name := fmt.Sprint(id)
	res := w.apply(&metadata.RegisterBroker{BootOK: true, Broker: metadata.Broker{
		ID: id, Incarnation: name, DirectoryID: name, MinLevel: 1, MaxLevel: metadata.LatestLevel,
	}})
	w.apply(&metadata.UnfenceBroker{Broker: metadata.BrokerEpoch{ID: id, Epoch: res.Epoch}})
}

func TestHistoryKeepsNewestChangesInOrder(t *testing.T) {
	w := &world{t: t, state: metadata.NewState(), h: New()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	for id := range int32(2) {
		w.addBroker(id)
	}
	topic := record.NewTopicID()
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic, Name: "t", Assignment: [][]int32{{0, 1}, {1, 0}}}}})
	id := record.PartitionID{Topic: topic}
	w.at = time.UnixMilli(1000)
	for n := range 30 {
		p := w.state.Image().Partition(id)
		w.apply(&metadata.SetMinISR{Partition: id, PartitionEpoch: p.PartitionEpoch, MinISR: int32(1 + n%2)})
	}
	got := w.h.Of(id)
	if len(got) != maxChangesPerPartition || got[len(got)-1].PartitionEpoch != 30 || got[0].PartitionEpoch != 11 || got[0].Time != 1000 {
		t.Fatalf("%d entries, %+v to %+v", len(got), got[0], got[len(got)-1])
	}
	other := w.h.Of(record.PartitionID{Topic: topic, Partition: 1})
	if len(other) != 1 || other[0].Time != 0 || other[0].Changes[0] != "created on 1,0, led by 1" {
		t.Fatalf("%+v", other)
	}
	w.apply(&metadata.DeleteTopics{Topics: []record.TopicID{topic}})
	if len(w.h.changes) != 0 || w.h.total != 0 {
		t.Errorf("%d partitions and %d changes are left of a deleted topic", len(w.h.changes), w.h.total)
	}
}

func TestHistoryOfManyPartitionsKeepsFewerChangesOfEach(t *testing.T) {
	h := New()
	p := &metadata.Partition{}
	for n := range maxChanges / 10 {
		for range 21 {
			h.keep(record.PartitionID{Partition: int32(n)}, metadata.Past{Old: p, New: p})
		}
	}
	sum := 0
	for _, l := range h.changes {
		sum += len(l)
	}
	if sum != h.total || sum > maxChanges || len(h.changes) != maxChanges/10 {
		t.Errorf("%d changes of %d partitions, %d counted", sum, len(h.changes), h.total)
	}
}

// Who removes a node loses what it knew of the users of topics.
func TestHistoryKnowsTheLastNodeThatWasRemoved(t *testing.T) {
	w := &world{t: t, state: metadata.NewState(), h: New()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	for id := range int32(4) {
		w.addBroker(id)
	}
	remove := func(id int32) {
		w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{{ID: id, Epoch: w.state.Image().BrokerEpoch(id)}}, Reason: "test"})
		w.apply(&metadata.UnregisterBroker{ID: id})
	}
	remove(3)
	if _, at := w.h.LastRemoved(); !at.IsZero() {
		t.Errorf("a removal of before the node's start counts since %s", at)
	}
	w.at = time.UnixMilli(1000)
	w.addBroker(3)
	remove(2)
	w.at = time.UnixMilli(2000)
	w.addBroker(4)
	if id, at := w.h.LastRemoved(); id != 2 || !at.Equal(time.UnixMilli(1000)) {
		t.Errorf("node %d at %s", id, at)
	}
	before := w.state.Image()
	remove(1)
	w.h = New()
	w.h.Note(&metadata.Delta{Full: true, Old: before, New: w.state.Image()}, w.at)
	if id, at := w.h.LastRemoved(); id != 1 || !at.Equal(w.at) {
		t.Errorf("node %d at %s", id, at)
	}
}

package fsm

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// The golden file never changes: every later version must read it.
func TestReadsSnapshotWithLostRange(t *testing.T) {
	const level = metadata.RepairLevel
	f := New(Options{})
	id, leader := record.PartitionID{Topic: topic(0)}, metadata.BrokerEpoch{ID: 1, Epoch: 12}
	lost := []metadata.LostRange{{From: 10, End: 20}}
	for i, cmd := range []metadata.Command{
		&metadata.SetCluster{ClusterID: "cluster", Level: level}, register(1, level), &metadata.UnfenceBroker{Broker: leader},
		&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic(0), Name: "t", Assignment: [][]int32{{1}}}}},
		&metadata.GiveUpRanges{Broker: leader, Items: []metadata.RangeLoss{{Partition: id, Ranges: lost}}},
	} {
		r := f.Apply(entry(t, uint64(11+i), cmd)).(metadata.Result)
		require.NoError(t, errors.Join(append(r.Items, r.Err)...))
	}
	require.Equal(t, lost, goldenSnapshot(t, "testdata/snapshot-1-level-15", f).Image().Partition(id).Lost)
}

package fsm

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// The golden file never changes: every later version must read it.
func TestReadsSnapshotWithDisputedEpochs(t *testing.T) {
	const level = metadata.ForkLevel
	f := New(Options{})
	id := record.PartitionID{Topic: topic(0)}
	first := metadata.BrokerEpoch{ID: 1, Epoch: 12}
	winner := metadata.BrokerEpoch{ID: 1, Epoch: 16}
	restarted := register(1, level)
	restarted.Broker.Incarnation = "restarted"
	for i, cmd := range []metadata.Command{
		&metadata.SetCluster{ClusterID: "cluster", Level: level}, register(1, level), &metadata.UnfenceBroker{Broker: first},
		&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic(0), Name: "t", Assignment: [][]int32{{1}}}}},
		&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{first}}, restarted, &metadata.UnfenceBroker{Broker: winner},
		&metadata.UnsafeElect{Elections: []metadata.UnsafeElection{{
			Partition: id, Epoch: 1, Leader: winner, Reports: []metadata.ReplicaReport{{Broker: winner, LastEpoch: 4, End: 9}},
			Fork: &metadata.ElectionFork{WinnerCommonEpoch: new(int32(2))},
		}}},
	} {
		r := f.Apply(entry(t, uint64(11+i), cmd)).(metadata.Result)
		require.NoError(t, errors.Join(append(r.Items, r.Err)...))
	}
	image := goldenSnapshot(t, "testdata/snapshot-1-level-17", f).Image()
	require.Equal(t, &metadata.DisputedEpochs{After: 2, Before: 5}, image.Partition(id).Disputed)
}

package fsm

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// The golden file never changes: every later version must read it.
func TestReadsSnapshotWithRemoteLogs(t *testing.T) {
	f, index := New(Options{}), uint64(10)
	apply := func(commands ...metadata.Command) {
		for _, cmd := range commands {
			index++
			r := f.Apply(entry(t, index, cmd)).(metadata.Result)
			require.NoError(t, errors.Join(append(r.Items, r.Err)...))
		}
	}
	node, id := metadata.BrokerEpoch{ID: 1, Epoch: 12}, record.PartitionID{Topic: topic(0)}
	tiered := map[string]string{metadata.SettingRemoteStorage: "true"}
	apply(&metadata.SetCluster{ClusterID: "cluster", Level: metadata.TieringLevel}, register(1, metadata.TieringLevel),
		&metadata.UnfenceBroker{Broker: node}, &metadata.ReportTierStore{Broker: node, StoreID: "store"},
		&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{ID: topic(0), Name: "kept", Configs: tiered, Assignment: [][]int32{{1}}},
			{ID: topic(1), Name: "deleted", Configs: tiered, Assignment: [][]int32{{1}}},
		}})
	want, deleted := *f.Image().RemoteLog(id), f.Image().Topic("deleted").Tier.RemoteLogID
	want.Start, want.End, want.EndEpoch = 3, 9, 0
	want.FirstEpoch = record.NoEpoch // by the pause
	want.Manifest = metadata.Manifest{Key: "m", LastObject: "o", Objects: 2, Bytes: 9, MaxTime: 8, OldestEnd: 5, OldestBytes: 4, OldestTime: 7}
	apply(&metadata.CommitRemoteLogs{Broker: node, Changes: []metadata.RemoteLogChange{
		{Op: metadata.OpManifest, Partition: id, RemoteLogID: want.ID, Offset: want.End, Manifest: want.Manifest},
		{Op: metadata.OpLogStart, Partition: id, RemoteLogID: want.ID, Offset: want.Start},
	}}, &metadata.DeleteTopics{Topics: []record.TopicID{topic(1)}}, &metadata.PauseTierDeletion{Paused: true})

	image := goldenSnapshot(t, "testdata/snapshot-1-level-13", f).Image()
	require.Equal(t, &want, image.RemoteLog(id))
	require.Equal(t, []string{deleted}, image.TierTombstones())
	require.Equal(t, "store", image.TierStoreID())
	require.True(t, image.TierDeletionPaused())
}

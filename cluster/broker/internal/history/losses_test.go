package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

func TestLostFromIsThatOfOneElection(t *testing.T) {
	h, id := New(), record.PartitionID{Topic: record.NewTopicID()}
	elect := func(lossEpoch int32, end int64) {
		e := metadata.Event{Partition: id, LossEpoch: lossEpoch, Unsafe: &metadata.UnsafeElection{Reports: []metadata.ReplicaReport{{End: end}}}}
		h.noteLosses(&metadata.Delta{Events: []metadata.Event{e}}, time.Time{})
	}
	require.Zero(t, h.LostFrom(id, 2), "known only from a snapshot")
	elect(2, 5)
	require.EqualValues(t, 5, h.LostFrom(id, 2))
	elect(4, 9)
	require.EqualValues(t, 9, h.LostFrom(id, 4))
	require.Zero(t, h.LostFrom(id, 2), "the offset of a later election would be too high")
	h.Note(&metadata.Delta{Full: true}, time.Time{})
	require.Zero(t, h.LostFrom(id, 4), "the snapshot may be of a history with another election in that epoch")
}

func TestPossibleLossIsReportedForAnHour(t *testing.T) {
	w := &world{t: t, state: metadata.NewState(), h: New()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	w.addBroker(1)
	id := record.PartitionID{Topic: record.NewTopicID()}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: id.Topic, Name: "t", Assignment: [][]int32{{1}}}}})
	elect := func(end int64, at time.Time) {
		e := metadata.Event{Partition: id, Unsafe: &metadata.UnsafeElection{Reports: []metadata.ReplicaReport{{End: end}}}}
		w.h.noteLosses(&metadata.Delta{Events: []metadata.Event{e}}, at)
	}
	image, now := w.state.Image(), time.Unix(1e9, 0)
	elect(1, time.Time{})
	require.Empty(t, w.h.RecentLosses(image, now), "replaying an old election must not report it again")
	elect(5, now)
	elect(9, now)
	require.Equal(t, []dialect.PossibleLoss{{Topic: "t", From: 1}}, w.h.RecentLosses(image, now.Add(time.Hour-1)),
		"the replayed election may have been seconds before the restart")
	require.Empty(t, w.h.RecentLosses(image, now.Add(time.Hour)))

	elect(20, now.Add(time.Hour))
	require.Equal(t, []dialect.PossibleLoss{{Topic: "t", From: 20}}, w.h.RecentLosses(image, now.Add(time.Hour)))

	later := now.Add(2 * time.Hour)
	w.h.noteLosses(&metadata.Delta{Events: []metadata.Event{
		{Partition: id, Range: &metadata.LostRange{From: 30, End: 40}}, {Partition: id, Range: &metadata.LostRange{From: 10, End: 20}},
	}}, later)
	require.Equal(t, []dialect.PossibleLoss{{Topic: "t", From: 10, End: 40}}, w.h.RecentLosses(image, later))
}

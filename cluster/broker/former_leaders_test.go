package broker

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

func TestFormerLeaseLastsUntilReleasedFencedOrExpired(t *testing.T) {
	w := &world{t: t, state: metadata.NewState()}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	for node := range int32(4) {
		w.addBroker(node + 1)
	}
	var f formerLeaders
	id, now, seen := record.PartitionID{Topic: record.NewTopicID()}, time.Unix(1, 0), w.state.Image()
	holders := func() []int32 {
		f.record(&metadata.Delta{Old: seen, New: w.state.Image()}, now.Add(time.Second))
		seen = w.state.Image()
		return slices.Sorted(maps.Keys(f.remaining(id, 3, seen, now)))
	}
	reports := func(node, epoch int32) {
		f.release(node, &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{
			TopicID: id.Topic, Partitions: []kmsg.MetadataResponseTopicPartition{{LeaderEpoch: epoch}},
		}}})
	}
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: id.Topic, Name: metadata.OffsetsTopic, Assignment: [][]int32{{1, 2, 3}}}}})
	require.Empty(t, holders())
	w.elect(id, 2)
	require.Equal(t, []int32{1}, holders())
	w.elect(id, 3)
	require.Equal(t, []int32{1, 2}, holders(), "node 2 may not have waited for node 1")
	reports(1, 1)
	reports(2, 1)
	require.Equal(t, []int32{2}, holders(), "node 2 still sees itself as the leader")
	now = now.Add(time.Second)
	require.Empty(t, holders())

	w.elect(id, 1)
	w.elect(id, 3)
	require.Equal(t, []int32{1, 2, 4}, holders(), "the leader of the skipped epoch is unknown")
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{{ID: 4, Epoch: seen.Broker(4).Epoch}}})
	require.Equal(t, []int32{1, 2}, holders())
}

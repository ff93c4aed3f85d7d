package broker

import (
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/dialect"
)

func TestCountsOpenDescriptors(t *testing.T) {
	if runtime.GOOS != "linux" {
		require.Equal(t, -1, openDescriptors())
		return
	}
	before := openDescriptors()
	for range 20 {
		f, err := os.Open(os.DevNull)
		require.NoError(t, err)
		defer f.Close()
	}
	require.Equal(t, before+20, openDescriptors())
}

func TestReportsLongTransactions(t *testing.T) {
	w, topic := &world{t: t, state: metadata.NewState()}, record.NewTopicID()
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	w.addBroker(0)
	w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic, Name: "t", Assignment: [][]int32{{0}, {0}, {0}, {0}}}}})
	id := func(n int32) record.PartitionID { return record.PartitionID{Topic: topic, Partition: n} }
	got := longTransactions([]partition.OpenTxn{
		{ProducerID: 9}, // of a deleted topic
		{Partition: id(0), ProducerID: 1, FirstOffset: 4, Since: 39_999},
		{Partition: id(1), ProducerID: 3, Since: 40_000},
		{Partition: id(2), ProducerID: 4, Since: 940_000},
		{Partition: id(3), ProducerID: 5, Since: 900_000, Orphaned: true},
	}, w.state.Image(), time.UnixMilli(1_000_000), 15*time.Minute)
	require.Equal(t, []dialect.LongTransaction{
		{Topic: "t", ProducerID: 1, FirstOffset: 4, Since: 39_999, Overdue: true},
		{Topic: "t", Partition: 1, ProducerID: 3, Since: 40_000},
		{Topic: "t", Partition: 3, ProducerID: 5, Since: 900_000, Overdue: true},
	}, got)
}

func TestReportsWeakOffsetsOnceTransactionsAreUsed(t *testing.T) {
	w, b := &world{t: t, state: metadata.NewState()}, &Broker{defaults: &metadata.Defaults{}}
	w.apply(&metadata.SetCluster{ClusterID: "c", Level: metadata.LatestLevel})
	w.addBroker(0)
	for _, name := range []string{metadata.OffsetsTopic, metadata.TransactionsTopic} {
		require.Empty(t, b.weakOffsets(w.state.Image()))
		w.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
			ID: record.NewTopicID(), Name: name, Assignment: [][]int32{{0}, {0}},
			Configs: map[string]string{metadata.SettingUncleanElection: "true"},
		}}})
	}
	require.Equal(t, []string{"commit.durability=memory", "unclean.leader.election.enable=true"}, b.weakOffsets(w.state.Image()))
}

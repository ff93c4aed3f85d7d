package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// topicMetrics returns the per-topic metrics of a node with at most one topic, without their common prefix.
func topicMetrics(t *testing.T, m *Manager) map[string]int {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	require.NoError(t, r.Register(newCollector(m)))
	families, err := r.Gather()
	require.NoError(t, err)
	values := map[string]int{}
	for _, f := range families {
		if name, ok := strings.CutPrefix(f.GetName(), "cordwood_topic_"); ok {
			require.Len(t, f.Metric, 1)
			require.Equal(t, "t", f.Metric[0].Label[0].GetValue())
			values[name] = int(f.Metric[0].GetCounter().GetValue() + f.Metric[0].GetGauge().GetValue())
		}
	}
	return values
}

func topicValues(bytesIn, recordsIn, bytesOut, recordsOut, size int) map[string]int {
	return map[string]int{
		"bytes_in_total": bytesIn, "records_in_total": recordsIn, "bytes_out_total": bytesOut, "records_out_total": recordsOut,
		"size_bytes": size,
	}
}

func TestTopicMetricsSurviveLeaderChangesAndEndWithTheTopic(t *testing.T) {
	w := newWorld(t, 1, 2)
	id := w.create(1, 1, 2)
	w.replayAll()
	a, b := w.nodes[1], w.nodes[2]
	zeros := topicValues(0, 0, 0, 0, 0)
	require.Equal(t, zeros, topicMetrics(t, a.m), "rate() needs a sample from before the first record")
	consume := func(n *member, offset int64) {
		req := &partition.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, Partitions: []partition.FetchPartition{
			{ID: id, FetchOffset: offset, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, MaxBytes: 1 << 20},
		}}
		release(n.m.Fetch(t.Context(), req).Wait(t.Context()).Answers[0].Spans)
	}

	size := len(newBatch(1, 2, 3))
	a.produce(partition.AcksAll, newBatch(1, 2, 3))
	b.produce(partition.AcksAll, newBatch(4)) // rejected: not the leader
	for range 3 {
		b.round(1)
	}
	for _, offset := range []int64{0, 0, 3, 99} {
		consume(a, offset)
	}
	require.Equal(t, topicValues(size, 3, 2*size, 6, size), topicMetrics(t, a.m))
	require.Equal(t, topicValues(0, 0, 0, 0, size), topicMetrics(t, b.m), "replication is not client traffic")

	w.elect(2)
	w.replayAll()
	b.produce(partition.AcksAll, newBatch(1, 2, 3))
	require.Equal(t, topicValues(size, 3, 2*size, 6, size), topicMetrics(t, a.m))
	require.Equal(t, topicValues(size, 3, 0, 0, int(b.part().log.Size())), topicMetrics(t, b.m))

	w.do(&metadata.DeleteTopics{Topics: []record.TopicID{w.topic}})
	w.replayAll()
	require.Empty(t, topicMetrics(t, a.m))
	w.topic[0]++
	w.create(1, 1, 2)
	w.replayAll()
	require.Equal(t, zeros, topicMetrics(t, a.m))
}

func TestTopicMetricsCountARetriedBatchOnce(t *testing.T) {
	w := newWorld(t, 1)
	w.create(1, 1)
	w.replayAll()
	records := []record.NewRecord{{Value: []byte("v"), Timestamp: 1}}
	h := record.NewHeader(0, records)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = 7, 0, 0
	batch := record.AppendBatch(nil, h, record.AppendRecord(nil, &records[0], 0, h.BaseTimestamp))
	for range 2 {
		result, ok := w.nodes[1].produce(partition.AcksAll, batch).answered()
		require.True(t, ok)
		require.NoError(t, result.Err)
	}
	require.Equal(t, topicValues(len(batch), 1, 0, 0, len(batch)), topicMetrics(t, w.nodes[1].m))
}

func TestTopicsBeyondTheLimitShareCounters(t *testing.T) {
	var table topicTable
	for i := range seriesMax {
		require.Equal(t, fmt.Sprint(i), table.addReplica(fmt.Sprint(i)).label)
	}
	other := table.addReplica("late")
	require.Equal(t, otherTopics, other.label)
	require.Equal(t, "0", table.addReplica("0").label)
	for _, topic := range []string{"0", "1", "2"} {
		table.removeReplica(topic)
	}
	require.Contains(t, table.counters, "0", "one replica is left")
	require.Same(t, other, table.addReplica("late"), "a topic's replicas share one series")
	require.Equal(t, "new", table.addReplica("new").label)
}

// BenchmarkScrape gathers the metrics of 100,000 replicas, which share one log.
func BenchmarkScrape(b *testing.B) {
	for _, topics := range []int{100, 100_000} {
		b.Run(fmt.Sprint(topics, "-topics"), func(b *testing.B) {
			w := newWorld(b, 1)
			w.create(1, 1)
			w.replayAll()
			m, log := w.nodes[1].m, w.nodes[1].part().log
			for i := range 100_000 {
				m.addPartition(&metadata.Topic{Name: fmt.Sprint(i % topics)}, record.PartitionID{Partition: int32(i)}, log)
			}
			r := prometheus.NewRegistry()
			r.MustRegister(newCollector(m))
			for b.Loop() {
				_, err := r.Gather()
				require.NoError(b, err)
			}
		})
	}
}

package replica

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// parkFetch starts a fetch of three partitions from offset 0 and returns once it waits.
func parkFetch(t *testing.T, c *live, minBytes int32) <-chan partition.FetchResult {
	m := c.nodes[1].m
	req := &partition.FetchRequest{ReplicaID: -1, MaxWait: time.Minute, MinBytes: minBytes, MaxBytes: 1 << 20}
	for i := range int32(3) {
		req.Partitions = append(req.Partitions, partition.FetchPartition{ID: record.PartitionID{Topic: c.topic, Partition: i},
			LastFetchedEpoch: -1, CurrentLeaderEpoch: -1, MaxBytes: 1 << 20})
		req.ResultBuffer = append(req.ResultBuffer, partition.FetchPartitionResult{Err: context.Canceled, HighWatermark: 99,
			Spans: []record.Span{record.NewSpan(nil, 0, 1, func() { t.Error("released a span of an earlier fetch") })}})
	}
	got := make(chan partition.FetchResult, 1)
	go func() { got <- m.Fetch(t.Context(), req).Wait(t.Context()) }()
	last := m.find(req.Partitions[2].ID)
	eventually(t, "the fetch waits", func() bool {
		last.mu.Lock()
		defer last.mu.Unlock()
		return len(last.readers) == 1
	})
	return got
}

func newThreePartitions(t *testing.T) *live {
	c := newLive(t, nil, 1)
	c.create(1, []int32{1}, []int32{1}, []int32{1})
	for i := range int32(3) {
		eventually(t, "node 1 leads", func() bool {
			p := c.nodes[1].m.find(record.PartitionID{Topic: c.topic, Partition: i})
			return p != nil && p.deposed(nil) // it has a leader state
		})
	}
	return c
}

func TestWaitingFetchAddsUpThePartitionsThatChange(t *testing.T) {
	c := newThreePartitions(t)
	c.write(0, 1, partition.AcksAll)
	batch := c.nodes[1].m.find(record.PartitionID{Topic: c.topic}).log.Size()
	got := parkFetch(t, c, int32(3*batch))
	c.write(2, 2, partition.AcksAll)
	c.write(0, 3, partition.AcksAll)
	r := <-got
	defer r.Release()
	require.Len(t, r.Answers, 3)
	for i, batches := range []int64{2, 0, 1} {
		a := r.Answers[i]
		require.NoError(t, a.Err)
		require.Equal(t, []int64{int64(i), batches, batches * batch}, []int64{int64(a.ID.Partition), a.HighWatermark, spanBytes(a.Spans)})
	}
}

func TestWaitingFetchEndsWhenAnIdlePartitionFails(t *testing.T) {
	c := newThreePartitions(t)
	got := parkFetch(t, c, 1)
	p := c.nodes[1].m.find(record.PartitionID{Topic: c.topic, Partition: 1})
	p.readFailed(record.ErrDirOffline)
	r := <-got
	require.Equal(t, []error{nil, record.ErrDirOffline, nil}, []error{r.Answers[0].Err, r.Answers[1].Err, r.Answers[2].Err})
}

// BenchmarkConsumerFetch is a consumer's fetch of 333 idle partitions, which waits once and is then cancelled.
func BenchmarkConsumerFetch(b *testing.B) {
	const partitions = 333
	c := newLive(b, nil, 1)
	c.create(1, slices.Repeat([][]int32{{1}}, partitions)...)
	m := c.nodes[1].m
	req := &partition.FetchRequest{ReplicaID: -1, MaxWait: time.Minute, MinBytes: 1, MaxBytes: 1 << 20}
	for i := range int32(partitions) {
		c.write(i, 1, partition.AcksAll)
		req.Partitions = append(req.Partitions, partition.FetchPartition{ID: record.PartitionID{Topic: c.topic, Partition: i},
			FetchOffset: 1, MaxBytes: 1 << 20, LastFetchedEpoch: -1, CurrentLeaderEpoch: -1})
	}
	ctx, cancel := context.WithCancel(b.Context())
	cancel()
	b.ReportAllocs()
	for b.Loop() {
		req.ResultBuffer = m.Fetch(ctx, req).Wait(ctx).Answers
	}
	for _, a := range req.ResultBuffer {
		require.NoError(b, a.Err)
	}
}

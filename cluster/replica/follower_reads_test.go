package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// parkAtFollower waits until node 2 serves consumers of its rack, and returns once a fetch at offset 1 waits there.
func parkAtFollower(t *testing.T, c *live) <-chan partition.FetchResult {
	c.create(1, []int32{1, 2})
	c.write(0, 1, partition.AcksAll)
	m, id := c.nodes[2].m, record.PartitionID{Topic: c.topic}
	fetch := func(minBytes int32) partition.FetchResult {
		return m.Fetch(t.Context(), &partition.FetchRequest{
			ReplicaID: -1, MaxWait: time.Hour, MinBytes: minBytes, MaxBytes: 1 << 20, Rack: "rack2", Listener: "l",
			Partitions: []partition.FetchPartition{{ID: id, FetchOffset: 1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}},
		}).Wait(t.Context())
	}
	eventually(t, "the follower serves the consumer", func() bool { return fetch(0).Answers[0].HighWatermark == 1 })
	got := make(chan partition.FetchResult, 1)
	go func() { got <- fetch(1) }()
	p := m.find(id)
	eventually(t, "the fetch waits", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.readers) == 1
	})
	return got
}

// TestHighWatermarkReachesAFollowersConsumerAtOnce: neither the follower's fetch nor the consumer's waits for its timeout.
func TestHighWatermarkReachesAFollowersConsumerAtOnce(t *testing.T) {
	c := newLive(t, func(o *Options) { o.FollowerReads, o.FetchWaitMax = true, time.Hour }, 1, 2)
	got := parkAtFollower(t, c)
	p := c.nodes[2].m.find(record.PartitionID{Topic: c.topic})
	version := p.version.Load()
	c.write(0, 2, partition.AcksAll)
	r := <-got
	defer r.Release()
	a := r.Answers[0]
	require.NoError(t, a.Err)
	require.Greater(t, p.version.Load(), version, "the fetch was woken, and did not wait for followerRecheck")
	require.Equal(t, []any{true, int64(2), p.log.Size() / 2}, []any{a.FromFollower, a.HighWatermark, spanBytes(a.Spans)})
	require.Equal(t, spanBytes(a.Spans), c.nodes[2].m.counts.followerBytes.Load())
	require.Equal(t, []int64{spanBytes(a.Spans), 1}, []int64{p.counters.out.bytes.Load(), p.counters.out.records.Load()})
}

func TestWaitingFetchLeavesAFollowerThatIsCutOff(t *testing.T) {
	c := newLive(t, func(o *Options) { o.FollowerReads = true }, 1, 2)
	got := parkAtFollower(t, c)
	close(c.nodes[2].down)
	a := (<-got).Answers[0]
	require.NoError(t, a.Err)
	require.Equal(t, []any{true, int32(1)}, []any{a.Redirect, a.ReadReplica})
	require.Positive(t, c.nodes[2].m.counts.redirectsToLeader.Load())
}

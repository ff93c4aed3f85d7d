package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

func TestLegacyFetchOfALogThatEndsInAnEpochMarker(t *testing.T) {
	c := newLive(t, nil, 1)
	c.create(1, []int32{1})
	c.write(0, 1, partition.AcksAll)
	m, id := c.nodes[1].m, record.PartitionID{Topic: c.topic}
	p := m.find(id)
	_, err := p.log.AppendMarker(p.log.LastEpoch())
	require.NoError(t, err)
	p.mu.Lock()
	p.apply(p.leader.OnMarker(m.brokers(), p.log, time.Now()))
	p.mu.Unlock()
	type consumerRead struct {
		result partition.FetchResult
		bytes  int64
		enough bool
	}
	fetch := func(legacy bool, epoch int32, offset int64) consumerRead {
		f := &consumerFetch{m: m, req: &partition.FetchRequest{ReplicaID: -1, Legacy: legacy, MinBytes: 1 << 20, MaxBytes: 1 << 20,
			Partitions: []partition.FetchPartition{
				{ID: id, FetchOffset: offset, LastFetchedEpoch: -1, CurrentLeaderEpoch: epoch, MaxBytes: 1 << 20}}}}
		enough := f.begin()
		r := consumerRead{partition.FetchResult{Answers: f.results}, f.bytes, enough}
		t.Cleanup(r.result.Release)
		require.NoError(t, r.result.Answers[0].Err)
		return r
	}
	stored := fetch(false, -1, 0)
	require.EqualValues(t, 2, stored.result.Answers[0].HighWatermark)
	require.Equal(t, stored.bytes, fetch(true, m.record(id).LeaderEpoch, 0).bytes, "a client with leader epochs gets the marker")

	records := fetch(true, -1, 0)
	require.Equal(t, stored.bytes-int64(len(record.NewEpochMarker(1))), records.bytes)
	require.EqualValues(t, 1, records.result.Answers[0].HighWatermark, "no lag after the last record")

	gap := fetch(true, -1, 1)
	require.EqualValues(t, 2, gap.result.Answers[0].HighWatermark)
	require.True(t, gap.enough, "the gap batch does not wait for MinBytes")
}

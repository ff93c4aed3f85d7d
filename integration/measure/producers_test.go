package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/load"
)

const ms = time.Millisecond

func TestJitteredScheduleHasOneRecordPerIntervalAtAnyPhase(t *testing.T) {
	offsets := jitteredSchedule(200, time.Second)
	require.Len(t, offsets, 200)
	phases := map[time.Duration]bool{}
	for i, offset := range offsets {
		require.EqualValues(t, i, offset/(5*ms))
		phases[offset%(5*ms)/ms] = true
	}
	require.Len(t, phases, 5)
	require.Equal(t, offsets, jitteredSchedule(200, time.Second))
}

func fakeTopic(t *testing.T) (*kfake.Cluster, topic) {
	t.Helper()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	return fake, topic{seeds: fake.ListenAddrs(), name: "t", partitions: 1, replicas: 1}
}

// interceptProduce responds to every Produce request after the first with an error code, without storing anything.
func interceptProduce(fake *kfake.Cluster, code int16) {
	requests := 0
	fake.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		requests++
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		// A request has no topic if its batches failed in the client after the request was built.
		for _, topic := range r.(*kmsg.ProduceRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code, BaseOffset: 1}}})
		}
		return resp, nil, requests > 1
	})
}

func TestCommitLatencyIncludesTheWaitForEarlierRequests(t *testing.T) {
	fake, to := fakeTopic(t)
	requests := 0
	fake.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		requests++
		if requests == 2 {
			time.Sleep(100 * ms) // the planted stall, which outlasts the schedule
		}
		return nil, nil, false
	})
	latencies, err := commitLatencies(t.Context(), to, 1, 1000, 20*ms)
	require.NoError(t, err)
	require.Len(t, latencies, 20)
	require.GreaterOrEqual(t, quantileMillis(latencies, 0.5), 80.0)
}

func TestLoadsFailOnRejectedAndOnLostRecords(t *testing.T) {
	fake, to := fakeTopic(t)
	interceptProduce(fake, kerr.InvalidRecord.Code)
	_, _, err := bulkLoad{1, 16 << 10}.saturate(t.Context(), to, 0, time.Hour)
	require.ErrorIs(t, err, kerr.InvalidRecord)

	fake, to = fakeTopic(t)
	interceptProduce(fake, 0)
	_, err = commitLatencies(t.Context(), to, 1, 1000, ms)
	require.EqualError(t, err, "t grew by 0 records, but 1 were acknowledged")
}

func TestBulkLoadWritesTheRequestedSize(t *testing.T) {
	_, to := fakeTopic(t)
	producers := bulkLoad{producers: 3, batchBytes: 16 << 10}
	require.NoError(t, producers.fill(t.Context(), to, 500*load.RecordBytes+1))
	consumed, err := consumeAll(t.Context(), to.seeds, to.name)
	require.NoError(t, err)
	require.EqualValues(t, (500+producers.producers)*load.RecordBytes, consumed.Bytes, "each producer connects with one record")
}

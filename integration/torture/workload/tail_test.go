package workload

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"cordwood/integration/torture/history"
)

func TestProducersWaitForTheTailReaderOfAnExpiringTopic(t *testing.T) {
	t.Parallel()
	const kept, expiring, retains = 0, 1, 8
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "kept", "expiring"))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	r, err := NewRun(RunOptions{Seeds: fake.ListenAddrs(), Processes: 1, Sink: nowhere{}, Header: &history.Header{Began: time.Now(),
		Topics: []history.Topic{{Name: "kept", Acks: "all"}, {Name: "expiring", Acks: "all", Retains: retains}},
		Keys:   []history.Key{{Topic: kept}, {Topic: expiring}}}})
	require.NoError(t, err)
	producer, reader := r.newProcess(0, rand.New(rand.NewPCG(1, 1))), r.newProcess(0, nil)
	defer producer.close()
	defer reader.close()

	for round := int64(1); round <= 2; round++ {
		for range 50 {
			require.True(t, producer.sends(t.Context(), &history.Op{}, r.allKeys))
		}
		require.Equal(t, round*retains/2, r.keys[expiring].written.Load())
		require.Eventually(t, func() bool {
			return reader.tailOnce(t.Context(), []int{expiring}) && r.keys[expiring].tailed.Load() == round*retains/2
		}, time.Minute, time.Millisecond)
	}

	reserved := map[int]int{}
	for range 50 {
		reserved[producer.reserveKey(r.allKeys)]++
	}
	require.Equal(t, retains/2, reserved[expiring], "sends in flight count too")

	for range retains / 2 {
		r.releaseKey(&history.Sent{Key: expiring, Offset: -1}, history.Info)
	}
	clear(reserved)
	for range 50 {
		reserved[producer.reserveKey(r.allKeys)]++
	}
	require.Equal(t, 1, reserved[expiring], "after unknown outcomes, only one send at a time")
}

func TestWorkloadNeedsATopicThatDoesNotExpire(t *testing.T) {
	_, err := NewRun(RunOptions{Processes: 1, Header: &history.Header{Topics: []history.Topic{{Retains: 8}}, Keys: []history.Key{{}}}})
	require.EqualError(t, err, "a workload needs a topic that does not expire")
}

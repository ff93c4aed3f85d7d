package workload

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A partition that has lost committed records refuses acks=all until an operator decides. The run must still reach its verdict.
func TestIdempotentSendEndsIfItsRetriesAreRefusedForever(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	defer fake.Close()
	var attempts atomic.Int32
	fake.ControlKey(produceKey, func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		partition := kmsg.NewProduceResponseTopicPartition()
		partition.ErrorCode = kerr.NotEnoughReplicas.Code
		if attempts.Add(1) == 1 {
			partition.ErrorCode = kerr.NotEnoughReplicasAfterAppend.Code
		}
		response := request.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range request.(*kmsg.ProduceRequest).Topics { // none, if the batch failed in the client meanwhile
			response.Topics = append(response.Topics,
				kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{partition}})
		}
		return response, nil, true
	})
	p, err := franz{}.producer(producerOptions{seeds: fake.ListenAddrs(), id: "test", acks: "all"})
	require.NoError(t, err)
	defer p.close()
	giveUp := time.AfterFunc(3*sendTimeout, p.close)
	defer giveUp.Stop()

	d := p.send(t.Context(), topicPartition{topic: "t"}, outgoing{})
	require.ErrorIs(t, d.err, kgo.ErrRecordTimeout)
	require.False(t, d.refused, "the first attempt may still commit")
	require.Greater(t, attempts.Load(), int32(1))
}

func TestEveryCodecReachesTheBroker(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	defer fake.Close()
	received := make(chan codec, len(codecNames))
	fake.ControlKey(produceKey, func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		var batch kmsg.RecordBatch
		if batch.ReadFrom(request.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) == nil {
			received <- codec(batch.Attributes & 7)
		}
		return nil, nil, false
	})
	for id := range codecNames {
		want := (&process{id: id}).codec()
		p, err := franz{}.producer(producerOptions{seeds: fake.ListenAddrs(), id: "test", acks: "all", codec: want})
		require.NoError(t, err)
		require.NoError(t, p.send(t.Context(), topicPartition{topic: "t"}, outgoing{value: []byte("1")}).err)
		p.close()
		require.Equal(t, codec(id), <-received, codecNames[id])
	}
}

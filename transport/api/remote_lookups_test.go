package api_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
	"cordwood/transport/api/apitest"
)

// coldReplicas take a second of a fake clock for each lookup, whose result is the partition's number.
type coldReplicas struct{ *apitest.Cluster }

func (coldReplicas) ListOffsets(_ context.Context, q partition.ListOffsetsQuery) partition.ListOffsetsResult {
	time.Sleep(time.Second)
	return partition.ListOffsetsResult{Offset: int64(q.ID.Partition)}
}

func (coldReplicas) EpochEnd(id record.PartitionID, _, _ int32) (partition.EpochEnd, error) {
	time.Sleep(time.Second)
	return partition.EpochEnd{End: int64(id.Partition)}, nil
}

func TestTierLookupsOfOneRequestOverlap(t *testing.T) {
	const partitions, rounds = 120, 4
	synctest.Test(t, func(t *testing.T) {
		w := apitest.New(t, 1)
		w.Handlers.Replicas = coldReplicas{w}
		for _, cmd := range []metadata.Command{
			&metadata.ReportTierStore{Broker: metadata.BrokerEpoch{ID: 1, Epoch: w.Image().BrokerEpoch(1)}, StoreID: "s"},
			&metadata.CreateTopics{Topics: []metadata.NewTopic{{
				ID: record.TopicID{1, 6: 0x40, 8: 0x80}, Name: "t", Assignment: slices.Repeat([][]int32{{1}}, partitions), MinISR: 1,
				Rule: metadata.RuleISR, Durability: metadata.DurabilityMemory, Recovery: metadata.RecoverWaitAll, Forced: true,
				Configs: map[string]string{metadata.SettingRemoteStorage: "true"},
			}}},
		} {
			_, err := w.Propose(t.Context(), cmd)
			require.NoError(t, err)
		}
		times, epochs := kmsg.ListOffsetsRequestTopic{Topic: "t"}, kmsg.OffsetForLeaderEpochRequestTopic{Topic: "t"}
		for n := range int32(partitions) {
			times.Partitions = append(times.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: n, Timestamp: 5})
			epochs.Partitions = append(epochs.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: n})
		}
		began := time.Now()
		listed := w.Call(7, &kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{times}})
		require.Equal(t, rounds*time.Second, time.Since(began))
		ended := w.Call(4, &kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{epochs}})
		require.Equal(t, 2*rounds*time.Second, time.Since(began))
		for n := range int64(partitions) {
			require.Equal(t, n, listed.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[n].Offset)
			require.Equal(t, n, ended.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[n].EndOffset)
		}
	})
}

package dialect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

func TestLeaderReadsFollowersFetch(t *testing.T) {
	a, b := record.TopicID{1}, record.TopicID{2}
	part := func(topic record.TopicID, n, joinPE int32) partition.FetchPartition {
		return partition.FetchPartition{ID: record.PartitionID{Topic: topic, Partition: n}, FetchOffset: 1 << 40, LastFetchedEpoch: -1,
			CurrentLeaderEpoch: 7,
			LogStartOffset:     3, AckOffset: 1 << 39, JoinPE: joinPE, MaxBytes: 1 << 20, Cleaned: int64(joinPE), Gone: int64(n),
			ServesConsumers: n == 4, DiskFull: n != 4}
	}
	sent := partition.FetchRequest{
		ReplicaID: 3, BrokerEpoch: 99, Sequence: 41, MaxWait: 500 * time.Millisecond, MinBytes: 1, MaxBytes: 1 << 24, SessionID: 5,
		SessionEpoch: 6,
		Partitions:   []partition.FetchPartition{part(a, 0, 0), part(a, 4, 8), part(b, 1, 0)},
		Forgotten:    []record.PartitionID{{Topic: b, Partition: 9}, {Topic: a, Partition: 2}},
	}
	raw := NewFetch(&sent).AppendTo(nil)
	got := kmsg.NewPtrFetchRequest()
	got.Version = fetchVersion
	require.NoError(t, got.ReadFrom(raw))
	require.Equal(t, sent, ReadFetch(got))
}

func TestIgnoresMalformedPrivateFieldsOfAFetch(t *testing.T) {
	for n := range 20 {
		req := kmsg.NewPtrFetchRequest()
		p := kmsg.NewFetchRequestTopicPartition()
		req.UnknownTags.Set(TagFetchSequence, make([]byte, n))
		p.UnknownTags.Set(TagAckOffset, make([]byte, n))
		want := int64(-1)
		if n == 8 {
			want = 0
		}
		require.Equal(t, want, ReadFetch(req).Sequence, "%d bytes", n)
		require.Equal(t, want, ReadFetchPartition(&p).AckOffset, "%d bytes", n)
	}
}

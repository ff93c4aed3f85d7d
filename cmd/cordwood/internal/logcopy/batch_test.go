package logcopy

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

func TestFetchMovesOnlyPastWhatItCanCopy(t *testing.T) {
	flipped := batch(12, 1)
	flipped[len(flipped)-1] ^= 1
	from := Position{10, 2}
	for name, c := range map[string]struct {
		records        []byte
		logStart       int64
		reported, want error
		at             Position
	}{
		"next batch":                {records: batch(10, 2), at: Position{12, 3}},
		"nothing":                   {at: from},
		"other batch boundaries":    {records: batch(9, 3), want: ErrDiverged, at: from},
		"log starts inside a batch": {records: batch(9, 3), logStart: 10, at: Position{12, 3}},
		"corrupt second batch":      {records: slices.Concat(batch(10, 2), flipped), want: ErrUnreadable, at: from},
		"corrupt at the source":     {reported: kerr.CorruptMessage, want: ErrUnreadable, at: from},
		"records with an error":     {records: batch(10, 2), reported: kerr.FencedLeaderEpoch, want: kerr.FencedLeaderEpoch, at: from},
	} {
		f := Fetched{Item: Item{Err: c.reported}, Position: from}
		f.read(&kmsg.FetchResponseTopicPartition{RecordBatches: c.records, LogStartOffset: c.logStart, HighWatermark: 20})
		require.ErrorIs(t, f.Err, c.want, name)
		require.Equal(t, c.at, f.Position, name)
		require.Equal(t, c.at == from, len(f.Chunk.Batches) == 0, name)
	}
}

// cannedBroker gives the same response to every request.
type cannedBroker struct{ response kmsg.Response }

func (b cannedBroker) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return b.response, nil
}

func TestImportAdvancesOnlyTheAcknowledgedPartitions(t *testing.T) {
	id := record.NewTopicID()
	response := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{TopicID: id, Partitions: []kmsg.ProduceResponseTopicPartition{
		{Partition: 3, ErrorCode: kerr.InvalidRecord.Code},
		{Partition: 2, ErrorCode: kerr.RequestTimedOut.Code, BaseOffset: 20},
		{Partition: 1, ErrorCode: kerr.OffsetOutOfRange.Code, BaseOffset: 7},
		{Partition: 0, BaseOffset: 10},
		{Partition: 9},
	}}}}
	b := &leaderItems[*Imported]{to: cannedBroker{response},
		items: map[string][]*Imported{}, names: map[record.TopicID]string{}, index: map[Partition]*Imported{}}
	for number := range int32(5) {
		b.add(&Imported{Item: Item{Partition: Partition{"t", id, number}, Err: errNotInResponse}, End: 10, next: 20})
	}
	require.NoError(t, new(Conn).produce(t.Context(), b))
	for i, want := range []struct {
		end int64
		err error
	}{{20, nil}, {7, kerr.OffsetOutOfRange}, {10, kerr.RequestTimedOut}, {10, ErrUnreadable}, {10, errNotInResponse}} {
		require.Equal(t, want.end, b.items["t"][i].End, i)
		require.ErrorIs(t, b.items["t"][i].Err, want.err, i)
	}
}

func TestNeitherStaleMetadataNorARecreatedTopicReplacesALeader(t *testing.T) {
	c, p := &Conn{leaders: map[Partition]leader{}}, Partition{"t", record.NewTopicID(), 0}
	report := func(id record.TopicID, node, epoch int32) leader {
		c.cacheLeaders(&kmsg.MetadataResponseTopic{Topic: &p.Topic, TopicID: id,
			Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: node, LeaderEpoch: epoch}}})
		return c.leaders[p]
	}
	require.Equal(t, leader{1, 5}, report(p.TopicID, 1, 5))
	require.Equal(t, leader{1, 5}, report(p.TopicID, 2, 4))
	require.Equal(t, leader{1, 5}, report(record.NewTopicID(), 2, 9))
	require.Equal(t, leader{3, 6}, report(p.TopicID, 3, 6))
}

package dialect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/partition"
)

func TestStreamFieldsRoundTrip(t *testing.T) {
	req := NewFetch(&partition.FetchRequest{
		Sequence: 9, Window: 4, RoundTrip: 2 * time.Millisecond, Partitions: []partition.FetchPartition{{Stream: 7}},
	})
	q := ReadFetch(req)
	require.Equal(t, []any{int32(4), 2 * time.Millisecond, int64(7)}, []any{q.Window, q.RoundTrip, q.Partitions[0].Stream})

	origin := partition.Origin{Sequence: 7, Offset: 30}
	resp, err := DeliverFetch(req, &partition.FetchResult{
		Held: time.Second, Answers: []partition.FetchPartitionResult{{Err: partition.ErrNotLeader, Origin: origin}},
	})
	require.NoError(t, err)
	held, ok := FetchHeld(resp)
	require.True(t, ok)
	require.Equal(t, time.Second, held)
	got, err := FetchOrigin(&resp.Topics[0].Partitions[0])
	require.NoError(t, err)
	require.Equal(t, origin, got)

	resp, err = DeliverFetch(req, &partition.FetchResult{})
	require.NoError(t, err)
	_, ok = FetchHeld(resp)
	require.False(t, ok, "a leader that does not stream")
}

func FuzzStreamFields(f *testing.F) {
	f.Add(appendNumbers(nil, 1))
	f.Add(appendNumbers(nil, 1<<62, 1<<62))
	f.Fuzz(func(t *testing.T, b []byte) {
		req := NewFetch(&partition.FetchRequest{Partitions: []partition.FetchPartition{{}}})
		req.UnknownTags.Set(TagFetchWindow, b)
		req.Topics[0].Partitions[0].UnknownTags.Set(TagFetchStream, b)
		q := ReadFetch(req)
		var resp kmsg.FetchResponse
		resp.UnknownTags.Set(TagFetchWindow, b)
		held, _ := FetchHeld(&resp)
		var entry kmsg.FetchResponseTopicPartition
		entry.UnknownTags.Set(TagFetchStream, b)
		origin, _ := FetchOrigin(&entry)
		least := min(int64(q.Window), int64(q.RoundTrip), q.Partitions[0].Stream, int64(held), origin.Sequence, origin.Offset)
		require.GreaterOrEqual(t, least, int64(0))
	})
}

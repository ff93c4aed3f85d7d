package search

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// topic holds the batches of each partition.
type topic [][][]byte

// newTopic gives each record the value that value returns for its number, and spreads them over partitions in batches of 100.
func newTopic(partitions, records int, value func(n int) string) (topic, *Cursor) {
	const batchSize = 100
	logs, cursor := make(topic, partitions), &Cursor{}
	for first := 0; first < records; first += batchSize {
		var batch []record.NewRecord
		for n := first; n < first+batchSize; n++ {
			batch = append(batch, record.NewRecord{Value: []byte(value(n))})
		}
		p := first / batchSize % partitions
		logs[p] = append(logs[p], record.NewBatch(int64(len(logs[p])*batchSize), batch...))
	}
	for p := range logs {
		cursor.Add(Range{Partition: int32(p), End: int64(len(logs[p]) * batchSize)})
	}
	return logs, cursor
}

// fetch responds as a leader does: with at least one whole batch, and a partial one at the end.
func (t topic) fetch(_ context.Context, partition int32, offset int64, maxBytes int32) (*Fetched, error) {
	var out []byte
	for _, batch := range t[partition] {
		if h, _ := record.ParseHeader(batch); h.EndOffset() <= offset {
			continue
		}
		if len(out) > 0 && len(out)+len(batch) > int(maxBytes) {
			return &Fetched{Batches: append(out, batch[:len(batch)/2]...)}, nil
		}
		out = append(out, batch...)
	}
	return &Fetched{Batches: out}, nil
}

type fetchFunc = func(context.Context, int32, int64, int32) (*Fetched, error)

func step(t *testing.T, fetch fetchFunc, cursor *Cursor, text string, limit int) *Result {
	t.Helper()
	filter := NewFilter(Criteria{Text: text})
	scan := Scan{Fetch: fetch, Limit: limit, Pacer: &Pacer{},
		Match: func(r *client.Record) bool { return filter.Match(r.Key, r.Value, r.Headers) }}
	result, err := scan.Step(t.Context(), cursor)
	require.NoError(t, err)
	require.LessOrEqual(t, len(result.Matches), limit)
	return result
}

// all returns the values of the matches, once the search has ended or stalled.
func all(t *testing.T, fetch fetchFunc, cursor *Cursor, text string, limit int) (values []string) {
	t.Helper()
	for stalled := false; len(cursor.Ranges) > 0 && !stalled; {
		result := step(t, fetch, cursor, text, limit)
		for _, r := range result.Matches {
			values = append(values, string(r.Value))
		}
		stalled = result.Stalled
	}
	return values
}

func numbered(n int) string { return fmt.Sprint("record ", n) }

func numbers(from, to int) (values []string) {
	for n := from; n < to; n++ {
		values = append(values, numbered(n))
	}
	return values
}

func TestFindsEveryMatchOnceWhateverThePageSize(t *testing.T) {
	for _, limit := range []int{1, 7, 200} {
		var want []string
		logs, cursor := newTopic(6, 36_000, func(n int) string {
			if n%1000 != 999 {
				return numbered(n)
			}
			want = append(want, numbered(n)+" FAILED")
			return want[len(want)-1]
		})
		require.Len(t, want, 36)
		require.ElementsMatch(t, want, all(t, logs.fetch, cursor, "failed", limit))
		require.EqualValues(t, 36_000, cursor.Records)
		require.Empty(t, cursor.Skipped)
	}
}

func TestRangeMayBeginAndEndInsideBatches(t *testing.T) {
	logs, _ := newTopic(1, 500, numbered)
	require.Equal(t, numbers(150, 321), all(t, logs.fetch, &Cursor{Ranges: []Range{{Next: 150, End: 321}}}, "", 40))
}

func TestUnavailablePartitionIsKeptWhileOthersAreSearched(t *testing.T) {
	logs, cursor := newTopic(2, 200, numbered)
	failing := func(ctx context.Context, partition int32, offset int64, maxBytes int32) (*Fetched, error) {
		if partition == 0 {
			return nil, &UnavailableError{errors.New("it has no leader")}
		}
		return logs.fetch(ctx, partition, offset, maxBytes)
	}
	require.Equal(t, numbers(100, 200), all(t, failing, cursor, "", 30))
	require.Equal(t, &Result{Stalled: true, Unavailable: []string{"partition 0 cannot be read: it has no leader"}},
		step(t, failing, cursor, "", 30))
	require.EqualValues(t, 100, cursor.Left())
	require.Equal(t, numbers(0, 100), all(t, logs.fetch, cursor, "", 30))
}

func TestDeletedAndDamagedRecordsAreReported(t *testing.T) {
	logs, cursor := newTopic(1, 400, numbered)
	logs[0][2][len(logs[0][2])-1]++
	fetch := func(ctx context.Context, partition int32, offset int64, maxBytes int32) (*Fetched, error) {
		if offset < 50 {
			return &Fetched{LogStart: 50}, nil
		}
		return logs.fetch(ctx, partition, offset, maxBytes)
	}
	require.Equal(t, append(numbers(50, 200), numbers(300, 400)...), all(t, fetch, cursor, "", 1000))
	require.Len(t, cursor.Skipped, 2)
	require.Equal(t, "partition 0: offsets 0 to 49 were deleted during the search", cursor.Skipped[0])
	require.Contains(t, cursor.Skipped[1], "partition 0: offsets 200 to 299 cannot be decoded")
}

func TestThrottledStepEndsAndKeepsItsPlace(t *testing.T) {
	_, cursor := newTopic(2, 200, numbered)
	throttled := func(context.Context, int32, int64, int32) (*Fetched, error) {
		return &Fetched{Throttle: time.Minute}, nil
	}
	require.Equal(t, &Result{Throttle: time.Minute}, step(t, throttled, cursor, "", 10))
	require.Equal(t, []Range{{Partition: 0, End: 100}, {Partition: 1, End: 100}}, cursor.Ranges)
}

func TestResultIsBoundedInBytes(t *testing.T) {
	const size = 100 << 10
	logs, cursor := newTopic(1, 100, func(int) string { return string(bytes.Repeat([]byte("x"), size)) })
	require.Len(t, step(t, logs.fetch, cursor, "", 100).Matches, resultBytesMax/size+1)
}

func TestFilter(t *testing.T) {
	key, value := []byte("user-10"), []byte("\xff Größe FAILED")
	headers := [][2][]byte{{[]byte("trace"), []byte("a=B7")}, {[]byte("retry"), nil}}
	for c, want := range map[Criteria]bool{
		{}:                                  true,
		{Text: "failed"}:                    true,
		{Text: "GRÖßE"}:                     true,
		{Text: "b7"}:                        true,
		{Text: "retry"}:                     true,
		{Text: "passed"}:                    false,
		{Key: "USER-1"}:                     true,
		{Key: "user-1", Exact: true}:        false,
		{Key: "USER-10", Exact: true}:       false,
		{Key: "user-10", Exact: true}:       true,
		{Key: "failed"}:                     false,
		{Value: "user"}:                     false,
		{Key: "user", Value: "passed"}:      false,
		{Header: "retry"}:                   true,
		{Header: "retr"}:                    false,
		{Header: "trace=b7"}:                true,
		{Header: "trace=a=B7", Exact: true}: true,
		{Header: "retry=b7"}:                false,
	} {
		require.Equal(t, want, NewFilter(c).Match(key, value, headers), "%+v", c)
	}
}

func TestPacerLimitsConcurrentSearchesTogether(t *testing.T) {
	var p Pacer
	now := time.Unix(1000, 0)
	require.Equal(t, time.Second, p.charge(now, time.Second, 0), "half of a core")
	require.Equal(t, 3*time.Second, p.charge(now, time.Second, 0), "a second search waits for the first")
	require.Equal(t, 2*time.Second, p.charge(now.Add(time.Hour), 0, 2*bytesPerSecond), "idle time is not saved up")
}

func TestCursorIsValidated(t *testing.T) {
	require.NoError(t, (&Cursor{Ranges: []Range{{0, 0, 1}, {1, 5, 6}}}).Check(2))
	for _, ranges := range [][]Range{{{2, 0, 1}}, {{-1, 0, 1}}, {{0, -1, 1}}, {{0, 1, 1}}, {{0, 0, 1}, {0, 0, 1}}} {
		require.Error(t, (&Cursor{Ranges: ranges}).Check(2), "%v", ranges)
	}
}

// FuzzStep checks that any response ends a step, which never returns a record twice or outside its range.
func FuzzStep(f *testing.F) {
	logs, _ := newTopic(1, 200, numbered)
	f.Add(bytes.Join(logs[0], nil))
	f.Fuzz(func(t *testing.T, batches []byte) {
		fetch := func(context.Context, int32, int64, int32) (*Fetched, error) { return &Fetched{Batches: batches}, nil }
		last := int64(9)
		for _, r := range step(t, fetch, &Cursor{Ranges: []Range{{Next: 10, End: 150}}}, "", 200).Matches {
			require.True(t, last < r.Offset && r.Offset < 150, r.Offset)
			last = r.Offset
		}
	})
}

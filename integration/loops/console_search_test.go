//go:build integration

package loops

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/transport/console"
)

type searchStep struct {
	Records        []console.Record
	Cursor         *json.RawMessage
	Complete       bool
	Examined       int64
	Left           int64
	Missing        []string
	ThrottleMillis int64
}

func (s *searchStep) values() (values []string) {
	for i := range s.Records {
		values = append(values, s.Records[i].Value.Text)
	}
	return values
}

func (v consoleClient) searchStep(t *testing.T, address, topic string, query object, cursor *json.RawMessage) *searchStep {
	t.Helper()
	query = maps.Clone(query)
	if cursor != nil {
		query["cursor"] = cursor
	}
	var step searchStep
	v.must(t, address, "POST", "/v1/topics/"+topic+"/search", query, &step)
	return &step
}

// search returns the last step of a search, with the records of all steps.
func (v consoleClient) search(t *testing.T, address, topic string, query object) *searchStep {
	t.Helper()
	step := v.searchStep(t, address, topic, query, nil)
	for ctx := e2e.Context(t, 10*time.Minute); step.Cursor != nil; {
		require.NoError(t, ctx.Err(), step.Missing)
		earlier := step.Records
		step = v.searchStep(t, address, topic, query, step.Cursor)
		step.Records = append(earlier, step.Records...)
	}
	return step
}

// produceEach produces the records that newRecord returns for the numbers below n.
func produceEach(t *testing.T, producer *kgo.Client, n int, newRecord func(i int) *kgo.Record) {
	t.Helper()
	failure := kgo.AbortingFirstErrPromise(producer)
	for i := range n {
		producer.Produce(t.Context(), newRecord(i), failure.Promise())
	}
	require.NoError(t, producer.Flush(t.Context()))
	require.NoError(t, failure.Err())
}

// TestConsoleSearch runs without dev_mode: a search is allowed where the console is read-only.
func TestConsoleSearch(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 1, harness.Options{Production: true})
	at, user := c.Nodes[0].HTTP, consoleClient{}
	c.CreateUnreplicated("orders", 6)
	began := time.Now().Add(-time.Hour).UnixMilli()
	value := func(i int) string { return fmt.Sprintf(`{"order":%d,"status":"paid"}`, i) }
	var failed []string
	produceEach(t, c.ManualClient(), 36_000, func(i int) *kgo.Record {
		r := &kgo.Record{Topic: "orders", Partition: int32(i % 6), Key: fmt.Append(nil, "user-", i), Value: []byte(value(i)),
			Timestamp: time.UnixMilli(began + int64(i))}
		if i%1001 == 500 {
			failed = append(failed, strings.Replace(value(i), "paid", "FAILED", 1))
			r.Value, r.Headers = []byte(failed[len(failed)-1]), []kgo.RecordHeader{{Key: "retry", Value: []byte("yes")}}
		}
		return r
	})
	require.Len(t, failed, 36)

	for _, query := range []object{{"q": "FAILED"}, {"value": "failed", "limit": 5}, {"header": "retry=yes"}} {
		found := user.search(t, at, "orders", query)
		require.ElementsMatch(t, failed, found.values(), query)
		require.True(t, found.Complete)
		require.EqualValues(t, 36_000, found.Examined)
	}
	for _, ranged := range []struct {
		query object
		want  []string
	}{
		{object{"key": "user-12", "exact": true}, []string{value(12)}},
		{object{"partition": 1, "fromOffset": 2, "toOffset": 3}, []string{value(13), value(19)}},
		{object{"fromTime": began + 10, "toTime": began + 12}, []string{value(10), value(11), value(12)}},
		{object{"fromTime": began + 35_999, "toTime": began + 99_999}, []string{value(35_999)}},
		{object{"fromOffset": 6000}, nil},
	} {
		require.ElementsMatch(t, ranged.want, user.search(t, at, "orders", ranged.query).values(), ranged.query)
	}

	c.CreateUnreplicated("skewed", 1)
	produceEach(t, c.ManualClient(), 3, func(i int) *kgo.Record {
		return &kgo.Record{Topic: "skewed", Value: []byte(value(i)), Timestamp: time.UnixMilli(began + []int64{0, 5000, 10}[i])}
	})
	require.Equal(t, []string{value(0), value(2)}, user.search(t, at, "skewed", object{"toTime": began + 100}).values())

	var page console.Records
	user.must(t, at, "GET", "/v1/topics/orders/records?at=0&limit=100&q=FAILED", nil, &page)
	require.EqualValues(t, 36_000-600, page.Unread, "one page says what it leaves out")

	for _, invalid := range []object{
		{"limit": 0}, {"fromOffset": 2, "toOffset": 1}, {"fromTime": -1}, {"cursor": object{"topicId": "other"}}, {"regex": "a"},
	} {
		require.Equal(t, http.StatusBadRequest, user.request(t, at, "POST", "/v1/topics/orders/search", invalid, nil), invalid)
	}

	t.Run("deleted records make it partial", func(t *testing.T) {
		query := object{"partition": 0, "toOffset": 10, "limit": 5}
		first := user.searchStep(t, at, "orders", query, nil)
		require.False(t, first.Complete)
		c.DeleteRecords("orders", 0, 10)
		query["cursor"] = first.Cursor
		last := user.search(t, at, "orders", query)
		require.Equal(t, []string{value(60)}, last.values())
		require.Equal(t, []string{fmt.Sprintf("partition 0: offsets %d to 9 were deleted during the search", len(first.Records))}, last.Missing)
		require.False(t, last.Complete)
	})

	t.Run("transactions", func(t *testing.T) {
		c.CreateUnreplicated("payments", 1)
		c.BeginTransaction("payments", "aborted")(kgo.TryAbort)
		c.BeginTransaction("payments", "committed")(kgo.TryCommit)
		c.BeginTransaction("payments", "open")
		require.Equal(t, []string{"aborted", "committed", "open"}, user.search(t, at, "payments", object{}).values())
		require.Equal(t, []string{"committed"}, user.search(t, at, "payments", object{"committed": true}).values())
	})

	t.Run("the newest page skips transaction markers", func(t *testing.T) {
		c.CreateUnreplicated("refunds", 1)
		for _, value := range []string{"first", "second", "third"} {
			c.BeginTransaction("refunds", value)(kgo.TryCommit)
		}
		var newest searchStep
		user.must(t, at, "GET", "/v1/topics/refunds/records?limit=2", nil, &newest)
		require.Equal(t, []string{"third", "second"}, newest.values())
	})

	t.Run("a batch that decompresses too far is named", func(t *testing.T) {
		c.CreateUnreplicated("large", 1, "max.message.bytes=30000000")
		producer := c.Client(kgo.ProducerBatchMaxBytes(30_000_000), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "large", Value: make([]byte, 17<<20)}).FirstErr())
		found := user.search(t, at, "large", object{})
		require.False(t, found.Complete)
		require.Len(t, found.Missing, 1)
		require.Contains(t, found.Missing[0], "the batch decompresses to over 16 MiB")
	})

	t.Run("a quota throttles it", func(t *testing.T) {
		c.CLI("quota", "set", "--user", "*", "--read-rate", "1KiB").RequireExit(0)
		step := user.searchStep(t, at, "orders", object{"q": "absent"}, nil)
		for step.ThrottleMillis == 0 && step.Cursor != nil {
			step = user.searchStep(t, at, "orders", object{"q": "absent"}, step.Cursor)
		}
		require.Positive(t, step.ThrottleMillis)
		require.Positive(t, step.Left)
		require.Empty(t, step.Missing)
	})
}

func TestConsoleSearchOfAnOfflinePartitionIsPartial(t *testing.T) {
	e2e.OptIn(t, "console-checks")
	c := e2e.Start(t, 3, harness.Options{})
	c.CreateTopicOn("orders", [][]int32{{1}, {3}})
	c.Send("orders", 0, "reachable")
	c.Send("orders", 1, "offline")
	require.NoError(t, c.Nodes[2].Kill())
	e2e.AwaitFenced(t, c.Nodes[0], c.Nodes[2], e2e.LongWait)
	found := consoleClient{}.search(t, c.Nodes[0].HTTP, "orders", object{"toTime": time.Now().UnixMilli()})
	require.Equal(t, []string{"reachable"}, found.values())
	require.Equal(t, []string{"partition 1 is not searched: it has no reachable leader"}, found.Missing)
	require.False(t, found.Complete)
}

func TestConsoleSearchOfTenMillionRecords(t *testing.T) {
	e2e.OptIn(t, "console-checks")
	const records, needle = 10_000_000, 9_876_543
	c := e2e.Start(t, 1, harness.Options{Production: true})
	node := c.Nodes[0]
	c.CreateUnreplicated("orders", 6)
	c.CreateUnreplicated("probe", 1)
	produceEach(t, c.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression())), records, func(i int) *kgo.Record {
		status := "paid"
		if i == needle {
			status = "FAILED"
		}
		return &kgo.Record{Topic: "orders", Partition: int32(i % 6), Value: fmt.Appendf(nil, `{"order":%080d,"status":%q}`, i, status)}
	})

	// observe samples the node's memory and a producer's latency while work runs.
	producer := c.ManualClient(kgo.ProducerLinger(0))
	observe := func(what string, work func()) (peakMiB float64) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		observed := make(chan []time.Duration, 1)
		go func() {
			var latencies []time.Duration
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				sent := time.Now()
				if producer.ProduceSync(ctx, &kgo.Record{Topic: "probe"}).FirstErr() == nil {
					latencies = append(latencies, time.Since(sent))
				}
				if len(latencies)%20 == 1 {
					resident, _, _ := node.Metric(ctx, "process_resident_memory_bytes")
					peakMiB = max(peakMiB, resident/(1<<20))
				}
			}
			observed <- latencies
		}()
		began := time.Now()
		work()
		stop()
		latencies := slices.Sorted(slices.Values(<-observed))
		require.NotEmpty(t, latencies)
		t.Logf("%s, %s: the node used up to %.0f MiB; produce latency p50 %s, p99 %s",
			what, time.Since(began).Round(time.Second), peakMiB, latencies[len(latencies)/2], latencies[len(latencies)*99/100])
		return peakMiB
	}
	idle := observe("idle", func() { time.Sleep(10 * time.Second) })
	searching := observe("searching", func() {
		found := consoleClient{}.search(t, node.HTTP, "orders", object{"q": "failed"})
		require.Equal(t, []string{fmt.Sprintf(`{"order":%080d,"status":"FAILED"}`, needle)}, found.values())
		require.True(t, found.Complete)
		require.EqualValues(t, records, found.Examined)
	})
	require.Positive(t, idle)
	require.Less(t, searching-idle, 200.0, "MiB more, for a topic of over 1,000")
}

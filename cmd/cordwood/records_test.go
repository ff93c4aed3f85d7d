package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/admincmd"
	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/transport/client/clienttest"
)

// storedRecord is what a replay must keep.
type storedRecord struct {
	Key, Value []byte
	Headers    []kgo.RecordHeader
	Timestamp  int64
}

func storedOf(r *kgo.Record) storedRecord {
	return storedRecord{r.Key, r.Value, append([]kgo.RecordHeader(nil), r.Headers...), r.Timestamp.UnixMilli()}
}

// fetchRecords reads n records by partition, with a client of its own.
func fetchRecords(t *testing.T, node, topic string, n int) map[int32][]storedRecord {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(node), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond))
	require.NoError(t, err)
	defer c.Close()
	found := map[int32][]storedRecord{}
	for n > 0 {
		fetches := c.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		for _, r := range fetches.Records() {
			found[r.Partition] = append(found[r.Partition], storedOf(r))
			n--
		}
	}
	return found
}

func TestRecordsOnARealNode(t *testing.T) {
	t.Parallel()
	node, _ := serveNode(t, "")
	t.Run("replay", func(t *testing.T) { testReplay(t, node) })
	t.Run("large", func(t *testing.T) { testLargeRecord(t, node) })
	t.Run("delete", func(t *testing.T) { testDeleteRecords(t, node) })
}

func testReplay(t *testing.T, node string) {
	require.Zero(t, cordwood(t, node, "", "topic", "create", "source", "copy", "-p", "3", "-r", "1", "-c", "retention.ms=-1").code)
	binary := []byte{0xff, 0, '\n'}
	records := []*kgo.Record{
		{Key: binary, Value: binary, Headers: []kgo.RecordHeader{{Key: string(binary), Value: binary}}},
		{Key: nil, Value: []byte{}},
		{Key: []byte{}, Value: nil},
		{Key: []byte("base64:/w=="), Value: []byte("base64:/w==")},
		{Value: []byte("two\r\nlines \u2028 \ufffd \x00"), Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "a", Value: []byte{}}, {Key: ""}}},
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(node), kgo.DefaultProduceTopic("source"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	defer producer.Close()
	want := map[int32][]storedRecord{}
	for i, r := range records {
		r.Partition, r.Timestamp = int32(i%2)*2, time.UnixMilli(1_500_000_000_000-int64(i))
		want[r.Partition] = append(want[r.Partition], storedOf(r))
	}
	require.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())

	printed := cordwood(t, node, "", "consume", "source", "-e", "-o", "json")
	r := cordwood(t, node, printed.out, "produce", "copy", "--input", "json")
	require.Zero(t, r.code, r.err)
	require.Equal(t, want, fetchRecords(t, node, "copy", len(records)))

	fake := clienttest.Start(t, "127.0.0.1:0") // a count of acks has a producer of its own, and needs more than one node
	fake.Topic("copy", 3)
	r = cordwood(t, fake.Addr, printed.out, "produce", "copy", "--input", "json", "--acks", "2")
	require.Zero(t, r.code, r.err)
	require.Equal(t, want, fetchRecords(t, fake.Addr, "copy", len(records)))
}

// testLargeRecord follows the hints until a record of 2 MiB is stored.
func testLargeRecord(t *testing.T, node string) {
	value := strings.Repeat("x", 2<<20)
	line := `{"value":"` + value + `"}`
	require.Zero(t, cordwood(t, node, "", "topic", "create", "large", "-p", "1", "-r", "1").code)
	require.Contains(t, cordwood(t, node, value, "produce", "large").err, "raise max.message.bytes")
	require.Contains(t, cordwood(t, node, line, "produce", "large", "--input", "json").err, "raise max.message.bytes")
	require.Zero(t, cordwood(t, node, "", "topic", "alter", "large", "-c", "max.message.bytes=3MiB").code)
	require.Zero(t, cordwood(t, node, line, "produce", "large", "--input", "json").code)
	require.Equal(t, "2097152", cordwood(t, node, "", "consume", "large", "-e", "-f", "%S").out)
}

func testDeleteRecords(t *testing.T, node string) {
	run := func(code int, line string) result {
		t.Helper()
		r := cordwood(t, node, "0\n1\n2\n3\n4\n", strings.Fields(line)...)
		require.Equal(t, code, r.code, "%s: %s", line, r.err)
		return r
	}
	left := func(partition string) string { return run(cli.ExitDone, "consume old -e -f %v -p "+partition).out }
	run(cli.ExitDone, "topic create old -p 2 -r 1 -c retention.ms=7d -c segment.bytes=64MiB")
	configs := decodeOutput[struct {
		Topics []struct{ Configs map[string]string }
	}](t, node, "topic", "describe", "old").Topics[0].Configs
	require.Equal(t, []string{"604800000", "67108864"}, []string{configs["retention.ms"], configs["segment.bytes"]})
	run(cli.ExitDone, "produce old -p 0")
	run(cli.ExitDone, "produce old -p 1")

	require.Contains(t, run(cli.ExitUsage, "topic delete-records old --before 2").err, "deleting up to 4 records of old needs --yes")
	run(cli.ExitDone, "topic delete-records old --before end --dry-run")
	require.Contains(t, run(cli.ExitRefused, "topic delete-records old --before 6 -y").err, "old/0 ends at offset 5")
	require.Equal(t, "01234 01234", left("0")+" "+left("1"))
	run(cli.ExitDone, "topic delete-records old/1 --before -2 -y")
	require.Equal(t, "01234 34", left("0")+" "+left("1"))
	require.Equal(t, []admincmd.RecordDeletion{
		{Topic: "old", Partition: 0, From: 0, To: 2, Status: "deleted"}, {Topic: "old", Partition: 1, From: 3, To: 3, Status: "unchanged"},
	}, decodeOutput[admincmd.RecordDeletionsView](t, node, "topic", "delete-records", "old", "--before", "2", "-y").Partitions)

	run(cli.ExitDone, "topic create compacted -p 1 -r 1 -c cleanup.policy=compact")
	run(cli.ExitDone, "produce compacted -k k")
	run(cli.ExitPartial, "topic delete-records compacted old --before end -y")
	require.Empty(t, left("0")+left("1"))
	require.Contains(t, run(cli.ExitRefused, "topic delete-records compacted --before end -y").err, "cleanup.policy lacks delete")
}

func TestProduceParsesKeyedAndJSONLines(t *testing.T) {
	t.Parallel()
	f := clienttest.Start(t, "127.0.0.1:0")
	f.Handle(kmsg.DescribeConfigs, func(r kmsg.Request) kmsg.Response { // a producer need not have this permission
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp
	})
	for name, c := range map[string]struct {
		flags, in string
		code      int
		want, err string
	}{
		"keyed":      {flags: "-K :", in: "\ufeffa:1:2\r\n\n:\nb:", want: "1 a 3 1:2|0  0 |1 b 0 |"},
		"nulls":      {flags: `-K \t --null-marker NULL`, in: "a\tNULL\nNULL\tb\n", want: "1 a -1 |-1  1 b|"},
		"no-key":     {flags: "-K :", in: "a:1\n\nb\nc:3\n", code: cli.ExitPartial, want: "1 a 1 1|", err: `line 3: it has no key separator ":"`},
		"json":       {flags: "--input json", in: "{\"key\":7,\"value\":{\"a\": 1}}\n \n{\"value\":null}", want: `1 7 8 {"a": 1}|-1  -1 |`},
		"partition":  {flags: "--input json", in: `{"value":"v","partition":1}`, code: cli.ExitUsage, err: "line 1: it is for partition 1"},
		"moved":      {flags: "--input json --repartition", in: `{"value":"v","partition":1}`, want: "-1  1 v|"},
		"utf-16":     {flags: "--input json", in: "\xff\xfe{\x00", code: cli.ExitUsage, err: "looks like UTF-16"},
		"both":       {flags: "--input json -k k", code: cli.ExitUsage, err: "--input json and --key exclude each other"},
		"bad-format": {flags: "--input csv", code: cli.ExitUsage, err: "write lines or json"},
	} {
		f.Topic(name, 1)
		r := cordwood(t, f.Addr, c.in, append([]string{"produce", name}, strings.Fields(c.flags)...)...)
		require.Equal(t, c.code, r.code, "%s: %s", name, r.err)
		require.Contains(t, r.err, c.err, name)
		require.Equal(t, c.want, cordwood(t, f.Addr, "", "consume", name, "-e", "-f", "%K %k %S %v|").out, name)
	}
}

package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The methods in this file use only Kafka's protocol, so tests of backups and mirrors apply them to both systems.

// SharedClient returns the ManualClient that the endpoint's methods use.
func (e *Endpoint) SharedClient() *kgo.Client {
	if e.shared == nil {
		e.shared = e.ManualClient()
	}
	return e.shared
}

// KafkaAdmin returns franz-go's admin client on SharedClient.
func (e *Endpoint) KafkaAdmin() *kadm.Client { return kadm.NewClient(e.SharedClient()) }

// CreateUnreplicated creates a topic with one replica. A config is KEY=VALUE.
func (e *Endpoint) CreateUnreplicated(topic string, partitions int32, configs ...string) {
	e.t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		values[key] = &value
	}
	_, err := e.KafkaAdmin().CreateTopic(e.t.Context(), partitions, 1, values, topic)
	require.NoError(e.t, err)
	e.OffsetRange(topic, partitions-1)
}

// DeleteTopic deletes a topic.
func (e *Endpoint) DeleteTopic(topic string) {
	e.t.Helper()
	_, err := e.KafkaAdmin().DeleteTopic(e.t.Context(), topic)
	require.NoError(e.t, err)
}

// TopicNames returns the sorted names of the topics, without internal ones.
func (e *Endpoint) TopicNames() []string {
	e.t.Helper()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(e.t.Context(), e.SharedClient())
	require.NoError(e.t, err)
	topics := kadm.TopicDetails{}
	for _, topic := range resp.Topics {
		if !topic.IsInternal {
			topics[*topic.Topic] = kadm.TopicDetail{Topic: *topic.Topic}
		}
	}
	return topics.Names()
}

// Metadata waits until a topic exists, and returns its metadata.
func (e *Endpoint) Metadata(topic string) (found kmsg.MetadataResponseTopic) {
	e.t.Helper()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	Await(e.t, LongWait, "the metadata of "+topic, func() error {
		resp, err := req.RequestWith(e.t.Context(), e.SharedClient())
		if err != nil {
			return err
		}
		found = resp.Topics[0]
		return kerr.ErrorForCode(found.ErrorCode)
	})
	return found
}

// Config returns the value of a topic config.
func (e *Endpoint) Config(topic, key string) string {
	e.t.Helper()
	e.Metadata(topic)
	configs, err := e.KafkaAdmin().DescribeTopicConfigs(e.t.Context(), topic)
	require.NoError(e.t, err)
	for _, c := range configs[0].Configs {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

// AlterConfig sets a topic config and waits until it is reported.
func (e *Endpoint) AlterConfig(topic, key, value string) {
	e.t.Helper()
	altered, err := e.KafkaAdmin().AlterTopicConfigs(e.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(e.t, err)
	require.NoError(e.t, altered[0].Err)
	e.AwaitConfig(topic, key, value)
}

// AwaitConfig waits until a topic config has a value.
func (e *Endpoint) AwaitConfig(topic, key, want string) {
	e.t.Helper()
	AwaitEqual(e.t, want, func() string { return e.Config(topic, key) })
}

// SendBatch produces the values to one partition with a ManualClient. A value key=x has that key.
func SendBatch(t *testing.T, c *kgo.Client, topic string, partition int32, values ...string) {
	t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		key, _, _ := strings.Cut(v, "=")
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte(v),
			Headers: []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 50)}}}) // so that compression pays
	}
	require.NoError(t, c.ProduceSync(t.Context(), records...).FirstErr())
}

// Send is SendBatch with a new producer, which knows nothing of earlier topics of that name.
func (e *Endpoint) Send(topic string, partition int32, values ...string) {
	e.t.Helper()
	c := e.ManualClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer c.Close()
	SendBatch(e.t, c, topic, partition, values...)
}

// BeginTransaction sends values to partition 0 in a transaction, and returns the function that ends it and waits for the marker.
func (e *Endpoint) BeginTransaction(topic string, values ...string) (end func(kgo.TransactionEndTry)) {
	e.t.Helper()
	c := e.ManualClient(kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(e.t, c.BeginTransaction())
	SendBatch(e.t, c, topic, 0, values...)
	return func(commit kgo.TransactionEndTry) {
		e.t.Helper()
		before := e.EndOffset(topic, 0)
		require.NoError(e.t, c.EndTransaction(e.t.Context(), commit))
		AwaitValue(e.t, LongWait, "the marker", func() int64 { return e.EndOffset(topic, 0) }, func(end int64) bool { return end > before })
	}
}

// OffsetRange waits until a partition has a leader, and returns its log start offset and high watermark.
func (e *Endpoint) OffsetRange(topic string, partition int32) (start, end int64) {
	e.t.Helper()
	return offsetRange(e.t, e.KafkaAdmin(), topic, partition)
}

func offsetRange(t *testing.T, admin *kadm.Client, topic string, partition int32) (start, end int64) {
	t.Helper()
	Await(t, time.Minute, "the offsets of "+topic, func() error {
		starts, _ := admin.ListStartOffsets(t.Context(), topic) // a failed partition is missing or has its own error
		ends, _ := admin.ListEndOffsets(t.Context(), topic)
		first, hasStart := starts.Lookup(topic, partition)
		last, hasEnd := ends.Lookup(topic, partition)
		start, end = first.Offset, last.Offset
		return Check(hasStart && hasEnd && first.Err == nil && last.Err == nil, first, last)
	})
	return start, end
}

// EndOffset returns the high watermark of a partition.
func (e *Endpoint) EndOffset(topic string, partition int32) int64 {
	e.t.Helper()
	_, end := e.OffsetRange(topic, partition)
	return end
}

// DeleteRecords advances the log start offset of a partition.
func (e *Endpoint) DeleteRecords(topic string, partition int32, before int64) {
	e.t.Helper()
	offsets := kadm.Offsets{topic: {partition: {Topic: topic, Partition: partition, At: before}}}
	deleted, err := e.KafkaAdmin().DeleteRecords(e.t.Context(), offsets)
	require.NoError(e.t, err)
	require.NoError(e.t, deleted.Error())
}

// ReadRecords returns what a consumer gets from a partition, one line for each record.
func (e *Endpoint) ReadRecords(topic string, partition int32, isolation kgo.IsolationLevel) string {
	e.t.Helper()
	c := e.ManualClient(kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	ctx := Context(e.t, time.Minute)
	var out strings.Builder
	for next, end := offsetRange(e.t, kadm.NewClient(c), topic, partition); next < end; {
		fetches := c.PollFetches(ctx)
		require.NoError(e.t, fetches.Err(), "%s/%d at %d of %d", topic, partition, next, end)
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				fmt.Fprintf(&out, "  %d %q time %d codec %d producer %d\n", r.Offset, r.Value[:min(len(r.Value), 20)],
					r.Timestamp.UnixMilli(), r.Attrs.CompressionType(), r.ProducerID)
			}
		})
	}
	return out.String()
}

// CommittedValues returns what a read_committed consumer gets from partition 0, as offset:value. No transaction may be open.
func (e *Endpoint) CommittedValues(topic string) (values []string) {
	e.t.Helper()
	for line := range strings.Lines(e.ReadRecords(topic, 0, kgo.ReadCommitted())) {
		fields := strings.Fields(line)
		values = append(values, fields[0]+":"+strings.Trim(fields[1], `"`))
	}
	return values
}

// CommitOffset commits a group's offset in partition 0.
func (e *Endpoint) CommitOffset(group, topic string, offset int64) {
	e.t.Helper()
	Await(e.t, LongWait, "a commit of "+group, func() error {
		return e.KafkaAdmin().CommitAllOffsets(e.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	})
}

// Offsets are a group's committed offsets, by topic/partition.
type Offsets = map[string]int64

// GroupOffsets returns the committed offsets of a group.
func (e *Endpoint) GroupOffsets(group string) Offsets {
	e.t.Helper()
	offsets := Offsets{}
	Await(e.t, LongWait, "the offsets of "+group, func() error {
		fetched, err := e.KafkaAdmin().FetchOffsets(e.t.Context(), group)
		fetched.Each(func(o kadm.OffsetResponse) { offsets[fmt.Sprint(o.Topic, "/", o.Partition)] = o.At })
		return err
	})
	return offsets
}

// AwaitOffsets waits until a group has exactly these committed offsets.
func (e *Endpoint) AwaitOffsets(group string, want Offsets) {
	e.t.Helper()
	AwaitEqual(e.t, want, func() Offsets { return e.GroupOffsets(group) })
}

// JoinGroup adds a member that commits nothing to a group, and returns the function that removes it.
func (e *Endpoint) JoinGroup(group, topic string) (leave func()) {
	e.t.Helper()
	assigned := make(chan struct{}, 1)
	c := e.ManualClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			select {
			case assigned <- struct{}{}:
			default:
			}
		}))
	Receive(e.t, LongWait, assigned, "an assignment")
	return c.Close
}

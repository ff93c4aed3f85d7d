//go:build integration

package loops

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/logstore/record"
)

// mirrorPatience bounds every wait. Only a failing test waits that long.
const mirrorPatience = 2 * time.Minute

// converges waits until get returns want, and else shows the difference.
func converges[T any](t *testing.T, want T, get func() T) {
	t.Helper()
	got := get()
	for deadline := time.Now().Add(mirrorPatience); !assert.ObjectsAreEqual(want, got) && time.Now().Before(deadline); got = get() {
		time.Sleep(50 * time.Millisecond)
	}
	require.Equal(t, want, got)
}

// side is the source or the target of a mirror, as its applications use it. It may be Kafka or Cordwood.
type side struct {
	t      *testing.T
	seeds  []string
	client *kgo.Client
	admin  *kadm.Client
}

func newSide(t *testing.T, seeds []string) *side {
	c := kafkaClient(t, seeds)
	return &side{t: t, seeds: seeds, client: c, admin: kadm.NewClient(c)}
}

// cli runs a command against a Cordwood cluster.
func (s *side) cli(format string, args ...any) string {
	s.t.Helper()
	return cli(s.t, s.seeds, 0, format+" --timeout 1m", args...)
}

// retry repeats f until it succeeds.
func (s *side) retry(f func() error) {
	s.t.Helper()
	converges(s.t, nil, f)
}

// create creates a topic with one replica. A config is KEY=VALUE.
func (s *side) create(topic string, partitions int32, configs ...string) {
	s.t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		values[key] = &value
	}
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, 1, values, topic)
	require.NoError(s.t, err)
	offsetRange(s.t, s.admin, topic, partitions-1)
}

func (s *side) remove(topic string) {
	s.t.Helper()
	_, err := s.admin.DeleteTopic(s.t.Context(), topic)
	require.NoError(s.t, err)
}

// topics returns the sorted names of the topics, without internal ones.
func (s *side) topics() []string {
	s.t.Helper()
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.t.Context(), s.client)
	require.NoError(s.t, err)
	topics := kadm.TopicDetails{}
	for _, topic := range resp.Topics {
		if !topic.IsInternal {
			topics[*topic.Topic] = kadm.TopicDetail{Topic: *topic.Topic}
		}
	}
	return topics.Names()
}

func (s *side) metadata(topic string) (found kmsg.MetadataResponseTopic) {
	s.t.Helper()
	s.retry(func() error {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(s.t.Context(), s.client)
		if err != nil {
			return err
		}
		found = resp.Topics[0]
		return kerr.ErrorForCode(found.ErrorCode)
	})
	return found
}

func (s *side) config(topic, key string) string {
	s.t.Helper()
	s.metadata(topic)
	configs, err := s.admin.DescribeTopicConfigs(s.t.Context(), topic)
	require.NoError(s.t, err)
	for _, c := range configs[0].Configs {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

func (s *side) alter(topic, key, value string) {
	s.t.Helper()
	altered, err := s.admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(s.t, err)
	require.NoError(s.t, altered[0].Err)
	s.awaitConfig(topic, key, value)
}

func (s *side) awaitConfig(topic, key, want string) {
	s.t.Helper()
	converges(s.t, want, func() string { return s.config(topic, key) })
}

// send is sendBatch with a new producer, which knows nothing of earlier topics of that name.
func (s *side) send(topic string, partition int32, values ...string) {
	s.t.Helper()
	c := kafkaClient(s.t, s.seeds, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
	defer c.Close()
	sendBatch(s.t, c, topic, partition, values...)
}

// begin sends values to partition 0 in a transaction, and returns the function that ends it and waits for the marker.
func (s *side) begin(topic string, values ...string) (end func(kgo.TransactionEndTry)) {
	s.t.Helper()
	c := kafkaClient(s.t, s.seeds, kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(s.t, c.BeginTransaction())
	sendBatch(s.t, c, topic, 0, values...)
	return func(commit kgo.TransactionEndTry) {
		s.t.Helper()
		before := s.end(topic, 0)
		require.NoError(s.t, c.EndTransaction(s.t.Context(), commit))
		eventually(s.t, mirrorPatience, "the marker", func() bool { return s.end(topic, 0) > before })
	}
}

func (s *side) end(topic string, partition int32) int64 {
	s.t.Helper()
	_, end := offsetRange(s.t, s.admin, topic, partition)
	return end
}

func (s *side) deleteBefore(topic string, partition int32, offset int64) {
	s.t.Helper()
	deleted, err := s.admin.DeleteRecords(s.t.Context(), kadm.Offsets{topic: {partition: {Topic: topic, Partition: partition, At: offset}}})
	require.NoError(s.t, err)
	require.NoError(s.t, deleted.Error())
}

// commit commits a group's offset in partition 0.
func (s *side) commit(group, topic string, offset int64) {
	s.t.Helper()
	s.retry(func() error {
		return s.admin.CommitAllOffsets(s.t.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: offset}}})
	})
}

// groupOffsets are a group's committed offsets, by topic/partition.
type groupOffsets = map[string]int64

func (s *side) offsets(group string) groupOffsets {
	s.t.Helper()
	offsets := groupOffsets{}
	s.retry(func() error {
		fetched, err := s.admin.FetchOffsets(s.t.Context(), group)
		fetched.Each(func(o kadm.OffsetResponse) { offsets[fmt.Sprint(o.Topic, "/", o.Partition)] = o.At })
		return err
	})
	return offsets
}

func (s *side) awaitOffsets(group string, want groupOffsets) {
	s.t.Helper()
	converges(s.t, want, func() groupOffsets { return s.offsets(group) })
}

// join adds a member that commits nothing to a group, and returns the function that removes it.
func (s *side) join(group, topic string) (leave func()) {
	s.t.Helper()
	assigned := make(chan struct{}, 1)
	c := kafkaClient(s.t, s.seeds, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			select {
			case assigned <- struct{}{}:
			default:
			}
		}))
	receive(s.t, assigned, "an assignment")
	return c.Close
}

func receive[T any](t *testing.T, from <-chan T, what string) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(mirrorPatience):
		require.FailNow(t, "timed out waiting for "+what)
	}
	return value
}

// partitionLog is all that a mirror preserves of a partition.
type partitionLog struct {
	Start, End int64
	Batches    []record.Header // without leader epochs, epoch markers and empty batches. The verified CRCs cover the records.
}

// logs returns the log of each partition.
func (s *side) logs(topic string) (logs []partitionLog) {
	s.t.Helper()
	s.retry(func() error {
		logs = nil
		described := s.metadata(topic)
		for n := range int32(len(described.Partitions)) {
			log, err := s.readLog(&described, n)
			if err != nil {
				return fmt.Errorf("%s/%d: %w", topic, n, err)
			}
			logs = append(logs, log)
		}
		return nil
	})
	return logs
}

func (s *side) readLog(topic *kmsg.MetadataResponseTopic, n int32) (log partitionLog, err error) {
	log.Start, log.End = offsetRange(s.t, s.admin, *topic.Topic, n)
	var leader *kgo.Broker
	for _, p := range topic.Partitions {
		if p.Partition == n {
			leader = s.client.Broker(int(p.Leader))
		}
	}
	for next := log.Start; next < log.End; {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = n, next, 16<<20
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(s.t.Context(), leader)
		if err != nil {
			return log, err
		}
		fetched := resp.Topics[0].Partitions[0]
		if len(fetched.RecordBatches) == 0 {
			return log, fmt.Errorf("nothing at offset %d: error code %d", next, fetched.ErrorCode)
		}
		for rest := fetched.RecordBatches; len(rest) > 0 && next < log.End; {
			h, err := record.NextBatch(rest)
			if err != nil {
				return log, err
			}
			if next, rest, h.LeaderEpoch = h.EndOffset(), rest[h.Size():], 0; h.Count > 0 && (h.HasProducer() || !h.IsControl()) {
				log.Batches = append(log.Batches, h)
			}
		}
	}
	return log, nil
}

// committed returns the values that a read_committed consumer gets from partition 0, each after its offset. No transaction may be open.
func (s *side) committed(topic string) (values []string) {
	s.t.Helper()
	for line := range strings.Lines(readRecords(s.t, s.seeds, topic, 0, kgo.ReadCommitted())) {
		fields := strings.Fields(line)
		values = append(values, fields[0]+":"+strings.Trim(fields[1], `"`))
	}
	return values
}

// writable reports whether a topic accepts a record. It appends one to partition 0 if so.
func (s *side) writable(topic string) bool {
	s.t.Helper()
	c := kafkaClient(s.t, s.seeds)
	defer c.Close()
	err := c.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Key: []byte("local"), Value: []byte("local")}).FirstErr()
	if err != nil {
		require.ErrorIs(s.t, err, kerr.PolicyViolation)
	}
	return err == nil
}

// loseTail leaves only the first batch of partition 0 in the data directory of a stopped node. To clients, its next start looks like the
// unclean election of a replica that was behind.
func loseTail(t *testing.T, dataDir, topic string) {
	t.Helper()
	segment := filepath.Join(dataDir, topic+"-0", fmt.Sprintf("%020d.log", 0))
	batches, err := os.ReadFile(segment)
	require.NoError(t, err)
	h, err := record.NextBatch(batches)
	require.NoError(t, err)
	require.Less(t, h.Size(), int64(len(batches)))
	require.NoError(t, os.Truncate(segment, h.Size()))
}

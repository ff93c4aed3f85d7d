//go:build integration

package loops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/vfs"
)

// jobQueue is a share group and a topic of the same name.
type jobQueue struct {
	t    *testing.T
	c    *e2e.Cluster
	name string
}

// startQueueCluster starts nodes that allow locks of 100 ms.
func startQueueCluster(t *testing.T, nodes int) *e2e.Cluster {
	t.Helper()
	c := e2e.Start(t, nodes, harness.Options{})
	setResourceConfigs(t, c, kmsg.ConfigResourceTypeBroker, "", "group.share.min.record.lock.duration.ms=100")
	return c
}

func setResourceConfigs(t *testing.T, c *e2e.Cluster, kind kmsg.ConfigResourceType, name string, configs ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	result := e2e.Request(t, c.Answering()[0], 1, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	require.NoError(t, kerr.ErrorForCode(result.ErrorCode), "%v", result.ErrorMessage)
	c.AwaitMetadata()
}

// newJobQueue configures the group, which starts at the beginning, and creates it. The topic must exist.
func newJobQueue(t *testing.T, c *e2e.Cluster, name string, configs ...string) *jobQueue {
	t.Helper()
	q := &jobQueue{t, c, name}
	setResourceConfigs(t, c, kmsg.ConfigResourceTypeGroupConfig, name, append(configs, "share.auto.offset.reset=earliest")...)
	q.reset(-1)
	return q
}

// reset sets the start offset of partition 0.
func (q *jobQueue) reset(offset int64) {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: q.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: q.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
	e2e.Await(q.t, time.Minute, "the reset", func() error {
		resp, err := req.RequestWith(q.t.Context(), q.c.SharedClient())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// shareSession sends raw requests to one node. It acknowledges in partition 0.
type shareSession struct {
	q      *jobQueue
	client *kgo.Client
	node   *kgo.Broker
	topic  [16]byte
	member string
	epoch  int32

	// What the next fetch asks for.
	partitions                     []int32
	minBytes, maxBytes, maxRecords int32
	recordLimit                    bool
}

// session returns a session at the leader of partition 0. Its first fetch opens it.
func (q *jobQueue) session(member string) *shareSession {
	leader := e2e.AwaitValue(q.t, time.Minute, "a running leader", func() *harness.Node { return q.c.Leader(q.name, 0) },
		func(n *harness.Node) bool { return n != nil && n.Answers() })
	client := q.c.Client()
	return &shareSession{
		q: q, client: client, node: client.Broker(leader.ID), topic: q.c.Metadata(q.name).TopicID, member: member,
		partitions: []int32{0}, minBytes: 1, maxBytes: 1 << 20, maxRecords: 500,
	}
}

// fetch returns the acquired ranges as "first-last×deliveries", and the errors. Those of a partition other than 0 begin with "number:".
func (s *shareSession) fetch(wait time.Duration) string {
	topic := kmsg.ShareFetchRequestTopic{TopicID: s.topic}
	for _, p := range s.partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	req := &kmsg.ShareFetchRequest{
		GroupID: &s.q.name, MemberID: &s.member, ShareSessionEpoch: s.epoch, MaxWaitMillis: int32(wait.Milliseconds()),
		MinBytes: s.minBytes, MaxBytes: s.maxBytes, MaxRecords: s.maxRecords, Topics: []kmsg.ShareFetchRequestTopic{topic},
	}
	if s.recordLimit {
		req.ShareAcquireMode = 1
	}
	resp, err := req.RequestWith(s.q.t.Context(), s.node)
	require.NoError(s.q.t, err)
	if resp.ErrorCode != 0 {
		return kerr.TypedErrorForCode(resp.ErrorCode).Message
	}
	s.epoch++
	var results []string
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			prefix := ""
			if p.Partition != 0 {
				prefix = fmt.Sprint(p.Partition, ":")
			}
			if p.ErrorCode != 0 {
				results = append(results, prefix+kerr.TypedErrorForCode(p.ErrorCode).Message)
			}
			for _, a := range p.AcquiredRecords {
				results = append(results, fmt.Sprintf("%s%d-%dx%d", prefix, a.FirstOffset, a.LastOffset, a.DeliveryCount))
			}
		}
	}
	return strings.Join(results, " ")
}

// next waits for records.
func (s *shareSession) next() string {
	return e2e.AwaitValue(s.q.t, time.Minute, "records", func() string { return s.fetch(time.Second) },
		func(got string) bool { return strings.Contains(got, "x") })
}

func (s *shareSession) acknowledge(first, last int64, status kgo.AckStatus) error {
	batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
		FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{int8(status)},
	}
	resp, err := s.node.Request(s.q.t.Context(), &kmsg.ShareAcknowledgeRequest{
		GroupID: &s.q.name, MemberID: &s.member, ShareSessionEpoch: s.epoch, IsRenewAck: status == kgo.AckRenew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch},
		}}}},
	})
	require.NoError(s.q.t, err)
	require.NoError(s.q.t, kerr.ErrorForCode(resp.(*kmsg.ShareAcknowledgeResponse).ErrorCode))
	s.epoch++
	return kerr.ErrorForCode(resp.(*kmsg.ShareAcknowledgeResponse).Topics[0].Partitions[0].ErrorCode)
}

func (s *shareSession) must(first, last int64, status kgo.AckStatus) {
	s.q.t.Helper()
	require.NoError(s.q.t, s.acknowledge(first, last, status))
}

func jobValues(n int) []string { return slices.Repeat([]string{"job"}, n) }

// awaitDeadLetters waits until partition 0 of a topic has exactly these letters, as "offset of the original:value".
func awaitDeadLetters(t *testing.T, c *e2e.Cluster, topic string, want ...string) {
	t.Helper()
	client := c.Client(kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx := e2e.Context(t, time.Minute)
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%s:%s", r.Headers[2].Value, r.Value)) })
	}
	require.Equal(t, want, got)
}

// queueSubtests returns a function that runs a subtest with a topic of one partition and a group, both with the subtest's name.
func queueSubtests(t *testing.T, cluster *e2e.Cluster) func(name string, configs []string, test func(t *testing.T, q *jobQueue)) {
	return func(name string, configs []string, test func(t *testing.T, q *jobQueue)) {
		t.Run(name, func(t *testing.T) {
			c := cluster.For(t)
			c.CreateTopic(name, 1)
			test(t, newJobQueue(t, c, name, configs...))
		})
	}
}

func TestShareDeliveryOnOneNode(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	cluster := startQueueCluster(t, 1)
	run := queueSubtests(t, cluster)
	run("hung-consumer", []string{"share.record.lock.duration.ms=1000"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(3)...)
		hung := q.session("hung")
		require.Equal(t, "0-2x1", hung.next())
		require.Equal(t, "0-2x2", q.session("other").next())
		require.ErrorIs(t, hung.acknowledge(0, 2, kgo.AckAccept), kerr.InvalidRecordState)
	})
	run("closed-connection", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(3)...)
		gone := q.session("gone")
		require.Equal(t, "0-2x1", gone.next())
		gone.must(0, 0, kgo.AckAccept)
		gone.client.Close()
		require.Equal(t, "1-2x2", q.session("other").next())
	})
	run("slow-record", []string{"share.partition.max.record.locks=100"}, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "slow")
		slow, fast := q.session("slow"), q.session("fast")
		require.Equal(t, "0-0x1", slow.next())
		q.c.Send(q.name, 0, jobValues(990)...)
		for first := int64(1); first < 990; first += 99 {
			require.Equal(t, fmt.Sprintf("%d-%dx1", first, first+98), fast.next())
			fast.must(first, first+98, kgo.AckAccept)
			slow.must(0, 0, kgo.AckRenew)
		}
	})
	run("clock-jump", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, "job")
		s := q.session("a")
		require.Equal(t, "0-0x1", s.next())
		require.NoError(t, q.c.Nodes[0].SetClock(time.Hour))
		require.Empty(t, q.session("b").fetch(time.Second))
		require.NoError(t, q.c.Nodes[0].SetClock(-time.Hour))
		s.must(0, 0, kgo.AckRelease)
		require.Equal(t, "0-0x2", s.next())
		s.must(0, 0, kgo.AckAccept)
		require.NoError(t, q.c.Nodes[0].SetClock(0))
	})
	run("retention", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(2)...)
		s := q.session("a")
		require.Equal(t, "0-1x1", s.next())
		s.must(0, 1, kgo.AckAccept)
		q.c.Send(q.name, 0, jobValues(8)...)
		q.c.DeleteRecords(q.name, 0, 7)
		require.Equal(t, "7-9x1", s.next())
		require.Equal(t, 5.0, q.c.MetricSum(`cordwood_share_records_total{outcome="lost_to_retention"}`))
	})
	run("reset", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(4)...)
		s := q.session("a")
		require.Equal(t, "0-3x1", s.next())
		s.must(0, 3, kgo.AckAccept)
		q.reset(2) // while the first session keeps the old state in memory
		require.Equal(t, "2-3x1", q.session("b").next())
	})
	run("re-created", nil, func(t *testing.T, q *jobQueue) {
		q.c.Send(q.name, 0, jobValues(4)...)
		s := q.session("a")
		require.Equal(t, "0-3x1", s.next())
		s.must(0, 3, kgo.AckAccept)
		q.c.DeleteTopic(q.name)
		q.c.CreateTopic(q.name, 1)
		q.c.Send(q.name, 0, jobValues(2)...)
		require.Equal(t, "UNKNOWN_TOPIC_ID", s.fetch(time.Second))
		require.Equal(t, "0-1x1", q.session("b").next())
	})
	run("aborted", []string{"share.isolation.level=read_committed"}, func(t *testing.T, q *jobQueue) {
		q.c.BeginTransaction(q.name, "a", "b")(kgo.TryAbort)
		q.c.BeginTransaction(q.name, "c")(kgo.TryCommit)
		require.Equal(t, "3-4x1", q.session("a").next())
	})
	deadLetters := []string{"errors.deadletterqueue.topic.name=dlq.late", "errors.deadletterqueue.copy.record.enable=true"}
	run("late-dead-letter-topic", deadLetters, func(t *testing.T, q *jobQueue) {
		large := strings.Repeat("x", 5000)
		q.c.Send(q.name, 0, "a", large, "c")
		s := q.session("a")
		require.Equal(t, "0-2x1", s.next())
		s.must(0, 2, kgo.AckReject)
		s.client.Close()
		q.c.CreateTopic("dlq.late", 1, "errors.deadletterqueue.group.enable=true", "max.message.bytes=2000")
		awaitDeadLetters(t, q.c, "dlq.late", "0:a", "1:"+large, "2:c") // it fits once it is compressed
	})
	e2e.AwaitEqual(t, 0.0, func() float64 { return cluster.MetricSum("cordwood_share_sessions") })
}

func TestShareLeaderKilled(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	c := startQueueCluster(t, 3)
	c.CreateTopic("jobs", 1)
	q := newJobQueue(t, c, "jobs")
	c.Send("jobs", 0, jobValues(6)...)
	s := q.session("a")
	require.Equal(t, "0-5x1", s.next())
	s.must(1, 2, kgo.AckAccept)
	s.must(4, 4, kgo.AckRelease)

	leader := c.Leader("jobs", 0)
	require.NoError(t, leader.Kill())
	e2e.AwaitFenced(t, c.Answering()[0], leader, 30*time.Second)
	require.Equal(t, "0-0x1 3-3x1 4-4x2 5-5x1", q.session("a").next())
}

func TestShareDeliversRecordsAtReusedOffsets(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	c := startQueueCluster(t, 3)
	c.CreateTopic("jobs", 1, "commit.durability=memory")
	q := newJobQueue(t, c, "jobs")
	c.Send("jobs", 0, jobValues(20)...)
	s := q.session("a")
	require.Equal(t, "0-19x1", s.next())
	s.must(0, 19, kgo.AckAccept)

	require.NoError(t, c.Kill())
	for _, n := range c.Nodes {
		_, err := n.LosePower(vfs.CrashLose, 1)
		require.NoError(t, err)
	}
	c.StartAll(time.Minute)
	c.AwaitInSync("jobs")
	first := c.EndOffset("jobs", 0)
	require.Less(t, first, int64(20), "the power loss must lose records")
	c.Send("jobs", 0, jobValues(30)...)
	require.Equal(t, fmt.Sprintf("%d-%dx1", first, first+29), q.session("a").next())
}

// TestShareConsumersSurviveKills kills five of twenty consumers, a leader and the coordinator while they work off a backlog.
func TestShareConsumersSurviveKills(t *testing.T) {
	e2e.OptIn(t, "share-groups")
	const records, partitions, consumers, poisonEvery = 100_000, 6, 20, 5000
	c := startQueueCluster(t, 3)
	c.CreateTopic("jobs", partitions)
	c.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	newJobQueue(t, c, "jobs", "errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true",
		"share.delivery.count.limit=10", "share.record.lock.duration.ms=5000")
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()

	var mu sync.Mutex
	accepted := map[int]bool{}
	progress := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(accepted)
	}
	for i := range consumers {
		client := c.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(100))
		running.Go(func() {
			for ctx.Err() == nil {
				polled := client.PollFetches(ctx).Records()
				if i < 5 && progress() > records/10 {
					client.Close() // without acknowledging
					return
				}
				for _, r := range polled {
					n, _ := strconv.Atoi(string(r.Value))
					if n%poisonEvery == 0 {
						r.Ack(kgo.AckReject)
						continue
					}
					r.Ack(kgo.AckAccept)
					mu.Lock()
					accepted[n] = true
					mu.Unlock()
				}
			}
		})
	}

	coordinator := func() *harness.Node {
		return c.Node(int(kadm.NewClient(c.Client()).FindGroupCoordinators(ctx, "jobs")["jobs"].NodeID))
	}
	producer := c.ManualClient()
	for third, victim := range []func() *harness.Node{func() *harness.Node { return c.Leader("jobs", 0) }, coordinator, nil} {
		var batch []*kgo.Record
		for n := third * records / 3; n < (third+1)*records/3; n++ {
			batch = append(batch, &kgo.Record{Topic: "jobs", Partition: int32(n % partitions), Value: []byte(strconv.Itoa(n))})
		}
		var node *harness.Node
		if victim != nil {
			node = victim()
		}
		require.NoError(t, producer.ProduceSync(ctx, batch...).FirstErr())
		if node == nil {
			break
		}
		e2e.AwaitValue(t, time.Minute, "progress", progress, func(n int) bool { return n > third*records/3+1000 })
		require.NoError(t, node.Kill())
		e2e.AwaitFenced(t, c.Answering()[0], node, 30*time.Second)
		c.StartAll(time.Minute)
		c.AwaitInSync("jobs")
	}
	e2e.AwaitValue(t, 2*time.Minute, "all records", progress, func(n int) bool { return n == records-records/poisonEvery })

	letters, reader := map[string]bool{}, c.Client(kgo.ConsumeTopics("dlq.jobs"))
	for len(letters) < records/poisonEvery && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { letters[string(r.Value)] = true })
	}
	for n := 0; n < records; n += poisonEvery {
		require.True(t, letters[strconv.Itoa(n)], "no dead letter for record %d", n)
	}
}

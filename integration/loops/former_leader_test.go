//go:build integration

package loops

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/integration/systems"
)

// kafkaAtFormerLeader are the responses of a Kafka 4.4 node that has led a partition of three records, and now follows it.
const kafkaAtFormerLeader = `
Fetch v10, no epoch: NOT_LEADER_FOR_PARTITION
Fetch v10, old epoch: FENCED_LEADER_EPOCH
Fetch v10, current epoch: NOT_LEADER_FOR_PARTITION
Fetch v10, future epoch: UNKNOWN_LEADER_EPOCH
Fetch v11, no epoch: records, high watermark 3
Fetch v11, old epoch: FENCED_LEADER_EPOCH
Fetch v11, current epoch: records, high watermark 3
Fetch v11, future epoch: UNKNOWN_LEADER_EPOCH
Fetch v17, no epoch: records, high watermark 3
Fetch v17, old epoch: FENCED_LEADER_EPOCH
Fetch v17, current epoch: records, high watermark 3
Fetch v17, future epoch: UNKNOWN_LEADER_EPOCH
Fetch with a rack, no epoch: records, high watermark 3
Fetch with a rack, current epoch: records, high watermark 3
Fetch at the end: empty, high watermark 3
Fetch beyond the end: OFFSET_OUT_OF_RANGE
ListOffsets, no epoch: error 6
OffsetForLeaderEpoch, no epoch: error 6
`

// formerLeader is node 1 after it has handed a partition of three records to node 2.
type formerLeader struct {
	t     *testing.T
	node  *harness.Node
	topic string
	id    [16]byte
	epoch int32 // of the new leader
}

// newFormerLeader creates the topic with Kafka's API alone. address is that of node 1.
func newFormerLeader(t *testing.T, address, topic string, configs ...kmsg.CreateTopicsRequestTopicConfig) *formerLeader {
	at := e2e.At(t, address)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1, Configs: configs,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}}}}
	created, err := create.RequestWith(t.Context(), at.SharedClient())
	require.NoError(t, err)
	require.Zero(t, created.Topics[0].ErrorCode)
	at.Send(topic, 0, "a", "b", "c")

	_, err = at.KafkaAdmin().AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{topic: {0: {2, 1, 3}}})
	require.NoError(t, err)
	f := &formerLeader{t: t, node: &harness.Node{External: address}, topic: topic, id: created.Topics[0].TopicID}
	e2e.Await(t, time.Minute, "node 2 leads", func() error {
		if _, err := at.KafkaAdmin().ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}); err != nil {
			return err
		}
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		p := e2e.Request(t, f.node, 9, req).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
		f.epoch = p.LeaderEpoch
		return e2e.Check(p.Leader == 2, p)
	})
	return f
}

// fetch returns the outcome of a consumer's Fetch.
func (f *formerLeader) fetch(version int16, rack string, epoch int32, offset int64) string {
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = epoch, offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Rack = rack
	req.Topics = []kmsg.FetchRequestTopic{{Topic: f.topic, TopicID: f.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := e2e.Request(f.t, f.node, version, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	switch {
	case got.ErrorCode != 0:
		return kerr.TypedErrorForCode(got.ErrorCode).Message
	case got.PreferredReadReplica >= 0:
		return fmt.Sprint("redirect to ", got.PreferredReadReplica)
	case len(got.RecordBatches) > 0:
		return fmt.Sprint("records, high watermark ", got.HighWatermark)
	}
	return fmt.Sprint("empty, high watermark ", got.HighWatermark)
}

// responses returns a line for each kind of request that a consumer with old metadata can send.
func (f *formerLeader) responses() string {
	epochs := []struct {
		name  string
		value int32
	}{{"no", -1}, {"old", 0}, {"current", f.epoch}, {"future", f.epoch + 1}}
	var b strings.Builder
	b.WriteString("\n")
	for _, version := range []int16{10, 11, 17} {
		for _, epoch := range epochs {
			fmt.Fprintf(&b, "Fetch v%d, %s epoch: %s\n", version, epoch.name, f.fetch(version, "", epoch.value, 0))
		}
	}
	fmt.Fprintf(&b, "Fetch with a rack, no epoch: %s\n", f.fetch(17, "elsewhere", -1, 0))
	fmt.Fprintf(&b, "Fetch with a rack, current epoch: %s\n", f.fetch(17, "elsewhere", f.epoch, 0))
	fmt.Fprintf(&b, "Fetch at the end: %s\n", f.fetch(17, "", -1, 3))
	fmt.Fprintf(&b, "Fetch beyond the end: %s\n", f.fetch(17, "", -1, 4))

	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: f.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}
	listed := e2e.Request(f.t, f.node, 7, list).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	fmt.Fprintf(&b, "ListOffsets, no epoch: error %d\n", listed.ErrorCode)

	ends := kmsg.NewPtrOffsetForLeaderEpochRequest()
	ends.ReplicaID = -1
	ends.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: f.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
	}
	end := e2e.Request(f.t, f.node, 4, ends).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
	fmt.Fprintf(&b, "OffsetForLeaderEpoch, no epoch: error %d\n", end.ErrorCode)
	return b.String()
}

func TestFormerLeaderOfKafka(t *testing.T) {
	e2e.OptIn(t, "oracle-kafka")
	kafka := &systems.Kafka{Script: *kafkaScript, Dir: t.TempDir(), Heap: "400m", JavaOptions: "-XX:TieredStopAtLevel=1"}
	t.Cleanup(func() { require.NoError(t, kafka.Stop()) })
	_, err := kafka.Start(t.Context())
	require.NoError(t, err)
	e2e.AwaitEqual(t, kafkaAtFormerLeader, newFormerLeader(t, kafka.Seeds()[0], "moved").responses)
}

// TestFormerLeaderServesConsumers: some clients repeat a Fetch at the node that has rejected it, and give up if it does so again.
func TestFormerLeaderServesConsumers(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Edges: &harness.EdgeOptions{}})
	// A follower never makes a consumer reset its offset: the leader may have the record.
	want := strings.Replace(kafkaAtFormerLeader, "OFFSET_OUT_OF_RANGE", "NOT_LEADER_FOR_PARTITION", 1)
	// franz-go follows the leader hint only with this error.
	want = strings.Replace(want, "v17, old epoch: FENCED_LEADER_EPOCH", "v17, old epoch: NOT_LEADER_FOR_PARTITION", 1)
	var all []*formerLeader
	for _, rule := range bothRules {
		f := newFormerLeader(t, c.Node(1).External, rule, kmsg.CreateTopicsRequestTopicConfig{Name: "commit.rule", Value: &rule})
		e2e.AwaitEqual(t, want, f.responses)
		all = append(all, f)
	}
	awaitAll := func(offset int64, want string) {
		for _, f := range all {
			e2e.AwaitEqual(t, want, func() string { return f.fetch(17, "", -1, offset) })
		}
	}
	for _, rule := range bothRules {
		c.Send(rule, 0, "d")
	}
	awaitAll(3, "records, high watermark 4")

	for _, other := range c.Others(c.Node(1)) { // clients still reach it
		require.NoError(t, c.Edges.Cut(1, other.ID))
		require.NoError(t, c.Edges.Cut(other.ID, 1))
	}
	awaitAll(4, "NOT_LEADER_FOR_PARTITION")
}

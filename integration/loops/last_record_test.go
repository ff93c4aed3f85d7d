//go:build integration

package loops

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
)

// TestCompactionKeepsTheLastRecord: programs that load a table wait for the record before the end offset, also if it is a tombstone.
func TestCompactionKeepsTheLastRecord(t *testing.T) {
	e2e.Parallel(t)
	c := e2e.Start(t, 3, harness.Options{Settings: "storage: { compaction_interval: 100ms, retention_check_interval: 100ms }"})
	const topic = "table"
	c.CreateTopic(topic, 1, "cleanup.policy=compact", "segment.ms=100", "delete.retention.ms=100", "min.cleanable.dirty.ratio=0")
	for _, r := range []*kgo.Record{
		kgo.KeyStringRecord("a", "1"), kgo.KeyStringRecord("b", "2"), kgo.KeyStringRecord("c", "3"), {Key: []byte("c")}, {Key: []byte("b")},
	} {
		r.Topic = topic
		require.NoError(t, c.SharedClient().ProduceSync(t.Context(), r).FirstErr())
	}
	awaitOnEveryReplica := func(want ...string) {
		for _, n := range c.Nodes {
			e2e.Await(t, time.Minute, fmt.Sprint("the compaction of node ", n.ID), func() error {
				got, err := recordsAt(t, n, topic)
				if err != nil {
					return err
				}
				return e2e.Check(fmt.Sprint(got) == fmt.Sprint(want), got)
			})
		}
	}
	awaitOnEveryReplica("0 a=1", "4 b=") // the tombstone of c has expired, and that of b is as old

	e2e.StopNodes(t, c.Nodes...)
	c.StartAll(time.Minute)
	awaitOnEveryReplica("0 a=1", "4 b=")

	c.AlterConfig(topic, "max.compaction.lag.ms", "60000")
	awaitOnEveryReplica("0 a=1")
}

// recordsAt returns the records that one replica of a topic's first partition serves to a consumer.
func recordsAt(t *testing.T, n *harness.Node, topic string) (records []string, err error) {
	for offset := int64(0); ; {
		p := kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp := &e2e.Request(t, n, 12, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, resp, kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil || next == offset {
			return records, fetched.Err
		}
		for _, r := range fetched.Records {
			records = append(records, fmt.Sprintf("%d %s=%s", r.Offset, r.Key, r.Value))
		}
		offset = next
	}
}

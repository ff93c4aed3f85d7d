//go:build integration

package loops

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/integration/harness"
	"cordwood/integration/internal/e2e"
	"cordwood/logstore/record"
)

// imitated is what a standIn imitates.
type imitated string

const (
	redpanda24 imitated = "Redpanda 24.3"
	redpanda26 imitated = "Redpanda 26.2"
	// plainKafka has the same logs, and Kafka's cluster id and configs. Nothing that is meant for Redpanda may apply to it.
	plainKafka imitated = "Kafka"
)

var (
	commonDefaults = map[string]string{
		"cleanup.policy": "delete", "compression.type": "producer", "max.message.bytes": "1048576", "message.timestamp.type": "CreateTime",
		"retention.bytes": "-1", "retention.ms": "604800000", "segment.bytes": "134217728", "segment.ms": "1209600000",
		"delete.retention.ms": "86400000",
	}
	redpandaDefaults = map[string]string{
		"delete.retention.ms": "-1", "write.caching": "false", "flush.ms": "100", "flush.bytes": "262144",
		"redpanda.remote.read": "false", "redpanda.remote.write": "false", "redpanda.remote.delete": "true",
		"retention.local.target.ms": "86400000", "retention.local.target.bytes": "-1",
	}
	redpanda26Defaults = map[string]string{
		"redpanda.storage.mode": "unset", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": "9223372036854",
		"message.timestamp.before.max.ms": "9223372036854", "message.timestamp.after.max.ms": "3600000",
	}
	// redpanda24Versions limits the APIs of kfake. -1 removes one.
	redpanda24Versions = map[kmsg.Key]int16{
		kmsg.Fetch: 11, kmsg.Metadata: 8, kmsg.ListOffsets: 4, kmsg.ListGroups: 3, kmsg.OffsetFetch: 7, kmsg.DescribeCluster: -1,
		kmsg.DescribeUserSCRAMCredentials: -1, kmsg.AlterUserSCRAMCredentials: -1,
	}
	absentFromRedpanda = []kmsg.Key{
		kmsg.ListConfigResources, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,
	}
)

// standIn is a mirror from kfake, behind a proxy that makes it respond as Redpanda does according to its source code. Redpanda itself is
// never run. m.source reaches kfake directly.
type standIn struct {
	*mirrorTest
	release imitated
	fake    *kfake.Cluster

	mu      sync.Mutex
	configs map[string]map[string]string // those set on each topic
	removed map[string][]int64           // by topic: the offsets of fences and compacted records
	starts  map[string]int               // by topic: how often it was fetched from offset 0

	sourceACLs   []access.Rule
	sourceQuotas []kmsg.DescribeClientQuotasResponseEntry
}

func newStandIn(t *testing.T, r imitated, target harness.Options) *standIn {
	clusterID := "redpanda.5d1c2b1e-7a40-4c53-9a0e-3f6f0c8d2b11"
	if r == plainKafka {
		clusterID = "kafka"
	}
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(clusterID))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	s := &standIn{mirrorTest: mirrorBetween(t, fake.ListenAddrs()[0], startMirrorNodes(t, 1, target)), release: r, fake: fake,
		configs: map[string]map[string]string{}, removed: map[string][]int64{}, starts: map[string]int{}}
	s.from.intercept(s.respond)
	return s
}

func (s *standIn) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// create adds a topic of one partition. configs are KEY=VALUE.
func (s *standIn) create(topic string, configs ...string) {
	own := map[string]string{}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		own[name] = value
	}
	s.locked(func() { s.configs[topic] = own })
	require.NoError(s.t, s.fake.CreateTopic(topic, 1, map[string]string{"retention.ms": "-1"}))
}

// write produces one batch of KEY=VALUE records. Their timestamps begin at a time, a second apart.
func (s *standIn) write(topic string, from time.Time, records ...string) {
	producer := s.source.ManualClient(kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	for i, text := range records {
		key, value, _ := strings.Cut(text, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: from.Add(time.Duration(i) * time.Second)}
		producer.Produce(s.t.Context(), r, func(_ *kgo.Record, err error) { assert.NoError(s.t, err) })
	}
	require.NoError(s.t, producer.Flush(s.t.Context()))
}

// remove takes the record at an offset out of all later fetches.
func (s *standIn) remove(topic string, offset int64) {
	s.locked(func() { s.removed[topic] = append(s.removed[topic], offset) })
}

// appendUnfetchable appends a batch that takes an offset and is never sent, like a fence or a placeholder.
func (s *standIn) appendUnfetchable(topic string) {
	s.remove(topic, s.source.EndOffset(topic, 0))
	s.write(topic, time.Now(), "never=sent")
}

// transact commits a transaction, which takes three offsets: the fence, the record and the marker.
func (s *standIn) transact(topic, value string) {
	s.appendUnfetchable(topic)
	s.source.BeginTransaction(topic, value)(kgo.TryCommit)
}

func (s *standIn) readsFromStart(topic string) (n int) {
	s.locked(func() { n = s.starts[topic] })
	return n
}

// asSource returns the stand-in as the cluster of a command.
func (s *standIn) asSource() *e2e.Endpoint { return e2e.At(s.t, s.from.address.String()) }

func (s *standIn) respond(req kmsg.Request, forward func() kmsg.Response) kmsg.Response {
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		s.countStarts(fetch)
	}
	resp := forward()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		s.limitAPIs(resp)
	case *kmsg.DescribeConfigsResponse:
		for i := range resp.Resources {
			if r := &resp.Resources[i]; r.ResourceType == kmsg.ConfigResourceTypeTopic && r.ErrorCode == 0 {
				r.Configs = s.describe(r.ResourceName)
			}
		}
	case *kmsg.FetchResponse:
		s.editFetch(resp)
	case *kmsg.DescribeACLsResponse: // never SECURITY_DISABLED
		resp.ErrorCode, resp.Resources = 0, nil
		for _, acl := range s.sourceACLs {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: acl.Kind, ResourceName: acl.Name, ResourcePatternType: acl.Pattern,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{
					{Principal: acl.Principal, Host: acl.Host, Operation: acl.Operation, PermissionType: acl.Permission},
				}})
		}
	case *kmsg.DescribeClientQuotasResponse:
		resp.Entries = s.sourceQuotas
	}
	return resp
}

func (s *standIn) limitAPIs(resp *kmsg.ApiVersionsResponse) {
	for i, api := range resp.ApiKeys {
		if newest, limited := redpanda24Versions[kmsg.Key(api.ApiKey)]; limited && s.release == redpanda24 {
			resp.ApiKeys[i].MaxVersion = newest
		}
	}
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool {
		return api.MaxVersion < 0 || slices.Contains(absentFromRedpanda, kmsg.Key(api.ApiKey))
	})
}

func (s *standIn) describe(topic string) (configs []kmsg.DescribeConfigsResponseResourceConfig) {
	values := maps.Clone(commonDefaults)
	if s.release != plainKafka {
		maps.Copy(values, redpandaDefaults)
	}
	if s.release == redpanda26 {
		maps.Copy(values, redpanda26Defaults)
	}
	maps.Copy(values, s.configs[topic])
	for name, value := range values {
		source := kmsg.ConfigSourceDefaultConfig
		if s.configs[topic][name] != "" && !strings.HasPrefix(name, "redpanda.remote.") { // as if they equalled the cluster's
			source = kmsg.ConfigSourceDynamicTopicConfig
		}
		configs = append(configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: source})
	}
	return configs
}

func (s *standIn) nameOf(name string, id [16]byte) string {
	if name != "" {
		return name
	}
	return s.fake.TopicIDInfo(id).Topic
}

func (s *standIn) countStarts(req *kmsg.FetchRequest) {
	for _, t := range req.Topics {
		if t.Partitions[0].FetchOffset == 0 {
			s.locked(func() { s.starts[s.nameOf(t.Topic, t.TopicID)]++ })
		}
	}
}

func (s *standIn) editFetch(resp *kmsg.FetchResponse) {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			p.RecordBatches = s.withoutRecords(p.RecordBatches, s.removed[s.nameOf(t.Topic, t.TopicID)])
		}
	}
}

// withoutRecords leaves no empty batch. Like the compaction of older releases, it moves timestamps by the first survivor's delta.
func (s *standIn) withoutRecords(batches []byte, offsets []int64) []byte {
	out := []byte{}
	for len(batches) > 0 {
		h, err := record.NextBatch(batches)
		var r record.RecordReader
		if !assert.NoError(s.t, err) || !assert.NoError(s.t, r.Reset(&h, batches)) {
			return nil
		}
		var keep []bool
		var times []int64 // of the survivors
		for r.Next() {
			kept := !slices.Contains(offsets, r.Record.Offset)
			if keep = append(keep, kept); kept {
				times = append(times, r.Record.Timestamp)
			}
		}
		if len(times) == len(keep) {
			out = append(out, batches[:h.Size()]...)
		} else if len(times) > 0 {
			assert.NoError(s.t, r.Reset(&h, batches))
			rewritten, err := r.Rewrite(nil, record.Rewriting{Keep: keep})
			assert.NoError(s.t, err)
			moved := h
			moved.Count, moved.BaseTimestamp = int32(len(times)), times[0]
			moved.MaxTimestamp = times[len(times)-1] + times[0] - h.BaseTimestamp
			out = record.AppendBatch(out, moved, rewritten[record.HeaderSize:])
		}
		batches = batches[h.Size():]
	}
	return out
}

// awaitEnd waits until the copier has reported that a topic has all offsets of its source.
func (s *standIn) awaitEnd(topic string) {
	s.t.Helper()
	e2e.AwaitEqual(s.t, true, func() bool { return s.state().Topics[topic] != nil })
	e2e.AwaitEqual(s.t, s.source.EndOffset(topic, 0), func() int64 { return s.target.EndOffset(topic, 0) })
	s.awaitRound()
	e2e.AwaitEqual(s.t, false, func() bool { return s.partition(topic, 0).Behind })
}

package api_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/api/apitest"
)

const (
	ofBroker = kmsg.ConfigResourceTypeBroker
	ofTopic  = kmsg.ConfigResourceTypeTopic
)

// synonymsOf describes configs of a resource, or all, as "name=value/source", their synonyms, and whether they are read-only.
func synonymsOf(w *apitest.Cluster, kind kmsg.ConfigResourceType, resource string, names ...string) (l []string) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: resource, ConfigNames: names}}
	for _, c := range w.Call(4, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		line := fmt.Sprintf("%s=%s/%d", c.Name, *c.Value, c.Source)
		for _, s := range c.ConfigSynonyms {
			line += fmt.Sprintf(" %s/%d", *s.Value, s.Source)
		}
		if c.ReadOnly {
			line += " read-only"
		}
		l = append(l, line)
	}
	return l
}

func TestDescribesEveryLayerOfADynamicDefault(t *testing.T) {
	w := apitest.New(t, 1, 2)
	var err error
	w.Handlers.Node.TopicDefaults.Settings, err = metadata.NewDefaults(map[string]string{metadata.SettingRetentionBytes: "40"})
	require.NoError(t, err)
	const name = "log.retention.bytes"
	created(t, w, "orders", 1, 1, metadata.SettingRetentionBytes, "10")
	require.Empty(t, synonymsOf(w, ofBroker, ""), "a tool that writes the list back must not pin the derived min.insync.replicas")
	require.Zero(t, edited(w, ofBroker, "", setting, name, "30"))
	require.Zero(t, edited(w, ofBroker, "1", setting, name, " 20"))
	require.Zero(t, edited(w, ofBroker, "2", setting, name, "99"))
	require.Equal(t, []string{"retention.bytes=10/1 10/1 20/2 30/3 40/4 -1/5"}, synonymsOf(w, ofTopic, "orders", "retention.bytes"))
	require.Equal(t, []string{"log.preallocate=false/5 false/5 read-only", name + "=20/2 20/2 30/3 40/4 -1/5"},
		synonymsOf(w, ofBroker, "1", name, "log.preallocate"))
	require.Equal(t, []string{name + "=30/3 30/3"}, synonymsOf(w, ofBroker, ""))

	require.Zero(t, edited(w, ofTopic, "orders", deletion, metadata.SettingRetentionBytes, ""))
	require.Zero(t, edited(w, ofBroker, "1", deletion, name, ""))
	require.Equal(t, "30 3 5", described(w, "orders", metadata.SettingRetentionBytes))
	require.Zero(t, edited(w, ofBroker, "", deletion, name, ""))
	require.Equal(t, "40 4 5", described(w, "orders", metadata.SettingRetentionBytes))
}

func TestRejectsInvalidBrokerConfigsWhole(t *testing.T) {
	w := apitest.New(t, 1, 2)
	w.Handlers.Node.MaxRequestBytes = 1 << 20
	created(t, w, "orders", 1, 1, metadata.SettingMaxCompactionLagMS, "5000")
	require.Zero(t, edited(w, ofBroker, "2", setting, "log.cleaner.min.compaction.lag.ms", "1000"))
	before := w.Image().Index()
	for _, x := range [][4]string{
		{"", "log.retention.ms", "-2", "must be at least -1"},
		{"", "log.retention.ms", "0", "must be -1 (no limit) or at least 1"},
		{"1", "log.retention.ms", " 00", "must be -1 (no limit) or at least 1"},
		{"", "log.retention.ms", "3d", "must be a 64-bit integer"},
		{"", "log.level", "loud", "must be one of debug, info, warn, error"},
		{"", "max.connections", "0", "must be at least 100"},
		{"", "num.partitions", "10000", "must be less than 10000"},
		{"", "message.max.bytes", "1048576", "less than limits.request_max_bytes (1048576)"},
		{"", "retention.ms", "1", "set log.retention.ms"},
		{"", "log.retention.hours", "1", "set log.retention.ms"},
		{"", "log.preallocate", "true", "not a dynamic broker config"},
		{"", "allow.everyone.if.no.acl.found", "true", "not a dynamic broker config"},
		{"1", "connections.max.reauth.ms", "0", "not a dynamic broker config"},
		{"1", "min.insync.replicas", "1", "set it for the cluster"},
		{"1", "commit.rule", "quorum", "set it for the cluster"},
		{"1", "commit.durability", "disk", "set it for the cluster"},
		{"1", "log.cleanup.policy", "compact", "set it for the cluster"},
		{"1", "unclean.leader.election.enable", "true", "set it for the cluster"},
		{"", "log.cleaner.max.compaction.lag.ms", "999", "on node 2: "},
		{"1", "log.cleaner.min.compaction.lag.ms", "5001", "for topic orders on node 1: "},
	} {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: ofBroker, ResourceName: x[0],
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.roll.ms", Value: new("5")}, {Name: x[1], Value: &x[2]}}}}
		for _, req.ValidateOnly = range []bool{true, false} {
			r := w.Call(1, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
			require.Equal(t, kerr.InvalidRequest.Code, r.ErrorCode, x)
			require.Contains(t, *r.ErrorMessage, x[3])
		}
		req.ValidateOnly, req.Resources[0].Configs = true, req.Resources[0].Configs[:1]
		require.Zero(t, w.Call(1, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	require.Equal(t, before, w.Image().Index())
}

func TestDynamicConfigsAreReadOnlyBelowTheirLevel(t *testing.T) {
	w := apitest.NewAt(t, metadata.TransactionsLevel, 1)
	require.Equal(t, kerr.InvalidUpdateVersion.Code, edited(w, ofBroker, "", setting, "log.retention.bytes", "1"))
	require.Equal(t, []string{"log.retention.bytes=-1/5 -1/5 read-only"}, synonymsOf(w, ofBroker, "1", "log.retention.bytes"))
	require.Zero(t, edited(w, ofBroker, "", setting, metadata.SettingLeaderRate, "1"))
}

func TestDynamicDefaultsOfNewTopics(t *testing.T) {
	w := apitest.New(t, 1, 2, 3)
	created(t, w, "old", 1, 3)
	w.Handlers.Node.InitialTopicConfigs = map[string]string{minAcks: "all", metadata.SettingMinISR: "1"}
	require.Zero(t, edited(w, ofBroker, "", setting,
		rule, "quorum", durability, "disk", minAcks, "0", metadata.SettingMinISR, "3", metadata.SettingPartitions, "2"))
	require.Zero(t, edited(w, ofBroker, "", kmsg.IncrementalAlterConfigOpAppend, "log.cleanup.policy", "compact"))

	require.Zero(t, created(t, w, "new", -1, -1).ErrorCode)
	require.Equal(t, []string{"quorum disk wait-all 3", "quorum disk wait-all 3"}, records(w, "new"))
	require.Equal(t, map[string]string{rule: "quorum", durability: "disk", "cleanup.policy": "delete,compact"}, w.Image().Topic("new").Configs)
	require.Equal(t, []string{"isr memory wait-all 3"}, records(w, "old"))
	require.Equal(t, []string{"cleanup.policy=delete/5 delete/5", "commit.rule=isr/5", "min.insync.replicas=3/3 3/3 1/5"},
		synonymsOf(w, ofTopic, "old", "cleanup.policy", rule, metadata.SettingMinISR))

	require.Zero(t, edited(w, ofBroker, "", setting, metadata.SettingReplicationFactor, "2", metadata.SettingAutoCreate, "true"))
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.Topics = true, []kmsg.MetadataRequestTopic{{Topic: new("auto")}}
	w.Call(12, req)
	require.Equal(t, []string{"isr disk wait-all 2", "isr disk wait-all 2"}, records(w, "auto"))

	require.Zero(t, edited(w, ofBroker, "", deletion, metadata.SettingMinISR, ""))
	require.Equal(t, []string{"isr memory wait-all 1"}, records(w, "old"), "the static default applies again")
}

func TestDynamicPartitionLimitIsPerNode(t *testing.T) {
	w := limitedTo(t, 1)
	require.Zero(t, edited(w, ofBroker, "", setting, metadata.SettingMaxPartitions, "9"))
	require.Zero(t, edited(w, ofBroker, "2", setting, metadata.SettingMaxPartitions, "3"))
	require.Zero(t, created(t, w, "a", 3, 3).ErrorCode)
	x := created(t, w, "b", 1, 3)
	require.Equal(t, overLimit(2, 3, 1, 3), codeAndMessage(x.ErrorCode, x.ErrorMessage))
}

func TestProduceFollowsADynamicDefault(t *testing.T) {
	w := apitest.New(t, 1)
	w.Handlers.Replicas = apitest.NewLogs(t, w)
	created(t, w, "orders", 1, 1, metadata.SettingRetentionMS, "-1")
	produce := func() int16 {
		return w.Call(10, produceOf(1, "orders", map[int32][]byte{0: batch("x")})).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	}
	require.Zero(t, produce())
	require.Zero(t, edited(w, ofBroker, "", setting, "message.max.bytes", "10"))
	require.Equal(t, kerr.MessageTooLarge.Code, produce())
	require.Zero(t, edited(w, ofBroker, "1", setting, "message.max.bytes", "1000"))
	require.Zero(t, produce())
}

// overrides records the levels that a logger is given.
type overrides []string

func (*overrides) Level() slog.Level       { return slog.LevelWarn }
func (o *overrides) Override(level string) { *o = append(*o, level) }

func TestRootLoggerChangesWithoutTheController(t *testing.T) {
	const ofLogger = kmsg.ConfigResourceTypeBrokerLogger
	w, levels := apitest.New(t, 1, 2), new(overrides)
	w.Handlers.Node.Logger = levels
	before := w.Image().Index()
	require.Equal(t, []string{"root=WARN/6"}, synonymsOf(w, ofLogger, "1"))
	require.Zero(t, edited(w, ofLogger, "1", setting, "root", "TRACE"))
	require.Zero(t, edited(w, ofLogger, "1", deletion, "root", ""))
	require.Equal(t, kerr.InvalidConfig.Code, edited(w, ofLogger, "1", setting, "root", "LOUD"))
	require.Equal(t, kerr.InvalidConfig.Code, edited(w, ofLogger, "1", setting, "kafka.controller", "INFO"))
	require.Equal(t, kerr.InvalidRequest.Code, edited(w, ofLogger, "1", setting, "root", "INFO", "kafka.controller", "INFO"))
	require.Equal(t, kerr.InvalidRequest.Code, edited(w, ofLogger, "2", setting, "root", "INFO"))
	require.Equal(t, overrides{"debug", ""}, *levels)
	require.Equal(t, before, w.Image().Index())
}

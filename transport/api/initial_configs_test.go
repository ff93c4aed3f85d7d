package api_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/transport/api/apitest"
)

func TestCommitDefaultsAreStoredWithNewTopics(t *testing.T) {
	w := apitest.New(t, 1, 2, 3)
	require.Zero(t, created(t, w, "old", 1, 3).ErrorCode)
	initial := map[string]string{rule: "quorum", durability: "disk", minAcks: "3", metadata.SettingMinISR: "3"}
	w.Handlers.Node.InitialTopicConfigs = initial

	require.Zero(t, created(t, w, "new", 1, 3).ErrorCode)
	require.Equal(t, []string{"quorum disk wait-all 3"}, records(w, "new"))
	require.Equal(t, initial, w.Image().Topic("new").Configs)
	require.Equal(t, "isr 5 2", described(w, "old", rule))
	require.Equal(t, "0 5 2", described(w, "old", minAcks))

	require.Zero(t, created(t, w, "pair", 1, 2).ErrorCode)
	require.Equal(t, []string{"isr disk wait-all 2"}, records(w, "pair"))
	require.Equal(t, "2 4 2", described(w, "pair", minAcks))

	require.Zero(t, created(t, w, "own", 1, 3, rule, "isr", metadata.SettingMinISR, "1").ErrorCode)
	require.Equal(t, []string{"isr disk wait-all 1"}, records(w, "own"))
	require.Zero(t, altered(w, "own", false, map[string]*string{metadata.SettingMinISR: nil, durability: nil}).ErrorCode)
	require.Equal(t, []string{"isr disk wait-all 3"}, records(w, "own"), "deleted configs revert to the node's defaults")
}

// ownConfigs returns the configs that a tool such as Terraform's provider takes for the topic's own.
func ownConfigs(w *apitest.Cluster, topic string) map[string]string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	own := map[string]string{}
	for _, c := range w.Call(4, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own[c.Name] = *c.Value
		}
	}
	return own
}

// sourcesOf returns the value and source of each synonym of a topic config.
func sourcesOf(w *apitest.Cluster, topic, name string) (l []string) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name}},
	}
	for _, s := range w.Call(4, req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].ConfigSynonyms {
		l = append(l, fmt.Sprint(*s.Value, " ", s.Source))
	}
	return l
}

func TestValueThatDeletionRestoresIsInherited(t *testing.T) {
	const minISR, policy = metadata.SettingMinISR, metadata.SettingCleanupPolicy
	w := apitest.New(t, 1, 2, 3)
	initial := map[string]string{rule: "quorum", durability: "disk", minAcks: "2", minISR: "3", policy: "compact, delete"}
	w.Handlers.Node.InitialTopicConfigs = initial

	result := created(t, w, "t", 1, 3)
	require.Zero(t, result.ErrorCode)
	for _, c := range result.Configs {
		require.NotEqual(t, int8(kmsg.ConfigSourceDynamicTopicConfig), c.Source, c.Name)
	}
	require.Empty(t, ownConfigs(w, "t"))
	require.Equal(t, []string{"3 STATIC_BROKER_CONFIG", "1 DEFAULT_CONFIG"}, sourcesOf(w, "t", minISR))
	_, carried := w.Handlers.TopicConfigValues(w.Image(), w.Image().Topic("t"))
	require.ElementsMatch(t, slices.Collect(maps.Keys(initial)), carried, "a copy of the topic gets them")

	require.Zero(t, altered(w, "t", false, to(policy, "delete")).ErrorCode)
	require.Equal(t, map[string]string{policy: "delete"}, ownConfigs(w, "t"))
	require.Equal(t, []string{"delete DYNAMIC_TOPIC_CONFIG", "compact,delete STATIC_BROKER_CONFIG", "delete DEFAULT_CONFIG"},
		sourcesOf(w, "t", policy))
	require.Zero(t, altered(w, "t", false, map[string]*string{policy: nil}).ErrorCode)
	require.Empty(t, ownConfigs(w, "t"))

	w.Handlers.Node.InitialTopicConfigs = map[string]string{rule: "quorum", durability: "disk", minISR: "2", policy: "compact,delete"}
	require.Equal(t, map[string]string{minISR: "3", minAcks: "2"}, ownConfigs(w, "t"), "deletion would change these now")
}

func TestStoredDynamicDefaultIsInherited(t *testing.T) {
	w := apitest.New(t, 1, 2, 3)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: rule, Value: new("quorum")}}}}
	require.Zero(t, w.Call(1, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	require.Zero(t, created(t, w, "t", 1, 3).ErrorCode)
	require.Equal(t, []string{"quorum DYNAMIC_DEFAULT_BROKER_CONFIG"}, sourcesOf(w, "t", rule))
}

// TestDefaultThatAClientSetsIsItsOwn: a declarative tool would otherwise set it again in every run.
func TestDefaultThatAClientSetsIsItsOwn(t *testing.T) {
	const minISR, policy = metadata.SettingMinISR, metadata.SettingCleanupPolicy
	w := apitest.New(t, 1, 2, 3)
	w.Handlers.Node.InitialTopicConfigs = map[string]string{minISR: "3", policy: "compact"}
	require.Zero(t, created(t, w, "t", 1, 3, minISR, "3").ErrorCode)
	require.Equal(t, map[string]string{minISR: "3"}, ownConfigs(w, "t"))

	require.Zero(t, altered(w, "t", false, to(policy, "compact")).ErrorCode)
	require.Equal(t, map[string]string{minISR: "3", policy: "compact"}, ownConfigs(w, "t"))

	require.Zero(t, altered(w, "t", false, map[string]*string{minISR: nil}).ErrorCode)
	require.Equal(t, map[string]string{policy: "compact"}, ownConfigs(w, "t"))

	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: minISR, Value: new("3")}}}}
	require.Zero(t, w.Call(2, replace).(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode)
	require.Equal(t, map[string]string{minISR: "3"}, ownConfigs(w, "t"))
	require.Equal(t, w.Handlers.Node.InitialTopicConfigs, w.Image().Topic("t").Configs)
}

package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func setForCluster(name, value string) *AlterBrokerConfigs {
	return &AlterBrokerConfigs{Brokers: []BrokerConfigChange{{Broker: NoNode, Set: map[string]string{name: value}}}}
}

func TestDynamicDefaultsFollowKafkasPrecedence(t *testing.T) {
	static, err := NewDefaults(map[string]string{SettingRetentionMS: "4"})
	require.NoError(t, err)
	const name = "log.retention.ms"
	cluster, node := map[string]string{name: "3"}, map[string]string{name: "2"}
	retention := func(d DynamicConfigs, topic *Topic) int64 { return static.Effective(d.Inherit(topic)).RetentionMS }
	own := &Topic{Name: "t", Configs: map[string]string{SettingRetentionMS: "1"}}
	require.EqualValues(t, 1, retention(DynamicConfigs{node, cluster}, own))
	plain := &Topic{Name: "t", Configs: map[string]string{SettingSegmentMS: "9"}}
	require.EqualValues(t, 2, retention(DynamicConfigs{node, cluster}, plain))
	require.EqualValues(t, 3, retention(DynamicConfigs{Cluster: cluster}, plain))
	require.EqualValues(t, 4, retention(DynamicConfigs{}, plain))
	require.Equal(t, map[string]string{SettingSegmentMS: "9"}, plain.Configs, "a default never becomes the topic's own")
}

func TestEveryDynamicDefaultReachesOnlyTheTopicsThatInheritIt(t *testing.T) {
	static, err := NewDefaults(nil)
	require.NoError(t, err)
	for _, s := range BrokerSettings() {
		if s.Topic == "" || s.Topic == SettingLeaderRacks { // that one configures no log; see Image.LeaderRacks
			continue
		}
		var d DynamicConfigs
		for _, raw := range []string{"true", "2", "2000000", "0.25", "compact", "gzip", "LogAppendTime", "quorum", "disk"} {
			if value, err := s.Accept(raw); err == nil {
				d.Cluster = map[string]string{s.Name: value}
			}
		}
		require.False(t, d.Empty(), s.Name)
		require.Equal(t, s.Initial, static.Effective(d.Inherit(&Topic{Name: "t"})) == static.Effective(nil), s.Name)
		for _, name := range InternalTopics {
			require.Equal(t, static.Effective(nil), static.Effective(d.Inherit(&Topic{Name: name})), "%s for %s", s.Name, name)
		}
	}
}

func TestClusterWideMinISRRewritesInheritingTopics(t *testing.T) {
	w := newWorldOf(t, OperationsLevel, 1, 2, 3)
	three := []int32{1, 2, 3}
	plain := w.topic("plain", 2, three, three)
	w.topic("single", 1, []int32{1})
	w.topic(OffsetsTopic, 2, three)
	own := w.topic("own", 2, three)
	require.NoError(t, w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: own.Topic, Set: map[string]string{SettingMinISR: "2"}}}}))
	minISRs := func() (l []int32) {
		for _, name := range []string{"plain", "single", OffsetsTopic, "own"} {
			for _, p := range w.s.Image().Topic(name).Partitions {
				l = append(l, p.MinISR)
			}
		}
		return l
	}
	remove := func(static int32) {
		change := BrokerConfigChange{Broker: NoNode, Remove: []string{SettingMinISR}, StaticMinISR: static}
		require.NoError(t, w.one(&AlterBrokerConfigs{Brokers: []BrokerConfigChange{change}}))
	}
	epoch := w.at(plain).PartitionEpoch
	require.NoError(t, w.one(setForCluster(SettingMinISR, "5")))
	require.Equal(t, []int32{3, 3, 1, 2, 2}, minISRs())
	require.Equal(t, epoch+1, w.at(plain).PartitionEpoch, "proposals made under the old value are fenced")
	require.EqualValues(t, 3, w.at(w.topic("raced", 2, three)).MinISR, "its proposer had not seen the default")

	require.NoError(t, w.one(setForCluster(SettingMinISR, "1")))
	require.Equal(t, []int32{1, 1, 1, 2, 2}, minISRs())
	remove(0)
	require.Equal(t, []int32{2, 2, 1, 2, 2}, minISRs())
	require.NoError(t, w.one(setForCluster(SettingMinISR, "1")))
	remove(3)
	require.Equal(t, []int32{3, 3, 1, 2, 2}, minISRs())
}

func TestDynamicConfigsNeedTheirLevel(t *testing.T) {
	w := newWorldOf(t, TransactionsLevel, 1, 2, 3)
	require.NoError(t, w.s.Image().CheckLevel(setForCluster(SettingLeaderRate, "1")))
	cmd := setForCluster(SettingMinISR, "3")
	require.ErrorIs(t, w.s.Image().CheckLevel(cmd), ErrLevel)

	before := w.topic("before", 2, []int32{1, 2, 3})
	require.NoError(t, w.one(cmd), "the releases store any name")
	require.EqualValues(t, 2, w.at(before).MinISR)
	require.EqualValues(t, 2, w.at(w.topic("after", 2, []int32{1, 2, 3})).MinISR)
}

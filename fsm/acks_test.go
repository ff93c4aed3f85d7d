package fsm

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/fsm/metadata"
)

// The golden file never changes: every later version must read it.
func TestReadsSnapshotWithStrictAcks(t *testing.T) {
	const level = metadata.AcksLevel
	two := map[string]string{metadata.SettingMinAcks: "2"}
	create := func(i int, name string) metadata.Command {
		return &metadata.CreateTopics{Topics: []metadata.NewTopic{{ID: topic(i), Name: name, Assignment: [][]int32{{1, 2}}, Configs: two}}}
	}
	set := func(i int, configs map[string]string) metadata.Command {
		return &metadata.AlterTopicConfigs{Topics: []metadata.TopicConfigChange{{Topic: topic(i), Set: configs}}}
	}
	f := New(Options{})
	for i, cmd := range []metadata.Command{
		&metadata.SetCluster{ClusterID: "cluster", Level: level - 1}, register(1, level), register(2, level),
		&metadata.UnfenceBroker{Broker: metadata.BrokerEpoch{ID: 1, Epoch: 12}},
		create(0, "set-before"), create(1, "set-again"), create(2, "other-config"), set(0, two),
		&metadata.SetLevel{Level: level},
		set(1, two), set(2, map[string]string{metadata.SettingRetentionMS: "1"}), create(3, "new"),
	} {
		r := f.Apply(entry(t, uint64(11+i), cmd)).(metadata.Result)
		require.NoError(t, errors.Join(append(r.Items, r.Err)...))
	}
	exempt := map[string]bool{}
	for topic := range goldenSnapshot(t, "testdata/snapshot-1-level-18", f).Image().Topics() {
		exempt[topic.Name] = topic.ExemptsAcksAll()
	}
	require.Equal(t, map[string]bool{"set-before": true, "set-again": false, "other-config": true, "new": false}, exempt)
}

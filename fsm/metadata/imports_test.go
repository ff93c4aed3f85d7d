package metadata

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

func importSamples() []Command {
	id, req := record.TopicID{1, 2, 3}, RequestID{0xab}
	return []Command{
		&CreateTopics{Topics: []NewTopic{{
			ID: id, Name: "n", Assignment: [][]int32{{1, 2, 3}}, Rule: RuleQuorum, Import: &Import{Owner: "o", PauseCompaction: true},
		}}, Request: req},
		&CreatePartitions{Topics: []MorePartitions{{Topic: id, First: 1, Assignment: [][]int32{{1, 2, 3}}, ImportEpoch: 2}}, Request: req},
		&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: id, Set: map[string]string{"retention.ms": "1"}, ImportEpoch: 2}}, Request: req},
		&ClaimImports{Topics: []ImportRef{{id, 1}}, Request: req},
		&PromoteImports{Topics: []ImportRef{{id, 2}}, Time: 1_700_000_000_000, Request: req},
	}
}

func (w *world) importTopic(name string, rule CommitRule) error {
	return w.one(&CreateTopics{Topics: []NewTopic{{ID: topicID(name), Name: name, Assignment: [][]int32{{1, 2, 3}, {2, 3, 1}}, Rule: rule,
		Configs: map[string]string{SettingCommitRule: string(rule)}, Import: &Import{Owner: "test"}}}})
}

func TestImportNeedsItsLevel(t *testing.T) {
	w := newWorldOf(t, ImportLevel-1, 1, 2, 3)
	require.ErrorIs(t, w.importTopic("t", RuleISR), ErrLevel)
	require.ErrorIs(t, w.apply(&ClaimImports{}).Err, ErrLevel)
	require.ErrorIs(t, w.apply(&PromoteImports{}).Err, ErrLevel)
}

func TestOnlyTheImporterAddsPartitions(t *testing.T) {
	w := newWorldOf(t, ImportLevel, 1, 2, 3)
	require.NoError(t, w.importTopic("t", RuleISR))
	id := topicID("t")
	grow := func(importEpoch int32) error {
		first := int32(len(w.s.Image().TopicByID(id).Partitions))
		more := MorePartitions{Topic: id, First: first, Assignment: [][]int32{{1, 2, 3}}, ImportEpoch: importEpoch}
		return w.one(&CreatePartitions{Topics: []MorePartitions{more}})
	}
	require.NoError(t, w.apply(&ClaimImports{Topics: []ImportRef{{id, 1}}}).Err)
	require.ErrorIs(t, grow(NoImport), ErrReadOnly)
	require.ErrorIs(t, grow(1), ErrImportFenced)
	require.NoError(t, grow(2))
	require.NoError(t, w.at(record.PartitionID{Topic: id, Partition: 2}).CheckWriter(2))

	require.NoError(t, w.apply(&PromoteImports{Topics: []ImportRef{{id, 2}}}).Err)
	require.ErrorIs(t, grow(2), ErrImportFenced)
	require.NoError(t, grow(NoImport))
	require.Zero(t, w.at(record.PartitionID{Topic: id, Partition: 3}).ImportedBelow())
}

func TestConfigChangeOfAnImporterIsFenced(t *testing.T) {
	w := newWorldOf(t, ImportLevel, 1, 2, 3)
	require.NoError(t, w.importTopic("t", RuleISR))
	w.topic("plain", 2, []int32{1, 2, 3})
	id := topicID("t")
	alter := func(topic record.TopicID, importEpoch int32, value string) error {
		change := TopicConfigChange{Topic: topic, Set: map[string]string{"retention.ms": value}, ImportEpoch: importEpoch}
		return w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{change}})
	}
	retention := func() string { return w.s.Image().Topic("t").Configs["retention.ms"] }
	require.NoError(t, w.apply(&ClaimImports{Topics: []ImportRef{{id, 1}}}).Err)
	require.NoError(t, alter(id, NoImport, "10"))
	require.NoError(t, alter(id, 2, "20"))
	require.ErrorIs(t, alter(id, 1, "30"), ErrImportFenced)
	require.ErrorIs(t, alter(id, 3, "30"), ErrUnknownImportEpoch)
	require.ErrorIs(t, alter(topicID("plain"), 2, "30"), ErrImportFenced)

	require.NoError(t, w.apply(&PromoteImports{Topics: []ImportRef{{id, 2}}}).Err)
	require.ErrorIs(t, alter(id, 2, "30"), ErrImportFenced)
	require.Equal(t, "20", retention())
	require.NoError(t, alter(id, NoImport, "40"))
	require.Equal(t, "40", retention())
}

func TestImporterOfADeletedTopicIsFencedInItsSuccessor(t *testing.T) {
	w := newWorldOf(t, ImportLevel, 1, 2, 3)
	id := topicID("t")
	require.NoError(t, w.importTopic("t", RuleISR))
	require.NoError(t, w.apply(&ClaimImports{Topics: []ImportRef{{id, 1}}}).Err)
	require.NoError(t, w.one(&DeleteTopics{Topics: []record.TopicID{id}}))
	var err error
	w.s, err = DecodeState(bytes.NewReader(encoded(t, w.s)))
	require.NoError(t, err)

	require.NoError(t, w.importTopic("t", RuleISR))
	p := w.at(record.PartitionID{Topic: id})
	require.ErrorIs(t, p.CheckWriter(1), ErrImportFenced)
	require.ErrorIs(t, p.CheckWriter(2), ErrImportFenced)
	require.NoError(t, p.CheckWriter(3))
}

func TestPromotionIsAtomicAndRepeatable(t *testing.T) {
	w := newWorldOf(t, ImportLevel, 1, 2, 3)
	require.NoError(t, w.importTopic("a", RuleISR))
	require.NoError(t, w.importTopic("b", RuleQuorum))
	w.topic("plain", 2, []int32{1, 2, 3})
	a, b := ImportRef{topicID("a"), 1}, ImportRef{topicID("b"), 1}
	promote := func(refs ...ImportRef) error { return w.apply(&PromoteImports{Topics: refs, Time: 42}).Err }
	move := func(target ...int32) error {
		return w.one(&Reassign{Items: []Reassignment{
			{Partition: record.PartitionID{Topic: b.Topic}, PartitionEpoch: AnyPartitionEpoch, Target: target},
		}})
	}
	require.ErrorIs(t, promote(a, ImportRef{b.Topic, 2}), ErrImportFenced)
	require.ErrorIs(t, promote(a, a), ErrInvalidRequest)
	require.ErrorIs(t, promote(a, ImportRef{topicID("plain"), 0}), ErrInvalidRequest)
	require.ErrorIs(t, promote(a, ImportRef{topicID("none"), 1}), ErrUnknownTopicID)
	w.register(4)
	w.unfence(4)
	require.NoError(t, move(1, 2, 4))
	require.ErrorIs(t, promote(a, b), ErrChangeUnderWay, "the rule cannot change during a reassignment")
	require.NoError(t, move())
	require.True(t, w.s.Image().Topic("a").Importing())
	require.NotContains(t, w.s.Image().Topic("b").Configs, SettingCommitRule)

	require.NoError(t, promote(a, b))
	promoted := w.s.Image().Topic("b")
	require.NoError(t, promote(a, b))
	require.Same(t, promoted, w.s.Image().Topic("b"))
	require.Equal(t, Import{Owner: "test", Rule: RuleQuorum, PromotedAt: 42}, *promoted.Import)
	require.Equal(t, string(RuleQuorum), promoted.Configs[SettingCommitRule])
	for _, p := range promoted.Partitions {
		require.Equal(t, RuleISRToQuorum, p.Rule)
		require.Equal(t, p.LeaderEpoch, p.ImportedBelow())
	}
	require.ErrorIs(t, w.apply(&ClaimImports{Topics: []ImportRef{a}, Request: RequestID{1}}).Err, ErrImportFenced)

	restored, err := DecodeState(bytes.NewReader(encoded(t, w.s)))
	require.NoError(t, err)
	require.Equal(t, promoted, restored.Image().Topic("b"))
}

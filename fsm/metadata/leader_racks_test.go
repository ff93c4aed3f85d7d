package metadata

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

// rackedWorld has a node in the rack of each letter, with ids from 1.
func rackedWorld(t *testing.T, racks string) *world {
	w := newWorldOf(t, LeaderRacksLevel)
	for i, rack := range racks {
		w.restart(int32(i+1), func(c *RegisterBroker) { c.Broker.Rack = string(rack) })
		w.unfence(int32(i + 1))
	}
	return w
}

func preferRacks(p record.PartitionID, racks string) *AlterTopicConfigs {
	return &AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: p.Topic, Set: map[string]string{SettingLeaderRacks: racks}}}}
}

func TestLeaderRacksReorderReplicasAndChooseAmongSafeCandidates(t *testing.T) {
	w := rackedWorld(t, "abc")
	p := w.topic("t", 1, []int32{1, 2, 3})
	require.NoError(t, w.one(preferRacks(p, "c,nowhere,b")))
	require.Equal(t, []any{[]int32{3, 2, 1}, int32(1), int32(0), NoChange},
		[]any{w.at(p).Replicas, w.at(p).Leader, w.at(p).LeaderEpoch, w.at(p).Change()})
	require.Equal(t, map[string]string{"nowhere": "t"}, w.s.Image().UnknownLeaderRacks())

	require.NoError(t, w.alter(p, 1, 2))
	w.fence(1)
	require.EqualValues(t, 2, w.at(p).Leader, "the preferred replica is out of sync")
	require.Equal(t, 1, w.s.Image().LeadersByPreference(2))
}

func TestDefaultLeaderRacksApplyToTopicsWithoutTheirOwn(t *testing.T) {
	w := rackedWorld(t, "abc")
	follows, own := w.topic(OffsetsTopic, 1, []int32{1, 2, 3}), w.topic("own", 1, []int32{1, 2, 3})
	require.NoError(t, w.one(preferRacks(own, "")))
	require.NoError(t, w.one(setForCluster(SettingLeaderRacks, "b")))
	require.Equal(t, [][]int32{{2, 1, 3}, {1, 2, 3}}, [][]int32{w.at(follows).Replicas, w.at(own).Replicas})

	require.NoError(t, w.reassign(follows, 3, 2, 1))
	require.NoError(t, w.one(setForCluster(SettingLogLevel, "debug")))
	require.NoError(t, w.one(preferRacks(follows, "b")))
	require.Equal(t, []int32{3, 2, 1}, w.at(follows).Replicas, "an explicit order stays while the preference does")

	require.NoError(t, w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: own.Topic, Remove: []string{SettingLeaderRacks}}}}))
	require.Equal(t, []int32{2, 1, 3}, w.at(own).Replicas)
}

func TestReorderingSpreadsLeadersOverTheRack(t *testing.T) {
	w := rackedWorld(t, "aab")
	p := w.topic("t", 1, []int32{1, 2, 3}, []int32{3, 1, 2}, []int32{3, 1, 2}, []int32{3, 1, 2})
	require.NoError(t, w.one(preferRacks(p, "a")))
	var replicas [][]int32
	for _, partition := range w.s.Image().Topic("t").Partitions {
		replicas = append(replicas, partition.Replicas)
	}
	require.Equal(t, [][]int32{{1, 2, 3}, {2, 1, 3}, {1, 2, 3}, {2, 1, 3}}, replicas)
}

func TestPartitionThatIsBeingChangedIsReorderedAfterwards(t *testing.T) {
	begin := func(change func(*world, record.PartitionID) error) (*world, record.PartitionID) {
		w := rackedWorld(t, "abcd")
		p := w.topic("t", 1, []int32{1, 2, 3})
		require.NoError(t, change(w, p))
		require.NoError(t, w.one(preferRacks(p, "d,c")))
		require.Equal(t, []int32{1, 2, 3}, w.at(p).Replicas)
		restored, err := DecodeState(bytes.NewReader(encoded(t, w.s)))
		require.NoError(t, err)
		w.s = restored
		return w, p
	}
	move := func(w *world, p record.PartitionID) error { return w.reassign(p, 1, 2, 4) }
	requireOrder := func(w *world, p record.PartitionID, want ...int32) {
		t.Helper()
		require.Equal(t, []any{want, false}, []any{w.at(p).Replicas, w.at(p).Reorder})
	}

	w, p := begin(move)
	require.NoError(t, w.alter(p, 1, 2, 3, 4))
	require.NoError(t, w.finished(w.finish(p, 1, 2, 3, 4)))
	requireOrder(w, p, 4, 1, 2)

	w, p = begin(move)
	require.NoError(t, w.reassign(p))
	requireOrder(w, p, 3, 1, 2)

	w, p = begin(move)
	require.NoError(t, w.reassign(p, 2, 1, 3))
	requireOrder(w, p, 2, 1, 3)

	w, p = begin(func(w *world, p record.PartitionID) error {
		return w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: p.Topic, Rule: RuleQuorum}}})
	})
	require.NoError(t, w.finished(w.finish(p, 1, 2, 3)))
	requireOrder(w, p, 3, 1, 2)
}

func TestNewPartitionsAreLedEvenlyFromTheBestRack(t *testing.T) {
	w := rackedWorld(t, "aaabbcd")
	for _, replication := range []int{1, 2, 3, 5} {
		for start := range uint64(20) {
			name, configs := fmt.Sprint("t", replication, "-", start), map[string]string{SettingLeaderRacks: "a,c"}
			image := w.s.Image()
			assignment, err := Place(image, 12, replication, start)
			require.NoError(t, err)
			image.LeadFromRacks(assignment, image.LeaderRacks(configs), start/2, nil)
			topic := NewTopic{ID: topicID(name), Name: name, Configs: configs, Assignment: assignment, OrderByRacks: true}
			require.NoError(t, w.one(&CreateTopics{Topics: []NewTopic{topic}}))
			leaders := map[int32]int{}
			for _, p := range w.s.Image().Topic(name).Partitions {
				leaders[p.Leader]++
				racks := racksOf(slices.Collect(image.Brokers()), p.Replicas)
				require.Len(t, slices.Collect(maps.Keys(racks)), min(replication, 4), "%s: %v", name, p.Replicas)
				require.Equal(t, image.OrderByRacks(p.Replicas, LeaderRacks{"a", "c"}), p.Replicas)
			}
			require.Equal(t, map[int32]int{1: 4, 2: 4, 3: 4}, leaders, name)
		}
	}
}

func TestDrainedNodeIsPreferredButDoesNotLeadANewPartition(t *testing.T) {
	w := rackedWorld(t, "abc")
	require.NoError(t, w.one(setForCluster(SettingLeaderRacks, "a,b")))
	image, drained := w.s.Image(), map[int32]PlacementLimit{1: {Fitness: Reluctant}}
	assignment, err := PlaceWithin(image, 1, 3, 1, drained)
	require.NoError(t, err)
	image.LeadFromRacks(assignment, image.LeaderRacks(nil), 0, drained)
	require.NoError(t, w.one(&CreateTopics{Topics: []NewTopic{{ID: topicID("t"), Name: "t", Assignment: assignment, OrderByRacks: true}}}))
	p := w.at(record.PartitionID{Topic: topicID("t")})
	require.Equal(t, []any{[]int32{1, 2, 3}, int32(2)}, []any{p.Replicas, p.Leader})
}

func TestLeaderRacksNeedTheirLevel(t *testing.T) {
	for _, cmd := range []Command{
		setForCluster(SettingLeaderRacks, "a"), preferRacks(record.PartitionID{}, "a"),
		&CreateTopics{Topics: []NewTopic{{Configs: map[string]string{SettingLeaderRacks: ""}}}},
		&CreateTopics{Topics: []NewTopic{{OrderByRacks: true}}}, &CreatePartitions{Topics: []MorePartitions{{OrderByRacks: true}}},
	} {
		require.Equal(t, LeaderRacksLevel, NeedsLevel(cmd), "%+v", cmd)
	}
}

func TestReorderingAfterAChangeOfRuleSpreadsLeadersToo(t *testing.T) {
	w := rackedWorld(t, "aab")
	p := w.topic("t", 1, []int32{3, 1, 2}, []int32{3, 1, 2})
	change := preferRacks(p, "a")
	change.Topics[0].Rule = RuleQuorum
	require.NoError(t, w.one(change))
	for number, want := range [][]int32{{1, 2, 3}, {2, 1, 3}} {
		p.Partition = int32(number)
		require.NoError(t, w.finished(w.finish(p, 1, 2, 3)))
		require.Equal(t, want, w.at(p).Replicas)
	}
}

func TestBalanceKeepsItsMovesWhenLeaderRacksChange(t *testing.T) {
	w := rackedWorld(t, "abcd")
	active := w.topic("t", 1, []int32{1, 2, 3}, []int32{1, 2, 3})
	pending := record.PartitionID{Topic: active.Topic, Partition: 1}
	var plan OperationPlan
	for _, p := range []record.PartitionID{active, pending} {
		plan.Pending = append(plan.Pending, PlannedMove{Partition: p, From: []int32{1, 2, 3}, To: []int32{1, 4, 3}})
	}
	id := w.apply(&BeginOperation{Spec: OperationSpec{Kind: OperationBalance, Node: NoNode}, Plan: plan}).Index
	require.NoError(t, w.apply(&AdvanceOperation{ID: id, Start: []record.PartitionID{active}}).Err)
	require.NoError(t, w.one(preferRacks(active, "c")))
	require.NoError(t, w.apply(&AdvanceOperation{ID: id, Start: []record.PartitionID{pending}}).Err)
	for _, p := range []record.PartitionID{active, pending} {
		require.NoError(t, w.alter(p, 1, 2, 3, 4))
		require.NoError(t, w.finished(w.finish(p, 1, 2, 3, 4)))
		require.Equal(t, []int32{3, 1, 4}, w.at(p).Replicas)
	}
	require.NoError(t, w.apply(&AdvanceOperation{ID: id}).Err)
	op := w.s.Image().RunningOperation()
	require.Equal(t, []int{2, 0}, []int{op.Done.Moves, op.Skipped})
}

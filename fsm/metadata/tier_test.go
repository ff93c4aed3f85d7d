package metadata

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"cordwood/logstore/record"
)

var (
	tieredConfigs   = map[string]string{SettingRemoteStorage: "true"}
	disabledConfigs = map[string]string{SettingRemoteStorage: "false", SettingRemoteDeleteOnDisable: "true"}
)

func tieringSamples() []Command {
	id, be := record.TopicID{1, 2, 3}, BrokerEpoch{ID: 2, Epoch: 17}
	p := record.PartitionID{Topic: id, Partition: 4}
	manifest := Manifest{Key: "m2", LastObject: "o2", Objects: 2, Bytes: 900, MaxTime: 2000, OldestEnd: 5, OldestBytes: 400, OldestTime: 1000}
	return []Command{
		&CreateTopics{Topics: []NewTopic{{ID: id, Name: "n", Configs: tieredConfigs, Assignment: [][]int32{{1, 2}}}}},
		&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: id, Set: tieredConfigs}}},
		&CommitRemoteLogs{Broker: be, Changes: []RemoteLogChange{
			{Op: OpManifest, Partition: p, RemoteLogID: "r", LeaderEpoch: 3, Offset: 9, Epoch: 2, From: 5, Previous: "m1", Manifest: manifest},
			{Op: OpLogStart, Partition: p, RemoteLogID: "r", LeaderEpoch: 3, Offset: 7, Epoch: 2},
			{Op: OpDisable, Partition: p, RemoteLogID: "r", LeaderEpoch: 3, Offset: 7},
		}},
		&ReportTierStore{Broker: be, StoreID: "s"},
		&RemoveTierTombstones{RemoteLogIDs: []string{"r"}},
		&PauseTierDeletion{Paused: true, Request: RequestID{0xab}},
	}
}

// newTierWorld is a cluster of three nodes that share a store.
func newTierWorld(t *testing.T) *world {
	w := newWorldOf(t, TieringLevel, 1, 2, 3)
	for id := int32(1); id <= 3; id++ {
		w.reportStore(id, "store")
	}
	return w
}

func (w *world) reportStore(id int32, store string) {
	require.NoError(w.t, w.apply(&ReportTierStore{Broker: w.epoch(id), StoreID: store}).Err)
}

func (w *world) createWith(name string, configs map[string]string) (record.PartitionID, error) {
	n := NewTopic{ID: topicID(name), Name: name, Configs: configs, Assignment: [][]int32{{1, 2, 3}, {2, 3, 1}}}
	return record.PartitionID{Topic: n.ID}, w.one(&CreateTopics{Topics: []NewTopic{n}})
}

func (w *world) tieredTopic(name string) record.PartitionID {
	p, err := w.createWith(name, tieredConfigs)
	require.NoError(w.t, err)
	return p
}

func (w *world) setConfigs(p record.PartitionID, configs map[string]string) error {
	return w.one(&AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: p.Topic, Set: configs}}})
}

func (w *world) remote(p record.PartitionID) *RemoteLog { return w.s.Image().RemoteLog(p) }

// remoteChange returns a change as the current leader would make it. key names the new manifest of OpManifest.
func (w *world) remoteChange(p record.PartitionID, op RemoteLogOp, offset int64, key string) *CommitRemoteLogs {
	rec, r := w.at(p), w.remote(p)
	c := RemoteLogChange{Op: op, Partition: p, RemoteLogID: r.ID, LeaderEpoch: rec.LeaderEpoch, Offset: offset, Epoch: rec.LeaderEpoch}
	if op == OpManifest {
		c.From, c.Previous, c.Manifest = r.End, r.Key, Manifest{Key: key, LastObject: "object of " + key, Objects: 1}
	}
	return &CommitRemoteLogs{Broker: w.epoch(rec.Leader), Changes: []RemoteLogChange{c}}
}

func TestTieringNeedsItsLevelAndOneStoreOnAllNodes(t *testing.T) {
	_, err := newWorldOf(t, TieringLevel-1, 1, 2, 3).createWith("t", tieredConfigs)
	require.ErrorIs(t, err, ErrLevel)

	w := newTierWorld(t)
	for store, want := range map[string]string{"": "node 3 has no tier.url", "other": "the tier.url of node 3 leads to another one"} {
		w.reportStore(3, store)
		_, err = w.createWith("t", tieredConfigs)
		require.ErrorIs(t, err, ErrInvalidConfig)
		require.ErrorContains(t, err, want)
	}
	w.reportStore(3, "store")
	w.register(3) // a restart keeps the report
	p := w.tieredTopic("t")
	require.Equal(t, "store", w.s.Image().TierStoreID())

	for id := int32(1); id <= 3; id++ {
		w.reportStore(id, "other")
	}
	_, err = w.createWith("u", tieredConfigs)
	require.ErrorIs(t, err, ErrInvalidConfig, "the first store still has objects")
	id := w.remote(p).ID
	require.NoError(t, w.one(&DeleteTopics{Topics: []record.TopicID{p.Topic}}))
	require.Equal(t, []string{id}, w.s.Image().TierTombstones())
	require.Nil(t, w.remote(p))
	w.apply(&RemoveTierTombstones{RemoteLogIDs: []string{id}})
	require.NotEqual(t, id, w.remote(w.tieredTopic("t")).ID)
	require.Equal(t, "other", w.s.Image().TierStoreID())
}

func TestRejectsConfigsThatContradictTiering(t *testing.T) {
	w := newTierWorld(t)
	compact := map[string]string{SettingCleanupPolicy: "compact,delete"}
	tiered := w.tieredTopic("tiered")
	compacted, err := w.createWith("compacted", compact)
	require.NoError(t, err)
	require.ErrorContains(t, w.setConfigs(tiered, compact), "both compacted")
	require.ErrorContains(t, w.setConfigs(compacted, tieredConfigs), "both compacted")
	require.ErrorContains(t, w.s.Image().CheckTiering(AuditTopic, nil, tieredConfigs), "internal topic")
	require.ErrorContains(t, w.setConfigs(tiered, map[string]string{SettingRemoteStorage: "false"}), SettingRemoteDeleteOnDisable)
	removal := &AlterTopicConfigs{Topics: []TopicConfigChange{{Topic: tiered.Topic, Remove: []string{SettingRemoteStorage}}}}
	require.ErrorIs(t, w.one(removal), ErrInvalidConfig)
	require.NoError(t, w.setConfigs(tiered, disabledConfigs))
	require.ErrorContains(t, w.setConfigs(tiered, tieredConfigs), "has been disabled")
	require.ErrorContains(t, w.setConfigs(tiered, compact), "both compacted")
}

func TestLocalRetentionMustNotExceedRetention(t *testing.T) {
	defaults, err := NewDefaults(nil)
	require.NoError(t, err)
	localOf := map[string]string{SettingRetentionMS: SettingLocalRetentionMS, SettingRetentionBytes: SettingLocalRetentionBytes}
	for _, c := range []struct {
		tiered, total, local string
		ok                   bool
	}{
		{"true", "10", "10", true}, {"true", "10", "-2", true}, {"true", "-1", "-1", true}, {"true", "-1", "11", true},
		{"true", "10", "11", false}, {"true", "10", "-1", false}, {"false", "10", "11", true},
	} {
		for total, local := range localOf {
			config := defaults.Effective(&Topic{Configs: map[string]string{SettingRemoteStorage: c.tiered, total: c.total, local: c.local}})
			require.Equal(t, c.ok, config.CheckLocalRetention() == nil, "%s: %+v", local, c)
		}
	}
}

func TestUploadIsComparedAndSetAndMayBeRepeated(t *testing.T) {
	w := newTierWorld(t)
	p := w.tieredTopic("t")
	partitionEpoch := w.at(p).PartitionEpoch
	first, rival := w.remoteChange(p, OpManifest, 10, "a"), w.remoteChange(p, OpManifest, 20, "b")
	_, delta := w.s.Apply(w.index+1, first)
	w.index++
	require.Equal(t, []record.PartitionID{p}, delta.RemoteLogs)
	require.Empty(t, delta.Partitions)
	require.NoError(t, w.one(first))
	require.ErrorIs(t, w.one(rival), ErrInvalidUpdate)
	require.ErrorIs(t, w.one(w.remoteChange(p, OpManifest, 9, "c")), ErrInvalidRequest, "the remote log is never truncated")
	require.ErrorIs(t, w.one(w.remoteChange(p, OpManifest, 10, "")), ErrInvalidRequest, "it has live records")
	require.Equal(t, &RemoteLog{ID: w.remote(p).ID, End: 10, Manifest: first.Changes[0].Manifest}, w.remote(p))
	require.Equal(t, partitionEpoch, w.at(p).PartitionEpoch)

	upload, start := w.remoteChange(p, OpManifest, 20, "d"), w.remoteChange(p, OpLogStart, 5, "")
	w.fence(1)
	require.ErrorIs(t, w.one(upload), ErrFencedLeaderEpoch)
	require.ErrorIs(t, w.one(start), ErrFencedLeaderEpoch)
	upload.Changes[0].LeaderEpoch = w.at(p).LeaderEpoch
	require.ErrorIs(t, w.one(upload), ErrStaleBrokerEpoch)
}

func TestSnapshotIsGivenUpOnlyAtOneRemoteEnd(t *testing.T) {
	w := newTierWorld(t)
	p := w.tieredTopic("t")
	require.NoError(t, w.one(w.remoteChange(p, OpManifest, 10, "a")))
	lost := w.remoteChange(p, OpSnapshotLost, 10, "")
	require.NoError(t, w.one(lost))
	require.NoError(t, w.one(lost))
	require.NoError(t, w.one(w.remoteChange(p, OpManifest, 10, "b")))
	require.True(t, w.remote(p).SnapshotLost)
	require.NoError(t, w.one(w.remoteChange(p, OpManifest, 20, "c")))
	require.ErrorIs(t, w.one(lost), ErrInvalidUpdate)
	require.ErrorIs(t, w.one(w.remoteChange(p, OpSnapshotLost, 30, "")), ErrInvalidUpdate)
	require.False(t, w.remote(p).SnapshotLost)
}

func TestLogStartAboveRemoteEndMovesIt(t *testing.T) {
	w := newTierWorld(t)
	p := w.tieredTopic("t")
	require.NoError(t, w.one(w.remoteChange(p, OpManifest, 10, "a")))
	w.fence(1)
	inFlight := w.remoteChange(p, OpManifest, 20, "b")
	require.NoError(t, w.one(w.remoteChange(p, OpLogStart, 15, "")))
	require.NoError(t, w.one(w.remoteChange(p, OpLogStart, 3, "")))
	require.Equal(t, &RemoteLog{ID: w.remote(p).ID, Start: 15, End: 15, EndEpoch: 1, Manifest: Manifest{Key: "a", Objects: 1}}, w.remote(p))
	require.ErrorIs(t, w.one(inFlight), ErrInvalidUpdate)
}

func TestEnablingAndDisablingStartLeaderEpochs(t *testing.T) {
	w := newTierWorld(t)
	p, err := w.createWith("t", nil)
	require.NoError(t, err)
	second := record.PartitionID{Topic: p.Topic, Partition: 1}
	require.NoError(t, w.setConfigs(p, tieredConfigs))
	require.Equal(t, int32(1), w.remote(p).FirstEpoch)
	require.ErrorIs(t, w.one(w.remoteChange(p, OpDisable, 0, "")), ErrInvalidUpdate)
	require.NoError(t, w.setConfigs(p, disabledConfigs))
	require.Equal(t, int32(2), w.at(p).LeaderEpoch)
	require.ErrorIs(t, w.one(w.remoteChange(p, OpManifest, 10, "a")), ErrInvalidUpdate)

	id, early := w.remote(p).ID, w.remoteChange(p, OpDisable, 0, "")
	require.NoError(t, w.one(w.remoteChange(p, OpLogStart, 5, "")))
	require.ErrorIs(t, w.one(early), ErrInvalidUpdate, "the replicas do not begin at the new log start")
	require.NoError(t, w.one(w.remoteChange(p, OpDisable, 5, "")))
	require.Empty(t, w.s.Image().TierTombstones())
	restored, err := DecodeState(bytes.NewReader(encoded(t, w.s)))
	require.NoError(t, err)
	require.Equal(t, encoded(t, w.s), encoded(t, restored))
	require.NoError(t, w.one(w.remoteChange(second, OpDisable, 0, "")))
	require.Equal(t, []string{id}, w.s.Image().TierTombstones())
	require.Nil(t, w.s.Image().Topic("t").Tier)
}

func TestAddedPartitionsAreTiered(t *testing.T) {
	w := newTierWorld(t)
	p := w.tieredTopic("t")
	require.NoError(t, w.one(&CreatePartitions{Topics: []MorePartitions{{Topic: p.Topic, First: 2, Assignment: [][]int32{{3, 1, 2}}}}}))
	require.Equal(t, w.remote(p), w.remote(record.PartitionID{Topic: p.Topic, Partition: 2}))
}

func TestPauseLastsAsLongAsThereAreObjects(t *testing.T) {
	w := newTierWorld(t)
	w.apply(&PauseTierDeletion{Paused: true})
	require.False(t, w.s.Image().TierDeletionPaused())
	w.tieredTopic("t")
	w.apply(&PauseTierDeletion{Paused: true})
	require.True(t, w.s.Image().TierDeletionPaused())
	w.apply(&PauseTierDeletion{})
	require.False(t, w.s.Image().TierDeletionPaused())
}

func TestPauseForgetsWhenTieringBegan(t *testing.T) {
	w := newTierWorld(t)
	p := w.tieredTopic("t")
	want := *w.remote(p)
	w.apply(&PauseTierDeletion{})
	require.Equal(t, want, *w.remote(p))
	w.apply(&PauseTierDeletion{Paused: true})
	w.apply(&PauseTierDeletion{})
	want.FirstEpoch = record.NoEpoch
	require.Equal(t, want, *w.remote(p))
}

func TestUnsafeElectionLosesNothingBelowRemoteEnd(t *testing.T) {
	leader := BrokerEpoch{ID: 1, Epoch: 1}
	for name, c := range map[string]struct {
		report ReplicaReport
		want   int64
	}{
		"short":     {ReplicaReport{Broker: leader, LastEpoch: 3, End: 4}, 10},
		"divergent": {ReplicaReport{Broker: leader, LastEpoch: 2, End: 14}, 10},
		"longer":    {ReplicaReport{Broker: leader, LastEpoch: 3, End: 12}, 12},
	} {
		election := &UnsafeElection{Leader: leader, Reports: []ReplicaReport{c.report, {HW: 13}}}
		e := Event{Unsafe: election, Remote: &RemoteLog{End: 10, EndEpoch: 3}}
		first, committed := e.Lost()
		require.Equal(t, []int64{c.want, 13}, []int64{first, committed}, name)
	}
}

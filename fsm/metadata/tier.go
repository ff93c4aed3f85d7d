package metadata

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"cordwood/logstore/record"
)

// Tier is the tiering state of a topic. Since metadata level 13.
type Tier struct {
	// RemoteLogID names the topic's objects in the store. Every enabling gets a new one, so deleting a prefix never touches live objects.
	RemoteLogID string `json:"remoteLogId"`
	// Disabling means that remote.storage.enable is false, but some partition still has a RemoteLog.
	Disabling bool `json:"disabling,omitempty"`
}

// RemoteLog is the record of one partition of a tiered topic. Its size is fixed: the list of objects is a manifest in the store. It is
// not part of Partition, because an upload must not raise the partition epoch and so fence ISR proposals. Values in an Image are immutable.
//
// Invariant: Start <= End, neither decreases, and the manifest's objects hold every offset in [Start, End).
type RemoteLog struct {
	ID        string `json:"id"`                  // Tier.RemoteLogID
	Disabling bool   `json:"disabling,omitempty"` // Tier.Disabling

	// FirstEpoch is the first leader epoch in which the partition was tiered. A replica that has records of it, or of a later one, deletes
	// only what was uploaded. It is -1 once the metadata has been restored; see pauseTierDeletion.
	FirstEpoch int32 `json:"firstEpoch"`

	Start    int64 `json:"start"`    // the log start offset for clients
	End      int64 `json:"end"`      // the remote end offset, exclusive
	EndEpoch int32 `json:"endEpoch"` // leader epoch of the record before End; -1 if there is none

	// SnapshotLost lets replicas restart at End without the producer snapshot, if LastObject is damaged. A repair sets it until End moves.
	SnapshotLost bool `json:"snapshotLost,omitempty"`

	Manifest `json:"manifest"`
}

// Manifest names the list of a partition's objects, and summarizes it so that an idle partition makes no store request. The zero value
// lists nothing.
type Manifest struct {
	Key string `json:"key,omitempty"`
	// LastObject ends at the remote end offset and has the producer snapshot there. It is empty if the log start offset has reached that.
	LastObject string `json:"lastObject,omitempty"`

	// These count objects below the log start offset until they are deleted.
	Objects int32 `json:"objects,omitempty"`
	Bytes   int64 `json:"bytes,omitempty"`
	MaxTime int64 `json:"maxTime,omitempty"` // largest timestamp

	// These describe the first object: its end offset, size and the timestamp that retention uses.
	OldestEnd   int64 `json:"oldestEnd,omitempty"`
	OldestBytes int64 `json:"oldestBytes,omitempty"`
	OldestTime  int64 `json:"oldestTime,omitempty"`
}

// tierState is the cluster-wide state of tiered storage. It is zero while no topic is tiered and no objects await deletion.
type tierState struct {
	StoreID    string   `json:"storeId"`
	Tombstones []string `json:"tombstones,omitempty"` // sorted; shared between images, so replaced on every change
	Paused     bool     `json:"paused,omitempty"`
}

// RemoteLog returns the record of a tiered partition, nil for any other.
func (i *Image) RemoteLog(id record.PartitionID) *RemoteLog {
	if i.remoteLogs.Len() == 0 {
		return nil
	}
	r, _ := i.remoteLogs.Get(partitionKey(id))
	return r
}

// RemoteLogs returns the records of all tiered partitions, in the order of their ids.
func (i *Image) RemoteLogs() iter.Seq2[record.PartitionID, *RemoteLog] {
	return func(yield func(record.PartitionID, *RemoteLog) bool) {
		i.remoteLogs.Scan(func(key string, r *RemoteLog) bool { return yield(partitionOf(key), r) })
	}
}

// TierStoreID is the identity of the store that holds the cluster's objects. It is empty while no topic is tiered and there is no
// tombstone; the nodes may then change to another store.
func (i *Image) TierStoreID() string { return i.tier.StoreID }

// TierTombstones returns the sorted ids of the remote logs whose objects are to be deleted. The slice must not be changed.
func (i *Image) TierTombstones() []string { return i.tier.Tombstones }

// TierDeletionPaused reports whether the metadata was restored, and no operator has resumed deletion since. Until then neither objects nor
// local segments of tiered partitions are deleted: the metadata may be old, or the original cluster may still be running.
func (i *Image) TierDeletionPaused() bool { return i.tier.Paused }

// ReportTierStore records which store a node can read. Since metadata level 13.
type ReportTierStore struct {
	Broker  BrokerEpoch `json:"broker"`
	StoreID string      `json:"storeId"` // empty: none
}

// RemoveTierTombstones forgets remote logs whose objects have been deleted. Since metadata level 13.
type RemoveTierTombstones struct {
	RemoteLogIDs []string `json:"remoteLogIds"`
}

// PauseTierDeletion sets Image.TierDeletionPaused. It has no effect in a cluster without remote logs. Since metadata level 13.
type PauseTierDeletion struct {
	Paused  bool      `json:"paused"`
	Request RequestID `json:"request"`
}

func (*ReportTierStore) Kind() Kind      { return KindReportTierStore }
func (*RemoveTierTombstones) Kind() Kind { return KindRemoveTierTombstones }
func (*PauseTierDeletion) Kind() Kind    { return KindPauseTierDeletion }

func (s *State) reportTierStore(c *ReportTierStore) error {
	if err := s.checkEpoch(c.Broker); err != nil {
		return err
	}
	b := *s.head.Broker(c.Broker.ID)
	if b.TierStore != c.StoreID {
		b.TierStore = c.StoreID
		s.putBroker(&b)
	}
	return nil
}

func (s *State) removeTierTombstones(c *RemoveTierTombstones) {
	removed := func(id string) bool { return slices.Contains(c.RemoteLogIDs, id) }
	s.head.tier.Tombstones = slices.DeleteFunc(slices.Clone(s.head.tier.Tombstones), removed)
	if len(s.head.tier.Tombstones) == 0 && s.head.remoteLogs.Len() == 0 {
		s.head.tier = tierState{}
	}
}

// pauseTierDeletion also forgets when each partition was first tiered. A leader that lacks records from before then raises the log start
// offset above them, which deletes the remote log. With restored metadata those records may be in objects that a repair can find, so such
// a gap must stay open until an operator closes it, even if deletion is resumed first.
func (s *State) pauseTierDeletion(c *PauseTierDeletion) {
	s.head.tier.Paused = c.Paused && s.head.tier.StoreID != ""
	if !s.head.tier.Paused {
		return
	}
	for id, r := range maps.Collect(s.head.RemoteLogs()) {
		next := *r
		next.FirstEpoch = record.NoEpoch
		s.putRemoteLog(id, &next)
	}
}

// sharedTierStore returns the identity of the store that every node has read.
func (i *Image) sharedTierStore() (string, error) {
	want := i.tier.StoreID
	for b := range i.Brokers() {
		switch {
		case b.TierStore == "":
			return "", reject(ErrInvalidConfig, "%s needs a store, and node %d has no tier.url or cannot read the store",
				SettingRemoteStorage, b.ID)
		case want == "":
			want = b.TierStore
		case b.TierStore != want:
			return "", reject(ErrInvalidConfig, "%s needs one store for all nodes, and the tier.url of node %d leads to another one",
				SettingRemoteStorage, b.ID)
		}
	}
	if want == "" {
		return "", reject(ErrInvalidConfig, "%s needs a store, and no node has registered", SettingRemoteStorage)
	}
	return want, nil
}

// enabled reports whether a boolean topic config is true.
func enabled(configs map[string]string, name string) bool {
	return strings.EqualFold(strings.TrimSpace(configs[name]), "true")
}

// CheckTiering checks the configs that a topic is to have against its tiering state, which is nil for a new topic. It accepts anything for
// a topic that is tiered neither before nor after.
func (i *Image) CheckTiering(topic string, tier *Tier, configs map[string]string) error {
	wanted := enabled(configs, SettingRemoteStorage)
	if tier == nil && !wanted {
		return nil
	}
	disabling := tier != nil && tier.Disabling
	switch {
	case InternalTopic(topic):
		return reject(ErrInvalidConfig, "%s is an internal topic, which cannot be tiered", topic)
	case compacts(configs):
		return reject(ErrInvalidConfig, "a topic cannot be both compacted (%s) and tiered (%s)", SettingCleanupPolicy, SettingRemoteStorage)
	case wanted && disabling:
		return reject(ErrInvalidConfig, "%s cannot be set until the tiering of %s has been disabled, which waits for all its replicas",
			SettingRemoteStorage, topic)
	case !wanted && !disabling && !enabled(configs, SettingRemoteDeleteOnDisable):
		return reject(ErrInvalidConfig, "disabling %s deletes the remote records: confirm that with %s=true, or keep them readable with %s=true",
			SettingRemoteStorage, SettingRemoteDeleteOnDisable, SettingRemoteCopyDisable)
	case tier == nil:
		_, err := i.sharedTierStore()
		return err
	}
	return nil
}

// tierChanges reports whether configs enable tiering, or begin to disable it.
func (t *Topic) tierChanges(configs map[string]string) bool {
	active := t.Tier != nil && !t.Tier.Disabling
	return active != enabled(configs, SettingRemoteStorage)
}

// changeTier enables tiering, or begins to disable it. t may be written to, and CheckTiering has accepted its configs.
//
// The caller has started a new leader epoch in every partition that has a leader. So whoever leads or fetches in the current epoch has
// applied this change, and its retention follows the new rules.
func (s *State) changeTier(t *Topic) {
	if t.Tier != nil {
		s.beginDisabling(t)
		return
	}
	s.head.tier.StoreID, _ = s.head.sharedTierStore()
	t.Tier = &Tier{RemoteLogID: fmt.Sprintf("%x-%d", t.ID[:], s.head.index)}
	for _, p := range t.Partitions {
		s.addRemoteLog(t, p)
	}
}

func (s *State) beginDisabling(t *Topic) {
	t.Tier = &Tier{RemoteLogID: t.Tier.RemoteLogID, Disabling: true}
	for _, p := range t.Partitions {
		next := *s.head.RemoteLog(p.ID)
		next.Disabling = true
		s.putRemoteLog(p.ID, &next)
	}
}

// addRemoteLog gives a partition an empty remote log, if its topic is tiered.
func (s *State) addRemoteLog(t *Topic, p *Partition) {
	if t.Tier != nil && !t.Tier.Disabling {
		s.putRemoteLog(p.ID, &RemoteLog{ID: t.Tier.RemoteLogID, FirstEpoch: p.LeaderEpoch, EndEpoch: record.NoEpoch})
	}
}

func (s *State) putRemoteLog(id record.PartitionID, r *RemoteLog) {
	s.head.remoteLogs.Set(partitionKey(id), r)
	s.pending.remoteLogs[id] = struct{}{}
}

func (s *State) removeRemoteLog(id record.PartitionID) {
	if _, found := s.head.remoteLogs.Delete(partitionKey(id)); found {
		s.pending.remoteLogs[id] = struct{}{}
	}
}

// finishDisabling ends the tiering of one partition, and with the last one that of its topic.
func (s *State) finishDisabling(id record.PartitionID) {
	s.removeRemoteLog(id)
	remaining := false
	s.head.remoteLogs.Ascend(partitionKey(record.PartitionID{Topic: id.Topic}), func(key string, _ *RemoteLog) bool {
		remaining = partitionOf(key).Topic == id.Topic
		return false
	})
	if remaining {
		return
	}
	t := s.mutableTopic(id.Topic)
	s.addTombstone(t.Tier.RemoteLogID)
	t.Tier = nil
	s.pending.topics[t.ID] = struct{}{}
}

// deleteTier replaces the remote logs of a deleted topic by a tombstone.
func (s *State) deleteTier(t *Topic) {
	if t.Tier == nil {
		return
	}
	for _, p := range t.Partitions {
		s.removeRemoteLog(p.ID)
	}
	s.addTombstone(t.Tier.RemoteLogID)
}

func (s *State) addTombstone(remoteLogID string) {
	at, _ := slices.BinarySearch(s.head.tier.Tombstones, remoteLogID)
	s.head.tier.Tombstones = slices.Insert(slices.Clone(s.head.tier.Tombstones), at, remoteLogID)
}

// changedRemoteLogs returns Delta.RemoteLogs.
func (p *pending) changedRemoteLogs() []record.PartitionID {
	return slices.SortedFunc(maps.Keys(p.remoteLogs), ComparePartitions)
}

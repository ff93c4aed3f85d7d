package metadata

import (
	"maps"
	"slices"

	"cordwood/fsm/access"
	"cordwood/logstore/record"
)

// A mirror keeps importing topics from another cluster. Its copier is a client without state of its own: all that must survive it is
// here. Nothing here is a credential. Times are Unix milliseconds.

// Mirror is the definition and the state of a mirror. Values in an Image are immutable.
type Mirror struct {
	Name string     `json:"name"`
	Spec MirrorSpec `json:"spec"`
	// Epoch identifies the current copier: the raft index of its ClaimMirror, or 0 before the first.
	Epoch uint64 `json:"epoch"`
	// ReportedAt is when the controller last heard from a copier, or when the mirror was created.
	ReportedAt int64                   `json:"reportedAt"`
	Report     MirrorReport            `json:"report"`
	Topics     map[string]*MirrorTopic `json:"topics,omitempty"` // by local name
	ACLs       []access.Rule           `json:"acls,omitempty"`   // those that the mirror created, sorted; it removes no others
}

// MirrorSpec is what the operator chose.
type MirrorSpec struct {
	Profile     string            `json:"profile,omitempty"` // of the CLI, with the source's addresses and credentials
	ClusterID   string            `json:"clusterId"`         // of the source
	Topics      string            `json:"topics,omitempty"`  // regular expression; empty: all
	Exclude     string            `json:"exclude,omitempty"` // regular expression; empty: none
	Rename      map[string]string `json:"rename,omitempty"`
	Configs     map[string]string `json:"configs,omitempty"`     // override those of the source
	Replication int16             `json:"replication,omitempty"` // 0: that of the source
	ACLs        string            `json:"acls"`                  // selected, all or none
	Quotas      bool              `json:"quotas,omitempty"`
}

// MirrorReport is the copier's latest account of the whole mirror.
type MirrorReport struct {
	// CheckedAt is when it read the source's high watermarks. A partition that is not behind has every record below them.
	CheckedAt int64 `json:"checkedAt,omitempty"`
	// OffsetsAt is when it read the group offsets that it last committed.
	OffsetsAt int64 `json:"offsetsAt,omitempty"`
	// OffsetsHeldBy names the topic or partition for which newer group offsets wait.
	OffsetsHeldBy string   `json:"offsetsHeldBy,omitempty"`
	SecondsLeft   int64    `json:"secondsLeft,omitempty"` // until the lag is gone, at the recent rate; 0 if unknown
	Problems      []string `json:"problems,omitempty"`
}

// MirrorTopic links a local topic to its source.
type MirrorTopic struct {
	ID       record.TopicID `json:"id"`
	Source   string         `json:"source"`
	SourceID record.TopicID `json:"sourceId"` // zero before Kafka 2.8
	// Compare means that only a comparison with the source can show that no tombstone was missed. Since metadata level 12.
	Compare bool `json:"compare,omitempty"`
	// Promoted topics stay listed, also once deleted, so that they are not mirrored again.
	Promoted   bool              `json:"promoted,omitempty"`
	Partitions []MirrorPartition `json:"partitions"`
}

// MirrorPartition is the state of one partition of a mirror.
type MirrorPartition struct {
	// SourceEpoch is at least the source's leader epoch of every imported batch, because it is raised before the import. If the source
	// still has this epoch up to our log end offset, our log is a prefix of the source's.
	SourceEpoch   int32 `json:"sourceEpoch"`
	FirstImportAt int64 `json:"firstImportAt,omitempty"`
	MirrorProgress
	Stop *MirrorStop `json:"stop,omitempty"`
	// AcceptedBelow is the offset below which an operator has accepted loss.
	AcceptedBelow int64 `json:"acceptedBelow,omitempty"`
}

// MirrorProgress is zero for a partition that keeps up, so that reporting it costs nothing.
type MirrorProgress struct {
	Behind   bool  `json:"behind,omitempty"`
	Lag      int64 `json:"lag,omitempty"`      // offsets, as last known
	SyncedAt int64 `json:"syncedAt,omitempty"` // if behind: it has all that the source had at this time; 0 if it never caught up
	Stranded int64 `json:"stranded,omitempty"` // offsets of the source beyond the point of promotion
}

// StopReason says why a partition is not copied.
type StopReason string

// The reasons for a stop.
const (
	StopDiverged   StopReason = "diverged"   // the source has lost records that were copied
	StopOvertaken  StopReason = "overtaken"  // the source has deleted records that were not copied
	StopStale      StopReason = "stale"      // compaction may have removed tombstones or markers that were not copied
	StopDeleted    StopReason = "deleted"    // the source topic was deleted or re-created
	StopUnreadable StopReason = "unreadable" // a batch is corrupt or in an old message format
)

// MirrorStop halts a partition until an operator decides.
type MirrorStop struct {
	Reason StopReason `json:"reason"`
	Detail string     `json:"detail"`
	// SourceEnd is the highest source offset that the copier knew of. Accepting the loss covers the offsets below it.
	SourceEnd int64 `json:"sourceEnd,omitempty"`
}

// MirrorOwner is the Import.Owner of a mirror's topics.
func MirrorOwner(name string) string { return "mirror " + name }

// SyncedAt returns the time up to which a partition of m has all of the source's records; 0 if it never caught up.
func (m *Mirror) SyncedAt(p *MirrorPartition) int64 {
	if p.Behind {
		return p.SyncedAt
	}
	return m.Report.CheckedAt
}

// TopicNames returns the local names of the topics, sorted.
func (m *Mirror) TopicNames() []string { return slices.Sorted(maps.Keys(m.Topics)) }

// Mirrors returns all mirrors, sorted by name, as Mirror does.
func (i *Image) Mirrors() (all []*Mirror) {
	for _, name := range slices.Sorted(maps.Keys(i.mirrors)) {
		all = append(all, i.Mirror(name))
	}
	return all
}

// Mirror returns a copy of a mirror, or nil. It lacks the topics that were deleted before promotion, and has every partition of the
// others. Its topics are shared with the image.
func (i *Image) Mirror(name string) *Mirror {
	stored := i.mirrors[name]
	if stored == nil {
		return nil
	}
	m := *stored
	m.Topics = make(map[string]*MirrorTopic, len(stored.Topics))
	for _, name := range stored.TopicNames() {
		switch mt, t := stored.Topics[name], i.TopicByID(stored.Topics[name].ID); {
		case mt.Promoted:
			m.Topics[name] = mt
		case t != nil:
			m.Topics[name] = mt.grown(len(t.Partitions))
		}
	}
	return &m
}

// grown returns t, or a copy with n partitions if it has fewer.
func (t *MirrorTopic) grown(n int) *MirrorTopic {
	if len(t.Partitions) >= n {
		return t
	}
	c := *t
	fresh := MirrorPartition{SourceEpoch: record.NoEpoch, MirrorProgress: MirrorProgress{Behind: true}}
	c.Partitions = slices.Concat(t.Partitions, slices.Repeat([]MirrorPartition{fresh}, n-len(t.Partitions)))
	return &c
}

// clone returns a copy whose partitions may be changed.
func (t *MirrorTopic) clone() *MirrorTopic {
	c := *t
	c.Partitions = slices.Clone(t.Partitions)
	return &c
}

// putMirror stores a mirror, which is never written to again.
func (s *State) putMirror(m *Mirror) {
	mirrors := map[string]*Mirror{m.Name: m}
	for _, name := range slices.Sorted(maps.Keys(s.head.mirrors)) {
		if name != m.Name {
			mirrors[name] = s.head.mirrors[name]
		}
	}
	s.head.mirrors = mirrors
}

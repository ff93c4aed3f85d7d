package metadata

import (
	"math"

	"cordwood/logstore/record"
)

// An imported topic holds a copy of another log, at the same offsets. It is read-only until it is promoted: only its importer may append,
// delete records or add partitions. An importer identifies itself by an import epoch, and a claim fences those before it.
//
// The invariant is that every imported batch is written once, at its source offset, and that none follows a client's batch. The import
// epoch cannot ensure that alone, because a leader checks it (CheckWriter) against its own metadata, which may be stale. Suppose that
// importer 1 sends offsets 100 to 199 and hangs, and that importer 2 claims the topic and finds the log ending at 100. A leader that has
// not applied the claim accepts the delayed request. It then applies the claim, and would append importer 2's copy of the same records at
// 200. So every import also names the log end offset that it expects, and is rejected if the log ends elsewhere
// (cluster/replica/import.go). That makes retries safe too. A leader rejects an import epoch that it does not know yet, so once it has
// accepted the new importer, it never accepts the old one.
//
// Promotion has the same race, and starts a new leader epoch to settle it. Clients write only in that epoch or later, and importers only
// before it. A late import is thus either truncated or precedes every client's batch, and each replica can tell from a batch's leader
// epoch whether it was imported (ImportedBelow). A group coordinator's metadata may be stale as well, so it stores the import epoch with
// each offset, and never lets an importer replace the offset of a client or of a later importer (fsm/group/import.go).

// NoImport is the import epoch of an ordinary client.
const NoImport int32 = 0

// maxImportOwner bounds Import.Owner, in bytes.
const maxImportOwner = 1000

// Import describes the import that created a topic.
type Import struct {
	// Owner names the import, so that an interrupted importer recognizes its topics.
	Owner string `json:"owner"`
	// PauseCompaction keeps every batch until promotion. Retention is always paused.
	PauseCompaction bool `json:"pauseCompaction,omitempty"`
	// Rule is the commit rule after promotion. Until then it is isr, because an epoch marker would take an offset of the source.
	Rule       CommitRule `json:"rule,omitempty"`
	PromotedAt int64      `json:"promotedAt,omitempty"` // Unix milliseconds
	// HoldUntil is the deadline of the latest hold (mirror_hold.go), in Unix milliseconds. Since metadata level 12.
	HoldUntil int64 `json:"holdUntil,omitempty"`
}

// ImportRef names an imported topic and its current import epoch, for a compare-and-set.
type ImportRef struct {
	Topic record.TopicID `json:"topic"`
	Epoch int32          `json:"epoch"`
}

// ClaimImports raises the import epoch of all its topics by one, or of none. Since metadata level 11.
type ClaimImports struct {
	Topics  []ImportRef `json:"topics"`
	Request RequestID   `json:"request"`
}

// PromoteImports makes all its topics writable, or none. Since metadata level 11.
type PromoteImports struct {
	Topics  []ImportRef `json:"topics"`
	Time    int64       `json:"time"` // Unix milliseconds
	Request RequestID   `json:"request"`
}

// Kind implements Command.
func (*ClaimImports) Kind() Kind { return KindClaimImports }

// Kind implements Command.
func (*PromoteImports) Kind() Kind { return KindPromoteImports }

// Importing reports whether the partition is read-only.
func (p *Partition) Importing() bool { return p.ImportEpoch != NoImport && p.PromotionEpoch == 0 }

// Importing reports whether the topic is read-only. It is false for nil.
func (t *Topic) Importing() bool { return t != nil && t.Import != nil && t.Partitions[0].Importing() }

// ImportedBelow returns the leader epoch below which every batch of the partition was imported; 0 if none was.
func (p *Partition) ImportedBelow() int32 {
	if p.Importing() {
		return math.MaxInt32
	}
	return p.PromotionEpoch
}

// CheckWriter rejects a writer that may not change the partition: an ordinary client before promotion, an importer after it, and an
// importer whose epoch is not the current one.
func (p *Partition) CheckWriter(importEpoch int32) error {
	switch {
	case importEpoch == NoImport && p.Importing():
		return ErrReadOnly
	case importEpoch == NoImport:
		return nil
	case !p.Importing():
		return reject(ErrImportFenced, "the topic is writable")
	case importEpoch < p.ImportEpoch:
		return reject(ErrImportFenced, "another importer has claimed the topic")
	case importEpoch > p.ImportEpoch:
		return ErrUnknownImportEpoch
	}
	return nil
}

// CheckImport rejects the config change of a fenced importer, and any change to the commit rule of a read-only topic. Operators may
// change its other configs.
func (c *TopicConfigChange) CheckImport(t *Topic) error {
	if c.ImportEpoch != NoImport {
		if err := t.Partitions[0].CheckWriter(c.ImportEpoch); err != nil {
			return err
		}
	}
	_, setsRule := c.Set[SettingCommitRule]
	if t.Importing() && (setsRule || c.Rule != "") {
		return reject(ErrReadOnly, "commit.rule cannot be changed")
	}
	return nil
}

// beginImport makes a new topic read-only, and defers its commit rule until promotion. template is that of its partitions.
//
// Its import epoch starts above those of deleted topics. Most requests name a topic, not its id, so the importer of a deleted topic could
// otherwise change a new one of the same name.
func (s *State) beginImport(t *Topic, template *Partition, requested Import) error {
	if requested.Owner == "" || len(requested.Owner) > maxImportOwner || InternalTopic(t.Name) {
		return reject(ErrInvalidRequest, "an import needs an owner of 1 to %d bytes, and a topic that is not internal", maxImportOwner)
	}
	t.Import = &Import{Owner: requested.Owner, PauseCompaction: requested.PauseCompaction, Rule: template.Rule}
	if template.Rule != RuleISR {
		delete(t.Configs, SettingCommitRule)
	}
	template.Rule = RuleISR
	template.ImportEpoch = s.head.deletedImportEpoch + 1
	return nil
}

// ifPromoted says how a command treats a topic that the same importer has already promoted.
type ifPromoted uint8

const (
	rejectPromoted ifPromoted = iota
	skipPromoted
)

// importedTopics resolves the topics of a command.
func (s *State) importedTopics(refs []ImportRef, promoted ifPromoted) (topics []*Topic, err error) {
	seen := make(map[record.TopicID]bool, len(refs))
	for _, ref := range refs {
		t := s.head.TopicByID(ref.Topic)
		switch {
		case t == nil:
			return nil, reject(ErrUnknownTopicID, "topic id %s", ref.Topic)
		case seen[t.ID] || t.Import == nil:
			return nil, reject(ErrInvalidRequest, "topic %s is named twice, or was not imported", t.Name)
		case ref.Epoch != t.Partitions[0].ImportEpoch:
			return nil, reject(ErrImportFenced, "topic %s has import epoch %d, not %d", t.Name, t.Partitions[0].ImportEpoch, ref.Epoch)
		case t.Importing():
			topics = append(topics, t)
		case promoted == rejectPromoted:
			return nil, reject(ErrImportFenced, "topic %s has been promoted", t.Name)
		}
		seen[t.ID] = true
	}
	return topics, nil
}

// claimImports raises neither leader epochs nor partition epochs: the conditional append orders the writes of two importers.
func (s *State) claimImports(c *ClaimImports) error {
	topics, err := s.importedTopics(c.Topics, rejectPromoted)
	if err != nil {
		return err
	}
	for _, t := range topics {
		for _, old := range t.Partitions {
			next := old.clone()
			next.ImportEpoch++
			s.putPartition(next)
		}
	}
	return nil
}

// promoteImports starts a new leader epoch in every partition. The epoch separates imported batches from local ones in every replica,
// also if a leader that has not yet applied this command accepts another import.
func (s *State) promoteImports(c *PromoteImports) error {
	topics, err := s.importedTopics(c.Topics, skipPromoted)
	if err != nil {
		return err
	}
	var updates []partitionUpdate
	for _, t := range topics {
		for _, old := range t.Partitions {
			r := partitionUpdate{old: old, next: old.clone()}
			r.next.raiseEpoch(old)
			r.next.PromotionEpoch = r.next.LeaderEpoch
			// Creation has checked the number of replicas.
			if err := s.planChange(&r, &TopicConfigChange{Rule: t.Import.Rule, Forced: true}); err != nil {
				return err
			}
			updates = append(updates, r)
		}
	}
	for _, t := range topics {
		promoted := *t.Import
		promoted.PromotedAt = c.Time
		t = s.mutableTopic(t.ID)
		t.Import = &promoted
		if promoted.Rule != RuleISR {
			t.Configs = Altered(t.Configs, map[string]string{SettingCommitRule: string(promoted.Rule)}, nil)
		}
		s.pending.topics[t.ID] = struct{}{}
	}
	for _, r := range updates {
		s.commitUpdate(r)
	}
	s.markPromoted()
	return nil
}

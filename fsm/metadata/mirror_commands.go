package metadata

import (
	"cmp"
	"maps"
	"slices"

	"cordwood/fsm/access"
	"cordwood/logstore/record"
)

// maxMirrors bounds the mirrors, each of which reports through raft every few seconds.
const maxMirrors = 32

// CreateMirror defines a mirror. Since metadata level 11.
type CreateMirror struct {
	Name    string     `json:"name"`
	Spec    MirrorSpec `json:"spec"`
	Replace bool       `json:"replace,omitempty"` // an existing mirror of the same source gets the new spec and keeps its state
	Time    int64      `json:"time"`
	Request RequestID  `json:"request"`
}

// DeleteMirror removes a mirror that has no read-only topic. Its ACLs stay. Since metadata level 11.
type DeleteMirror struct {
	Name    string    `json:"name"`
	Request RequestID `json:"request"`
}

// ClaimMirror fences all earlier copiers: it sets the mirror's epoch to Result.Index, and raises the import epochs of its read-only
// topics. Since metadata level 11.
type ClaimMirror struct {
	Name    string    `json:"name"`
	Time    int64     `json:"time"`
	Request RequestID `json:"request"`
}

// UpdateMirror is a copier's change, applied entirely or not at all. It is idempotent. Since metadata level 11.
type UpdateMirror struct {
	Name   string              `json:"name"`
	Epoch  uint64              `json:"epoch"`
	Time   int64               `json:"time"`
	Topics []MirrorTopicUpdate `json:"topics,omitempty"`
	// ACLs are all that the mirror wants to exist. They change in one step, so no ALLOW is ever in force without its DENYs.
	ACLs   *[]access.Rule `json:"acls,omitempty"`
	Report *MirrorReport  `json:"report,omitempty"`
}

// MirrorTopicUpdate changes a topic of a mirror, and adds it if it is new. A copier adds a topic before it imports into it, so that the
// next ClaimMirror covers it.
type MirrorTopicUpdate struct {
	ID         record.TopicID          `json:"id"`
	Source     string                  `json:"source,omitempty"` // only to add the topic, like SourceID and Compare
	SourceID   record.TopicID          `json:"sourceId,omitzero"`
	Compare    bool                    `json:"compare,omitempty"` // since metadata level 12
	Partitions []MirrorPartitionUpdate `json:"partitions,omitempty"`
}

// MirrorPartitionUpdate sets the fields that are present.
type MirrorPartitionUpdate struct {
	Partition     int32           `json:"partition"`
	SourceEpoch   *int32          `json:"sourceEpoch,omitempty"`   // never lowers it
	FirstImportAt int64           `json:"firstImportAt,omitempty"` // only the first counts
	Progress      *MirrorProgress `json:"progress,omitempty"`
	Stop          *MirrorStop     `json:"stop,omitempty"`
}

// ResumeMirror clears the stops of a topic. The copier stops a partition again if the cause remains. Since metadata level 11.
type ResumeMirror struct {
	Name       string    `json:"name"`
	Topic      string    `json:"topic"`
	AcceptLoss bool      `json:"acceptLoss,omitempty"`
	Request    RequestID `json:"request"`
}

// Kind implements Command.
func (*CreateMirror) Kind() Kind { return KindCreateMirror }

// Kind implements Command.
func (*DeleteMirror) Kind() Kind { return KindDeleteMirror }

// Kind implements Command.
func (*ClaimMirror) Kind() Kind { return KindClaimMirror }

// Kind implements Command.
func (*UpdateMirror) Kind() Kind { return KindUpdateMirror }

// Kind implements Command.
func (*ResumeMirror) Kind() Kind { return KindResumeMirror }

// mirror returns a copy of a mirror to change and store.
func (s *State) mirror(name string) (*Mirror, error) {
	if m := s.head.Mirror(name); m != nil {
		return m, nil
	}
	return nil, reject(ErrUnknownMirror, "%s", name)
}

func (s *State) createMirror(c *CreateMirror) error {
	m := s.head.Mirror(c.Name)
	switch {
	case CheckTopicName(c.Name) != nil:
		return reject(ErrInvalidRequest, "a mirror's name has the form of a topic's: letters, digits, '.', '_' and '-'")
	case c.Spec.ClusterID == "":
		return reject(ErrInvalidRequest, "the source has no cluster id")
	case m == nil && len(s.head.mirrors) >= maxMirrors:
		return reject(ErrMirrorState, "there are %d mirrors already", maxMirrors)
	case m == nil:
		m = &Mirror{Name: c.Name, ReportedAt: c.Time}
	case !c.Replace:
		return reject(ErrMirrorExists, "%s", c.Name)
	case m.Spec.ClusterID != c.Spec.ClusterID:
		return reject(ErrMirrorState, "%s copies cluster %s, not %s", c.Name, m.Spec.ClusterID, c.Spec.ClusterID)
	}
	m.Spec = c.Spec
	s.putMirror(m)
	return nil
}

func (s *State) deleteMirror(c *DeleteMirror) error {
	if _, err := s.mirror(c.Name); err != nil {
		return err
	}
	for t := range s.head.Topics() {
		if t.Importing() && t.Import.Owner == MirrorOwner(c.Name) {
			return reject(ErrMirrorState, "topic %s is still read-only: promote it, fail it over or delete it", t.Name)
		}
	}
	s.head.mirrors = maps.Clone(s.head.mirrors)
	delete(s.head.mirrors, c.Name)
	return nil
}

func (s *State) claimMirror(index uint64, c *ClaimMirror) error {
	m, err := s.mirror(c.Name)
	if err != nil {
		return err
	}
	var claim ClaimImports
	for _, name := range m.TopicNames() {
		if t := s.head.TopicByID(m.Topics[name].ID); t.Importing() {
			claim.Topics = append(claim.Topics, ImportRef{Topic: t.ID, Epoch: t.Partitions[0].ImportEpoch})
		}
	}
	if err := s.claimImports(&claim); err != nil {
		return err
	}
	m.Epoch, m.ReportedAt = index, c.Time
	s.putMirror(m)
	return nil
}

func (s *State) updateMirror(c *UpdateMirror) error {
	m, err := s.mirror(c.Name)
	if err != nil {
		return err
	}
	if err := s.head.CheckLevel(c); err != nil {
		return err
	}
	if c.Epoch != m.Epoch {
		return reject(ErrImportFenced, "another copier has taken over mirror %s", c.Name)
	}
	for _, u := range c.Topics {
		if err := s.updateMirrorTopic(m, u); err != nil {
			return err
		}
	}
	if c.Report != nil {
		// A new copier that cannot reach the source knows neither time. Zero would mean that no partition ever caught up.
		r := *c.Report
		r.CheckedAt, r.OffsetsAt = cmp.Or(r.CheckedAt, m.Report.CheckedAt), cmp.Or(r.OffsetsAt, m.Report.OffsetsAt)
		m.Report, m.ReportedAt = r, c.Time
	}
	if c.ACLs != nil { // last, because it changes the state
		if err := s.setMirrorACLs(m, *c.ACLs); err != nil {
			return err
		}
	}
	s.putMirror(m)
	return nil
}

// updateMirrorTopic ignores a deleted topic, so that it does not fail the update of the others.
func (s *State) updateMirrorTopic(m *Mirror, u MirrorTopicUpdate) error {
	t := s.head.TopicByID(u.ID)
	if t == nil {
		return nil
	}
	mt := m.Topics[t.Name]
	if mt == nil && u.Source != "" && t.Importing() && t.Import.Owner == MirrorOwner(m.Name) {
		mt = (&MirrorTopic{ID: t.ID, Source: u.Source, SourceID: u.SourceID, Compare: u.Compare}).grown(len(t.Partitions))
	}
	if mt == nil || mt.ID != t.ID {
		return reject(ErrInvalidRequest, "topic %s does not belong to mirror %s", t.Name, m.Name)
	}
	mt = mt.clone()
	for _, pu := range u.Partitions {
		if pu.Partition < 0 || int(pu.Partition) >= len(mt.Partitions) {
			return reject(ErrUnknownPartition, "%s/%d", t.Name, pu.Partition)
		}
		mt.Partitions[pu.Partition].update(pu, mt.Promoted)
	}
	m.Topics[t.Name] = mt
	return nil
}

func (p *MirrorPartition) update(u MirrorPartitionUpdate, promoted bool) {
	if promoted {
		if u.Progress != nil {
			p.Stranded = max(p.Stranded, u.Progress.Stranded)
		}
		return
	}
	if u.SourceEpoch != nil {
		p.SourceEpoch = max(p.SourceEpoch, *u.SourceEpoch)
	}
	if p.FirstImportAt == 0 {
		p.FirstImportAt = u.FirstImportAt
	}
	if u.Progress != nil {
		p.MirrorProgress = *u.Progress
	}
	if u.Stop != nil {
		p.Stop = u.Stop
	}
}

// AnyPromoted reports whether the cut-over has begun.
func (m *Mirror) AnyPromoted() bool {
	return slices.ContainsFunc(m.TopicNames(), func(name string) bool { return m.Topics[name].Promoted })
}

func (s *State) resumeMirror(c *ResumeMirror) error {
	m, err := s.mirror(c.Name)
	if err != nil {
		return err
	}
	mt := m.Topics[c.Topic]
	if mt == nil || mt.Promoted {
		return reject(ErrUnknownTopic, "mirror %s has no read-only topic %s", c.Name, c.Topic)
	}
	mt = mt.clone()
	for n := range mt.Partitions {
		p := &mt.Partitions[n]
		if p.Stop == nil {
			continue
		}
		switch lossy := p.Stop.Reason == StopOvertaken || p.Stop.Reason == StopStale; {
		case p.Stop.Reason == StopDiverged:
			return reject(ErrMirrorState, "%s/%d has diverged from the source: fail the topic over, or delete it to copy it again", c.Topic, n)
		case lossy && !c.AcceptLoss:
			return reject(ErrMirrorState, "%s/%d: %s; pass --accept-loss, or delete the topic to copy it again", c.Topic, n, p.Stop.Detail)
		case lossy:
			p.AcceptedBelow = max(p.AcceptedBelow, p.Stop.SourceEnd)
		}
		p.Stop = nil
	}
	m.Topics[c.Topic] = mt
	s.putMirror(m)
	return nil
}

// markPromoted runs after a promotion, and records it in the mirrors of its topics.
func (s *State) markPromoted() {
	for _, m := range s.head.Mirrors() {
		for _, name := range m.TopicNames() {
			if mt := m.Topics[name]; !mt.Promoted && !s.head.TopicByID(mt.ID).Importing() {
				mt = mt.clone()
				mt.Promoted, m.Topics[name] = true, mt
			}
		}
		s.putMirror(m)
	}
}

package metadata

import (
	"cmp"
	"fmt"
)

// The states of a mirror or of one of its topics. The first that applies counts.
const (
	MirrorPromoted    = "promoted"    // no topic is read-only any more
	MirrorNotStarted  = "not-started" // no copier has ever run
	MirrorNoTopics    = "no-topics"   // the copier has found nothing to copy
	MirrorSilent      = "copier-silent"
	MirrorStopped     = "stopped"      // a partition waits for an operator
	MirrorInitialCopy = "initial-copy" // a partition has never caught up
	MirrorBehind      = "behind"
	MirrorInSync      = "in-sync"
)

const (
	// mirrorSilentSeconds is three times the longest interval between a copier's reports.
	mirrorSilentSeconds = 60
	// mirrorInSyncSeconds is Kafka's default for replica.lag.time.max.ms: under load, a copy is always a little behind.
	mirrorInSyncSeconds = 30
)

// MirrorSummary is what the CLI, health checks, metrics and the console say about a mirror. Its JSON form is part of their output.
// OffsetsHeldBy, Problems and the reasons and details of Stops are the copier's text, and may hold anything.
type MirrorSummary struct {
	Name          string `json:"name"`
	State         string `json:"state"`
	SourceCluster string `json:"sourceCluster"`
	MirrorLag
	SecondsLeft int64 `json:"secondsLeft"` // until the lag is gone; 0 if unknown

	ReadOnlyTopics int `json:"readOnlyTopics"`
	PromotedTopics int `json:"promotedTopics"`

	// NeedsCopier is true if the mirror has read-only topics or has never run. CopierSilent implies it.
	NeedsCopier      bool  `json:"needsCopier"`
	CopierSilent     bool  `json:"copierSilent"`
	ReportAgeSeconds int64 `json:"reportAgeSeconds"` // since the mirror's creation, if no copier has run

	OffsetsAgeSeconds int64  `json:"offsetsAgeSeconds"` // of the copied group offsets; -1 if there are none
	OffsetsHeldBy     string `json:"offsetsHeldBy,omitempty"`
	// OffsetsHeldSeconds is how long newer group offsets have waited. It is 0 during the first copy, when waiting is normal.
	OffsetsHeldSeconds int64 `json:"offsetsHeldSeconds"`

	Problems []string             `json:"problems"`
	Stops    []StoppedPartition   `json:"stops"`
	Topics   []MirrorTopicSummary `json:"topics"`
}

// MirrorLag describes the partitions of a mirror or of a topic. Only StrandedOffsets concerns promoted ones.
type MirrorLag struct {
	Partitions        int   `json:"partitions"`
	InitialPartitions int   `json:"initialPartitions"` // have never caught up
	StoppedPartitions int   `json:"stoppedPartitions"`
	LagOffsets        int64 `json:"lagOffsets"` // as of the last report
	// LagSeconds is how long ago the slowest partition last had all of the source's records, among those that ever had; -1 if none has.
	LagSeconds      int64 `json:"lagSeconds"`
	StrandedOffsets int64 `json:"strandedOffsets"` // written to the source after promotion
}

// MirrorTopicSummary describes one topic of a mirror.
type MirrorTopicSummary struct {
	Name   string `json:"name"`
	Source string `json:"source"`
	State  string `json:"state"`
	MirrorLag
}

// StoppedPartition says why a partition of a mirror is not copied, and what to do.
type StoppedPartition struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Reason    StopReason `json:"reason"`
	Detail    string     `json:"detail"`
	Fix       string     `json:"fix"`
}

// Summary describes the mirror at a time of the controller's clock.
func (m *Mirror) Summary(now int64) MirrorSummary {
	s := MirrorSummary{
		Name: m.Name, SourceCluster: m.Spec.ClusterID, MirrorLag: MirrorLag{LagSeconds: -1},
		ReportAgeSeconds: secondsSince(m.ReportedAt, now), OffsetsAgeSeconds: -1,
		Problems: []string{}, Stops: []StoppedPartition{}, Topics: []MirrorTopicSummary{},
	}
	reporting := s.ReportAgeSeconds <= mirrorSilentSeconds
	for _, name := range m.TopicNames() {
		t := m.Topics[name]
		topic := MirrorTopicSummary{Name: name, Source: t.Source, State: MirrorPromoted, MirrorLag: m.lagOf(t, now)}
		if t.Promoted {
			s.PromotedTopics++
		} else {
			s.ReadOnlyTopics++
			topic.State = topic.state(reporting)
			s.Stops = append(s.Stops, m.stopsOf(name)...)
		}
		s.add(topic.MirrorLag)
		s.Topics = append(s.Topics, topic)
	}
	switch {
	case s.ReadOnlyTopics > 0:
		s.State, s.NeedsCopier = s.state(reporting), true
		m.summarizeOffsets(&s, now)
	case s.PromotedTopics > 0:
		s.State = MirrorPromoted
	case m.Epoch == 0:
		s.State, s.NeedsCopier = MirrorNotStarted, true
	default:
		s.State = MirrorNoTopics
	}
	s.CopierSilent = s.NeedsCopier && !reporting
	if reporting && s.LagOffsets > 0 {
		s.SecondsLeft = m.Report.SecondsLeft
	}
	if reporting || s.NeedsCopier { // else nobody would ever clear them
		s.Problems = append(s.Problems, m.Report.Problems...)
	}
	return s
}

// secondsSince is never negative, although the copier's clock may be ahead.
func secondsSince(then, now int64) int64 { return max(0, now-then) / 1000 }

func (m *Mirror) lagOf(t *MirrorTopic, now int64) MirrorLag {
	l := MirrorLag{LagSeconds: -1}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if t.Promoted {
			l.StrandedOffsets += p.Stranded
			continue
		}
		l.Partitions++
		l.LagOffsets += p.Lag
		if p.Stop != nil {
			l.StoppedPartitions++
		}
		if synced := m.SyncedAt(p); synced == 0 {
			l.InitialPartitions++
		} else { // a copier's clock that is ahead must not hide its silence
			l.LagSeconds = max(l.LagSeconds, secondsSince(min(synced, m.ReportedAt), now))
		}
	}
	return l
}

func (l *MirrorLag) add(o MirrorLag) {
	l.Partitions += o.Partitions
	l.InitialPartitions += o.InitialPartitions
	l.StoppedPartitions += o.StoppedPartitions
	l.LagOffsets += o.LagOffsets
	l.LagSeconds = max(l.LagSeconds, o.LagSeconds)
	l.StrandedOffsets += o.StrandedOffsets
}

// state returns the state of read-only partitions.
func (l *MirrorLag) state(reporting bool) string {
	switch {
	case !reporting:
		return MirrorSilent
	case l.StoppedPartitions > 0:
		return MirrorStopped
	case l.InitialPartitions > 0:
		return MirrorInitialCopy
	case l.LagSeconds > mirrorInSyncSeconds:
		return MirrorBehind
	}
	return MirrorInSync
}

func (m *Mirror) summarizeOffsets(s *MirrorSummary, now int64) {
	since := m.Report.OffsetsAt
	if since > 0 {
		s.OffsetsAgeSeconds = secondsSince(since, now)
	} else if s.InitialPartitions == 0 {
		since = m.firstImportAt()
	}
	if s.OffsetsHeldBy = m.Report.OffsetsHeldBy; s.OffsetsHeldBy != "" && since > 0 {
		s.OffsetsHeldSeconds = secondsSince(since, now)
	}
}

// firstImportAt returns 0 if nothing was imported.
func (m *Mirror) firstImportAt() (first int64) {
	for _, name := range m.TopicNames() {
		for _, p := range m.Topics[name].Partitions {
			if p.FirstImportAt > 0 {
				first = min(cmp.Or(first, p.FirstImportAt), p.FirstImportAt)
			}
		}
	}
	return first
}

func (m *Mirror) stopsOf(topic string) (stops []StoppedPartition) {
	for n, p := range m.Topics[topic].Partitions {
		if p.Stop != nil {
			stops = append(stops, StoppedPartition{topic, int32(n), p.Stop.Reason, p.Stop.Detail, p.Stop.Reason.fix(m.Name, topic)})
		}
	}
	return stops
}

// fix says what an operator can do about a stop.
func (r StopReason) fix(mirror, topic string) string {
	switch r {
	case StopOvertaken, StopStale:
		return fmt.Sprintf("continue with cordwood mirror resume %s %s --accept-loss, or delete the topic here to copy it again", mirror, topic)
	case StopDeleted:
		return fmt.Sprintf("if ACLs hide the source topic, repair them and run cordwood mirror resume %s %s; else %s",
			mirror, topic, StopDiverged.fix(mirror, topic))
	case StopDiverged:
		return fmt.Sprintf("keep the copy with cordwood mirror failover %s %s, or delete the topic here to follow the source", mirror, topic)
	}
	return fmt.Sprintf("repair the source, then run cordwood mirror resume %s %s", mirror, topic)
}

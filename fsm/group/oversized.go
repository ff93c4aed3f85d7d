package group

import "slices"

// fixedRecordBytes is an upper bound for what a tombstone, or the record of an empty group, holds besides names chosen by the client.
const fixedRecordBytes = 128

// LimitRecordSize sets the source of the largest key plus value that the log accepts. Membership changes before its records are appended,
// so a record that the log rejects would force a reload of every group. With a limit, only the affected group or member fails.
func (s *Shard) LimitRecordSize(maxBytes func() int) { s.maxRecordBytes = maxBytes }

// fits reports whether a record of a group is within the limit, and emits an Oversized event if not.
func (s *Shard) fits(group string, size int) bool {
	if s.maxRecordBytes == nil || size <= s.maxRecordBytes() {
		return true
	}
	s.out.Events = append(s.out.Events, Event{Group: group, Kind: Oversized})
	return false
}

// namesFit reports whether a member with these names could be recorded as removed again.
func (s *Shard) namesFit(group string, names ...string) bool {
	size := fixedRecordBytes + len(group)
	for _, name := range names {
		size += len(name)
	}
	return s.fits(group, size)
}

// saveMemberRecord writes a record of a consumer group member, or marks the member for eviction if the record is too large.
func (s *Shard) saveMemberRecord(kind int16, g *Group, m *consumer, value []byte) {
	if key := g.key(kind, m.id); s.fits(g.name, len(key)+len(value)) {
		s.writeApplied(key, value)
	} else {
		s.oversized = append(s.oversized, m)
	}
}

// evictOversized removes the marked members and reports whether requester, which may be nil, was one of them. Their tombstones make the log
// match the state again.
func (s *Shard) evictOversized(requester *consumer) bool {
	for i := 0; i < len(s.oversized); i++ { // reassigning a member's partitions can mark others
		m := s.oversized[i]
		if g := m.session.group; g.consumers != nil && g.consumers.get(m.id) == m {
			s.dropConsumer(g, m, Cause{Reason: recordTooLarge, By: m.identity()})
		}
	}
	evicted := slices.Contains(s.oversized, requester)
	s.oversized = nil
	return evicted
}

const recordTooLarge = "the group metadata is too large"

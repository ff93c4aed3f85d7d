package group

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"cordwood/fsm/assign"
	"cordwood/logstore/record"
)

// Record types of consumer groups, as Kafka 4.4 writes them. Kafka's records for resolved regexes and partition metadata are omitted: each
// coordinator recomputes both.
const (
	epochKey             int16 = 3 // group epoch
	memberKey            int16 = 5 // member metadata
	assignmentEpochKey   int16 = 6 // epoch of the target assignment
	targetKey            int16 = 7 // a member's target assignment
	currentAssignmentKey int16 = 8 // a member's epoch, state and current assignment
)

// Tags of optional fields in these records.
const (
	tagMetadataHash uint32 = 0     // in epochKey; Kafka uses a different hash function
	tagSince        uint32 = 10000 // in epochKey, private: when the group became empty
	tagTimestamp    uint32 = 0     // in assignmentEpochKey: when the target assignment was computed
	tagClassic      uint32 = 0     // in memberKey: session timeout and protocols of a classic member
	tagViewer       uint32 = 10000 // in memberKey, private: the Viewer of the pattern; absent: unrestricted
	tagEpochs       uint32 = 0     // per topic in currentAssignmentKey: the epoch in which each partition was assigned
)

// writeApplied writes the record of a change that is already in memory, so Apply skips it.
func (s *Shard) writeApplied(key, value []byte) {
	s.out.Records = append(s.out.Records, Record{Key: key, Value: value, applied: true})
}

func keyOf(kind int16, group string, member ...string) []byte {
	b := kbin.AppendString(kbin.AppendInt16(nil, kind), group)
	for _, m := range member {
		b = kbin.AppendString(b, m)
	}
	return b
}

// appendTags ends a structure with its optional fields, in the order of their tags. Empty ones are left out.
func appendTags(b []byte, fields ...taggedField) []byte {
	n := uint32(0)
	for _, f := range fields {
		if len(f.value) > 0 {
			n++
		}
	}
	b = kbin.AppendUvarint(b, n)
	for _, f := range fields {
		if len(f.value) > 0 {
			b = append(kbin.AppendUvarint(kbin.AppendUvarint(b, f.tag), uint32(len(f.value))), f.value...)
		}
	}
	return b
}

type taggedField struct {
	tag   uint32
	value []byte
}

// readTags reads the optional fields that end a structure.
func readTags(r *kbin.Reader, f func(tag uint32, value *kbin.Reader)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag, size := r.Uvarint(), r.Uvarint()
		f(tag, &kbin.Reader{Src: r.Span(int(size))})
	}
}

func skipTags(r *kbin.Reader) { readTags(r, func(uint32, *kbin.Reader) {}) }

func (s *Shard) saveEpoch(g *Group) {
	c := g.consumers
	var topics, since []byte
	if c.metadataHash != 0 {
		topics = kbin.AppendInt64(nil, int64(c.metadataHash))
	}
	if len(c.members) == 0 {
		since = kbin.AppendInt64(nil, g.since)
	}
	if c.isShare() {
		s.writeApplied(g.key(epochKey), shareEpochValue(c, since))
		return
	}
	b := kbin.AppendInt32(kbin.AppendInt16(nil, 0), c.epoch)
	s.writeApplied(g.key(epochKey), appendTags(b, taggedField{tagMetadataHash, topics}, taggedField{tagSince, since}))
}

func (s *Shard) saveAssignmentEpoch(g *Group) {
	b := kbin.AppendInt32(kbin.AppendInt16(nil, 0), g.consumers.assignmentEpoch)
	s.writeApplied(g.key(assignmentEpochKey), appendTags(b, taggedField{tagTimestamp, kbin.AppendInt64(nil, s.now.Wall)}))
}

func optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func (s *Shard) saveConsumer(g *Group, m *consumer) {
	if g.isShare() {
		s.saveMemberRecord(memberKey, g, m, shareMemberValue(m))
		return
	}
	b := kbin.AppendInt16(nil, 0)
	b = kbin.AppendCompactNullableString(b, optional(m.instance))
	b = kbin.AppendCompactNullableString(b, optional(m.rack))
	b = kbin.AppendCompactString(b, m.client)
	b = kbin.AppendCompactString(b, m.host)
	b = kbin.AppendCompactArrayLen(b, len(m.subscription.names))
	for _, name := range m.subscription.names {
		b = kbin.AppendCompactString(b, name)
	}
	b = kbin.AppendCompactNullableString(b, optional(m.subscription.text()))
	b = kbin.AppendInt32(b, int32(m.rebalanceTimeout.Milliseconds()))
	b = kbin.AppendCompactNullableString(b, optional(m.assignor))
	var old []byte
	if k := m.classic; k != nil {
		old = kbin.AppendInt32(append(old, 1), int32(k.session.Milliseconds())) // 1: not null
		old = kbin.AppendCompactArrayLen(old, len(k.protocols))
		for _, p := range k.protocols {
			old = appendTags(kbin.AppendCompactBytes(kbin.AppendCompactString(old, p.name), p.metadata))
		}
		old = appendTags(old)
	}
	var viewer []byte
	if v := m.subscription.viewer; v != (Viewer{}) {
		// A principal may exceed maxNameBytes, and kbin omits such a string. Compact bytes have the same encoding.
		viewer = kbin.AppendCompactBytes(nil, []byte(v.Principal))
		viewer = kbin.AppendCompactString(viewer, v.Host)
	}
	s.saveMemberRecord(memberKey, g, m, appendTags(b, taggedField{tagClassic, old}, taggedField{tagViewer, viewer}))
}

func appendPartitions(b []byte, topic record.TopicID, partitions []int32) []byte {
	b = kbin.AppendCompactArrayLen(kbin.AppendUuid(b, topic), len(partitions))
	for _, p := range partitions {
		b = kbin.AppendInt32(b, p)
	}
	return b
}

func (s *Shard) saveTarget(g *Group, m *consumer) {
	b := kbin.AppendCompactArrayLen(kbin.AppendInt16(nil, 0), len(m.target))
	for _, t := range m.target {
		b = appendTags(appendPartitions(b, t.Topic, t.Partitions))
	}
	s.saveMemberRecord(targetKey, g, m, appendTags(b))
}

func (s *Shard) saveCurrentAssignment(g *Group, m *consumer) {
	if g.isShare() {
		s.saveMemberRecord(currentAssignmentKey, g, m, shareAssignmentValue(m))
		return
	}
	b := kbin.AppendInt32(kbin.AppendInt32(kbin.AppendInt16(nil, 0), m.epoch), m.previousEpoch)
	b = kbin.AppendInt8(b, int8(m.state))
	for _, l := range [][]topicAssignment{m.assigned, m.revoking} {
		b = kbin.AppendCompactArrayLen(b, len(l))
		for _, h := range l {
			epochs := kbin.AppendCompactArrayLen(nil, len(h.epochs))
			for _, e := range h.epochs {
				epochs = kbin.AppendInt32(epochs, e)
			}
			b = appendTags(appendPartitions(b, h.topic, h.partitions), taggedField{tagEpochs, epochs})
		}
	}
	s.saveMemberRecord(currentAssignmentKey, g, m, appendTags(b))
}

func (s *Shard) tombstoneConsumer(g *Group, m *consumer) {
	for _, kind := range []int16{currentAssignmentKey, targetKey, memberKey} {
		s.writeApplied(g.key(kind, m.id), nil)
	}
}

// tombstoneConsumerGroup deletes the group-level records of an empty consumer group.
func (s *Shard) tombstoneConsumerGroup(g *Group) {
	s.writeApplied(g.key(assignmentEpochKey), nil)
	s.writeApplied(g.key(epochKey), nil)
}

// replayConsumers applies a membership record of a consumer or share group. kind is its type in a consumer group, and a nil value is a
// tombstone. After compaction, related records may be missing or come in any order; loadedConsumers resolves that.
func (s *Shard) replayConsumers(groupType string, kind int16, key, value []byte) error {
	k := kbin.Reader{Src: key[2:]}
	group, id := k.String(), ""
	belongsToMember := kind != epochKey && kind != assignmentEpochKey
	if belongsToMember {
		id = k.String()
	}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("decode %s group key: %w", groupType, err)
	}
	if value == nil {
		if g := s.groups[group]; g != nil && g.consumers != nil && g.kind() == groupType {
			s.replayConsumerTombstone(g, kind, id)
		}
		return nil
	}
	if belongsToMember && id == "" {
		return fmt.Errorf("decode %s group key: the member id is empty", groupType)
	}
	r := kbin.Reader{Src: value}
	if v := r.Int16(); v != 0 {
		return fmt.Errorf("unsupported version %d of %s group record type %d", v, groupType, binary.BigEndian.Uint16(key))
	}
	decode := readers[kind]
	if groupType == shareType {
		decode = shareReaders[kind]
	}
	read := decode(&r)
	if err := r.Complete(); err != nil {
		return fmt.Errorf("decode %s group record type %d: %w", groupType, binary.BigEndian.Uint16(key), err)
	}
	g := s.replayedGroup(group, groupType)
	var m *consumer
	if belongsToMember {
		if m = g.consumers.get(id); m == nil {
			m = &consumer{id: id}
			g.consumers.insert(m)
		}
	}
	read(s, g, m)
	return nil
}

// replayedGroup returns the consumer or share group that a record belongs to. It replaces a group of another type, whose tombstones
// compaction has removed.
func (s *Shard) replayedGroup(name, groupType string) *Group {
	g := s.getOrCreate(name)
	if g.consumers != nil && g.kind() != groupType {
		s.replayConsumerTombstone(g, epochKey, "")
	}
	if g.consumers == nil {
		c := newConsumerGroup()
		if groupType == shareType {
			c = newShareGroup()
		}
		*g = Group{name: g.name, since: g.since, offsets: g.offsets, consumers: c}
		g.timer.group = g
	}
	return g
}

func (g *Group) restoreEpoch(epoch int32, metadataHash, since int64) {
	g.consumers.epoch, g.consumers.metadataHash, g.stored = max(0, epoch), uint64(metadataHash), true
	if since > 0 {
		g.since = since
	}
}

func (s *Shard) replayConsumerTombstone(g *Group, kind int16, id string) {
	c := g.consumers
	m := c.get(id)
	switch {
	case kind == epochKey:
		for _, m := range c.members {
			s.subscribe(c, m, nil)
		}
		g.consumers = nil
	case kind == memberKey && m != nil:
		s.subscribe(c, m, nil)
		c.members = deleteOne(c.members, m)
	}
}

// readers decode values by record type. The returned function applies the value, and is called only if decoding succeeded.
var readers = map[int16]func(r *kbin.Reader) func(s *Shard, g *Group, m *consumer){
	epochKey: func(r *kbin.Reader) func(*Shard, *Group, *consumer) {
		epoch, topics, since := r.Int32(), int64(0), int64(0)
		readTags(r, func(tag uint32, v *kbin.Reader) {
			switch tag {
			case tagMetadataHash:
				topics = v.Int64()
			case tagSince:
				since = v.Int64()
			}
		})
		return func(_ *Shard, g *Group, _ *consumer) { g.restoreEpoch(epoch, topics, since) }
	},
	assignmentEpochKey: func(r *kbin.Reader) func(*Shard, *Group, *consumer) {
		epoch := r.Int32()
		skipTags(r)
		return func(_ *Shard, g *Group, _ *consumer) { g.consumers.assignmentEpoch = max(0, epoch) }
	},
	memberKey: readMember,
	targetKey: func(r *kbin.Reader) func(*Shard, *Group, *consumer) {
		var target []assign.Parts
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			h := readPartitions(r)
			target = append(target, assign.Parts{Topic: h.topic, Partitions: h.partitions})
		}
		skipTags(r)
		return func(_ *Shard, _ *Group, m *consumer) { m.target = target }
	},
	currentAssignmentKey: func(r *kbin.Reader) func(*Shard, *Group, *consumer) {
		next := consumer{epoch: r.Int32(), previousEpoch: r.Int32(), state: memberState(r.Int8())}
		for _, l := range []*[]topicAssignment{&next.assigned, &next.revoking} {
			for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
				h := readPartitions(r)
				for len(h.epochs) < len(h.partitions) { // absent before Kafka 4.3
					h.epochs = append(h.epochs, next.epoch)
				}
				h.epochs = h.epochs[:len(h.partitions)]
				*l = append(*l, h)
			}
		}
		skipTags(r)
		return func(_ *Shard, _ *Group, m *consumer) {
			m.epoch, m.previousEpoch, m.state, m.assigned, m.revoking = next.epoch, next.previousEpoch, next.state, next.assigned, next.revoking
		}
	},
}

func readPartitions(r *kbin.Reader) (h topicAssignment) {
	h.topic = r.Uuid()
	h.partitions = readInts(r)
	readTags(r, func(tag uint32, v *kbin.Reader) {
		if tag == tagEpochs {
			h.epochs = readInts(v)
		}
	})
	return h
}

func readInts(r *kbin.Reader) (l []int32) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		l = append(l, r.Int32())
	}
	return l
}

func readMember(r *kbin.Reader) func(*Shard, *Group, *consumer) {
	next := consumer{
		instance: deref(r.CompactNullableString()), rack: deref(r.CompactNullableString()), client: r.CompactString(), host: r.CompactString(),
	}
	sub := &consumerSubscription{}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		sub.names = append(sub.names, r.CompactString())
	}
	regex := deref(r.CompactNullableString())
	next.rebalanceTimeout = time.Duration(r.Int32()) * time.Millisecond
	next.assignor = deref(r.CompactNullableString())
	readTags(r, func(tag uint32, v *kbin.Reader) {
		if tag == tagViewer {
			sub.viewer = Viewer{v.CompactString(), v.CompactString()}
			return
		}
		if tag != tagClassic || v.Int8() != 1 {
			return
		}
		next.classic = &classic{session: time.Duration(v.Int32()) * time.Millisecond}
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			next.classic.protocols = append(next.classic.protocols, protocol{v.CompactString(), append([]byte(nil), v.CompactBytes()...)})
			skipTags(v)
		}
	})
	return func(s *Shard, g *Group, m *consumer) {
		m.instance, m.rack, m.client, m.host = next.instance, next.rack, next.client, next.host
		m.rebalanceTimeout, m.assignor, m.classic = next.rebalanceTimeout, next.assignor, next.classic
		p, err := s.patternOf(regex)
		if err != nil {
			p = &pattern{text: strings.Clone(regex), resolved: true} // accepted by another version; matches nothing here
		}
		sub.pattern = p
		s.subscribe(g.consumers, m, sub)
	}
}

// loadedConsumers rebuilds a group's indexes and timers after the replay. Members without a metadata record are dropped.
func (s *Shard) loadedConsumers(g *Group) {
	c := g.consumers
	all := c.members
	c.members, c.reconciling = nil, 0
	c.epoch = max(c.epoch, c.assignmentEpoch)
	for _, m := range all {
		if m.subscription == nil || m.classic != nil && len(m.classic.protocols) == 0 {
			s.subscribe(c, m, nil)
			continue
		}
		s.addConsumer(g, m)
		c.acquire(m, m.revoking)
		s.renewConsumerSession(g, m)
		if m.state == memberUnrevoked {
			s.timers.set(&m.rebalanceTimer, s.now.Now.Add(m.rebalanceTimeout))
			m.revocationUnsent = true
		}
	}
	for _, m := range c.members {
		c.acquire(m, m.assigned)
	}
	switch {
	case len(c.members) > 0:
		s.timers.set(&g.timer, s.now.Now) // makes Tick check for topic changes
	case len(all) > 0 || g.since == 0:
		g.since = s.now.Wall // unknown, so the offset retention starts now
	}
}

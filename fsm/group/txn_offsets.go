package group

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnOffsets holds the offsets of open transactions.
//
// Of all committed records for a partition, the one with the highest log offset must win whatever the order of the markers, because that is
// the record which compaction keeps.
type txnOffsets struct {
	byGroup    map[string]map[offsetID][]pendingOffset // in log order, at most one per producer
	byProducer map[int64]map[offsetID]struct{}         // may still list deleted offsets
}

// offsetID is the decoded key of an offset record.
type offsetID struct {
	group, topic string
	partition    int32
}

func compareOffsetIDs(a, b offsetID) int {
	return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

type pendingOffset struct {
	producer   int64
	value      committed
	superseded bool // a later record is already committed
}

func (t *txnOffsets) get(id offsetID) []pendingOffset { return t.byGroup[id.group][id] }

func (t *txnOffsets) has(id offsetID) bool { return len(t.get(id)) > 0 }

// ofGroup returns the partitions for which a group has pending offsets, sorted.
func (t *txnOffsets) ofGroup(group string) []offsetID {
	if t.byGroup[group] == nil {
		return nil
	}
	return slices.SortedFunc(maps.Keys(t.byGroup[group]), compareOffsetIDs)
}

// drop removes a partition's pending offsets, of all producers.
func (t *txnOffsets) drop(id offsetID) {
	delete(t.byGroup[id.group], id)
	if len(t.byGroup[id.group]) == 0 {
		delete(t.byGroup, id.group)
	}
}

func supersede(earlier []pendingOffset) {
	for i := range earlier {
		earlier[i].superseded = true
	}
}

// addPendingOffset adds an offset to a producer's transaction, and creates the group if necessary. It does not retain the strings.
func (s *Shard) addPendingOffset(producer int64, group, topic string, c committed) {
	t, id := &s.txns, offsetID{s.getOrCreate(strings.Clone(group)).name, strings.Clone(topic), c.partition}
	if t.byGroup[id.group] == nil {
		t.byGroup[id.group] = map[offsetID][]pendingOffset{}
	}
	if t.byProducer[producer] == nil {
		t.byProducer[producer] = map[offsetID]struct{}{}
	}
	others := slices.DeleteFunc(t.get(id), func(p pendingOffset) bool { return p.producer == producer })
	t.byGroup[id.group][id] = append(others, pendingOffset{producer: producer, value: c})
	t.byProducer[producer][id] = struct{}{}
}

// ReplayTransactional is Replay for a record of a producer's transaction. The offset stays pending until EndTransaction.
func (s *Shard) ReplayTransactional(producerID int64, key, value []byte) error {
	var k kmsg.OffsetCommitKey
	var v kmsg.OffsetCommitValue
	if err := errors.Join(k.UnsafeReadFrom(key), v.UnsafeReadFrom(value)); err != nil {
		return fmt.Errorf("decode transactional offset: %w", err)
	}
	if k.Version != offsetKey && k.Version != oldOffsetKey {
		return fmt.Errorf("transactional record of type %d is not an offset", k.Version)
	}
	s.addPendingOffset(producerID, k.Group, k.Topic, readOffset(k.Partition, &v))
	return nil
}

// EndTransaction commits or discards a producer's pending offsets. Call it for every marker, in log order with Replay and Apply.
func (s *Shard) EndTransaction(producerID int64, commit bool) {
	t := &s.txns
	for _, id := range slices.SortedFunc(maps.Keys(t.byProducer[producerID]), compareOffsetIDs) { // sorted inserts are appends
		pending := t.get(id)
		i := slices.IndexFunc(pending, func(p pendingOffset) bool { return p.producer == producerID })
		if i < 0 {
			continue
		}
		if commit && !pending[i].superseded {
			s.getOrCreate(id.group).offsets.of(id.topic).set(pending[i].value)
			supersede(pending[:i])
		}
		if len(pending) == 1 {
			t.drop(id)
		} else {
			t.byGroup[id.group][id] = slices.Delete(pending, i, i+1)
		}
	}
	delete(t.byProducer, producerID)
}

// hasOffsets reports whether a group has committed or pending offsets.
func (s *Shard) hasOffsets(g *Group) bool {
	return len(g.offsets) > 0 || s.txns.byGroup[g.name] != nil || g.isShare() && len(g.consumers.shares) > 0
}

// tombstonePendingIf deletes the offsets of partitions that are part of a transaction. A tombstone removes the committed offset and all
// pending ones, so each must satisfy deleted: some may belong to a recreated topic.
func (s *Shard) tombstonePendingIf(g *Group, deleted func(c *committed) bool) {
	for _, id := range s.txns.ofGroup(g.name) {
		if c := g.offsets.get(id.topic, id.partition); c != nil && !deleted(c) {
			continue
		}
		if !slices.ContainsFunc(s.txns.get(id), func(p pendingOffset) bool { return !deleted(&p.value) }) {
			s.tombstoneOffset(g.name, id.topic, id.partition)
		}
	}
}

// GroupsInTransaction returns the groups in which a producer has pending offsets, sorted.
func (s *Shard) GroupsInTransaction(producerID int64) (groups []string) {
	for id := range s.txns.byProducer[producerID] {
		groups = append(groups, id.group)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

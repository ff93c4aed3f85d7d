package logstore

import (
	"cmp"
	"maps"
	"slices"
)

// A producer can retry a batch that retention or DeleteRecords has already removed. A replica that starts at the log start offset never
// sees that batch, so it takes over the sequences from its leader.
//
// Batches below the log start offset are committed, so no truncation changes what is known of them. A log remembers the newest batches of
// each producer without a gap. Those of them that were deleted are therefore the producer's last below the log start offset, and
// replaying the log on top of them gives the leader's sequences. Transactions are left out: the batches that remain open them.

// deletedSequencesMax limits the producers that are passed on, to about 1.5 MB. Only recent writers can still be retrying.
const deletedSequencesMax = 10_000

// below returns the sequences of the remembered batches that end below start. It omits imported producers: they never retry here,
// and a local producer may have the same id.
func (s *producers) below(start int64) *producers {
	byID := map[int64]*producer{}
	for id, p := range s.byID {
		if p.imported() || len(p.batches) == 0 || p.batches[0].lastOffset >= start {
			continue
		}
		deleted := slices.DeleteFunc(slices.Clone(p.batches), func(b producedBatch) bool { return b.lastOffset >= start })
		byID[id] = &producer{
			epoch: p.epoch, batches: deleted, timestamp: deleted[len(deleted)-1].timestamp, appendedAt: p.appendedAt,
			coordinatorEpoch: -1, txnFirst: -1, end: start,
		}
	}
	return &producers{byID: byID}
}

// keepNewest drops all but the n producers that wrote last. Each must have a batch.
func (s *producers) keepNewest(n int) {
	lastOffset := func(id int64) int64 {
		batches := s.byID[id].batches
		return batches[len(batches)-1].lastOffset
	}
	ids := slices.SortedFunc(maps.Keys(s.byID), func(a, b int64) int { return cmp.Compare(lastOffset(b), lastOffset(a)) })
	for _, id := range ids[min(n, len(ids)):] {
		delete(s.byID, id)
	}
}

// deletedProducers returns the sequences below start. A tiered log has none, because its remote log provides a full snapshot. Nor has one
// whose state may lack damaged batches. The caller holds mu.
func (l *Log) deletedProducers(start int64) *producers {
	if l.config.Load().Tiered || l.CheckProducerState() != nil {
		return &producers{}
	}
	return l.producers.below(start)
}

// DeletedSequences returns a producer snapshot for InheritSequences, or nil if there is nothing to pass on. start is or was the log start
// offset.
func (l *Log) DeletedSequences(start int64) []byte {
	l.mu.Lock()
	deleted := l.deletedProducers(start)
	l.mu.Unlock()
	if len(deleted.byID) == 0 {
		return nil
	}
	deleted.keepNewest(deletedSequencesMax)
	return encodeFullSnapshot(deleted)
}

// InheritSequences takes over the leader's DeletedSequences. It must directly follow a Reset to the same offset.
func (l *Log) InheritSequences(snapshot []byte) error {
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	deleted, err := decodeSnapshot(snapshot, l.EndOffset(), l.dir.wall().UnixMilli())
	if err != nil {
		return l.wrapErr("inherit sequences", err)
	}
	return l.startWithSequences(deleted)
}

// startWithSequences durably sets the producer state of an empty log. The caller holds mu.
func (l *Log) startWithSequences(deleted *producers) error {
	if len(deleted.byID) == 0 {
		return nil
	}
	l.producers.byID = deleted.byID
	l.countProducers()
	l.reschedule() // they expire even if nothing is appended
	return l.storeSnapshot(l.EndOffset(), encodeFullSnapshot(deleted))
}

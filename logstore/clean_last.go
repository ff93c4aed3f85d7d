package logstore

import (
	"errors"
	"math"

	"cordwood/logstore/record"
)

// Programs that load a compacted topic wait for the record before the end offset. Kafka rolls a segment only when a record arrives and
// never compacts the active one, so that record always exists there. An idle segment is rolled here, so a pass instead retains the last
// non-aborted record below the last stable offset, even a tombstone, and the marker of its transaction.
//
// Each replica decides alone. One that removes a record because another follows it has flushed the later one and raised completeAt past
// it, so every complete log, and every copy of one, ends in the same record. Retaining is always safe for the other replicas: it changes
// no key's value, and tombstonesRemovedBelow counts only what is removed.

// lastRecord locates the record that a pass retains because it is the last.
type lastRecord struct {
	end          int64 // of its batch; 0 if the pass does not reach the last record, or may remove it
	producerID   int64
	awaitsMarker bool // it has a producer, whose next transaction marker the pass has not reached
}

// limitsCompactionLag reports whether max.compaction.lag.ms is set. That promises the removal of every deleted key, also of the last.
func (c *LogConfig) limitsCompactionLag() bool {
	return c.MaxCompactionLagMS > 0 && c.MaxCompactionLagMS < math.MaxInt64
}

// findLastRecord sets p.last. It runs when p.upto is final.
func (p *pass) findLastRecord(v *view) error {
	if p.cfg.limitsCompactionLag() {
		return nil
	}
	later, err := p.l.nextRecord(v, p.upto, v.stable(p.hw), &abortedFilter{budget: math.MaxInt})
	// Damage above the pass must not stop it. The damaged range may hold no record, so it counts as empty.
	if err != nil && !errors.Is(err, record.ErrDamagedRange) {
		return p.wrapIfChanged(v.segs[:len(v.segs)-1], err)
	}
	if later.found {
		return nil
	}
	for i := v.find(p.upto - 1); i >= 0 && p.last.end == 0; i-- {
		err := p.forEachBatch(v, i, func(h *record.Header, _ []byte) error {
			if h.BaseOffset < p.upto && h.Count > 0 && !h.IsControl() && !p.isAborted(h) {
				// The batch's transactional flag says nothing: an earlier pass may have cleared it.
				p.last = lastRecord{end: h.EndOffset(), producerID: h.ProducerID, awaitsMarker: h.HasProducer()}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// endedBy reports whether a transaction marker is that of the record. Markers must be passed in offset order.
func (r *lastRecord) endedBy(marker *record.Header) bool {
	return r.awaitsMarker && marker.BaseOffset >= r.end && marker.ProducerID == r.producerID
}

// retainLastRecord exempts the final record of the current batch from removal, and returns how many more records that retains.
func (p *pass) retainLastRecord(h *record.Header) (added int) {
	final := len(p.keeps) - 1
	if n := len(p.tombstones); n > 0 && p.tombstones[n-1] == final {
		p.tombstones = p.tombstones[:n-1]
		p.retained.keptAsLast = h.EndOffset()
	}
	if p.keeps[final] {
		return 0
	}
	p.keeps[final] = true // it has no key
	p.retained.keptAsLast = h.EndOffset()
	return 1
}

package history

import (
	"cmp"
	"fmt"
	"slices"
)

// RecordKeys is how many record keys each partition of a compacted topic has.
const RecordKeys = 8

// RecordKey returns the record key that a value has in a compacted topic.
func RecordKey(value int64) int { return int(value % RecordKeys) }

// Tombstone reports whether the record of a value in a compacted topic deletes its key.
func Tombstone(value int64) bool { return value/RecordKeys%4 == 3 }

// compaction is what may have been removed from a compacted log. A record may go once there is a newer one of its key, and a tombstone
// also without that.
type compaction struct {
	newest       [RecordKeys]int64 // highest offset that is seen in a poll or a replica, or acknowledged for a tombstone; -1: none
	maybeDeleted [RecordKeys]bool  // a tombstone may be anywhere: its outcome is unknown, and it need not be there any more
}

// readCompacted derives what compaction may have removed from the records seen by clients and on replicas.
func (c *checker) readCompacted() {
	for k, l := range c.logs {
		if !c.h.Header.Topics[c.h.Header.Keys[k].Topic].Compact {
			continue
		}
		l.compact = &compaction{}
		for i := range l.compact.newest {
			l.compact.newest[i] = -1
		}
		observe := func(value, offset int64) {
			if value > 0 {
				l.compact.newest[RecordKey(value)] = max(l.compact.newest[RecordKey(value)], offset)
			}
		}
		for i := range l.pairs {
			if p := &l.pairs[i]; p.polled {
				observe(l.values[p.value].v, l.slots[p.slot].offset)
			}
		}
		for i := range l.values {
			v := &l.values[i]
			if v.writer == none || !Tombstone(v.v) {
				continue
			}
			if v.acked && v.ackedOffset >= 0 {
				observe(v.v, v.ackedOffset)
			} else if op := &c.h.Ops[v.writer]; op.Type != Fail || allowsLateEnd(op, LateCommit) != "" {
				l.compact.maybeDeleted[RecordKey(v.v)] = true
			}
		}
	}
	for i := range c.h.Copies {
		cp := &c.h.Copies[i]
		l := c.logs[cp.Key]
		if l.compact == nil {
			continue
		}
		for j := range cp.Batches {
			b := &cp.Batches[j]
			l.markOverwritten(b, min(cp.High, cp.End))
			for n, v := range b.Values {
				if at := b.offset(n); v > 0 && !b.Aborted && at < min(cp.High, cp.End) {
					l.compact.newest[RecordKey(v)] = max(l.compact.newest[RecordKey(v)], at)
				}
			}
		}
	}
}

// markOverwritten marks the values at whose offsets a batch has other records, below high. Compaction removes records but never puts
// others in their place, so these values were lost.
func (l *keyLog) markOverwritten(b *Batch, high int64) {
	stored := b.Values
	if b.Control {
		stored = []int64{0}
	}
	for i, value := range stored {
		slotID, known := l.bySlot[b.offset(i)]
		if !known || b.offset(i) >= high {
			continue
		}
		for p := l.slots[slotID].pair; p != none; p = l.pairs[p].next {
			if v := &l.values[l.pairs[p].value]; v.v != value {
				v.overwritten = true
			}
		}
	}
}

// compactedUnread returns Report.CompactedUnread.
func (c *checker) compactedUnread() (n int) {
	for _, l := range c.logs {
		for i := range l.values {
			if v := &l.values[i]; v.acked && !v.read && l.replaced(v) {
				n++
			}
		}
	}
	return n
}

// replacedAt reports whether compaction may have removed a value at an offset.
func (l *keyLog) replacedAt(value, offset int64) bool {
	if l.compact == nil || value <= 0 {
		return false
	}
	key := RecordKey(value)
	return Tombstone(value) || l.compact.maybeDeleted[key] || offset < l.compact.newest[key]
}

// replaced is replacedAt the offset that is known of a value. Without one it may be anywhere.
func (l *keyLog) replaced(v *value) bool {
	if l.compact == nil || v.overwritten {
		return false
	}
	at := v.ackedOffset
	if v.last != none {
		at = l.offset(v.last)
	}
	return l.replacedAt(v.v, at)
}

// allReplaced reports whether compaction may have removed everything at the indexes in [lo, hi).
func (l *keyLog) allReplaced(lo, hi int32) bool {
	if l.compact == nil || lo >= hi {
		return false
	}
	for i := lo; i < hi; i++ {
		s := &l.slots[l.order[i]]
		for p := s.pair; p != none; p = l.pairs[p].next {
			if !l.replacedAt(l.values[l.pairs[p].value].v, s.offset) {
				return false
			}
		}
	}
	return true
}

// offset returns the offset of a batch's i-th value.
func (b *Batch) offset(i int) int64 {
	if len(b.Offsets) > 0 {
		return b.Offsets[i]
	}
	return b.Base + int64(i)
}

// latest is the newest value of a record key in a replica; value 0 for none.
type latest struct{ value, offset int64 }

// newest returns the newest value of each record key below high. A tombstone counts as none.
func (r *replica) newest(high int64) (all [RecordKeys]latest) {
	for i := range r.batches {
		b := &r.batches[i]
		for n, v := range b.Values {
			if at := b.offset(n); v > 0 && !b.Control && !b.Aborted && at < high {
				all[RecordKey(v)] = latest{v, at}
			}
		}
	}
	for i := range all {
		if Tombstone(all[i].value) {
			all[i] = latest{}
		}
	}
	return all
}

// compareNewest compares the replicas of a compacted key below the lowest of their high watermarks: each record key must have the same
// newest value. It also finds values whose deletion was acknowledged.
func (c *checker) compareNewest(k int, list []*replica) {
	if len(list) == 0 {
		return
	}
	high := slices.MinFunc(list, func(a, b *replica) int { return cmp.Compare(min(a.High, a.End), min(b.High, b.End)) })
	below := min(high.High, high.End)
	first := list[0].newest(below)
	for _, r := range list {
		have := r.newest(below)
		for key := range have {
			if a, b := first[key], have[key]; a != b {
				c.addFinding(CopiesDiffer, k, "", func() Example {
					return Example{Offsets: []int64{a.offset, b.offset}, Values: []int64{a.value, b.value}, Nodes: []int{list[0].Node, r.Node},
						Text: fmt.Sprintf("record key %d of %s is %s on node %d and %s on node %d, below their high watermark %d",
							key, c.key(k), record(a.value), list[0].Node, record(b.value), r.Node, below)}
				})
			}
		}
		c.checkDeleted(k, r, have)
	}
}

// checkDeleted finds values in a replica that an acknowledged tombstone at a higher offset has deleted.
func (c *checker) checkDeleted(k int, r *replica, have [RecordKeys]latest) {
	for id := range c.logs[k].values {
		t := &c.logs[k].values[id]
		if !t.acked || t.ackedOffset < 0 || !Tombstone(t.v) || t.ackedOffset >= min(r.High, r.End) {
			continue
		}
		kept := have[RecordKey(t.v)]
		if kept.value == 0 || kept.offset > t.ackedOffset {
			continue
		}
		c.addFinding(Resurrected, k, c.rules.allowsLoss(k, &c.h.Ops[t.writer], t.ackedOffset), func() Example {
			return Example{Ops: []int{int(t.writer)}, Offsets: []int64{kept.offset, t.ackedOffset}, Values: []int64{kept.value, t.v},
				Nodes: []int{r.Node},
				Text: fmt.Sprintf("the replica of %s on node %d has value %d at offset %d, though %s deleted its record key at offset %d",
					c.key(k), r.Node, kept.value, kept.offset, c.op(int(t.writer)), t.ackedOffset)}
		})
	}
}

package sim

import (
	"slices"

	"cordwood/fsm/group"
	"cordwood/fsm/share"
)

// This file adds share.delivery.order=key to the simulation of share groups.

func (w *shareWorld) orderByKey() {
	w.settings.KeyOrder = true
	w.keys = pick(w.rng, 2, 4, 12)
}

// keyOf gives one record in w.keys no key.
func (w *shareWorld) keyOf(id shareRecordID) share.Key {
	const scatter = 0x9e3779b97f4a7c15
	return share.Key((uint64(id) * scatter >> 32) % uint64(w.keys))
}

// learnKeys reads a few of the keys that the state wants.
func (n *shareNode) learnKeys() {
	if n.p == nil {
		return
	}
	first, end := n.p.KeysWanted()
	if first >= end {
		return
	}
	if first < n.logStart {
		n.p.Trim(n.logStart)
		n.w.counts["lost to retention"] += int(n.p.TakeCounts().Lost)
		return
	}
	read := share.KeyedBatch{Batch: share.Batch{First: first, End: min(first+1+n.w.rng.Int64N(8), n.highWatermark)}}
	for offset := first; offset < read.End; offset++ {
		read.Records = append(read.Records, share.KeyedRecord{Offset: offset, Key: n.w.keyOf(n.log[offset].id)})
	}
	n.w.note("node %d reads the keys %v", n.id, read.Records)
	n.p.LearnKeys(first, []share.KeyedBatch{read})
}

func (n *shareNode) checkBlockers() {
	if n.p == nil {
		return
	}
	for _, offset := range n.p.UnheldBlockers() {
		if offset < n.logStart {
			n.p.OnRemoved(offset)
		}
	}
}

// toggleOrder is a change of the config that has passed the check for members.
func (n *shareNode) toggleOrder() {
	if n.p == nil {
		return
	}
	n.keyOrder = !n.keyOrder
	n.w.note("node %d has key order: %t", n.id, n.keyOrder)
	if n.keyOrder && n.p.Status().Acquired > 0 {
		n.w.counts["order turned on while records are held"]++
	}
	settings := n.w.settings
	settings.KeyOrder = n.keyOrder
	n.p.Configure(settings)
}

// checkOrder checks invariant 6 for a delivery.
func (n *shareNode) checkOrder(offset int64) {
	w := n.w
	if !n.keyOrder || w.keyOf(n.log[offset].id) == share.NoKey {
		return
	}
	for earlier := n.committed.StartOffset; earlier < offset; earlier++ {
		if w.keyOf(n.log[earlier].id) != w.keyOf(n.log[offset].id) {
			continue
		}
		finished := slices.ContainsFunc(n.committed.Ranges, func(r group.ShareRange) bool {
			return r.State == group.ShareAcknowledged && r.First <= earlier && earlier <= r.Last
		})
		deletedAndFree := earlier < n.logStart && !w.now.Before(n.locks[earlier])
		if !finished && !deletedAndFree {
			w.fail("invariant 6: offset %d is delivered before the finish of offset %d is committed", offset, earlier)
		}
		w.counts["delivered after its predecessor"]++
	}
}

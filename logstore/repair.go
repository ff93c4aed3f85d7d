package logstore

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// A damaged range is repaired from its front, so that the position of the next batch is always known. Batches that are the same on every
// replica overwrite the damaged bytes, which at worst writes a hidden intact batch over itself. All others go into a new file
// (repair_rewrite.go), which replaces the old one only when it is durable.

// ErrRangeChanged means that a DamagedRange is out of date. List them again.
var ErrRangeChanged = errors.New("the damaged range has changed")

// patch is verified batches for the front of a damaged range.
type patch struct {
	batches       []byte
	from, end     int64 // offsets
	transactional bool  // some batch is
	differs       bool  // the batches may not be those that the range held
	lost          bool  // they lack records that compaction has not removed
}

// Repair durably replaces the front of a damaged range with batches of another log, and returns the offset up to which they reach. The
// first must hold the range's first offset at or above the log start; a range without such an offset needs none. donor is the compaction
// state of the other log, which the caller has checked with partition.RepairResponse.FitsRange.
//
// Errors: ErrRangeChanged; ErrHeld; record.ErrCorruptBatch and ErrNotContiguous for wrong batches; those of the disk.
func (l *Log) Repair(d DamagedRange, batches []byte, donor record.Compacted) (end int64, err error) {
	err = l.runChange(func(c *change) error {
		p, err := c.newPatch(d, batches)
		if err != nil {
			return c.wrapErr("repair", err)
		}
		compacted := len(batches) > 0 && d.From < max(donor.Whole, c.Compacted().Whole)
		if compacted {
			p.differs = true
			p.lost = false
		}
		if err := c.commit(p.from, p.end, c.patchPolicy(&p)); err != nil {
			return err
		}
		if compacted {
			if err := c.mixCompaction(d, &p, donor); err != nil {
				return err
			}
		}
		end = p.end
		return c.applyPatch(d, &p)
	})
	return end, err
}

// patchPolicy lets a held log accept only the very batches that it had. The donor may have others in the epochs after a fork.
func (c *change) patchPolicy(p *patch) Policy {
	return func() record.Verdict {
		if fork := c.Fork(); fork != nil && (p.differs || c.EpochAt(p.end-1) > fork.CommonEpoch) {
			return record.Refuse
		}
		return record.Delete
	}
}

// GiveUp replaces the offsets of a damaged range below end, which are of one leader epoch, with an empty batch. The damaged bytes are set
// aside. The loss must be in the cluster's metadata.
func (l *Log) GiveUp(d DamagedRange, end int64) error {
	return l.runChange(func(c *change) error {
		from := max(d.From, c.StartOffset())
		if end <= from {
			return ErrRangeChanged
		}
		p, err := c.newPatch(d, record.NewFiller(from, min(end-1, from+math.MaxInt32-1), c.EpochAt(from)))
		if err != nil {
			return c.wrapErr("give up a range of", err)
		}
		if err := c.commit(p.from, p.end, c.patchPolicy(&p)); err != nil {
			return err
		}
		return c.applyPatch(d, &p)
	})
}

// newPatch verifies batches, and keeps those that belong in a range. Compaction and giving up keep the boundaries of all batches that have
// records, so only an empty one can cross an end of the range. It is trimmed.
func (c *change) newPatch(d DamagedRange, batches []byte) (patch, error) {
	if !slices.Contains(c.DamagedRanges(), d) {
		return patch{}, ErrRangeChanged
	}
	start := c.StartOffset()
	first := min(max(d.From, start), d.End)
	p := patch{from: first, end: first}
	for p.end < d.End && (len(batches) > 0 || p.batches == nil) {
		h, err := record.NextBatch(batches)
		if err != nil {
			return p, fmt.Errorf("%w: the copy of offset %d: %w", record.ErrCorruptBatch, p.end, err)
		}
		batch := batches[:h.Size()]
		batches = batches[h.Size():]
		end := min(h.EndOffset(), d.End)
		if p.batches != nil && end-p.from > math.MaxInt32 {
			break
		}
		holdsNext := h.BaseOffset <= p.end && p.end < end
		aligned := (h.BaseOffset == p.end || p.end == start) && h.EndOffset() == end
		sameEpoch := h.LeaderEpoch == c.EpochAt(p.end) && h.LeaderEpoch == c.EpochAt(end-1)
		switch {
		case !holdsNext || !sameEpoch || !aligned && !h.IsFiller():
			return p, fmt.Errorf("%w: the copy of offset %d has the offsets %d to %d of leader epoch %d", record.ErrNotContiguous,
				p.end, h.BaseOffset, h.LastOffset(), h.LeaderEpoch)
		case h.IsFiller():
			batch = record.NewFiller(p.end, end-1, h.LeaderEpoch)
			p.differs = true
			p.lost = true
		default:
			p.from = min(p.from, h.BaseOffset)
		}
		p.batches = append(p.batches, batch...)
		p.end = end
		p.transactional = p.transactional || h.IsTransactional()
	}
	return p, nil
}

// mixCompaction durably makes the compaction state true of a log that has batches of both replicas. It ends a pass that is under way.
func (c *change) mixCompaction(d DamagedRange, p *patch, donor record.Compacted) error {
	if _, err := c.syncFiles(allSegments); err != nil { // the newer values for which the donor has removed older ones
		return err
	}
	c.mu.Lock()
	c.rewrites.Add(1)
	c.publish(func(v *view) { v.rewrites = c.rewrites.Load() })
	c.mu.Unlock()

	s := *c.state.Load()
	// Further damage would keep a pass from raising cleaned again, and its repair needs to know which tombstones both logs have applied.
	s.applied = min(max(s.applied, s.cleaned), max(donor.Cleaned, donor.Gone, p.from))
	s.cleaned = min(s.cleaned, max(donor.Cleaned, p.from))
	if p.from < s.cleaned {
		// The batches may bring back tombstones or markers that this log has removed. A pass finds out, once it may remove them.
		firstEnd := p.from + 1
		s.firstWithoutHorizon = min(cmp.Or(s.firstWithoutHorizon, firstEnd), firstEnd)
	}
	s.completeAt = max(s.completeAt, donor.Whole)
	if p.from < donor.Gone { // otherwise the batches have all their tombstones and markers
		s.tombstonesRemovedBelow = max(s.tombstonesRemovedBelow, min(donor.Gone, p.end))
	}
	if err := c.writeState(s); err != nil {
		return err
	}
	if err := c.removeSnapshots(func(o int64) bool { return o < s.tombstonesRemovedBelow }); err != nil { // as in swap
		return err
	}
	// The batches may bring back aborted records, or lack a marker that the transaction index names.
	if p.transactional || donor.Gone > p.from && c.view.Load().hasAbortedFrom(d.segment) {
		c.markStale(d.segment)
		return c.storeDamage()
	}
	return nil
}

// applyPatch writes a patch.
func (c *change) applyPatch(d DamagedRange, p *patch) error {
	c.VerifyAllReads()
	size, space := int64(len(p.batches)), d.limit-d.pos
	fits := p.from == d.From && (p.end == d.End && size == space || p.end < d.End && size < space)
	if fits && !p.differs {
		err := c.overwrite(d, p.batches)
		if err == nil {
			return c.shrinkRange(d, boundary{d.pos + size, p.end})
		}
		if errors.As(err, new(*syncError)) {
			return c.wrapErr("repair", c.dir.handleError(err))
		}
		c.dir.logger.Info("cannot repair a segment in place: writing a new file", "topic", c.tp.topic, "partition", c.tp.partition, "err", err)
	}
	if err := c.rewriteRange(d, p); err != nil {
		return c.wrapErr("repair", err)
	}
	return nil
}

// overwrite durably writes batches at the front of a range, and reads them back from the device.
func (c *change) overwrite(d DamagedRange, batches []byte) (err error) {
	name := segmentPath(c.path, d.segment, logSuffix)
	info, err := c.dir.fs.Stat(name)
	if err != nil {
		return err
	}
	f, err := c.dir.fs.OpenExisting(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.WriteAt(batches, d.pos); err != nil {
		return err
	}
	if err := syncFile(f); err != nil {
		return err
	}
	if d.segment != c.view.Load().active().base { // retention may go by this time
		if err := c.dir.fs.Chtimes(name, info.ModTime()); err != nil {
			return err
		}
	}
	return readBack(c.dir.fs, name, d.pos, batches)
}

var errNotStored = errors.New("the disk does not return what was written")

func readBack(fsys vfs.FS, name string, pos int64, want []byte) error {
	f, err := vfs.OpenUncached(fsys, name)
	if err != nil {
		return err
	}
	got := make([]byte, len(want))
	if err := errors.Join(readFull(f, got, pos), f.Close()); err != nil {
		return fmt.Errorf("%w: %w", errNotStored, err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: %s at byte %d", errNotStored, name, pos)
	}
	return nil
}

// shrinkRange records that a range was overwritten up to a boundary.
func (c *change) shrinkRange(d DamagedRange, to boundary) error {
	othersUnindexed := slices.ContainsFunc(c.knownRanges(), func(r DamagedRange) bool {
		return r != d && r.version == d.version && r.unindexed
	})
	if to == d.after() && d.unindexed && !othersUnindexed {
		return c.reindexRepaired(d)
	}
	c.updateDamage(func(damage *logDamage) {
		i := slices.Index(damage.ranges, d)
		switch {
		case i < 0: // a reader has widened it, so it is repaired again
		case to == d.after():
			damage.ranges = slices.Delete(damage.ranges, i, i+1)
		default:
			damage.ranges[i].pos, damage.ranges[i].From = to.pos, to.offset
		}
	})
	return nil
}

// RebuildState rebuilds the producer state and the transaction indexes, if CheckProducerState fails and no known range is in the way. It
// reports whether that has made them known.
func (l *Log) RebuildState() (rebuilt bool, err error) {
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	from := l.damage.load().staleFrom
	if _, blocked := l.FirstDamaged(from); from == notStale || blocked {
		return false, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return false, err
	}
	v := l.view.Load()
	segs := make([]*segment, len(v.segs)) // readers hold the old values
	for i, s := range v.segs {
		segs[i] = new(*s)
	}
	old := l.producers
	complete, err := l.loadProducers(segs, v.size, v.end, v.find(from))
	if err != nil {
		l.producers = old
		return false, l.wrapErr("rebuild the producer state of", err)
	}
	l.producers.keepMarkerFences(&old)
	l.producers.forgetDeleted(v.start)
	l.txnIndexStale = false
	l.rewrites.Add(1)
	l.publish(func(v *view) { v.segs, v.txns, v.rewrites = segs, l.transactions(), l.rewrites.Load() })
	if complete {
		l.updateDamage(func(d *logDamage) {
			if d.staleFrom == from {
				d.staleFrom = notStale
			}
		})
	}
	l.forgetRebuiltProducers() // only now can the state be trusted
	return complete, nil
}

// keepMarkerFences copies what a leader knows of its markers beyond their batches: see ProducerTxn.
func (s *producers) keepMarkerFences(old *producers) {
	for id, p := range s.byID {
		if was := old.byID[id]; was != nil {
			p.markerEnd, p.markerSequence = was.markerEnd, was.markerSequence
		}
	}
}

// MayHoldTransactions reports whether there is any sign that a damaged range holds part of a transaction. It may read the whole segment.
func (l *Log) MayHoldTransactions(d DamagedRange) (found bool, err error) {
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	v := l.view.Load()
	if !v.has(d) {
		return false, ErrRangeChanged
	}
	l.mu.Lock()
	found = l.producers.sawMarker() || v.hasOpenTxns() || v.hasAbortedFrom(v.start)
	l.mu.Unlock()
	i := v.find(d.segment)
	_, end := v.extent(i)
	for _, offset := range []int64{d.segment, end} { // producers that have expired since
		then, _, err := l.newestSnapshot(v.segs[0].base, offset)
		if err != nil {
			return false, err
		}
		found = found || then.sawMarker() || len(then.open) > 0
	}
	if found {
		return true, nil
	}
	h, err := l.open(v, i)
	if err != nil {
		return false, err
	}
	defer h.release()
	r := l.batches(v, i, h.f)
	defer r.close()
	_, err = r.skipDamage(func(h *record.Header, _ int64) error {
		found = found || h.IsTransactional()
		return nil
	})
	return found, err
}

package logstore

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"cordwood/logstore/record"
)

// DamagedRange is the offsets [From, End) of one segment, between two verified batches or the ends of the segment. It may have no bytes,
// as when a file is missing, or no offsets. It is also the error of a read that meets it, and then matches record.ErrDamagedRange.
type DamagedRange struct {
	From, End  int64
	Unreadable bool // the disk has returned an error instead of wrong bytes

	segment    int64  // base offset
	version    uint64 // of the segment: the range ends with that file
	pos, limit int64  // bytes
	unindexed  bool   // the segment's indexes were built without these batches
}

func (d DamagedRange) Error() string {
	return fmt.Sprintf("offsets %d to %d: %v", d.From, d.End-1, record.ErrDamagedRange)
}

// Unwrap returns record.ErrDamagedRange.
func (d DamagedRange) Unwrap() error { return record.ErrDamagedRange }

func (d DamagedRange) before() boundary { return boundary{d.pos, d.From} }
func (d DamagedRange) after() boundary  { return boundary{d.limit, d.End} }

// covers reports whether what follows a boundary is part of the range.
func (d DamagedRange) covers(at boundary) bool {
	return at == d.before() || d.pos < at.pos && at.pos < d.limit
}

// logDamage is what is known of the damage in a log. A value is never changed in place.
type logDamage struct {
	ranges []DamagedRange // by offset; includes those of replaced files until StoreDamage
	// staleFrom is an offset from whose segment on the producer state and the transaction indexes must be rebuilt, or notStale.
	staleFrom int64
	stored    string // content of damageFile; empty if there is none
}

const notStale = math.MaxInt64

// damageTracker lets a reader record damage whichever locks it holds.
type damageTracker struct {
	mu      sync.Mutex                // a leaf lock, for writers
	current atomic.Pointer[logDamage] // nil in an intact log
}

func (t *damageTracker) load() logDamage {
	if d := t.current.Load(); d != nil {
		return *d
	}
	return logDamage{staleFrom: notStale}
}

// updateDamage replaces the damage by a changed copy.
func (l *Log) updateDamage(change func(d *logDamage)) {
	defer l.updateSets()
	l.damage.mu.Lock()
	defer l.damage.mu.Unlock()
	d := l.damage.load()
	d.ranges = slices.Clone(d.ranges)
	change(&d)
	if len(d.ranges) == 0 && d.staleFrom == notStale && d.stored == "" {
		l.damage.current.Store(nil)
		return
	}
	l.damage.current.Store(&d)
}

func (l *Log) knownRanges() []DamagedRange { return l.damage.load().ranges }

// noteRange records a range, and merges it with those that it overlaps.
func (l *Log) noteRange(found DamagedRange) {
	isNew := true
	l.updateDamage(func(d *logDamage) {
		var others []DamagedRange
		for _, old := range d.ranges {
			overlaps := old.From < found.End && found.From < old.End || old.From == found.From
			if overlaps {
				isNew = false
			}
			if overlaps && old.version == found.version {
				found = found.union(old)
			} else {
				others = append(others, old)
			}
		}
		d.ranges = append(others, found)
		slices.SortFunc(d.ranges, func(a, b DamagedRange) int { return cmp.Compare(a.From, b.From) })
	})
	if isNew {
		l.dir.rangesFound.Add(1)
		l.dir.logger.Info("found a damaged range", "topic", l.tp.topic, "partition", l.tp.partition, "from", found.From, "end", found.End,
			"file", segmentPath(l.path, found.segment, logSuffix), "byte", found.pos, "unreadable", found.Unreadable)
		l.dir.signalDamage()
	}
}

func (d DamagedRange) union(other DamagedRange) DamagedRange {
	d.From, d.End = min(d.From, other.From), max(d.End, other.End)
	d.pos, d.limit = min(d.pos, other.pos), max(d.limit, other.limit)
	d.Unreadable = d.Unreadable || other.Unreadable
	d.unindexed = d.unindexed || other.unindexed
	return d
}

// has reports whether a range is in one of the view's files.
func (v *view) has(d DamagedRange) bool { return v.segs[v.find(d.segment)].version == d.version }

// DamagedRanges returns the ranges that await their repair, by offset.
func (l *Log) DamagedRanges() (ranges []DamagedRange) {
	v := l.view.Load()
	for _, d := range l.knownRanges() {
		if v.has(d) {
			ranges = append(ranges, d)
		}
	}
	return ranges
}

// FirstDamaged returns the first offset at or above from that is known to be damaged.
func (l *Log) FirstDamaged(from int64) (offset int64, found bool) {
	for _, d := range l.DamagedRanges() {
		if d.End > max(from, d.From) {
			return max(from, d.From), true
		}
	}
	return 0, false
}

// checkIndexed returns the damaged range, if any, whose timestamps are missing from a segment's indexes.
func (l *Log) checkIndexed(s *segment) error {
	for _, d := range l.knownRanges() {
		if d.version == s.version && d.unindexed {
			return d
		}
	}
	return nil
}

var errStaleState = fmt.Errorf("the state of producers and transactions is unknown: %w", record.ErrDamagedRange)

// CheckProducerState returns record.ErrDamagedRange while the state of producers and transactions depends on damaged bytes. The log
// then replicates and serves its intact batches, but accepts none from clients, and has no stable records.
func (l *Log) CheckProducerState() error {
	if l.damage.load().staleFrom != notStale {
		return errStaleState
	}
	return nil
}

// markStale makes CheckProducerState fail until RebuildState has replayed the log from offset on.
func (l *Log) markStale(offset int64) {
	l.updateDamage(func(d *logDamage) { d.staleFrom = min(d.staleFrom, offset) })
	l.dir.signalDamage()
}

// DamageFound receives a value when a log has a new damaged range or needs RebuildState.
func (d *Dir) DamageFound() <-chan struct{} { return d.damageFound }

// RangesFound counts the damaged ranges that this process has found.
func (d *Dir) RangesFound() int64 { return d.rangesFound.Load() }

func (d *Dir) signalDamage() {
	select {
	case d.damageFound <- struct{}{}:
	default:
	}
}

package logstore

import (
	"errors"
	"slices"

	"cordwood/logstore/record"
)

// indexTail is the part of a segment's indexes that is in memory. Earlier entries are only in the files, so the memory of a log does not
// grow with its active segment.
type indexTail struct {
	index                    []indexEntry
	times                    []timeEntry
	indexBefore, timesBefore int // entries
}

// indexTailMax is the number of entries at which the active segment's are moved to its files.
const indexTailMax = 128

// indexer builds the two sparse indexes from batches in order.
type indexer struct {
	indexTail
	last     batchMark
	base     int64
	interval int64 // bytes between entries
	since    int64 // bytes since the last entry
	maxTS    int64
	maxTSRel uint32 // last offset of the first batch with maxTS
}

func newIndexer(base, interval int64) indexer {
	return indexer{base: base, interval: interval, maxTS: record.NoTimestamp}
}

// add indexes the batch that starts at pos.
func (x *indexer) add(h *record.Header, pos int64) {
	rel := uint32(h.LastOffset() - x.base)
	if h.MaxTimestamp > x.maxTS {
		x.maxTS, x.maxTSRel = h.MaxTimestamp, rel
	}
	if x.since > x.interval && pos > 0 {
		x.index = append(x.index, indexEntry{rel, uint32(pos)})
		x.addTime()
		x.since = 0
	}
	x.since += h.Size()
	x.last = markOf(h, pos)
}

func markOf(h *record.Header, pos int64) batchMark {
	return batchMark{pos, h.Size(), h.LeaderEpoch, h.CRC}
}

// addTime records the greatest timestamp so far, unless the newest entry has it.
func (x *indexer) addTime() {
	n := len(x.times)
	if x.maxTS == record.NoTimestamp || n > 0 && (x.times[n-1].ts >= x.maxTS || x.times[n-1].rel >= x.maxTSRel) {
		return
	}
	x.times = append(x.times, timeEntry{x.maxTS, x.maxTSRel})
}

// full reports whether a new segment must begin before the next entry.
func (x *indexer) full() bool {
	return x.indexBefore+len(x.index) >= indexEntryMax || x.timesBefore+len(x.times) >= timeEntryMax
}

// addAll indexes the remaining intact batches of r, and calls each for them unless it is nil. The indexes are rebuilt after the repair of
// any range between them.
func (x *indexer) addAll(r *batchReader, each func(h *record.Header, pos int64)) error {
	r.recheck = true
	previousEnd := r.at.pos
	skipped, err := r.skipDamage(func(h *record.Header, pos int64) error {
		if followsRange := pos != previousEnd; followsRange {
			x.since = x.interval + 1 // its entry keeps the end of the range known
		}
		previousEnd = pos + h.Size()
		x.add(h, pos)
		if each != nil {
			each(h, pos)
		}
		return nil
	})
	for _, d := range skipped {
		d.unindexed = true
		r.l.noteRange(d)
	}
	return err
}

// lastEntries returns the tail with only the newest entry of each index.
func (t *indexTail) lastEntries() indexTail {
	index, times := max(len(t.index)-1, 0), max(len(t.times)-1, 0)
	return indexTail{slices.Clone(t.index[index:]), slices.Clone(t.times[times:]), t.indexBefore + index, t.timesBefore + times}
}

// writeIndexes completes the two index files of a segment. They are not synced, because they can be rebuilt.
func (l *Log) writeIndexes(s *segment, x *indexer) error {
	if err := l.writeIndex(s.sibling(indexSuffix), x.indexBefore*indexEntrySize, encodeIndex(x.index)); err != nil {
		return err
	}
	if replaced := x.indexBefore == 0; replaced {
		l.dir.handles.drop(s.indexKey())
		s.indexVersion.Store(l.dir.fileVersions.Add(1))
	}
	return l.writeIndex(s.sibling(timeSuffix), x.timesBefore*timeEntrySize, encodeTimeIndex(x.times))
}

func (l *Log) writeIndex(name string, pos int, entries []byte) error {
	if pos == 0 {
		return l.dir.handleError(replaceFile(l.dir.fs, name, entries, false))
	}
	return l.dir.handleError(writeFileAt(l.dir.fs, name, int64(pos), entries))
}

// spillIndexes moves the index entries of the active segment to its files. Without space or file descriptors they stay in memory. The
// caller holds mu, or the log is not open yet.
func (l *Log) spillIndexes() error {
	err := l.writeIndexes(l.view.Load().active(), &l.idx)
	if errors.Is(err, record.ErrDirOffline) {
		return l.wrapErr("index", err)
	}
	if err == nil {
		l.idx.indexTail = l.idx.lastEntries()
		l.publish(func(v *view) { v.indexTail = l.idx.indexTail })
	}
	return nil
}

func (l *Log) spillIndexesIfDue() error {
	if len(l.idx.index) < indexTailMax {
		return nil
	}
	return l.spillIndexes()
}

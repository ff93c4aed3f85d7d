package logstore

import (
	"fmt"
	"time"

	"cordwood/logstore/record"
)

// roll seals the active segment and begins one at base. The caller holds mu. After an error nothing has changed.
func (l *Log) roll(base int64) error {
	v := l.view.Load()
	old := v.active()
	if l.config.Load().Disk && l.flushed.Load() < v.end {
		if err := l.syncBeforeRoll(old); err != nil {
			return l.wrapErr("roll", l.dir.handleError(err))
		}
	}
	if err := l.repairTxnIndex(); err != nil {
		return l.wrapErr("roll", err)
	}
	l.idx.addTime()
	if err := l.writeIndexes(old, &l.idx); err != nil {
		return l.wrapErr("roll", err)
	}
	if err := l.writeSnapshot(base); err != nil {
		return l.wrapErr("roll", err)
	}
	next, err := l.createSegment(base)
	if err != nil {
		return l.wrapErr("roll", err)
	}
	sealed := &segment{base: old.base, version: old.version, file: old.file, size: v.size, end: v.end, maxTS: l.idx.maxTS,
		exactTS: l.idx.exact, indexVersion: old.indexVersion, aborted: len(l.aborted), txnIndexCRC: old.txnIndexCRC}
	sealed.expectTxnIndex(l.aborted)
	// Put the file into the cache before readers see it as sealed: a file has one handle, or a truncation could miss a
	// reader.
	if other := l.dir.handles.put(old.key(), old.active); other != nil {
		panic("logstore: a second handle of the active segment " + old.file)
	}
	l.resetActive(next)
	l.producerCheckpoints = nil
	l.publish(func(v *view) {
		segs := make([]*segment, len(v.segs), len(v.segs)+1)
		copy(segs, v.segs)
		segs[len(segs)-1] = sealed
		v.segs = append(segs, next)
		v.sealed += v.size
		v.size, v.index, v.times, v.recent, v.txns = 0, nil, nil, nil, l.transactions()
	})
	l.markChanged()
	return nil
}

// syncBeforeRoll makes the active segment and its name durable before anything of the next one can be. Otherwise a power loss that
// kept the next segment and lost the end of this one would look like damage. It happens once for each segment, so appends may wait
// for it. The caller holds mu.
func (l *Log) syncBeforeRoll(active *segment) error {
	if err := l.syncSegment(active); err != nil {
		return err
	}
	if !l.dirty.dirEntries {
		return nil
	}
	l.dirty.dirEntries = false
	return syncDir(l.dir.fs, l.path)
}

// resetActive initialises the state of an empty active segment. The caller holds mu.
func (l *Log) resetActive(s *segment) {
	l.idx = newIndexer(s.base, l.config.Load().IndexIntervalBytes)
	l.firstTS, l.firstAppendAt, l.aborted, l.txnIndexStale = record.NoTimestamp, time.Time{}, nil, false
}

// createSegment creates the empty file of a segment. Its name is not durable yet.
func (l *Log) createSegment(base int64) (*segment, error) {
	s := l.foundSegment(base, 0)
	f, err := l.dir.fs.Create(s.file)
	if err != nil {
		return nil, l.dir.handleError(fmt.Errorf("create %s: %w", s.file, err))
	}
	s.active = l.dir.activeFiles.handle(s.file, f)
	l.dirty.dirEntries = true
	return s, nil
}

// writeIndexes replaces the two index files of a segment. They are not synced, because they can be rebuilt.
func (l *Log) writeIndexes(s *segment, x *indexer) error {
	if err := replaceFile(l.dir.fs, s.sibling(indexSuffix), encodeIndex(x.index), false); err != nil {
		return l.dir.handleError(err)
	}
	if err := replaceFile(l.dir.fs, s.sibling(timeSuffix), encodeTimeIndex(x.times), false); err != nil {
		return l.dir.handleError(err)
	}
	s.indexVersion.Store(l.dir.fileVersions.Add(1))
	return nil
}

// writeSnapshot writes the producer state as of offset. It has a checksum, and is not synced if it can be rebuilt.
func (l *Log) writeSnapshot(offset int64) error {
	if l.CheckProducerState() != nil {
		return nil //nolint:nilerr // recovery replays from an older snapshot
	}
	name := segmentPath(l.path, offset, snapshotSuffix)
	encode := encodeSnapshot
	if l.config.Load().Tiered {
		encode = encodeFullSnapshot
	}
	return l.dir.handleError(replaceFile(l.dir.fs, name, encode(&l.producers), l.keepsSnapshot(offset)))
}

// reindex rebuilds a sealed segment's index files from its batches. Readers call it when an index does not match. Concurrent callers
// share one rebuild, and if it fails they search without an index. The active segment's index is in memory and cannot be wrong.
func (l *Log) reindex(s *segment, active bool) {
	if active {
		return
	}
	if err := l.reindexSealed(s); err != nil {
		l.dir.logger.Warn("failed to write the index of a segment", "segment", s.file, "err", err)
	}
}

func (l *Log) reindexSealed(s *segment) error {
	before := s.indexVersion.Load()
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	if s.indexVersion.Load() != before || l.usable() != nil || !l.hasSegment(s) {
		return l.usable()
	}
	l.dir.logger.Warn("rebuilding an index that does not match its segment", "segment", s.file)
	v := l.view.Load()
	current := *v.segs[v.find(s.base)] // readers hold the original
	return l.rebuildIndexes(&current)
}

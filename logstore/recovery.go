package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"cordwood/logstore/record"
)

// Open executes a recovery plan: it truncates the log, rebuilds indexes and producer state, and returns the log. A damaged log opens
// as Damaged, to be repaired from its leader. f cannot be reused. Call it only after the cluster metadata has been replayed, or it
// destroys evidence of data loss: see the package comment.
func (f *Found) Open(cfg LogConfig, plan RecoveryPlan) (*Log, error) {
	if err := f.dir.beforeChange(); err != nil {
		return nil, err
	}
	l, err := f.preloaded, f.preloadErr
	f.preloaded, f.preloadErr = nil, nil
	if l == nil && err == nil {
		l, err = f.load(cfg, plan)
	}
	if err != nil {
		return nil, err
	}
	if err := f.dir.register(l); err != nil {
		l.release()
		return nil, err
	}
	if plan.Damaged {
		l.markDamaged(errors.New(plan.Reason))
	}
	return l, nil
}

// load recovers the log, but does not add it to the directory.
func (f *Found) load(cfg LogConfig, plan RecoveryPlan) (*Log, error) {
	mayHaveEvidence := plan.Damaged || len(f.suspects) > 0 || f.evidence != (evidence{})
	if recovered := f.asRecovered(plan); recovered != f {
		f = recovered
		f.cutsIntact = true
	}
	l := newLog(f.dir, f.path, f.tp, f.ID, cfg)
	l.state.Store(&f.state)
	if at := f.state.cleanedAt; at > 0 {
		l.lastCleanAt.Store(min(at, l.lastCleanAt.Load()))
	}
	l.fork.Store(f.readFork())
	l.creationUnsynced.Store(!f.clean && f.checkpoint.flushed == 0 && f.state.generation == 0)
	if f.needsNoRecovery(plan) {
		l.openUnused()
	} else if err := l.openFound(f, plan); err != nil {
		return nil, l.wrapErr("open", err)
	}
	if mayHaveEvidence {
		if err := l.dropEvidence(f); err != nil {
			l.release()
			return nil, l.wrapErr("open", err)
		}
	}
	return l, nil
}

func newLog(d *Dir, dir string, tp topicPartition, id record.PartitionID, cfg LogConfig) *Log {
	l := &Log{dir: d, path: dir, tp: tp, id: id}
	l.config.Store(&cfg)
	l.epochs.Store(&epochs{})
	l.state.Store(&logState{startEpoch: record.NoEpoch})
	l.lastProducerSweep = d.now()
	l.scrubbed.Store(&ScrubState{Created: d.wall().UnixMilli()})
	l.lastCleanAt.Store(d.wall().UnixMilli())
	return l
}

// needsNoRecovery reports whether nothing was ever written to the log, by its files and by all other evidence.
func (f *Found) needsNoRecovery(plan RecoveryPlan) bool {
	intact := f.hosted && !f.topicIDLost && f.stateLost == "" && !plan.Damaged
	return f.unused && intact && max(f.checkpoint.hw, f.checkpoint.flushed, f.dir.ends.get(f.ID)) == 0
}

// openUnused gives a log the state of a new one. Its segment is opened by the first append.
func (l *Log) openUnused() {
	l.initScrubState(ScrubState{}) // the inspection has seen no scrubFile
	s := l.foundSegment(0, 0)
	s.active = l.dir.activeFiles.closedHandle(s.file)
	l.storeView(&view{segs: []*segment{s}})
	l.resetActive(s)
	if l.creationUnsynced.Load() {
		l.awaitSync()
	} else {
		l.cursor.resume(l.syncPoint())
	}
}

func (l *Log) openFound(f *Found, plan RecoveryPlan) (err error) {
	if len(f.obsolete) == 0 {
		if err := l.endMerge(); err != nil { // before deleting the .cleaned file, whose absence means that the merge committed
			return err
		}
	}
	suspects, err := l.openDamage(f)
	if err != nil {
		return err
	}
	l.loadScrubState()
	truncating, err := l.removeLeftovers()
	if err != nil {
		return err
	}
	if err := l.adoptDurablePoint(f, plan); err != nil {
		return err
	}
	if f.topicIDLost {
		if err := l.dir.handleError(replaceFile(l.dir.fs, l.file(partitionFile), encodePartitionMetadata(l.id.Topic), true)); err != nil {
			return err
		}
	}
	hw := f.trustedHighWatermark(plan)
	if err := l.lowerRecoveredCheckpoint(f, plan, hw); err != nil {
		return err
	}
	for _, base := range f.obsolete {
		if err := l.removeSegment(l.foundSegment(base, 0)); err != nil {
			return err
		}
	}
	if len(f.obsolete) > 0 {
		if err := l.endMerge(); err != nil {
			return err
		}
	}
	if plan.Damaged || f.cutsIntact {
		l.beginSetAside()
		defer l.endSetAside()
	}
	if plan.Cut && !truncating {
		if err := l.beginTruncation(); err != nil {
			return err
		}
		truncating = true
	}
	segs, size, err := l.truncateFound(f, plan)
	defer func() {
		if err != nil && len(segs) > 0 { // another inspection may follow
			segs[len(segs)-1].active.release()
		}
	}()
	if err != nil {
		return err
	}
	start := l.state.Load().start
	end, es := f.end, f.epochs
	if len(segs) == 0 || end < start || end == start && size > 0 { // nothing is left that may be read
		if !truncating && len(segs) > 0 {
			if err := l.beginTruncation(); err != nil {
				return err
			}
			truncating = true
		}
		for _, s := range slices.Backward(segs) {
			if err := l.removeSegment(s); err != nil {
				return err
			}
		}
		seg, err := l.createSegment(start)
		if err != nil {
			return err
		}
		segs, size, end, es = []*segment{seg}, 0, start, nil
	}
	if err := l.openEpochs(es, f, end); err != nil {
		return err
	}
	if segs[0].base > start { // an empty file holds the damaged range of the missing ones
		first := l.foundSegment(start, 0)
		if err := l.dir.handleError(replaceFile(l.dir.fs, first.file, nil, true)); err != nil {
			return err
		}
		segs = slices.Insert(segs, 0, first)
	}
	if err := l.checkSealed(segs, suspects); err != nil {
		return err
	}
	if !f.clean { // what the previous process wrote may be in memory only
		l.dirty.epochs = l.dirty.epochs || len(f.inFile) > 0
		l.dirty.dirEntries = true
		removed, err := l.truncateSnapshots(end)
		if err != nil {
			return err
		}
		truncating = truncating || removed
	}
	if truncating {
		if err := l.endTruncation(segs[len(segs)-1]); err != nil {
			return err
		}
	}
	if err := l.reopenFound(&view{segs: segs, start: start, end: end, size: size}, f, plan, suspects); err != nil {
		return err
	}
	l.hw.Store(min(max(hw, start), end))
	if err := l.recoverUncommittedMarkers(); err != nil {
		return err
	}
	l.recoveredHW.Store(min(max(f.checkpoint.hw, start), end))
	l.synced.Store(min(max(f.checkpoint.flushed, start), end))
	if err := l.clampCompactionState(end); err != nil {
		return err
	}
	l.expiredProducersEnd.Store(l.state.Load().expiredProducersEnd)
	if err := l.lowerProducerExpiry(l.hw.Load()); err != nil {
		return err
	}
	l.forgetRebuiltProducers() // only now is the offset known
	if err := l.storeDamage(); err != nil {
		return err
	}
	if f.clean {
		l.synced.Store(end)
		if l.dirty == (dirtyFiles{}) {
			l.cursor.resume(l.syncPoint())
		}
		return nil
	}
	if err := l.pruneSnapshots(segs, start, end); err != nil {
		return err
	}
	if cfg := l.config.Load(); cfg.Disk {
		if err := l.dir.withReserve(func() error { return l.rewriteUnsynced(f.durableEnd()) }); err != nil {
			return err
		}
		_, err := l.syncAndResume()
		return err
	}
	l.awaitSync()
	return nil
}

// truncateSnapshots removes the producer snapshots of a lost tail. If there were any, the caller must call endTruncation: otherwise a
// power loss could restore one after other batches have taken its offsets.
func (l *Log) truncateSnapshots(end int64) (removed bool, err error) {
	aboveEnd := func(offset int64) bool { return offset > end }
	offsets, err := l.snapshots()
	if err != nil || !slices.ContainsFunc(offsets, aboveEnd) {
		return false, err
	}
	if err := l.beginTruncation(); err != nil {
		return false, err
	}
	return true, l.removeSnapshots(aboveEnd)
}

// openDamage returns the segments in which the inspection or an earlier process has found damage.
func (l *Log) openDamage(f *Found) (suspects []int64, err error) {
	suspects, err = l.loadDamage(f.segs)
	if f.staleFrom != notStale {
		l.markStale(f.staleFrom)
	}
	return append(suspects, f.suspects...), err
}

// lowerRecoveredCheckpoint durably lowers the checkpointed offsets to the recovered log, whose high watermark is hw. It also records
// its end.
func (l *Log) lowerRecoveredCheckpoint(f *Found, plan RecoveryPlan, hw int64) error {
	if err := l.dir.ends.set(l.id, f.end); err != nil {
		return l.dir.handleError(err)
	}
	if plan.Cut || f.end < f.checkpoint.flushed || f.end < f.checkpoint.hw || hw < f.checkpoint.hw || f.stateLost != "" {
		// The loss has been accounted for and must not be detected again after another crash.
		s := f.state
		s.generation = max(s.generation, f.checkpoint.generation) + 1
		s.hw, s.flushed = min(hw, f.end), min(f.checkpoint.flushed, f.end)
		if f.stateLost != "" && l.config.Load().Compact { // unknown, so assume the worst case
			s.completeAt, s.tombstonesRemovedBelow = f.end, f.end
		}
		if err := l.writeState(s); err != nil {
			return err
		}
	}
	if f.hosted {
		return nil
	}
	s := *l.state.Load()
	s.gapsBelow = f.end // a log taken over from Kafka has no gaps from here on, and uses our checkpoint
	s.generation, s.hw, s.flushed = max(s.generation, 1), min(hw, f.end), min(f.checkpoint.flushed, f.end)
	return l.writeState(s)
}

// openEpochs installs the epochs of a log that ends at end, and rewrites the file if it differs.
func (l *Log) openEpochs(es epochs, f *Found, end int64) error {
	for len(es) > 0 && es[len(es)-1].start > end {
		es = es[:len(es)-1]
	}
	if f.mayDeferAgain(es) && !l.config.Load().Disk { // that spares a start after a failover two fsyncs for each log
		l.fileEpochs = f.inFile
		return l.deferEpochs(es)
	}
	if f.epochFileStale || !slices.Equal(es, f.onDisk) {
		return l.writeEpochs(es, true)
	}
	l.fileEpochs = es
	l.epochs.Store(&es)
	if f.epochsIntact || len(es) == 0 {
		return nil
	}
	return l.withdrawDeferredEpochs()
}

// mayDeferAgain reports whether the epoch file lacks only such epochs of the log as the previous process has deferred.
func (f *Found) mayDeferAgain(es epochs) bool {
	extendsFile := len(es) > len(f.inFile) && es.hasPrefix(f.inFile)
	return f.epochFileStale && !f.clean && extendsFile && es[len(f.inFile)].start >= f.checkpoint.flushed
}

// firstToRebuild returns the first segment whose transaction index is rebuilt: the first that was scanned.
func (l *Log) firstToRebuild(f *Found, segs []*segment) int {
	if f.clean {
		return len(segs)
	}
	i := 0
	for i < len(segs)-1 && segs[i+1].base <= f.checkpoint.flushed {
		i++
	}
	return i
}

// endMerge removes the merge file once the directory's entries are durable.
func (l *Log) endMerge() error {
	if _, err := l.dir.fs.Stat(l.file(mergeFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := syncDir(l.dir.fs, l.path); err != nil {
		return l.dir.handleError(err)
	}
	if err := l.dir.fs.Remove(l.file(mergeFile)); err != nil {
		return l.dir.handleError(err)
	}
	return l.dir.handleError(syncDir(l.dir.fs, l.path))
}

// removeLeftovers deletes temporary files of interrupted operations, and reports whether a truncation was interrupted before it was
// durable. It also lists the directories that were set aside.
func (l *Log) removeLeftovers() (truncating bool, err error) {
	entries, err := l.dir.fs.ReadDir(l.path)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		n := e.Name()
		if n == evidenceFile { // it stays until the recovery is complete
			continue
		}
		if n == durablePointFile {
			continue
		}
		truncating = truncating || n == truncationFile
		if d, ok := parseAsideDir(n); ok {
			l.setAsideDirs(append(l.asideDirs(), d))
		}
		if strings.HasSuffix(n, deletedSuffix) || strings.HasSuffix(n, truncatedSuffix) || strings.HasSuffix(n, tmpSuffix) ||
			strings.HasSuffix(n, cleanedSuffix) || l.isLeftoverTxnIndex(n) {
			if err := l.dir.fs.Remove(l.file(n)); err != nil {
				return false, l.dir.handleError(err)
			}
		}
	}
	return truncating, nil
}

// isLeftoverTxnIndex reports whether a file belongs to the transaction index of a removed segment. A new segment with the same base
// offset would inherit its entries.
func (l *Log) isLeftoverTxnIndex(name string) bool {
	suffix := path.Ext(name)
	if suffix != txnSuffix && suffix != txnCRCSuffix {
		return false
	}
	_, err := l.dir.fs.Stat(l.file(strings.TrimSuffix(name, suffix) + logSuffix))
	return errors.Is(err, fs.ErrNotExist)
}

// truncateFound removes everything from the corruption on, last segment first. It returns the remaining segments and the size of the
// last one.
func (l *Log) truncateFound(f *Found, plan RecoveryPlan) (segs []*segment, size int64, err error) {
	keep := len(f.segs)
	if plan.Cut {
		keep = f.stopSegment + 1
		if f.kind == corruptGap {
			keep = f.stopSegment
		} else if l.settingAside != nil { // first, while a full disk can still fail the call without harm
			if err := l.copyAside(segmentPath(l.path, f.segs[f.stopSegment].base, logSuffix)); err != nil {
				return nil, 0, l.dir.handleError(err)
			}
		}
		for i := len(f.segs) - 1; i >= keep; i-- {
			if err := l.removeSegment(l.foundSegment(f.segs[i].base, 0)); err != nil {
				return nil, 0, err
			}
		}
	}
	for i, s := range f.segs[:keep] {
		seg := l.foundSegment(s.base, s.size)
		segs = append(segs, seg)
		if i < keep-1 {
			continue
		}
		size = s.size
		if plan.Cut && f.kind != corruptGap {
			size = f.stopPos
		}
	}
	if len(segs) == 0 {
		return nil, 0, nil
	}
	last := segs[len(segs)-1]
	file, err := l.dir.fs.OpenReadWrite(last.file)
	if err != nil {
		return nil, 0, err
	}
	if size < last.size {
		if err := file.Truncate(size); err != nil {
			file.Close()
			return nil, 0, l.dir.handleError(err)
		}
		l.dir.correctModTime(last.file)
	}
	last.active = l.dir.activeFiles.handle(last.file, file)
	last.size = 0
	return segs, size, nil
}

// foundSegment returns a segment with a new file version.
func (l *Log) foundSegment(base, size int64) *segment {
	return &segment{base: base, version: l.dir.fileVersions.Add(1), file: segmentPath(l.path, base, logSuffix), size: size,
		maxTS: record.NoTimestamp, verifiedTS: new(atomic.Pointer[int64]), indexVersion: new(atomic.Uint64),
		txnSummary: new(atomic.Pointer[txnSummary])}
}

// checkSealed reads what the view needs of each sealed segment, and rebuilds missing or unreadable indexes. It also rebuilds
// those of the suspects, which finds their damaged ranges.
func (l *Log) checkSealed(segs []*segment, suspects []int64) error {
	for i, s := range segs[:len(segs)-1] {
		s.end = segs[i+1].base
		times, ok := lastTimes(l.dir.fs, s.sibling(timeSuffix))
		if ok && len(times) > 0 {
			s.maxTS = times[len(times)-1].ts
		}
		if ok && (len(times) > 0 || s.size == 0) && l.indexLooksValid(s) && !slices.Contains(suspects, s.base) {
			continue
		}
		if err := l.rebuildIndexes(s); err != nil {
			return err
		}
	}
	return nil
}

// indexLooksValid checks the size and the first entry of a sealed segment's offset index. Other mismatches are detected only when an
// entry is used.
func (l *Log) indexLooksValid(s *segment) bool {
	h, err := l.dir.handles.acquire(s.indexKey())
	if err != nil {
		return false
	}
	defer h.release()
	size, err := h.f.Size()
	if err != nil || size%indexEntrySize != 0 {
		return false
	}
	if size == 0 {
		return s.size <= l.config.Load().IndexIntervalBytes
	}
	buf := getBuf(indexEntrySize)
	defer putBuf(buf)
	e, err := readIndexEntry(h.f, 0, *buf)
	return err == nil && e.pos > 0 && int64(e.pos) < s.size
}

// rebuildIndexes builds both index files of a sealed segment from its batches. No reader may hold s.
func (l *Log) rebuildIndexes(s *segment) error {
	x, err := l.indexFile(s, s.file, readIndex(l.dir.fs, s.sibling(indexSuffix)))
	if err != nil {
		return err
	}
	return l.writeIndexes(s, x)
}

// indexFile indexes a sealed segment from the file of that name, and sets its greatest timestamp. hints help to step over damage.
func (l *Log) indexFile(s *segment, name string, hints []indexEntry) (*indexer, error) {
	file, err := orMissing(l.dir.fs.Open(name))
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // read-only
	r := l.newBatchReader(s, file, s.size, s.end)
	defer r.close()
	r.index = func() []indexEntry { return hints }
	x := newIndexer(s.base, l.config.Load().IndexIntervalBytes)
	if err := x.addAll(r, nil); err != nil {
		return nil, fmt.Errorf("index segment %s: %w", s.file, err)
	}
	x.addTime()
	s.maxTS, s.exactTS = x.maxTS, true
	return &x, nil
}

// release closes the active file without flushing.
func (l *Log) release() {
	if !l.closed.CompareAndSwap(false, true) {
		return
	}
	l.uncountProducers()
	l.updateSets()
	if v := l.view.Load(); v != nil && v.active().active != nil {
		v.active().active.markClosing() // remaining readers keep it open
		v.active().active.release()
	}
}

// pathOf returns the path of a partition's directory.
func (d *Dir) pathOf(tp topicPartition) string { return path.Join(d.path, tp.dirName()) }

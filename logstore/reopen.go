package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// After a restart or a truncation, the state of the append path comes from resumeActive or, failing that, from scanActive. Both take the
// next view with its segments, start, end and size, complete it and publish it. The caller holds mu, or the log is not open yet.

// scanActive reads the whole active segment. It rebuilds the transaction indexes of the segments from rebuild on, and that of the
// active one if it has abort markers but no index.
func (l *Log) scanActive(v *view, rebuild int) error {
	s := v.active()
	l.resetActive(s)
	r := l.newBatchReader(s, s.active.f, v.size, v.end)
	defer r.close()
	unindexed := l.lacksTxnIndex(s)
	err := l.idx.addAll(r, func(h *record.Header, pos int64) {
		v.addRecent(h, pos)
		if unindexed && r.isAbortMarker(h, pos) {
			rebuild = min(rebuild, len(v.segs)-1)
		}
	})
	if err != nil {
		return fmt.Errorf("index segment %s: %w", s.file, err)
	}
	if hasGaps := l.checkIndexed(s) != nil; hasGaps {
		v.recent = nil
	}
	if _, err := l.loadProducers(v.segs, v.size, v.end, rebuild); err != nil {
		return err
	}
	return l.publishReopened(v)
}

func (l *Log) publishReopened(v *view) error {
	s := v.active()
	w := newWalker(s.active.f, 0, v.size)
	defer w.close()
	if first, _, err := w.next(); err == nil {
		l.firstTS = first.MaxTimestamp // unverified, but it only decides when to roll
	}
	if info, err := l.dir.fs.Stat(s.file); err == nil {
		l.firstAppendAt = info.ModTime()
	}
	l.producers.forgetDeleted(v.start)
	l.forgetRebuiltProducers()
	v.indexTail = l.idx.indexTail
	v.txns = l.transactions()
	v.rewrites = l.rewrites.Load()
	for _, sealed := range v.segs[:len(v.segs)-1] {
		v.sealed += sealed.size
	}
	l.storeView(v)
	l.addResumePointIfDue(v)
	return l.spillIndexesIfDue()
}

// resumeActive reads only the batches after the newest resume point. If that is impossible, it leaves v as it is and returns false.
func (l *Log) resumeActive(v *view) (resumed bool, err error) {
	s := v.active()
	l.dropResumePoints(v.end)
	n := len(l.resumePoints)
	hasPoint := n > 0 && l.resumePoints[n-1].Segment == s.base
	damaged := slices.ContainsFunc(l.knownRanges(), func(d DamagedRange) bool { return d.segment == s.base }) // a scan must find it again
	if !hasPoint || damaged || l.CheckProducerState() != nil {
		return false, nil //nolint:nilerr // the scan does without the point
	}
	point := &l.resumePoints[n-1]
	next := *v
	state, err := l.replayFrom(point, &next)
	if err != nil {
		l.dir.logger.Info("cannot resume a segment: scanning it instead", "segment", s.file, "offset", point.End, "err", err)
		return false, nil
	}
	if err := l.truncateIndexes(s, point, v.end); err != nil {
		return false, l.dir.handleError(err)
	}
	l.resetActive(s)
	l.idx = state.idx
	l.producers = *state.producers
	l.txnUnknownBelow.Store(point.End)
	l.aborted = state.aborted
	s.aborted = len(state.aborted)
	s.expectTxnIndex(state.aborted)
	if !state.txnIndexCurrent {
		if err := l.storeAborted(s, state.aborted, true); err != nil {
			return false, err
		}
	}
	return true, l.publishReopened(&next)
}

// activeState is what the append path knows of the active segment.
type activeState struct {
	idx             indexer
	producers       *producers
	aborted         []AbortedTxn
	txnIndexCurrent bool // it holds aborted, and nothing else
}

var errStalePoint = errors.New("the file has changed since the resume point")

// replayFrom checks a point against the files, and applies the batches after it. It changes only v.
func (l *Log) replayFrom(p *resumePoint, v *view) (state activeState, err error) {
	s := v.active()
	r := l.newBatchReader(s, s.active.f, v.size, v.end)
	defer r.close()
	r.at = p.boundary()
	last, err := r.header(p.Batch.Pos)
	if err != nil || markOf(&last, p.Batch.Pos) != p.Batch || last.EndOffset() != p.End || r.at.pos > v.size {
		return state, errStalePoint
	}
	if state.idx, err = l.indexerAt(p, s); err != nil {
		return state, err
	}
	abortedBefore, stored, err := l.abortedAt(p, s)
	if err != nil {
		return state, err
	}
	if state.producers, err = decodeSnapshot(p.Producers, p.End, 0); err != nil {
		return state, err
	}
	state.producers.done = l.completedBelow(p.End)
	replay := l.newProducerReplay(state.producers, r)
	skipped, err := r.skipDamage(func(h *record.Header, pos int64) error {
		state.idx.add(h, pos)
		v.addRecent(h, pos)
		return replay.apply(h, pos)
	})
	if len(skipped) > 0 {
		return state, skipped[0]
	}
	state.aborted = slices.Concat(abortedBefore, replay.aborted)
	state.txnIndexCurrent = stored.holds(state.aborted)
	return state, err
}

// indexerAt returns the indexer as it was at a point, if the index files reach that far.
func (l *Log) indexerAt(p *resumePoint, s *segment) (indexer, error) {
	x := newIndexer(s.base, l.config.Load().IndexIntervalBytes)
	x.since, x.maxTS, x.maxTSRel, x.last = p.Unindexed, p.MaxTS, p.MaxTSRel, p.Batch
	x.index, _ = decodeIndex(p.Index.Last)
	x.times, _ = decodeTimeIndex(p.Times.Last)
	x.indexBefore = int(p.Index.Bytes/indexEntrySize) - len(x.index)
	x.timesBefore = int(p.Times.Bytes/timeEntrySize) - len(x.times)
	return x, errors.Join(p.Index.check(l.dir.fs, s.sibling(indexSuffix)), p.Times.check(l.dir.fs, s.sibling(timeSuffix)))
}

func (m indexMark) check(fsys vfs.FS, name string) error {
	return withFile(fsys, name, func(f vfs.File, _ int64) error {
		last := make([]byte, len(m.Last))
		if readFull(f, last, m.Bytes-int64(len(last))) != nil || !bytes.Equal(last, m.Last) {
			return fmt.Errorf("%s: %w", name, errStalePoint)
		}
		return nil
	})
}

// abortedAt returns the entries that a segment's transaction index had at a point, and its files. A power loss may have torn the entries
// after those.
func (l *Log) abortedAt(p *resumePoint, s *segment) ([]AbortedTxn, txnIndexFiles, error) {
	files, err := l.readTxnIndexFiles(s)
	if err != nil {
		return nil, files, err
	}
	first, intact := files.firstEntries(p.Aborted)
	txns, err := decodeTxnIndex(first, s.base, p.End)
	if err != nil || !intact {
		return nil, files, fmt.Errorf("%s: %w", s.sibling(txnSuffix), errStalePoint)
	}
	return txns, files, nil
}

// truncateIndexes shortens the index files to a point. The segment ends at the offset end.
func (l *Log) truncateIndexes(s *segment, p *resumePoint, end int64) error {
	times, _ := lastTimes(l.dir.fs, s.sibling(timeSuffix))
	if err := truncateFile(l.dir.fs, s.sibling(indexSuffix), p.Index.Bytes); err != nil {
		return err
	}
	if err := truncateFile(l.dir.fs, s.sibling(timeSuffix), p.Times.Bytes); err != nil {
		return err
	}
	// A power loss must not bring back the entry of a truncated batch. Its successor could match it without having the greatest timestamp.
	if n := len(times); n > 0 && s.base+int64(times[n-1].rel) >= end {
		return l.syncNamed(s.sibling(timeSuffix))
	}
	return nil
}

// reopenFound computes the state of the append path at startup. suspects are the segments with damaged ranges.
func (l *Log) reopenFound(v *view, f *Found, plan RecoveryPlan, suspects []int64) error {
	active, rebuild := len(v.segs)-1, l.firstToRebuild(f, v.segs)
	if f.stateLost != "" { // and with it the list of the segments that have aborts
		return l.scanActive(v, 0)
	}
	var choices [][]resumePoint
	sealedMayBeTorn := plan.Lossy && rebuild < active
	if v.size > 0 && !slices.Contains(suspects, v.active().base) && !sealedMayBeTorn {
		choices = l.resumeChoices(v.active(), f, plan)
	}
	if len(choices) == 0 {
		return l.scanActive(v, rebuild)
	}
	firstCorrupt := active
	if err := l.loadAborted(v.segs, v.end, &firstCorrupt); err != nil {
		return err
	}
	if firstCorrupt < active {
		return l.scanActive(v, min(rebuild, firstCorrupt))
	}
	for _, points := range choices {
		l.resumePoints = points
		if resumed, err := l.resumeActive(v); resumed || err != nil {
			return err
		}
	}
	return l.scanActive(v, rebuild)
}

// resumeChoices returns the lists of points from which a start may resume the active segment, the cheapest first. The two files are never
// mixed: only the newest point of a list is checked against the segment, and it vouches only for those that were stored with it.
func (l *Log) resumeChoices(s *segment, f *Found, plan RecoveryPlan) [][]resumePoint {
	recent := l.dir.readResumePoints(l.file(resumeFile), s.base).Points
	durable := l.readDurablePoint(s.base)
	if plan.Lossy && len(recent)+len(durable) > 0 { // a power loss may have kept only some blocks of the index files
		indexes := l.newIndexCheck(s)
		if !indexes.complete {
			recent = nil
		}
		durable = slices.DeleteFunc(durable, func(p resumePoint) bool { return !indexes.reaches(&p) })
	}
	choices := [][]resumePoint{recent, durable}
	// Without a point below the high watermark, recoverUncommittedMarkers would read the whole segment.
	if len(recent) > 0 && recent[0].End > f.trustedHighWatermark(plan) {
		slices.Reverse(choices)
	}
	return slices.DeleteFunc(choices, func(points []resumePoint) bool { return len(points) == 0 })
}

// reaches reports whether both index files have no hole up to a point. It must precede add.
func (c *indexCheck) reaches(p *resumePoint) bool {
	return int64(len(c.offsets))*indexEntrySize >= p.Index.Bytes && int64(len(c.times))*timeEntrySize >= p.Times.Bytes
}

// reopenTruncated computes the state of the append path after a truncation.
func (l *Log) reopenTruncated(v *view) error {
	if resumed, err := l.resumeActive(v); resumed || err != nil {
		return err
	}
	for _, suffix := range []string{indexSuffix, timeSuffix} {
		if err := l.dir.fs.RemoveAll(v.active().sibling(suffix)); err != nil {
			return err
		}
	}
	rebuild := len(v.segs)
	if l.txnIndexStale {
		rebuild--
	}
	return l.scanActive(v, rebuild)
}

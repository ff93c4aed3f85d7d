package logstore

import (
	"fmt"
	"slices"
	"sort"

	"cordwood/logstore/record"
)

// The indexes of the active segment and the producer state come from verified batches. After a clean shutdown or a truncation they are
// known for nearly all of the segment, so only its last batches are read.

// reopenActive computes the state of the append path from the segments. The last of them is open, size bytes long and
// ends at end. It rebuilds the transaction indexes of segments from rebuild on. The caller holds mu, or the log is not
// open yet.
func (l *Log) reopenActive(segs []*segment, start, size, end int64, rebuild int, known knownIndexes) error {
	s := segs[len(segs)-1]
	l.resetActive(s)
	recent, err := l.indexActive(s, size, end, known)
	if err != nil {
		return err
	}
	if info, err := l.dir.fs.Stat(s.file); err == nil {
		l.firstAppendAt = info.ModTime()
	}
	if _, err := l.loadProducers(segs, size, end, rebuild); err != nil {
		return err
	}
	l.producers.forgetDeleted(start)
	l.countProducers()
	v := &view{segs: segs, start: start, end: end, size: size, index: l.idx.index, times: l.idx.times, recent: recent,
		txns: l.transactions(), rewrites: l.rewrites.Load()}
	for _, s := range segs[:len(segs)-1] {
		v.sealed += s.size
	}
	l.storeView(v)
	return nil
}

// knownIndexes are indexes of the active segment that need no verification. They may reach beyond its end, or be empty.
type knownIndexes struct {
	index []indexEntry
	times []timeEntry
}

// indexesChecksum is stored in the clean shutdown record. Any later process replaces that record, so a match also proves that the files
// are current.
func indexesChecksum(index, times []byte) string { return checksum(index) + checksum(times) }

// indexesOf returns the indexes of segment i that are in memory, unless it has damage that a scan must find again.
func (l *Log) indexesOf(v *view, i int) knownIndexes {
	damaged := slices.ContainsFunc(l.knownRanges(), func(d DamagedRange) bool { return d.segment == v.segs[i].base })
	if damaged || i < len(v.segs)-1 {
		return knownIndexes{}
	}
	return knownIndexes{v.index, v.times}
}

// indexesAtShutdown returns the index files of the active segment, if they are those of a clean shutdown.
func (l *Log) indexesAtShutdown(f *Found, active *segment, suspects []int64) (known knownIndexes) {
	if !f.clean || f.shutdownIndexes == "" || slices.Contains(suspects, active.base) {
		return known
	}
	index, indexErr := readFile(l.dir.fs, active.sibling(indexSuffix), smallFileMax)
	times, timesErr := readFile(l.dir.fs, active.sibling(timeSuffix), smallFileMax)
	if indexErr != nil || timesErr != nil || indexesChecksum(index, times) != f.shutdownIndexes {
		l.dir.logger.Info("rebuilding an index that has changed since the shutdown", "segment", active.file)
		return known
	}
	known.index, _ = decodeIndex(index)
	known.times, _ = decodeTimeIndex(times)
	return known
}

// resume moves r to the last intact batch that known has, and makes x what it was after adding that batch. Every index entry comes with
// the greatest timestamp so far, so nothing else of the earlier batches is needed, and adding the batch again changes no entry.
func (x *indexer) resume(r *batchReader, known knownIndexes) {
	r.index = func() []indexEntry { return known.index }
	r.skipToIndexed(r.end)
	n := sort.Search(len(known.index), func(i int) bool { return int64(known.index[i].pos) > r.at.pos })
	if n == 0 {
		return
	}
	x.index = slices.Clip(known.index[:n]) // readers may hold the rest
	last := x.index[n-1].rel
	n = sort.Search(len(known.times), func(i int) bool { return known.times[i].rel > last })
	x.times = slices.Clip(known.times[:n])
	if n > 0 {
		x.maxTS, x.maxTSRel = x.times[n-1].ts, x.times[n-1].rel
	}
}

// indexActive indexes the active segment, and returns the positions of its newest batches.
func (l *Log) indexActive(s *segment, size, end int64, known knownIndexes) (recent []batchPos, err error) {
	r := l.newBatchReader(s, s.active.f, size, end)
	defer r.close()
	if first, err := r.headerAt(r.at); err == nil {
		l.firstTS = first.MaxTimestamp // unverified, but it only decides when to roll
	}
	if len(known.index) > 0 {
		l.idx.resume(r, known)
	}
	err = l.idx.addAll(r, func(h *record.Header, pos int64) {
		if len(recent) == batchesRecent {
			recent = append(recent[:0], recent[batchesRecent/2:]...)
		}
		recent = append(recent, batchPos{h.BaseOffset, pos})
	})
	if err != nil {
		return nil, fmt.Errorf("index segment %s: %w", s.file, err)
	}
	if hasGaps := l.checkIndexed(s) != nil; hasGaps {
		return nil, nil
	}
	return recent, nil
}

// producerCheckpoint is the producer state at a boundary of the active segment, from which a truncation replays. It is only in memory.
type producerCheckpoint struct {
	at       boundary
	snapshot []byte // with all remembered batches
}

const (
	producerCheckpointsKept = 3
	producerCheckpointBytes = 2 << 20  // of batches between two checkpoints, at least
	bytesPerProducer        = 64 << 10 // and so many for each producer, so that encoding stays a small part of appending
)

// checkpointProducers keeps the producer state as of a boundary, if that is due. The caller holds mu, or the log is not open yet.
func (l *Log) checkpointProducers(at boundary) {
	kept := l.producerCheckpoints
	since := at.pos
	if len(kept) > 0 {
		since -= kept[len(kept)-1].at.pos
	}
	if since < max(producerCheckpointBytes, bytesPerProducer*int64(len(l.producers.byID))) || l.CheckProducerState() != nil {
		return
	}
	if len(kept) == producerCheckpointsKept {
		kept = slices.Delete(kept, 0, 1)
	}
	l.producerCheckpoints = append(kept, producerCheckpoint{at, encodeFullSnapshot(&l.producers)})
}

// newestProducerState is newestSnapshot that also considers the checkpoints.
func (l *Log) newestProducerState(first, last int64) (s *producers, at int64, err error) {
	l.producerCheckpoints = slices.DeleteFunc(l.producerCheckpoints, func(c producerCheckpoint) bool { return c.at.offset > last })
	if n := len(l.producerCheckpoints); n > 0 {
		c := l.producerCheckpoints[n-1]
		s, err = decodeSnapshot(c.snapshot, c.at.offset, 0)
		return s, c.at.offset, err
	}
	return l.newestSnapshot(first, last)
}

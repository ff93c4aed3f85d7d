package logstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"sort"
	"strings"
	"syscall"

	"cordwood/logstore/record"
	"cordwood/logstore/vfs"
)

// Found is an inspected partition directory that has not been modified. PlanRecovery decides how to recover it, and Open executes
// the plan. Not safe for concurrent use.
type Found struct {
	Topic string
	ID    record.PartitionID

	dir  *Dir
	path string
	tp   topicPartition

	segs        []foundSegment
	obsolete    []int64         // base offsets of segments below the log start, already merged, or pending deletion
	epochs      epochs          // of the file and of the batches that were scanned
	onDisk      epochs          // of the file, and those that were deferred if epochFileStale is set
	inFile      epochs          // of the file alone
	state       logState        // of the file, or from Kafka's files
	checkpoint  checkpointEntry // valid checkpointed high watermark and recovery point; zero if none
	walEnd      int64           // end offset of the log's entries in a WAL that was replayed since it was last open; 0 if none
	evidence    evidence        // that an earlier start has kept
	gapsBelow   int64           // Kafka's compaction may have left offset gaps below this
	topicIDLost bool            // partition.metadata is missing or corrupt; the id comes from `hosted`
	hosted      bool            // Cordwood created the log, so its own files are complete
	listed      bool            // `hosted` names the log, or is lost; otherwise an operator may have moved the directory in
	files       []string        // names in the directory; dropped after the inspection
	unused      bool            // it has only the two files of its creation, and no byte in its segment
	forked      bool            // the directory has a forkFile
	clean       bool            // end offset and size match the clean shutdown record
	// stateLost is set if cordwood-state is missing, corrupt or older than the checkpoint. state is then a fallback that hides no
	// record.
	stateLost string

	end         int64 // offset after the last valid batch
	lastEpoch   int32 // of the last batch of the segment whose tail was read last
	size        int64 // bytes of all segments
	stopSegment int   // index of the first corrupt segment, or else of the last one
	stopPos     int64 // end of the valid batches in that segment
	kind        corruption
	detail      string // description of the corruption
	// epochsLost means that the epoch file is unreadable: the epochs come from all batches of the log.
	epochsLost bool
	// epochFileStale means that onDisk includes deferred epochs: see epoch_file.go.
	epochFileStale bool
	// epochsIntact means that it matches epochSumFile, and epochsVerified that it is known to describe every batch.
	epochsIntact, epochsVerified bool
	// epochsDeferred means that epochSumFile lists the file's epochs, and more. That confirms the file, but the others may have been lost.
	epochsDeferred bool
	// hasDurablePoint means that durablePointFile exists.
	hasDurablePoint bool

	// See inspect_damage.go.
	postponedLossy bool    // see Postpone
	shutdownEnd    int64   // log end offset of the clean shutdown record; NoOffset if the files do not have its size
	suspects       []int64 // base offsets of the segments with damaged ranges
	staleFrom      int64   // see logDamage
	unsyncedGap    *Found  // the inspection up to the first damaged range above the recovery point
	cutsIntact     bool    // recovery cuts the log there

	preloaded  *Log // see Preload
	preloadErr error
}

// foundSegment is one segment's file.
type foundSegment struct {
	base int64
	size int64
}

// End returns the offset after the last valid batch. If it lies below Start, nothing of the log is left.
func (f *Found) End() int64 { return f.end }

// Start returns the log start offset.
func (f *Found) Start() int64 { return f.state.start }

// Path is the directory of the log.
func (f *Found) Path() string { return f.path }

// Size returns the bytes of all segments.
func (f *Found) Size() int64 { return f.size }

// inspect reads one partition directory. shutdown is its entry in the clean shutdown record, or nil.
func (d *Dir) inspect(name string, tp topicPartition, shutdown *sessionLog) (*Found, error) {
	f := &Found{Topic: tp.topic, dir: d, path: path.Join(d.path, name), tp: tp, shutdownEnd: record.NoOffset, staleFrom: notStale}
	if err := f.listSegments(); err != nil {
		return nil, err
	}
	topic, err := f.topicID(shutdown)
	if err != nil {
		return nil, err
	}
	f.ID = record.PartitionID{Topic: topic, Partition: tp.partition}
	if err := f.readMetadata(); err != nil {
		return nil, err
	}
	if shutdown == nil || shutdown.TopicID != topic || len(f.segs) == 0 {
		return f, f.scan(shutdown != nil)
	}
	sameSize := f.size == shutdown.Size // a segment below the start may linger until the next retention
	if sameSize {
		f.shutdownEnd = shutdown.End
	}
	if shutdown.Epochs != "" && shutdown.Epochs != checksum(encodeEpochs(f.epochs)) && !f.epochsLost {
		f.markEpochsLost()
	}
	f.epochsVerified = shutdown.Epochs != "" && !f.epochsLost
	if !sameSize || f.epochsLost || f.checkTail(len(f.segs)-1) != corruptNone || f.end != shutdown.End {
		if err := f.scan(true); err != nil {
			return f, err
		}
		sizeExplained := sameSize || len(f.suspects) > 0
		if f.kind != corruptNone || f.end != shutdown.End || !sizeExplained {
			return f, nil
		}
	}
	f.clean = true
	f.stopPos = f.segs[len(f.segs)-1].size
	return f, nil
}

// markEpochsLost makes the next scan take the epochs from all batches of the log.
func (f *Found) markEpochsLost() {
	f.epochsLost = true
	f.dir.logger.Warn("a partition's file is missing or damaged: rebuilding it from all batches", "file", path.Join(f.path, epochFile))
}

// Again rescans the entire directory after Open has failed, because there may be corruption that the first inspection did not see.
func (f *Found) Again() (*Found, error) {
	a := &Found{Topic: f.Topic, ID: f.ID, dir: f.dir, path: f.path, tp: f.tp, topicIDLost: f.topicIDLost, shutdownEnd: record.NoOffset}
	if err := a.listSegments(); err != nil {
		return nil, err
	}
	if err := a.readMetadata(); err != nil {
		return nil, err
	}
	return a, a.scan(true)
}

// errSwap is returned if Kafka's compaction was interrupted between two renames. Only Kafka can finish it.
var errSwap = errors.New("a compaction by Kafka was interrupted: start and stop Kafka once on this directory")

var unusedLogFiles = []string{segmentName(0) + logSuffix, partitionFile}

// readListed is readFile for a file of the partition. It spares the disk call for one that listSegments has not seen.
func (f *Found) readListed(name string) ([]byte, error) {
	if !slices.Contains(f.files, name) {
		return nil, fs.ErrNotExist
	}
	return readFile(f.dir.fs, path.Join(f.path, name), smallFileMax)
}

// listSegments finds the segments' files. A directory without any is an empty log.
func (f *Found) listSegments() error {
	entries, err := f.dir.fs.ReadDir(f.path)
	if err != nil {
		return fmt.Errorf("read directory %s: %w", f.path, err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), swapSuffix) {
			return fmt.Errorf("%s: %w", path.Join(f.path, e.Name()), errSwap)
		}
		f.files = append(f.files, e.Name())
		f.postponedLossy = f.postponedLossy || e.Name() == lossyFile
		f.forked = f.forked || e.Name() == forkFile
		f.hasDurablePoint = f.hasDurablePoint || e.Name() == durablePointFile
		base, ok := parseSegmentName(e.Name(), logSuffix)
		if !ok {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return fmt.Errorf("%s: %w", path.Join(f.path, e.Name()), err)
		}
		f.segs = append(f.segs, foundSegment{base, info.Size()})
		f.size += info.Size()
	}
	sort.Slice(f.segs, func(i, j int) bool { return f.segs[i].base < f.segs[j].base })
	f.unused = slices.Equal(f.files, unusedLogFiles) && f.size == 0
	if !slices.Contains(f.files, mergeFile) {
		return nil
	}
	if f.obsolete, err = mergedSegments(f.dir.fs, f.path); errors.Is(err, errProperties) {
		return &FileError{path.Join(path.Base(f.path), mergeFile), err}
	} else if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	f.segs = slices.DeleteFunc(f.segs, func(s foundSegment) bool {
		merged := slices.Contains(f.obsolete, s.base)
		if merged {
			f.size -= s.size
		}
		return merged
	})
	return nil
}

// readMetadata reads the state file, the epoch file and the checkpointed offsets.
func (f *Found) readMetadata() error {
	f.dir.mu.Lock() // Again runs while other logs are being opened
	_, inList := f.dir.hosted[f.ID]
	f.listed = inList || f.dir.lost[hostedFile]
	f.dir.mu.Unlock()
	// `hosted` has no checksum, so it can lose lines unnoticed. A log of Kafka gets epochSumFile only after its state records the takeover.
	f.hosted = f.listed || slices.Contains(f.files, epochSumFile)
	if err := f.readState(); err != nil {
		return err
	}
	if !f.hosted && len(f.segs) > 0 {
		f.state.start = max(f.state.start, f.segs[0].base) // Kafka's files have it only if it lies inside a segment
	}
	if f.gapsBelow = f.state.gapsBelow; !f.hosted {
		f.gapsBelow = math.MaxInt64
	}
	for len(f.segs) > 1 && f.segs[1].base <= f.state.start || len(f.segs) > 0 && f.state.emptying > 0 {
		f.obsolete = append(f.obsolete, f.segs[0].base) // their deletion was not durable
		f.segs = f.segs[1:]
	}
	f.checkpoint = f.dir.validCheckpoint(f.ID, f.tp, f.state)
	if err := f.readEvidence(); err != nil {
		return err
	}
	f.walEnd = max(f.dir.wal.earlier.ends[f.ID], f.evidence.durableEnd)
	if f.stateLost != "" {
		f.checkpoint.hw, f.checkpoint.flushed = 0, 0 // the lost state may have invalidated them
	}
	b, err := f.readListed(epochFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", path.Join(f.path, epochFile), err)
	}
	mayBeUnwritten := err != nil && f.hosted && f.durableEnd() == 0 // the log's first sync writes the file
	if f.epochs, err = decodeEpochs(b); err != nil {
		f.epochs = nil
	}
	f.inFile = f.epochs
	sum, deferred := f.readEpochSum()
	f.epochFileStale = f.dir.pageCacheSurvived() && len(deferred) > len(f.epochs) && deferred.hasPrefix(f.epochs)
	if f.epochFileStale {
		f.epochs = deferred
		if wasSynced := deferred[len(f.inFile)].start < f.checkpoint.flushed; wasSynced {
			f.dir.logger.Warn("a partition's file is missing or damaged: rebuilding it from a copy", "file", path.Join(f.path, epochFile))
		}
	}
	f.epochsLost = len(f.epochs) == 0 && f.size > 0 // missing, corrupt, or emptied by a power loss
	if f.epochsLost && !mayBeUnwritten {
		f.markEpochsLost()
	}
	f.onDisk = f.epochs
	f.verifyEpochs(sum)
	f.epochsDeferred = !f.epochsLost && deferred.hasPrefix(f.onDisk)
	f.files = nil
	return nil
}

// errRolledBack means that a file reverted to an older version: the disk lost a write, or the file was restored.
var errRolledBack = errors.New("file was rolled back")

// readState reads cordwood-state. A log that never needed the file has none; Kafka's logs have their start in Kafka's checkpoint.
func (f *Found) readState() error {
	f.state = logState{startEpoch: record.NoEpoch}
	name := path.Join(f.path, stateFile)
	b, err := f.readListed(stateFile)
	if err == nil {
		f.state, err = decodeState(b)
	}
	checkpointed := f.dir.checkpointOf(f.ID).generation
	if err == nil && f.state.generation < checkpointed { // the checkpoint names a generation only once it is on disk here
		err = fmt.Errorf("%w: generation %d, but %s names %d", errRolledBack, f.state.generation, checkpointFile, checkpointed)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errNewerVersion):
		return &FileError{path.Join(path.Base(f.path), stateFile), err}
	case errors.Is(err, fs.ErrNotExist) && !f.hosted:
		f.state.start = f.dir.kafka.starts[f.tp]
		return nil
	case errors.Is(err, fs.ErrNotExist) && checkpointed == 0 && (len(f.segs) == 0 || f.segs[0].base == 0 || f.epochsBeginAtZero()):
		return nil // it was never written
	case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errProperties) && !errors.Is(err, errRolledBack):
		return fmt.Errorf("read %s: %w", name, err)
	}
	f.stateLost = fmt.Sprintf("%s is missing, damaged or rolled back", stateFile)
	f.state = logState{startEpoch: record.NoEpoch}
	if len(f.segs) > 0 {
		f.state.start = f.segs[0].base
	}
	f.dir.logger.Warn("a partition's file is missing or damaged: its leader has to check the replica", "file", name, "err", err)
	return nil
}

// checkTail checks that the batches after segment i's last index entry fill the segment to its end, and verifies the last one's
// checksum. It sets end. Without a matching index it begins at the first byte.
func (f *Found) checkTail(i int) corruption {
	if i < 0 {
		f.end = f.state.start
		return corruptNone
	}
	s := f.segs[i]
	file, err := f.dir.fs.Open(segmentPath(f.path, s.base, logSuffix))
	if err != nil {
		return corruptUnreadable
	}
	defer file.Close()
	if s.size == 0 {
		f.end = s.base
		return corruptNone
	}
	from := f.lastIndexed(s, math.MaxInt64)
	for {
		end, epoch, kind := checkTailFrom(file, s, from)
		if kind == corruptNone || from.pos == 0 {
			f.end, f.lastEpoch = end, epoch
			return kind
		}
		from = indexEntry{}
	}
}

func checkTailFrom(file io.ReaderAt, s foundSegment, from indexEntry) (end int64, epoch int32, kind corruption) {
	w := newWalker(file, int64(from.pos), s.size)
	defer w.close()
	end = s.base
	var last int64
	for first := true; ; first = false {
		h, pos, err := w.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil || h.BaseOffset < end || first && from.pos > 0 && h.LastOffset() != s.base+int64(from.rel) {
			return end, epoch, corruptBatch
		}
		last, end, epoch = pos, h.EndOffset(), h.LeaderEpoch
	}
	buf := getBuf(chunkSize)
	defer putBuf(buf)
	win := window{r: file, buf: (*buf)[:chunkSize], size: s.size}
	_, kind, _ = checkBatch(&win, last)
	return end, epoch, kind
}

// lastIndexed returns the last index entry that points into the segment and is below an offset, or the zero entry.
func (f *Found) lastIndexed(s foundSegment, below int64) (e indexEntry) {
	above := func(e indexEntry) bool { return int64(e.pos) >= s.size || s.base+int64(e.rel) >= below }
	_ = withFile(f.dir.fs, segmentPath(f.path, s.base, indexSuffix), func(file vfs.File, size int64) (err error) { // it is only a hint
		e, _, err = searchIndexFile(file, size, above)
		return err
	})
	return e
}

// scanStart returns an intact batch of segment i that is shortly below the recovery point, or else the segment's start. Only the batches
// could confirm an epoch file for which no other file vouches.
func (f *Found) scanStart(i int, file io.ReaderAt, recoveryPoint int64) boundary {
	s := f.segs[i]
	if !f.epochsIntact && !f.epochsDeferred && recoveryPoint > s.base {
		recoveryPoint = min(recoveryPoint, f.epochsConfirmedBelow(s.base))
	}
	if recoveryPoint > s.base {
		c := f.verifier(i, file)
		defer c.close()
		if at, ok := c.indexed(f.lastIndexed(s, recoveryPoint)); ok && at.pos >= chunkSize { // less would save no read
			return at
		}
	}
	return boundary{offset: s.base}
}

// scan validates every batch from the recovery point on, as an unclean restart requires. For earlier segments it checks only the
// tails and contiguity. If all is set, it validates every batch.
func (f *Found) scan(all bool) error {
	from, recoveryPoint := 0, int64(0)
	if !all && !f.epochsLost {
		recoveryPoint = f.checkpoint.flushed
		for from < len(f.segs)-1 && f.segs[from+1].base <= recoveryPoint {
			from++
		}
	}
	f.suspects, f.staleFrom, f.unsyncedGap = nil, notStale, nil
	if f.epochsLost {
		f.epochs = nil
	}
	f.end = f.state.start
	if len(f.segs) > 0 {
		f.end = min(f.end, f.segs[0].base)
	}
	for i, s := range f.segs {
		f.stopSegment, f.stopPos = i, 0
		if f.gap(i) {
			f.kind, f.detail = corruptGap, fmt.Sprintf("segment %d follows end %d", s.base, f.end)
			if !f.stepOverGap(i) {
				return nil
			}
		}
		var err error
		f.stopPos = s.size
		if i >= from || f.checkTail(i) != corruptNone || f.gap(i+1) {
			err = f.scanOne(i, recoveryPoint)
		} else if f.hosted && !f.epochsMatch(s) {
			if f.epochsVerified { // then a batch is wrong
				return f.scan(true)
			}
			f.markEpochsLost()
			return f.scan(true)
		}
		if err != nil || f.kind != corruptNone {
			return err
		}
	}
	// No batch confirms an epoch in which nothing was written, and a damaged one could win an election.
	f.epochs, _ = f.epochs.truncateFromEnd(f.end)
	return nil
}

// epochsMatch reports whether the epoch file matches a segment whose tail was read but which is not scanned: its last batch must
// have the epoch recorded in the file, and each epoch must begin with its first batch. It may lack a checksum, and a wrong epoch
// would make a follower keep or truncate the wrong records.
func (f *Found) epochsMatch(s foundSegment) bool {
	if f.epochs.at(f.end-1) != f.lastEpoch {
		return false
	}
	inside := slices.DeleteFunc(slices.Clone(f.epochs), func(e epochEntry) bool {
		return e.start < s.base || e.start <= f.state.start || e.start >= f.end
	})
	if len(inside) == 0 {
		return true
	}
	file, err := f.dir.fs.Open(segmentPath(f.path, s.base, logSuffix))
	if err != nil {
		return false
	}
	defer file.Close()
	for _, e := range inside {
		if !beginsEpoch(file, s.size, int64(f.lastIndexed(s, e.start).pos), e) {
			return false
		}
	}
	return true
}

// beginsEpoch looks for the first batch of an epoch, from the batch at byte pos on.
func beginsEpoch(file io.ReaderAt, size, pos int64, e epochEntry) bool {
	w := newWalker(file, pos, size)
	defer w.close()
	before := record.NoEpoch
	for {
		h, _, err := w.next()
		if err != nil {
			return false
		}
		if h.EndOffset() > e.start {
			return h.BaseOffset == e.start && h.LeaderEpoch == e.epoch && before < e.epoch
		}
		before = h.LeaderEpoch
	}
}

// gap reports whether segment i does not begin where the one before it ended. Compaction leaves gaps.
func (f *Found) gap(i int) bool {
	base := f.segs[i].base
	if i == 0 {
		return base > f.state.start
	}
	return base < f.end || base > f.end && f.end >= f.gapsBelow
}

// scanOne checks the batches of segment i from the recovery point on. It stops at damage that it cannot step over, and sets kind.
func (f *Found) scanOne(i int, recoveryPoint int64) error {
	if f.unused {
		return nil
	}
	s := f.segs[i]
	file, err := f.dir.fs.Open(segmentPath(f.path, s.base, logSuffix))
	if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	defer file.Close()
	for at, ok := f.scanStart(i, file, recoveryPoint), true; ok; {
		before := f.epochs.at(at.offset - 1)
		if at.offset == f.state.start {
			before = f.state.startEpoch
		}
		r := scanSegment(file, s, at, f.gapsBelow, before)
		if r.kind == corruptUnreadable && !vfs.IsUnreadable(r.err) {
			return fmt.Errorf("scan segment %s: %w", segmentPath(f.path, s.base, logSuffix), r.err)
		}
		tooHigh, err := f.lastEpochTooHigh(i, file, &r)
		if err != nil {
			return err
		}
		if tooHigh {
			r.rejectLast()
		}
		f.rejectForeignEpochs(i, file, at, &r)
		f.stopPos, f.end, f.kind = r.pos, r.end, r.kind
		f.epochs = f.epochs.replaced(r.epochs, r.end)
		if f.kind == corruptNone {
			return nil
		}
		f.detail = fmt.Sprintf("%s in segment %d at byte %d, offset %d", f.kind, s.base, f.stopPos, f.end)
		at, ok = f.stepOver(i, file, r.last)
	}
	if f.kind == corruptUnreadable && f.stopPos == 0 { // more likely the whole disk than a sector, and a cut would lose the bytes
		return fmt.Errorf("%s: %s: %w", f.path, f.detail, syscall.EIO)
	}
	return nil
}

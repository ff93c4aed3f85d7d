package mirror

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

const (
	// A failed partition is retried after shortBackoff, and after longBackoff once it has been failing for failingLong.
	shortBackoff = 100 * time.Millisecond
	longBackoff  = time.Second
	failingLong  = 10 * time.Second
	// notValidated is no leader epoch, not even the record.NoEpoch of a source without epochs.
	notValidated int32 = -2
)

// topic is the copier's view of a read-only topic. copier.mu guards it.
type topic struct {
	ref        metadata.ImportRef
	partitions []*partition
	closed     bool // promoted or deleted

	configured      bool // the next four are known
	compacted       bool
	harmlessGaps    bool // see logcopy.Configs.GapsShowCompaction
	deleteRetention time.Duration
	repartition     bool // of Kafka Streams, which deletes its records as soon as it has processed them

	missingSince time.Time // from the source
	uncomparedAt time.Time // when it last may have missed a tombstone; zero once a comparison has begun. See stale.go
	suspect      bool      // the next comparison is needed whatever the source's version and configs say
	converted    bool      // from message format v0 or v1
	compare      bool      // metadata.MirrorTopic.Compare
}

// partition is the copier's view of a partition. copier.mu guards all but the first three fields.
//
// It passes through three steps: an empty import finds the target's log end offset (synced), the source confirms that the log up to
// there is still its own (validIn), and then records flow. An error of the target returns it to the first, and a new source leader or
// a failed fetch to the second.
type partition struct {
	topic          *topic
	source, target logcopy.Partition

	busy     bool // a fetcher or an import has it
	servedAt time.Time
	unserved bool // the latest fetch returned nothing, although the source has records
	retryAt  time.Time
	err      error // why the latest attempt failed
	errSince time.Time

	end    int64 // log end offset of the target
	synced bool
	// sentEnd is the highest offset that the target may ever hold from earlier imports: one that timed out can still arrive.
	sentEnd     int64
	sourceEpoch int32 // as stored in the metadata
	validIn     int32 // the source's leader epoch in which sentEnd and sourceEpoch were last confirmed
	skipTo      int64 // the source's log start offset, while the gap below it is being skipped

	sourceStart   int64 // log start offset in the latest fetch; never above end
	sourceEnd     int64 // high watermark in the latest fetch or measurement
	acceptedBelow int64

	syncedAt    time.Time // the target has all that the source had at this time
	goal        int64     // the source's high watermark at goalAt
	goalAt      time.Time
	firstImport time.Time

	stop       *metadata.MirrorStop
	stopStored bool
}

// adopt takes over what the metadata says.
func (p *partition) adopt(m *metadata.Mirror, stored *metadata.MirrorPartition) {
	p.sourceEpoch, p.acceptedBelow = max(p.sourceEpoch, stored.SourceEpoch), stored.AcceptedBelow
	p.syncedAt, p.firstImport = later(p.syncedAt, fromMillis(m.SyncedAt(stored))), later(p.firstImport, fromMillis(stored.FirstImportAt))
	switch {
	case stored.Stop != nil:
		p.stop, p.stopStored = stored.Stop, true
	case p.stopStored: // an operator has resumed it
		p.stop, p.stopStored, p.synced = nil, false, false
	}
}

func (p *partition) runnable() bool { return p.stop == nil && p.topic.configured && !p.topic.closed }

func (p *partition) halt(reason metadata.StopReason, sourceEnd int64, format string, args ...any) {
	if p.stop == nil {
		p.stop, p.err = &metadata.MirrorStop{Reason: reason, Detail: fmt.Sprintf(format, args...), SourceEnd: sourceEnd}, nil
	}
}

func (p *partition) haltDiverged() {
	p.halt(metadata.StopDiverged, 0, "the source no longer has the records that were copied, up to offset %d", p.sentEnd-1)
}

// fail stops the partition if the error is one of its data, and otherwise schedules a retry.
func (p *partition) fail(side string, err error, now time.Time) {
	switch {
	case errors.Is(err, logcopy.ErrUnreadable):
		p.halt(metadata.StopUnreadable, 0, "%v", err)
		return
	case errors.Is(err, logcopy.ErrDiverged):
		p.haltDiverged()
		return
	case p.err == nil:
		p.errSince = now
	}
	if p.err, p.retryAt = fmt.Errorf("%s: %w", side, err), now.Add(shortBackoff); now.Sub(p.errSince) > failingLong {
		p.retryAt = now.Add(longBackoff)
	}
}

// position is where the next fetch begins.
func (p *partition) position() logcopy.Position {
	return logcopy.Position{Offset: max(p.end, p.skipTo), Epoch: p.sourceEpoch}
}

// maySkipTo handles a position outside the source's log, which holds the offsets [start, end). Unless the copy may continue at start, it
// stops the partition.
//
// A first copy begins at the segment that retention deletes next, so it is often overtaken. That is no loss: nobody relies on a partition
// that never caught up, and its log start offset follows the source's anyway. Nor does anybody read again what Streams has
// deleted from a repartition topic.
func (p *partition) maySkipTo(start, end int64) bool {
	switch {
	case start <= p.position().Offset:
		p.haltDiverged()
	case p.syncedAt.IsZero() || p.topic.repartition || start <= p.acceptedBelow:
		return true
	default:
		p.halt(metadata.StopOvertaken, end, "%v", &logcopy.DeletedError{From: p.end, LogStart: start})
	}
	return false
}

// fetched handles the result of a fetch that began at a time. It returns the chunk to import, if there is one.
func (p *partition) fetched(f *logcopy.Fetched, began, now time.Time) (chunk logcopy.Chunk, ok bool) {
	if p.goalAt.IsZero() {
		p.goal, p.goalAt = f.HighWatermark, began
	}
	chunk, p.sourceEnd = f.Chunk, max(p.sourceEnd, f.HighWatermark)
	if p.unserved = chunk.End == chunk.From && f.HighWatermark > chunk.From; p.unserved {
		return chunk, false
	}
	p.servedAt = now
	if chunk.End == p.end {
		p.err, p.sourceStart = nil, f.LogStart
		p.syncedAt, p.goalAt = later(p.syncedAt, began), time.Time{}
		return chunk, false
	}
	p.topic.converted = p.topic.converted || chunk.Converted
	hasGap := chunk.Sparse || chunk.From > p.end
	if hasGap {
		p.topic.uncomparedAt = later(p.topic.uncomparedAt, now)
	}
	overtakenByCleaner := chunk.Compacted && !p.topic.harmlessGaps && !p.syncedAt.IsZero()
	if overtakenByCleaner { // under configs that the copier may never have seen
		p.topic.requireComparison(now)
	}
	if hasGap && p.mayBeStale(now) && !p.topic.compare {
		p.halt(metadata.StopStale, f.HighWatermark,
			"it has been behind for longer than the source's delete.retention.ms of %s, and the source has compacted offsets from %d on, "+
				"so tombstones or transaction markers may be missing", p.topic.deleteRetention, p.end)
		return chunk, false
	}
	chunk.From, p.sourceStart = p.end, f.LogStart // the gap below the first batch becomes fillers
	return chunk, true
}

// mayBeStale reports whether compaction may have removed a tombstone or marker that applies to a record which the target holds. Such a
// one was written after the target last caught up, and was not yet cleaned at its first import. It then lives for delete.retention.ms.
func (p *partition) mayBeStale(now time.Time) bool {
	if p.end == 0 || p.end < p.acceptedBelow {
		p.firstImport = now
	}
	return p.topic.compacted && now.Sub(later(p.syncedAt, p.firstImport)) > p.topic.deleteRetention
}

// imported handles the result of an import.
func (p *partition) imported(x *logcopy.Imported, now time.Time) {
	switch {
	case errors.Is(x.Err, kerr.OffsetOutOfRange):
		p.end, p.synced = x.End, false
	case x.Err != nil:
		p.synced = false
		p.fail("target", x.Err, now)
	case !p.synced:
		p.synced, p.validIn = x.Chunk.From == x.Chunk.End, notValidated
		p.end, p.skipTo = x.End, 0
	default:
		p.end, p.err = x.End, nil
		if !p.goalAt.IsZero() && p.end >= p.goal {
			p.syncedAt, p.goalAt = later(p.syncedAt, p.goalAt), time.Time{}
		}
	}
	p.sentEnd = max(p.sentEnd, p.end)
}

// holds reports whether the target's log, up to an offset, includes all that the source had below a watermark.
func (p *partition) holds(offset int64, watermark *logcopy.Listed) bool {
	return watermark.Err == nil && offset >= watermark.Offset && p.stop == nil && p.validIn >= watermark.LeaderEpoch
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// fromMillis and toMillis map the zero time to 0.
func fromMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func toMillis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// A copy of a compacted partition is wrong if it has a record, but lacks the tombstone or transaction marker that applies to it because
// the cleaner removed that before it was read. Since Kafka 3.1 that takes delete.retention.ms. Earlier versions, and all versions for the
// message formats v0 and v1, may do it at any time. But no cleaner removes a tombstone or marker before the records that it applies to.
// So where time proves nothing, the copy is right if the source still has every batch that was copied before the last gap.
//
// A busy partition never passes that test, so before Kafka 3.1 there is a second one. The cleaner works in offset order. Once a copy has
// seen a gap among the records that were written after the backup began, the older tombstones have done their work on that replica, and
// a later copy from it cannot need them. The newer ones are in segments that were modified since, so delete.retention.ms holds for them.
// That does not cover transaction markers, whose records may be removed at any later time.

// maxCompactedCopies is how often a partition is copied before the backup gives up on its cleaner.
const maxCompactedCopies = 3

// errStale means that a partition is compacted faster than it can be copied.
var errStale = errors.New("the copy is stale")

// compactionCheck is what one copy of a compacted partition has seen.
type compactionCheck struct {
	// unproven is set once a chunk has a transaction, or comes from another leader than the one that had cleaned before the copy.
	unproven bool
	// The leader epochs in which this copy and the one before it saw a gap among the records that are newer than the backup, or nil.
	cleanedIn, cleanedBefore *int32

	firstRead  time.Time
	converted  bool    // from message format v0 or v1
	overdue    bool    // a gap was read later than delete.retention.ms after firstRead
	newExpired bool    // or so late that a tombstone that is newer than the backup may be gone
	copied     *digest // nil before the first chunk
	lastGap    int64   // where the last chunk that lacks records begins
	beforeGap  []byte  // sum of copied at that offset; nil if there was no such chunk after the first
}

func (p *partitionCopy) compacted() bool { return p.topic.hasPolicy("compact") }

// followCompaction handles each chunk of a compacted partition, whose fetch began at a time. If it lacks records, compaction may have
// removed them for newer values beyond the target, so the copy continues to the current high watermark.
func (p *partitionCopy) followCompaction(ctx context.Context, chunk logcopy.Chunk, began time.Time, leaderEpoch int32) error {
	check, t := &p.compaction, p.topic
	switch {
	case check.copied == nil:
		check.copied, check.firstRead = newDigest(), began
	case chunk.Sparse:
		check.lastGap, check.beforeGap = chunk.From, check.copied.Sum(nil)
	}
	check.copied.add(chunk)
	check.converted = check.converted || chunk.Converted
	p.followCleaner(chunk, leaderEpoch)
	if !chunk.Sparse {
		return nil
	}
	limit, err := t.configs().DeleteRetentionMS()
	if err != nil {
		return fmt.Errorf("the source reports no valid %s: %w", metadata.SettingDeleteRetentionMS, err)
	}
	check.overdue = time.Since(check.firstRead).Milliseconds() >= limit
	check.newExpired = time.Since(p.planned).Milliseconds() >= limit/2 // the margin is for records that were not yet committed then
	ends, err := p.source.AllOffsets(ctx, t.Name, []int32{int32(p.number)}, client.End)
	p.target = max(p.target, ends[int32(p.number)])
	return err
}

// followCleaner gathers the evidence for the second test.
func (p *partitionCopy) followCleaner(chunk logcopy.Chunk, leaderEpoch int32) {
	check, firstNew, next := &p.compaction, p.ends[p.topicIndex][p.number], chunk.From
	sameReplica := check.cleanedBefore != nil && *check.cleanedBefore == leaderEpoch && leaderEpoch != record.NoEpoch
	check.unproven = check.unproven || !sameReplica
	for h := range chunk.All() {
		gapBefore := h.BaseOffset > max(next, firstNew)
		gapInside := h.BaseOffset >= firstNew && h.Count <= h.LastOffsetDelta
		if gapBefore || gapInside {
			check.cleanedIn = &leaderEpoch
		}
		check.unproven = check.unproven || h.IsTransactional()
		next = h.EndOffset()
	}
}

// needsComparison reports whether the copy has a gap that delete.retention.ms does not cover.
func (p *partitionCopy) needsComparison() bool {
	check := &p.compaction
	if p.versions.BeforeKafka31() && !check.unproven && !check.newExpired {
		return false
	}
	return check.beforeGap != nil && (check.overdue || check.converted || p.versions.BeforeKafka31())
}

// sourceUnchanged reads the source again up to the last gap, and reports whether it still has the batches that were copied. After a
// *DeletedError nothing can prove that the deleted ones lack no tombstone.
func (p *partitionCopy) sourceUnchanged(ctx context.Context) (bool, error) {
	now, end := newDigest(), p.compaction.lastGap
	cursor := p.source.Cursor(p.name(), logcopy.Position{Offset: p.Start, Epoch: record.NoEpoch})
	for cursor.Offset < end {
		chunk, err := cursor.Next(ctx)
		if err != nil {
			return false, err
		}
		if err := p.Meter.Add(ctx, 0, len(chunk.Batches)); err != nil {
			return false, err
		}
		size := 0
		for h, batch := range chunk.All() {
			if h.BaseOffset < end {
				size += len(batch)
			}
		}
		now.add(logcopy.Chunk{Batches: chunk.Batches[:size]})
	}
	return bytes.Equal(now.Sum(nil), p.compaction.beforeGap), nil
}

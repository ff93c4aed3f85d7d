package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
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

// maxCompactedCopies is how often a partition is copied before the backup gives up on its cleaner.
const maxCompactedCopies = 3

// errStale means that a partition is compacted faster than it can be copied.
var errStale = errors.New("the copy is stale")

// compactionCheck is what one copy of a compacted partition has seen.
type compactionCheck struct {
	firstRead time.Time
	converted bool    // from message format v0 or v1
	overdue   bool    // a gap was read later than delete.retention.ms after firstRead
	copied    *digest // nil before the first chunk
	lastGap   int64   // where the last chunk that lacks records begins
	beforeGap []byte  // sum of copied at that offset; nil if there was no such chunk after the first
}

func (p *partitionCopy) compacted() bool { return p.m.Topics[p.topicIndex].hasPolicy("compact") }

// followCompaction handles each chunk of a compacted partition, whose fetch began at a time. If it lacks records, compaction may have
// removed them for newer values beyond the target, so the copy continues to the current high watermark.
func (p *partitionCopy) followCompaction(ctx context.Context, chunk logcopy.Chunk, began time.Time) error {
	check, t := &p.compaction, &p.m.Topics[p.topicIndex]
	switch {
	case check.copied == nil:
		check.copied, check.firstRead = newDigest(), began
	case chunk.Sparse:
		check.lastGap, check.beforeGap = chunk.From, check.copied.Sum(nil)
	}
	check.copied.add(chunk)
	check.converted = check.converted || chunk.Converted
	if !chunk.Sparse {
		return nil
	}
	limit, err := strconv.ParseInt(t.Configs[metadata.SettingDeleteRetentionMS], 10, 64)
	if err != nil {
		return fmt.Errorf("the source reports no valid %s: %w", metadata.SettingDeleteRetentionMS, err)
	}
	check.overdue = time.Since(check.firstRead).Milliseconds() >= limit
	ends, err := p.source.AllOffsets(ctx, t.Name, []int32{int32(p.number)}, client.End)
	p.target = max(p.target, ends[int32(p.number)])
	return err
}

// needsComparison reports whether the copy has a gap that delete.retention.ms does not cover.
func (p *partitionCopy) needsComparison() bool {
	check := &p.compaction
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

package mirror

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
	"cordwood/transport/client"
)

// afterLeaderEpoch is where a batch continues after its base offset, length and leader epoch.
const afterLeaderEpoch = record.LogOverhead + 4

// comparison compares one partition. From rises whenever either cluster turns out to have deleted records, so that nothing below it counts
// as a difference, or as equal.
type comparison struct {
	*PartitionComparison
	source, target  *comparedLog
	byKey, promoted bool
	fromRedpanda    bool
	meter           *logcopy.Meter
	metered         int64 // offsets below this count as progress
}

// comparedLog is a partition in one of the clusters, with its offsets at the start of the comparison.
type comparedLog struct {
	side               string
	conn               *logcopy.Conn
	partition          logcopy.Partition
	start, stable, end int64 // the end of a promoted target is its point of promotion
	sparse             bool  // the latest scan met offsets without a record
}

// differenceError describes the first difference.
type differenceError string

func (e differenceError) Error() string { return string(e) }

func differs(format string, args ...any) error { return differenceError(fmt.Sprintf(format, args...)) }

// run compares the partition and fills in the result.
func (c *comparison) run(ctx context.Context) {
	c.metered = c.From
	c.Lag, c.Below = max(0, c.source.end-max(c.End, c.source.start)), max(0, min(c.target.start, c.source.end)-c.source.start)
	compare := c.compareBatches
	if c.byKey {
		compare = c.compareKeys
	}
	err := compare(ctx)
	if err == nil {
		err = c.compareBounds(ctx)
	}
	c.From = min(c.From, c.End)
	switch {
	case errors.As(err, new(differenceError)):
		c.Verdict, c.Detail = VerdictDifferent, err.Error()
	case err != nil:
		c.Verdict, c.Detail = VerdictFailed, err.Error()
	case c.source.start == c.source.end:
		c.Verdict = VerdictEmpty
	case c.From == c.End:
		c.Verdict = VerdictSkipped
	default:
		c.Verdict = VerdictEqual
	}
}

// compareBounds looks for records outside the common range that lag and retention do not explain.
func (c *comparison) compareBounds(ctx context.Context) error {
	// Once retention has passed the point of promotion, that point is no longer known.
	if c.target.end > c.source.end && (!c.promoted || c.target.end > c.target.start) {
		return differs("the source ends at offset %d, but offsets up to %d were copied", c.source.end, c.target.end-1)
	}
	if c.promoted { // it has its own retention
		return c.findStranded(ctx)
	}
	if err := c.findMissedMarker(ctx); err != nil {
		return err
	}
	below := comparison{PartitionComparison: &PartitionComparison{}, meter: c.meter}
	for e, err := range below.scan(ctx, c.source, c.source.start, c.source.start+c.Below) {
		if err != nil {
			return err
		}
		return differs("offset %d is only in the source: the target's log starts at %d", max(e.offset, c.source.start), c.target.start)
	}
	return nil
}

// findStranded looks for a committed record that the source has beyond the point of promotion. Markers alone are no difference.
func (c *comparison) findStranded(ctx context.Context) error {
	beyond := comparison{PartitionComparison: &PartitionComparison{}, byKey: true, meter: c.meter}
	for e, err := range beyond.scan(ctx, c.source, max(c.target.end, c.source.start), c.source.stable) {
		if err != nil {
			return err
		}
		return differs("the source has records from offset %d on that were not copied before the promotion", e.offset)
	}
	if c.source.stable < c.source.end && c.target.end < c.source.end {
		return fmt.Errorf("the source has offsets beyond the promotion, and a transaction that is open from offset %d on", c.source.stable)
	}
	return nil
}

// findMissedMarker looks for a transaction that has ended in the source, and is still open in a copy of all that the source had then.
// The comparison by key ends where that transaction begins, so it cannot notice.
func (c *comparison) findMissedMarker(ctx context.Context) error {
	if !c.byKey || c.target.stable >= c.source.stable {
		return nil
	}
	p := c.target.partition
	ends, err := c.target.conn.AllOffsets(ctx, p.Topic, []int32{p.Number}, client.End)
	if err != nil || ends[p.Number] < c.source.end {
		return err
	}
	stable, err := c.target.conn.WithStableOffsets().AllOffsets(ctx, p.Topic, []int32{p.Number}, client.End)
	if open := stable[p.Number]; err == nil && c.source.start <= open && open < c.source.stable {
		return differs("the transaction that began at offset %d has ended in the source, but its marker is missing in the target", open)
	}
	return err
}

func (c *comparison) compareBatches(ctx context.Context) error {
	return c.merge(ctx, func(e *entry, only *comparedLog) error {
		if only != nil {
			return differs("the batch at offset %d is only in %s", e.offset, only.side)
		}
		return nil
	})
}

// merge reads both logs side by side, and visits each entry once. only is the log that has it, or nil if both do. Two entries at one offset
// must be equal.
func (c *comparison) merge(ctx context.Context, visit func(e *entry, only *comparedLog) error) error {
	nextSource, stopSource := iter.Pull2(c.scan(ctx, c.source, c.From, c.End))
	defer stopSource()
	nextTarget, stopTarget := iter.Pull2(c.scan(ctx, c.target, c.From, c.End))
	defer stopTarget()
	var s, t *entry
	for {
		var err error
		if s == nil {
			s, err, _ = nextSource()
		}
		if t == nil && err == nil {
			t, err, _ = nextTarget()
		}
		switch {
		case err != nil, s == nil && t == nil:
			return err
		case s != nil && s.end <= c.From:
			s = nil
		case t != nil && t.end <= c.From:
			t = nil
		case t == nil || s != nil && s.offset < t.offset:
			s, err = nil, visit(s, c.source)
		case s == nil || t.offset < s.offset:
			t, err = nil, visit(t, c.target)
		case bytes.Equal(s.content, t.content) && s.time.matches(t.time, c.fromRedpanda):
			s, t, err = nil, nil, visit(s, nil)
		case c.byKey:
			return differs("the records at offset %d differ", s.offset)
		default:
			return differs("the batches at offset %d differ", s.offset)
		}
		if err != nil {
			return err
		}
	}
}

// entry is the unit of a comparison: a batch, or a committed record if it is by key.
type entry struct {
	offset, end int64
	content     []byte // all that must be equal, but for the time of a record
	time        recordTime
	key         []byte
	tombstone   bool
}

// scan yields the entries of a log that overlap the offsets [from, end). Each is valid until the next.
func (c *comparison) scan(ctx context.Context, log *comparedLog, from, end int64) iter.Seq2[*entry, error] {
	return func(yield func(*entry, error) bool) {
		log.sparse = false
		var records record.RecordReader
		for offset := from; offset < end; {
			chunk, err := log.conn.Read(ctx, log.partition, offset, c.byKey)
			if deleted := new(logcopy.DeletedError); errors.As(err, &deleted) {
				offset, c.From = deleted.LogStart, max(c.From, deleted.LogStart)
				continue
			}
			if err == nil {
				progress := max(0, min(chunk.End, c.End)-c.metered)
				c.metered, log.sparse = c.metered+progress, log.sparse || chunk.Sparse
				err = c.meter.Add(ctx, progress, len(chunk.Batches))
			}
			if err == nil {
				for e := range chunkEntries(&chunk, c.byKey, &records) {
					if e.end > offset && e.offset < end && !yield(e, nil) {
						return
					}
				}
				err = records.Err()
			}
			if err != nil {
				yield(nil, fmt.Errorf("read offset %d of %s: %w", offset, log.side, err))
				return
			}
			offset = chunk.End
		}
	}
}

// chunkEntries yields the batches of a chunk, or their records. It ends early if r has an error.
func chunkEntries(chunk *logcopy.Chunk, byKey bool, r *record.RecordReader) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		var e entry
		for h, batch := range chunk.All() {
			if !byKey {
				if e = (entry{offset: h.BaseOffset, end: h.EndOffset(), content: batch[afterLeaderEpoch:]}); !yield(&e) {
					return
				}
				continue
			}
			var times batchTimes
			for ok := r.Reset(&h, batch) == nil; ok && r.Next(); {
				x := &r.Record
				e = entry{offset: x.Offset, end: x.Offset + 1, content: appendContent(e.content[:0], x), key: x.Key, tombstone: x.Value == nil,
					time: times.of(&h, x)}
				if !yield(&e) {
					return
				}
			}
			if r.Err() != nil {
				return
			}
		}
	}
}

// appendContent encodes a record without its timestamp, and independently of its batch, which compaction rewrites.
func appendContent(dst []byte, r *record.Record) []byte {
	field := func(b []byte) {
		size := int64(len(b))
		if b == nil {
			size = -1
		}
		dst = append(binary.AppendVarint(dst, size), b...)
	}
	field(r.Key)
	field(r.Value)
	for key, value := range r.EachHeader {
		field(key)
		field(value)
	}
	return dst
}

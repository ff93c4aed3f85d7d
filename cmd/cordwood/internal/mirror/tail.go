package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
)

// Leader epochs do not reveal a source whose data directories were restored: it uses them again, for other records. But such a source has
// lost a suffix of its log, so the copy is still a prefix if the source has the last record that was copied, with its timestamp.
// Records are compared instead of batches, which each cluster's cleaner rewrites.

const (
	// concurrentTails is how many tails are compared at once. Each holds one batch.
	concurrentTails = 32
	// denseProbes is how many offsets at the end of a copy are tried one by one. Then the distance doubles, to cross a gap of any size.
	denseProbes = 16
)

// errTailRemoved means that the source has no record where the copy has its last. Only a comparison of all records tells whether that is
// due to compaction.
var errTailRemoved = errors.New("the source no longer has the last record that was copied")

// tail is the end of a copy.
type tail struct {
	source, target   logcopy.Partition
	sourceStart, end int64
}

// compareTail compares the last record of a copy, and the transaction markers after it, with the source. It does not retry. Errors include
// logcopy.ErrDiverged and errTailRemoved.
func (l *Link) compareTail(ctx context.Context, t tail) error {
	for back := int64(1); back > 0 && t.end-back >= t.sourceStart; back = nextProbe(back) {
		copied, err := recordAt(ctx, l.Target, t.target, t.end-back)
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange): // the logs do not overlap
			return nil
		case err != nil:
			return fmt.Errorf("read the end of the copy: %v", err) //nolint:errorlint // no error of the target may stop the partition
		case copied == nil:
			continue
		}
		original, err := recordAt(ctx, l.Source, t.source, t.end-back)
		switch {
		case err != nil:
			return err
		case original == nil:
			return errTailRemoved
		case original.content != copied.content, original.marker != copied.marker, !original.time.matches(copied.time, l.fromRedpanda()):
			return logcopy.ErrDiverged
		case !copied.marker:
			return nil
		}
	}
	return nil
}

func nextProbe(back int64) int64 {
	if back < denseProbes {
		return back + 1
	}
	return 2 * back
}

// recordID identifies the content of a record, or the outcome of a transaction.
type recordID struct {
	content digest
	time    recordTime
	marker  bool
}

// recordAt fetches one batch. It returns nil if the offset has no record.
func recordAt(ctx context.Context, conn *logcopy.Conn, p logcopy.Partition, offset int64) (*recordID, error) {
	if err := conn.FindLeaders(ctx, []logcopy.Partition{p}); err != nil {
		return nil, err
	}
	f := &logcopy.Fetched{Item: logcopy.Item{Partition: p}, Position: logcopy.Position{Offset: offset, Epoch: record.NoEpoch}}
	conn.Fetch(ctx, []*logcopy.Fetched{f}, 1, backlogWait)
	if f.Err != nil {
		return nil, f.Err
	}
	if f.Chunk.End == offset {
		return nil, fmt.Errorf("it returns no records at offset %d%s", offset, conn.NoRecordsHint())
	}
	var r record.RecordReader
	for h, batch := range f.Chunk.All() {
		var times batchTimes
		for ok := r.Reset(&h, batch) == nil; ok && r.Next(); {
			switch at := times.of(&h, &r.Record); {
			case r.Record.Offset != offset:
			case h.IsControl():
				return &recordID{content: digestOf(r.Record.Key), marker: true}, nil
			default:
				return &recordID{content: digestOf(appendContent(nil, &r.Record)), time: at}, nil
			}
		}
		if r.Err() != nil { // batches are copied without being decoded, so a producer's malformed one must not block the copy
			return &recordID{content: digestOf(batch[afterLeaderEpoch:])}, nil //nolint:nilerr // no cleaner can rewrite it either
		}
	}
	return nil, nil
}

// validateTail completes the validation of a partition in a leader epoch of the source, and releases it.
func (c *copier) validateTail(ctx context.Context, p *partition, t tail, leaderEpoch int32) {
	if c.checking.Acquire(ctx, 1) != nil {
		return
	}
	err := c.compareTail(ctx, t)
	c.checking.Release(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	p.busy = false
	if errors.Is(err, errTailRemoved) {
		p.topic.requireComparison(time.Now())
	} else if err != nil {
		p.fail("source", err, time.Now())
		return
	}
	p.validIn = leaderEpoch
}

// checkTails refuses a promotion of partitions that end with other records than their sources. No copier may have run since a restore.
func (l *Link) checkTails(ctx context.Context, tails []tail) (warnings []string, err error) {
	var mu sync.Mutex
	err = logcopy.Each(ctx, concurrentTails, tails, func(ctx context.Context, t tail) error {
		var outcome error
		err := l.Source.Retry(ctx, func(context.Context) error { // a large batch on a slow link may outlast an attempt's time
			outcome = l.compareTail(ctx, t)
			if errors.Is(outcome, logcopy.ErrDiverged) || errors.Is(outcome, errTailRemoved) {
				return nil
			}
			return outcome
		})
		switch {
		case err != nil:
			return &BlockedError{[]error{fmt.Errorf("%s cannot be compared with its source: %w", t.target, err)}}
		case errors.Is(outcome, logcopy.ErrDiverged):
			return &BlockedError{[]error{fmt.Errorf("%s has diverged from its source", t.target)}}
		case outcome != nil:
			mu.Lock()
			defer mu.Unlock()
			warnings = append(warnings, fmt.Sprintf("%s: %v: run cordwood mirror verify", t.target, outcome))
		}
		return nil
	})
	slices.Sort(warnings)
	return warnings, err
}

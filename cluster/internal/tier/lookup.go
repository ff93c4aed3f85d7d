package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// lookupTimeout is how long a lookup waits for the store. Its downloads go on, so the client's next attempt gets further.
const lookupTimeout = 2 * time.Second

// lookup runs a search with a time limit. A request looks up some of its partitions at a time, so after a timeout the following ones
// use only the cache: a store that hangs delays the request once, not once per partition.
func (t *Tier) lookup(ctx context.Context, search func(context.Context) error) error {
	timeout := lookupTimeout
	if until := t.impatientUntil.Load(); until != nil && time.Now().Before(*until) {
		timeout = 0
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := search(limited)
	if err == nil {
		return nil
	}
	if timeout > 0 && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		t.impatientUntil.Store(new(time.Now().Add(lookupTimeout)))
	}
	return readError(err)
}

// timeSearch looks up timestamps in the offsets [start, bound) of a remote log.
type timeSearch struct {
	t            *Tier
	log          logKey
	start, bound int64

	result logstore.TimedOffset
	found  bool
}

// OffsetForTime finds the first record from the log start offset up to bound whose timestamp is at least ts.
func (t *Tier) OffsetForTime(
	ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, ts, bound int64,
) (at logstore.TimedOffset, found bool, err error) {
	if ts > rec.MaxTime && bound <= rec.End {
		return at, false, nil
	}
	s := &timeSearch{t: t, log: logKey{id: id, logID: rec.ID}, start: rec.Start, bound: bound}
	err = t.lookup(ctx, func(ctx context.Context) error { return s.first(ctx, ts) })
	return s.result, s.found, err
}

// MaxTime finds the first record from the log start offset up to bound with the greatest timestamp, if that is at least floor.
func (t *Tier) MaxTime(
	ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, floor, bound int64,
) (at logstore.TimedOffset, found bool, err error) {
	if floor > rec.MaxTime && bound <= rec.End {
		return at, false, nil
	}
	s := &timeSearch{t: t, log: logKey{id: id, logID: rec.ID}, start: rec.Start, bound: bound}
	err = t.lookup(ctx, s.newest)
	return s.result, s.found && s.result.Timestamp >= floor, err
}

// objects returns those that overlap the search, and an error unless they cover it up to its bound.
func (s *timeSearch) objects(ctx context.Context) ([]object, error) {
	m, err := s.t.currentManifest(ctx, s.log)
	if err != nil {
		return nil, s.failed(ctx, s.start, err)
	}
	first, last := m.find(s.start), m.find(s.bound-1)
	if last == len(m.objects) {
		return m.objects[first:], gapError(s.remoteLog(), s.bound-1)
	}
	return m.objects[first : last+1], nil
}

func (s *timeSearch) remoteLog() remoteLog { return s.t.remoteLog(s.log.logID, s.log.id.Partition) }

// chunks returns the chunks of an object that overlap the search.
func (s *timeSearch) chunks(ctx context.Context, o object) ([]logstore.ChunkInfo, error) {
	f, err := s.t.footer(ctx, s.remoteLog(), o)
	if err != nil {
		return nil, s.failed(ctx, max(o.base, s.start), err)
	}
	return f.Chunks[f.FindChunk(s.start):min(f.FindChunk(s.bound-1)+1, len(f.Chunks))], nil
}

// failed reports an error of the store. A lookup that has merely run out of time is none.
func (s *timeSearch) failed(ctx context.Context, offset int64, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return s.t.readFailed(ctx, s.log, offset, err)
}

func (s *timeSearch) load(ctx context.Context, info logstore.ChunkInfo) (*logstore.Chunk, error) {
	chunk, err := s.t.chunks.await(ctx, s.log, max(info.Base, s.start))
	if err != nil {
		return nil, fmt.Errorf("offset %d: %w", info.Base, err)
	}
	return chunk, nil
}

// first finds the first record whose timestamp is at least ts.
func (s *timeSearch) first(ctx context.Context, ts int64) error {
	objects, incomplete := s.objects(ctx)
	for _, o := range objects {
		if o.maxTimestamp < ts {
			continue
		}
		chunks, err := s.chunks(ctx, o)
		if err != nil {
			return err
		}
		for _, info := range chunks {
			if info.MaxTimestamp < ts {
				continue
			}
			chunk, err := s.load(ctx, info)
			if err != nil {
				return err
			}
			if s.result, s.found, err = chunk.OffsetForTime(ts, s.start, s.bound); s.found || err != nil {
				return err
			}
		}
	}
	return incomplete
}

// newest finds the first record with the greatest timestamp.
func (s *timeSearch) newest(ctx context.Context) error {
	objects, err := s.objects(ctx)
	if err != nil {
		return err
	}
	for _, o := range candidates(objects, func(o object) int64 { return o.maxTimestamp }) {
		chunks, err := s.chunks(ctx, o)
		if err != nil {
			return err
		}
		for _, info := range candidates(chunks, func(c logstore.ChunkInfo) int64 { return c.MaxTimestamp }) {
			if s.found && info.MaxTimestamp <= s.result.Timestamp {
				continue
			}
			chunk, err := s.load(ctx, info)
			if err != nil {
				return err
			}
			at, found, err := chunk.MaxTime(s.start, s.bound)
			if err != nil {
				return err
			}
			if found && (!s.found || at.Timestamp > s.result.Timestamp) {
				s.result, s.found = at, true
			}
		}
	}
	return nil
}

// candidates returns the ranges that may hold the first greatest timestamp, in order: the first and the last, whose own greatest may lie
// outside the search, and the best of those in between.
func candidates[T any](ranges []T, maxTimestamp func(T) int64) []T {
	if len(ranges) <= 3 {
		return ranges
	}
	best, greatest := 1, int64(math.MinInt64)
	for i := 1; i < len(ranges)-1; i++ {
		if ts := maxTimestamp(ranges[i]); ts > greatest {
			best, greatest = i, ts
		}
	}
	return []T{ranges[0], ranges[best], ranges[len(ranges)-1]}
}

// EpochEnd returns the largest leader epoch at or below requested, and its end, for an epoch that has ended below the local log. For one
// that has ended below the log start offset, it returns that offset. It uses the cache even if ctx has ended.
func (t *Tier) EpochEnd(
	ctx context.Context, id record.PartitionID, rec *metadata.RemoteLog, requested int32,
) (end partition.EpochEnd, err error) {
	err = t.lookup(ctx, func(ctx context.Context) error {
		m, err := t.currentManifest(ctx, logKey{id: id, logID: rec.ID})
		if err != nil {
			return err
		}
		for i, next := range m.epochs {
			if next.Epoch <= requested {
				continue
			}
			end = partition.EpochEnd{Epoch: requested, End: rec.Start}
			if i > 0 && next.Start >= rec.Start {
				end = partition.EpochEnd{Epoch: m.epochs[i-1].Epoch, End: next.Start}
			}
			return nil
		}
		return gapError(t.remoteLog(rec.ID, id.Partition), rec.End)
	})
	return end, err
}

// CachedEpochAt returns the leader epoch of a remote offset, or record.NoEpoch if that would take a store request.
func (t *Tier) CachedEpochAt(rec *metadata.RemoteLog, offset int64) int32 {
	if m, ok := t.manifests.peek(rec.Key).(*manifest); ok && offset < rec.End {
		if i := m.epochIndex(offset); i >= 0 {
			return m.epochs[i].Epoch
		}
	}
	return record.NoEpoch
}

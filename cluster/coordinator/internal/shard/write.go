package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

const (
	// sharedBatchBytes bounds a batch that combines several writes.
	sharedBatchBytes = 256 << 10
	// recordOverhead is an upper bound for a record's framing: three lengths, the offset delta, and one byte each for the attributes, the
	// timestamp delta and the header count.
	recordOverhead = 4*binary.MaxVarintLen32 + 3
	// appendTimeout bounds the wait for a leadership transfer, which pauses appends.
	appendTimeout = 5 * time.Second
)

// MaxRecordBytes returns the largest key plus value that is certain to fit into a segment.
func MaxRecordBytes(segmentBytes int64) int {
	return int(segmentBytes - record.HeaderSize - recordOverhead)
}

func encodedSize(records ...record.NewRecord) (size int64) {
	for i := range records {
		size += int64(len(records[i].Key) + len(records[i].Value) + recordOverhead)
	}
	return size
}

// batch accumulates effects for the next append.
type batch[R any] struct {
	records []record.NewRecord
	size    int64 // of records
	limit   int64 // for the records of one append; size exceeds it only if the batch is a single splittable write
	keys    []string
	apply   []func()
	actions []func()      // to run after the commit
	writes  []response[R] // of effects with records
	reads   []response[R] // of effects without
	mutated bool          // the machine is ahead of the log
}

func (b *batch[R]) addAction(f func()) {
	if f != nil {
		b.actions = append(b.actions, f)
	}
}

// collect adds the machine's effects to the batch. If they do not fit it flushes first, so that batches end between writes.
func (s *Shard[R, M]) collect(ctx context.Context, mutated bool) error {
	effects := s.machine.TakeEffects()
	if effects.Append != nil {
		return s.writeCustom(ctx, &effects)
	}
	if len(effects.Records) == 0 {
		s.collectReads(s.complete(effects.Responses))
		s.batch.addAction(effects.Committed)
		return nil
	}
	b, size := &s.batch, encodedSize(effects.Records...)
	if b.size > 0 && b.size+size > min(sharedBatchBytes, b.limit) {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	if b.size == 0 {
		b.limit = s.cfg.SegmentBytes() - record.HeaderSize
	}
	responses := s.complete(effects.Responses)
	if size > b.limit && !effects.Splittable {
		s.rejectAll(responses, kerr.RecordListTooLarge)
		if mutated {
			return record.ErrSegmentTooSmall
		}
		return nil
	}
	b.records, b.writes = append(b.records, effects.Records...), append(b.writes, responses...)
	b.keys = append(b.keys, effects.Keys...)
	b.size += size
	b.addAction(effects.Committed)
	b.mutated = b.mutated || mutated
	if effects.Apply != nil {
		b.apply = append(b.apply, effects.Apply)
	}
	return nil
}

func (s *Shard[R, M]) collectReads(responses []response[R]) {
	for _, r := range responses {
		if r.call.class.ExtendsSession && s.isolated() {
			s.mu.Lock()
			s.responses.holdForNextCommit(r, s.cfg.Now().Add(s.cfg.Timeout))
			s.mu.Unlock()
		} else if s.keyIsCommitted(r.call.class.ReadsKey) {
			r.call.respond(r.body)
		} else {
			s.batch.reads = append(s.batch.reads, r)
		}
	}
}

// complete pairs responses with their calls, which leave inFlight. Responses to abandoned calls are dropped.
func (s *Shard[R, M]) complete(responses []Response) (out []response[R]) {
	for _, r := range responses {
		if c := s.inFlight[r.ID]; c != nil {
			delete(s.inFlight, r.ID)
			out = append(out, response[R]{call: c, body: r.Body})
		}
	}
	return out
}

// flush writes the batch and queues its responses for the commit.
func (s *Shard[R, M]) flush(ctx context.Context) error {
	b := s.batch
	s.batch = batch[R]{}
	if written, err := s.write(ctx, &b); err != nil {
		s.logger.Debug("failed to append coordinator records", "records", len(b.records), "err", err)
		s.rejectAll(b.writes, clientError(err))
		// After ErrNotLeader the batch may or may not be in the log.
		if b.mutated || written > 0 || errors.Is(err, partition.ErrNotLeader) {
			s.rejectAll(b.reads, clientError(err))
			return err
		}
		b.writes, b.actions, b.keys = nil, nil, nil
	}
	s.trackKeys(b.keys)
	s.holdActions(b.actions)
	if len(b.writes)+len(b.reads) == 0 {
		return nil
	}
	deadline := s.cfg.Now().Add(s.cfg.Timeout)
	s.mu.Lock()
	ready := s.responses.hold(append(b.writes, b.reads...), deadline)
	s.mu.Unlock()
	send(ready)
	return nil
}

// write appends and applies the records of b, and returns how many of them reached the log.
func (s *Shard[R, M]) write(ctx context.Context, b *batch[R]) (written int, err error) {
	for written < len(b.records) {
		end, size := written+1, encodedSize(b.records[written])
		for ; end < len(b.records); end++ {
			if size += encodedSize(b.records[end]); size > b.limit {
				break
			}
		}
		if err := s.append(ctx, b.records[written:end]); err != nil {
			return written, err
		}
		written = end
	}
	for _, apply := range b.apply {
		apply()
	}
	return written, nil
}

func (s *Shard[R, M]) append(ctx context.Context, records []record.NewRecord) error {
	return s.appendWith(ctx, records, func(ctx context.Context, epoch int32, committed func(error)) error {
		return s.cfg.Log.Append(ctx, s.id, epoch, record.NewBatch(0, records...), committed)
	})
}

// appendWith timestamps the records, calls appendBatch and tracks its commit.
func (s *Shard[R, M]) appendWith(ctx context.Context, records []record.NewRecord, appendBatch AppendFunc) error {
	now := s.cfg.Wall().UnixMilli()
	for i := range records {
		records[i].Timestamp = now
	}
	s.mu.Lock()
	epoch, n := s.epoch, s.responses.written+1
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	if err := appendBatch(ctx, epoch, func(err error) { s.onCommit(n, err) }); err != nil {
		return err
	}
	s.mu.Lock()
	s.responses.written = n
	s.mu.Unlock()
	return nil
}

// onCommit receives the outcome of append n, possibly before Log.Append has returned. An error means that leadership ended first.
func (s *Shard[R, M]) onCommit(n uint64, err error) {
	if err != nil {
		s.update(func() { s.needsReload, s.responses.failed = true, true })
		return
	}
	s.mu.Lock()
	ready := s.responses.commit(n)
	if len(s.actions) > 0 {
		s.waker.Wake()
	}
	s.mu.Unlock()
	send(ready)
}

func (s *Shard[R, M]) mayAppend() error { return s.cfg.Log.MayAppend(s.id, s.leaderEpoch()) }

// clientError maps an append error to a retriable Kafka error.
func clientError(err error) *kerr.Error {
	if errors.Is(err, partition.ErrNotLeader) {
		return kerr.NotCoordinator
	}
	return kerr.CoordinatorNotAvailable
}

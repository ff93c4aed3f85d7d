package shard

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// AppendFunc appends one batch under the contract of Log.Append.
type AppendFunc func(ctx context.Context, leaderEpoch int32, committed func(error)) error

// writeCustom writes effects that have their own AppendFunc. The log may reject such a batch because of its producer, which fails only this
// request.
func (s *Shard[R, M]) writeCustom(ctx context.Context, effects *Effects) error {
	if err := s.flush(ctx); err != nil {
		return err
	}
	responses := s.complete(effects.Responses)
	if record.HeaderSize+encodedSize(effects.Records...) > s.cfg.SegmentBytes() {
		s.rejectAll(responses, kerr.RecordListTooLarge)
		return nil
	}
	err := s.appendWith(ctx, effects.Records, effects.Append)
	if err == nil {
		if effects.Apply != nil {
			effects.Apply()
		}
		s.batch.writes, s.batch.keys = responses, effects.Keys
		return s.flush(ctx)
	}
	s.rejectAll(responses, clientError(err))
	if errors.Is(err, partition.ErrNotLeader) { // the batch may be in the log
		return err
	}
	return nil
}

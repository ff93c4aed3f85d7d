package share

import (
	"math"

	"cordwood/fsm/group"
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// After an unsafe election, offsets are reused for other records, and the stored state must not hide those. It stays valid for the prefix
// that the log of its writer and the new leader's log have in common.
//
// If both logs have a leader epoch, they agree up to the lower of its two end offsets: only one leader wrote that epoch, and a replica
// appends to it only after it has matched everything before. So a snapshot lists its writer's latest epochs, and the newest one that the
// new log also has gives the prefix. If there is none, nothing is known to be common, and delivery starts again at the log start.
//
// The writer's own epoch alone is not enough. A new leader that never saw it may have kept an uncommitted tail of an earlier epoch, which
// the writer had overwritten (KIP-279). Its log then differs below the offset where it says that the writer's epoch would begin.
//
// The prefix also ends at the high watermark. Records above it may survive only in this replica, and a later clean election, which
// causes no rewind, may replace them.

// recentEpochs returns the latest epochs of the leader's log, newest first. The current one has no end yet.
func recentEpochs(log Log, current int32, logStart int64) ([]group.ShareEpochEnd, error) {
	epochs := []group.ShareEpochEnd{{Epoch: current, End: math.MaxInt64}}
	for newer := current; newer > 0 && len(epochs) < group.MaxShareEpochs; {
		older, err := log.EpochEnd(newer - 1)
		if err != nil {
			return nil, err
		}
		if older.End <= logStart {
			break
		}
		epochs = append(epochs, group.ShareEpochEnd{Epoch: older.Epoch, End: older.End})
		newer = older.Epoch
	}
	return epochs, nil
}

// CommonPrefix returns an offset below which a log has the records that the stored state refers to. epochEnd is its Log.EpochEnd.
func CommonPrefix(epochEnd func(epoch int32) (partition.EpochEnd, error), stored group.ShareReadResult) (int64, error) {
	if len(stored.Epochs) == 0 {
		// A reset: an operator chose the start offset while WriteEpoch was current, and nothing has been acknowledged since.
		own, err := epochEnd(stored.WriteEpoch)
		return own.End, err
	}
	for _, written := range stored.Epochs {
		own, err := epochEnd(written.Epoch)
		if err != nil {
			return 0, err
		}
		if own.Epoch == written.Epoch {
			return min(own.End, written.End), nil
		}
	}
	return 0, nil
}

// EpochEnds answers as Log.EpochEnd does.
type EpochEnds = func(epoch int32) (partition.EpochEnd, error)

// WithoutDisputed returns epochEnd for CommonPrefix. If a log of a lost history was elected after the state was stored, the result hides
// the disputed epochs: each has had two leaders, so they prove nothing. disputed may be nil.
func WithoutDisputed(epochEnd EpochEnds, disputed *metadata.DisputedEpochs, stored group.ShareReadResult) EpochEnds {
	return func(epoch int32) (partition.EpochEnd, error) {
		if !disputed.Contains(epoch) || stored.WriteEpoch >= disputed.Before {
			return epochEnd(epoch)
		}
		if disputed.After == record.NoEpoch {
			return partition.EpochEnd{Epoch: record.NoEpoch}, nil
		}
		return epochEnd(disputed.After)
	}
}

// rewind forgets the state from offset on. The next write carries the result together with the new loss epoch.
func (p *Partition) rewind(offset int64) {
	kept := p.split(offset)
	p.ranges = p.ranges[:kept]
	p.start = min(p.start, offset)
	p.sequence++
}

// LeaderEpochs describes the log of a leader for Continue. An error is one of log.
func LeaderEpochs(log Log, current int32) ([]group.ShareEpochEnd, error) {
	logStart, err := log.StartOffset()
	if err != nil {
		return nil, err
	}
	return recentEpochs(log, current, logStart)
}

// Continue moves p, with its locks, into a later leader epoch of the same leader. No data may have been lost since Load, and Current must
// have confirmed in that epoch that no other leader has read the state. epochs is the result of LeaderEpochs.
func (p *Partition) Continue(epochs []group.ShareEpochEnd) {
	p.write.LeaderEpoch, p.write.Epochs = epochs[0].Epoch, epochs
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

func (r *FailoverResult) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// handleLocalLoss covers unsafe elections in the target. A copier would copy the lost records again. Without one, its last report
// understates the lag, and groups whose offsets lie beyond the log would skip the first records after the failover.
func (l *Link) handleLocalLoss(ctx context.Context, result *FailoverResult) error {
	if len(result.Topics) == 0 {
		return nil
	}
	topics, err := l.Target.Client.Topics(ctx, result.Topics...)
	if err != nil {
		return err
	}
	var targets []logcopy.Partition
	var beforeLoss []*logcopy.EpochEnd
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Info.LossEpoch > 0 {
				id := logcopy.Partition{Topic: t.Name, TopicID: l.State.Topics[t.Name].ID, Number: p.Number}
				targets = append(targets, id)
				beforeLoss = append(beforeLoss, &logcopy.EpochEnd{Item: logcopy.Item{Partition: id}, Epoch: p.Info.LossEpoch - 1})
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	watermarks := bounds(ctx, l.Target, targets, logcopy.HighWatermark)
	l.Target.EpochEnds(ctx, beforeLoss)
	ends := map[client.TopicPartition]int64{}
	for i, id := range targets {
		if err := errors.Join(watermarks[i].Err, beforeLoss[i].Err); err != nil {
			result.warn("%s had an unsafe election here, so its groups may be ahead of its log: %v", id, err)
			continue
		}
		end := max(watermarks[i].Offset, beforeLoss[i].End.Offset)
		ends[client.TopicPartition{Topic: id.Topic, Partition: id.Number}] = end
		if beforeLoss[i].End.Offset == end {
			result.warn("%s may have lost copied records from offset %d on, in an unsafe election here; the lag may not include them", id, end)
		}
	}
	return l.rewindGroups(ctx, result, ends)
}

// rewindGroups lowers the copied group offsets that lie beyond these end offsets.
func (l *Link) rewindGroups(ctx context.Context, result *FailoverResult, ends map[client.TopicPartition]int64) error {
	offsets, err := l.Target.CurrentGroupOffsets(ctx, func(name string) bool { return slices.Contains(result.Topics, name) })
	var rewound []logcopy.GroupOffset
	for _, o := range offsets {
		if end, known := ends[client.TopicPartition{Topic: o.Topic, Partition: o.Partition}]; known && o.Offset > end {
			result.warn("the failover rewinds group %s from offset %d to %d, the end of %s/%d", o.Group, o.Offset, end, o.Topic, o.Partition)
			o.Offset = end
			rewound = append(rewound, o)
		}
	}
	if result.DryRun {
		return err
	}
	outcome := l.commit(ctx, rewound)
	return errors.Join(slices.Concat([]error{err}, outcome.failed, outcome.busy, outcome.own)...)
}

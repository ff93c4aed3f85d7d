package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

// FailoverResult says what a failover leaves behind.
type FailoverResult struct {
	Topics []string `json:"topics"`
	DryRun bool     `json:"dryRun"`
	// CheckedAt is when the source was last measured. What it received afterwards may be missing too. Zero if it never was.
	CheckedAt time.Time `json:"checkedAt,omitzero"`
	// OffsetsAt is when the group offsets were read from the source. Consumers repeat what they read afterwards.
	OffsetsAt time.Time `json:"offsetsAt,omitzero"`
	Lag       int64     `json:"lag"` // offsets, as last known
	// OffsetsHeldBy and Problems are those of the copier's last report. They name source topics that were never mirrored.
	OffsetsHeldBy string   `json:"offsetsHeldBy"`
	Problems      []string `json:"problems"`
	// Partitions lists those that were behind, stopped or unreachable, or had an open transaction.
	Partitions []FailedOverPartition `json:"partitions"`
	// Warnings describe what this cluster has lost of its own copy, or may delete now, and the copied ACLs without effect.
	Warnings []string `json:"warnings,omitempty"`
}

// FailedOverPartition describes a partition that may lack records.
type FailedOverPartition struct {
	Topic         string `json:"topic"`
	Partition     int32  `json:"partition"`
	End           int64  `json:"end"` // -1: no leader responded
	Lag           int64  `json:"lag"`
	NeverCaughtUp bool   `json:"neverCaughtUp"`
	Stopped       string `json:"stopped"`     // the reason; empty if it was running
	AbortedFrom   int64  `json:"abortedFrom"` // first offset of the open transactions, which are aborted; -1: none or unknown
}

// Failover makes topics writable as they are: the given ones, or all.
func (l *Link) Failover(ctx context.Context, topics []string, dryRun bool) (*FailoverResult, error) {
	names, err := l.selectTopics(topics, false)
	if err != nil {
		return nil, err
	}
	isPromoted := func(name string) bool { return l.State.Topics[name].Promoted }
	if len(topics) == 0 {
		topics = l.State.TopicNames()
	}
	if len(names) == 0 && !slices.ContainsFunc(topics, isPromoted) {
		return nil, fmt.Errorf("%w: mirror %s has nothing to fail over: no topic was copied, or the copies were deleted; "+
			"see cordwood mirror status %[2]s", logcopy.ErrRefused, l.Name)
	}
	var claimed map[string]metadata.ImportRef
	if !dryRun {
		if claimed, err = l.claim(ctx, names); err != nil {
			return nil, err
		}
	}
	result := l.describeLoss(ctx, names)
	result.DryRun = dryRun
	if err := step(ctx, func(ctx context.Context) error { return l.handleLocalLoss(ctx, result) }); err != nil {
		result.warn("if this cluster has lost copied records, groups may be ahead of their logs: %v", err)
	}
	result.Warnings = append(result.Warnings, l.ExpiryWarnings(ctx, names)...)
	for _, acl := range logcopy.Unmatched(l.State.ACLs) {
		result.warn("%s", logcopy.UnmatchedWarning(acl))
	}
	if len(claimed) > 0 {
		err = l.Target.Promote(ctx, claimed)
	}
	return result, err
}

func (l *Link) describeLoss(ctx context.Context, names []string) *FailoverResult {
	report := &l.State.Report
	result := &FailoverResult{Topics: append([]string{}, names...), Partitions: []FailedOverPartition{},
		OffsetsHeldBy: report.OffsetsHeldBy, Problems: append([]string{}, report.Problems...),
		CheckedAt: fromMillis(report.CheckedAt).UTC(), OffsetsAt: fromMillis(report.OffsetsAt).UTC()}
	_, target := l.partitions(names)
	ends, stable := bounds(ctx, l.Target, target, logcopy.HighWatermark), bounds(ctx, l.Target, target, logcopy.LastStable)
	for i, id := range target {
		stored := l.stateOf(id)
		p := FailedOverPartition{Topic: id.Topic, Partition: id.Number, End: -1, Lag: stored.Lag, AbortedFrom: -1,
			NeverCaughtUp: l.State.SyncedAt(stored) == 0}
		if stored.Stop != nil {
			p.Stopped = string(stored.Stop.Reason)
		}
		if ends[i].Err == nil && stable[i].Err == nil {
			if p.End = ends[i].Offset; stable[i].Offset < p.End {
				p.AbortedFrom = stable[i].Offset
			}
		}
		if result.Lag += p.Lag; stored.Behind || p.Stopped != "" || p.End < 0 || p.AbortedFrom >= 0 {
			result.Partitions = append(result.Partitions, p)
		}
	}
	return result
}

// claim raises the import epochs of some topics, which fences the copier for them until its next round, and notes the new ones in State.
func (l *Link) claim(ctx context.Context, names []string) (map[string]metadata.ImportRef, error) {
	if len(names) == 0 {
		return nil, nil
	}
	owners := map[string]string{}
	for _, name := range names {
		owners[name] = metadata.MirrorOwner(l.Name)
	}
	claimed, err := l.Target.Claim(ctx, owners)
	if err != nil {
		return nil, err
	}
	for name, ref := range claimed {
		if ref.Topic != l.State.Topics[name].ID {
			return nil, fmt.Errorf("%w: topic %s was deleted and is being copied again", logcopy.ErrRefused, name)
		}
		i := l.State.Imports[name]
		i.Epoch = ref.Epoch
		l.State.Imports[name] = i
	}
	return claimed, nil
}

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/record"
)

// inspection compares the topics to promote with their sources. It trusts nothing that the copier has reported, except its stops.
type inspection struct {
	names      []string
	ends       map[logcopy.Partition]int64 // of the target
	sourceEnds map[logcopy.Partition]int64 // under the source's names, where they are known
	deleted    map[logcopy.Partition]int64 // the source's log start offsets that are above the target's
	tails      []tail
	offsets    []logcopy.GroupOffset // of the source, under the local names
	blockers   []error
	lasting    []error // the blockers that remain when all clients have left the source
	warnings   []error
	differing  []error // groups whose offsets here are not yet, or will never be, the source's
	permanent  bool    // waiting will not help
	partial    bool    // a leader did not respond
}

func (i *inspection) block(format string, args ...any) {
	i.blockers = append(i.blockers, fmt.Errorf(format, args...))
}

func (i *inspection) blockLasting(format string, args ...any) {
	i.block(format, args...)
	i.lasting = append(i.lasting, i.blockers[len(i.blockers)-1])
}

func (l *Link) inspect(ctx context.Context, topics []string) (*inspection, error) {
	if err := l.Refresh(ctx); err != nil {
		return nil, err
	}
	names, err := l.selectTopics(topics, false)
	if err != nil {
		return nil, err
	}
	source, err := l.sourceTopics(ctx)
	if err != nil {
		return nil, err
	}
	i := &inspection{names: names, ends: map[logcopy.Partition]int64{}, deleted: map[logcopy.Partition]int64{}}
	if len(topics) == 0 {
		for _, t := range l.missingTopics(source) {
			i.blockLasting("topic %s is not mirrored yet: see cordwood mirror status", t.Name)
		}
	}
	present := l.present(names, source)
	for _, name := range names {
		if t := l.State.Topics[name]; !slices.Contains(present, name) {
			i.blockLasting("the source of %s was deleted or re-created: fail the topic over, or delete it", name)
		} else if n := int(source[t.Source].Partitions); n != len(t.Partitions) {
			i.block("%s has %d partitions, and its source %d", name, len(t.Partitions), n)
		}
	}
	if l.inspectLogs(ctx, i, present); len(present) > 0 {
		l.inspectGroups(ctx, i, present)
	}
	return i, ctx.Err()
}

func (l *Link) inspectLogs(ctx context.Context, i *inspection, names []string) {
	source, target := l.partitions(names)
	list := func(bound logcopy.Bound) (there, here []*logcopy.Listed) {
		return bounds(ctx, l.Source, source, bound), bounds(ctx, l.Target, target, bound)
	}
	sourceEnds, ends := list(logcopy.HighWatermark)
	sourceStable, stable := list(logcopy.LastStable)
	sourceStarts, starts := list(logcopy.LogStart)
	epochs := make([]*logcopy.EpochEnd, len(source))
	for n, p := range target {
		epochs[n] = &logcopy.EpochEnd{Item: logcopy.Item{Partition: source[n]}, Epoch: max(0, l.stateOf(p).SourceEpoch)}
	}
	l.Source.EpochEnds(ctx, epochs)
	i.sourceEnds = map[logcopy.Partition]int64{}
	for n, p := range target {
		if sourceEnds[n].Err == nil {
			i.sourceEnds[source[n]] = sourceEnds[n].Offset
		}
		stored, end := l.stateOf(p), ends[n].Offset
		valid, err := stillValid(epochs[n], sourceStarts[n], end)
		err = cmp.Or(err, sourceEnds[n].Err, sourceStable[n].Err, sourceStarts[n].Err)
		switch targetErr := cmp.Or(ends[n].Err, stable[n].Err, starts[n].Err); {
		case stored.Stop != nil:
			i.block("%s has stopped as %s: %s", p, stored.Stop.Reason, stored.Stop.Detail)
			i.permanent = true
		case err != nil:
			i.block("%s: source: %w", p, err)
			i.partial = true
		case targetErr != nil:
			i.block("%s: %w", p, targetErr)
			i.partial = true
		case !valid && stored.SourceEpoch != record.NoEpoch:
			i.blockLasting("%s has diverged from its source", p)
		case end != sourceEnds[n].Offset:
			i.block("%s ends at offset %d, and its source at %d%s", p, end, sourceEnds[n].Offset, l.Source.NoRecordsHint())
		case sourceStable[n].Offset < end:
			i.block("%s: the source has an open transaction from offset %d on", p, sourceStable[n].Offset)
		case stable[n].Offset < end && stable[n].Offset >= sourceStarts[n].Offset:
			i.block("%s has an open transaction from offset %d on", p, stable[n].Offset)
		case starts[n].Offset < sourceStarts[n].Offset:
			i.deleted[p] = sourceStarts[n].Offset
		}
		i.ends[p] = end
		i.tails = append(i.tails, tail{source[n], p, sourceStarts[n].Offset, end})
	}
}

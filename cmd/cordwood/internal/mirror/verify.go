package mirror

import (
	"context"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// Verdict is the result of a comparison.
type Verdict string

// The verdicts.
const (
	VerdictEqual     Verdict = "equal"     // from From to End, which is not empty
	VerdictDifferent Verdict = "different" // Detail has the first difference
	VerdictEmpty     Verdict = "empty"     // the source holds no offset
	VerdictSkipped   Verdict = "skipped"   // there is no offset that both clusters hold
	VerdictFailed    Verdict = "failed"    // Detail has the error
)

// TopicComparison is what Verify has found out about a topic.
type TopicComparison struct {
	Name     string `json:"name"`
	Source   string `json:"source"`
	Promoted bool   `json:"promoted"`
	// ByKey is set if either cluster compacts the topic. The latest committed record of each key is then compared, instead of batches.
	ByKey      bool                  `json:"byKey"`
	Difference string                `json:"difference,omitempty"` // of the topic as a whole
	Unknown    string                `json:"unknown,omitempty"`    // why it could not be compared at all
	Partitions []PartitionComparison `json:"partitions"`
}

// PartitionComparison is what Verify has found out about a partition.
type PartitionComparison struct {
	Partition int32   `json:"partition"`
	Verdict   Verdict `json:"verdict"`
	// From and End bound the offsets that both clusters hold. End is exclusive.
	From int64 `json:"from"`
	End  int64 `json:"end"`
	// Lag counts the source's offsets from End on, and Below those under the target's log start offset. Neither were compared.
	Lag   int64 `json:"lag"`
	Below int64 `json:"below"`
	// SkippedKeys counts the keys that were not compared, because a record from End on has replaced or may have replaced their value.
	SkippedKeys int                 `json:"skippedKeys"`
	Stop        metadata.StopReason `json:"stop,omitempty"`
	Detail      string              `json:"detail,omitempty"`
}

// Verify compares topics with their source, parallel partitions at a time; without names, all topics. Both clusters may be in use.
func (l *Link) Verify(ctx context.Context, names []string, parallel int, meter *logcopy.Meter) ([]*TopicComparison, error) {
	selected, err := l.selectTopics(names, true)
	if err != nil {
		return nil, err
	}
	if len(names) > 0 { // also those that were deleted after their promotion
		selected = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	meter.Begin("reading offsets", 0)
	pairs, err := l.pairTopics(ctx, selected, len(names) == 0)
	if err != nil {
		return nil, err
	}
	err = logcopy.Each(ctx, parallel, pairs, func(ctx context.Context, p *topicPair) error {
		if err := l.planComparisons(ctx, p); err != nil {
			p.fail(err)
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	var results []*TopicComparison
	var all []*comparison
	var offsets int64
	for _, pair := range pairs {
		results, all = append(results, &pair.TopicComparison), append(all, pair.comparisons...)
		for _, c := range pair.comparisons {
			c.meter, offsets = meter, offsets+max(0, c.End-c.From)
		}
	}
	meter.Begin("comparing", offsets)
	return results, logcopy.Each(ctx, parallel, all, func(ctx context.Context, c *comparison) error {
		c.run(ctx)
		return ctx.Err()
	})
}

// topicPair is a topic in both clusters. source and target have only the partitions that can be compared.
type topicPair struct {
	TopicComparison
	source, target logcopy.Topic
	comparisons    []*comparison
}

func (p *topicPair) fail(err error) {
	p.comparisons = nil
	for n := range p.Partitions {
		p.Partitions[n] = PartitionComparison{Partition: int32(n), Verdict: VerdictFailed, Detail: err.Error()}
	}
}

// pairTopics finds topics in both clusters. If whole is set, it adds those that the mirror selects and has not created, or
// cannot see.
func (l *Link) pairTopics(ctx context.Context, names []string, whole bool) ([]*topicPair, error) {
	_, local, err := l.Target.Topics(ctx, func(name string) bool { return l.State.Topics[name] != nil })
	if err != nil {
		return nil, err
	}
	targets := map[string]logcopy.Topic{}
	for _, t := range local {
		targets[t.Name] = t
	}
	sources, err := l.sourceTopics(ctx)
	if err != nil {
		return nil, err
	}
	var pairs []*topicPair
	for _, name := range names {
		pairs = append(pairs, pairTopic(name, l.State.Topics[name], sources, targets))
	}
	if !whole {
		return pairs, nil
	}
	for _, t := range l.missingTopics(sources) {
		missing := TopicComparison{Name: l.localName(t.Name), Source: t.Name, Difference: "the topic is selected, but not mirrored yet"}
		pairs = append(pairs, &topicPair{TopicComparison: missing})
	}
	hidden, err := l.namedHiddenTopics(ctx)
	known := l.localNames()
	for _, name := range hidden {
		if known[name] == "" { // else it already counts as a difference
			pairs = append(pairs, &topicPair{TopicComparison: TopicComparison{Name: l.localName(name), Source: name, Unknown: hiddenDetail}})
		}
	}
	return pairs, err
}

func pairTopic(name string, mt *metadata.MirrorTopic, sources, targets map[string]logcopy.Topic) *topicPair {
	p := &topicPair{TopicComparison: TopicComparison{Name: name, Source: mt.Source, Promoted: mt.Promoted}}
	source, exists := sources[mt.Source]
	target, mirrored := targets[name], int32(len(mt.Partitions))
	switch {
	case target.ID != mt.ID:
		p.Difference = "the topic was deleted here, or you may not describe it"
	case !exists:
		p.Difference = "the source topic was deleted, or you may not describe it"
	case source.ID != mt.SourceID:
		p.Difference = "the source topic was re-created"
	default:
		// Partitions that were added here after promotion have no counterpart.
		if source.Partitions != mirrored {
			p.Difference = fmt.Sprintf("the source has %d partitions and the mirror %d", source.Partitions, mirrored)
		}
		common := min(source.Partitions, target.Partitions, mirrored)
		p.source, p.target = source, target
		p.source.Partitions, p.target.Partitions = common, common
	}
	return p
}

// planComparisons decides what to compare in each partition of a topic.
func (l *Link) planComparisons(ctx context.Context, p *topicPair) error {
	p.Partitions = make([]PartitionComparison, p.target.Partitions)
	if len(p.Partitions) == 0 {
		return nil
	}
	// The target's offsets follow the source's, so reading them first keeps them at or below those.
	targets, targetCompacts, err := describeLogs(ctx, "the target", l.Target, p.target)
	if err != nil {
		return err
	}
	sources, sourceCompacts, err := describeLogs(ctx, "the source", l.Source, p.source)
	if err != nil {
		return err
	}
	p.ByKey = sourceCompacts || targetCompacts
	for n := range p.Partitions {
		c := &comparison{PartitionComparison: &p.Partitions[n], source: sources[n], target: targets[n], byKey: p.ByKey, promoted: p.Promoted,
			fromRedpanda: l.fromRedpanda()}
		if p.Promoted {
			if c.target.end, err = l.Target.EpochStart(ctx, c.target.partition, l.State.Imports[p.Name].PromotionEpochs[n]); err != nil {
				return fmt.Errorf("find the point of promotion of %s: %w", c.target.partition, err)
			}
		} else if stop := l.stateOf(c.target.partition).Stop; stop != nil {
			c.Stop = stop.Reason
		}
		c.Partition, c.From, c.End = int32(n), max(c.source.start, c.target.start), min(c.source.end, c.target.end)
		if p.ByKey {
			c.End = min(c.End, c.source.stable, c.target.stable)
		}
		p.comparisons = append(p.comparisons, c)
	}
	return nil
}

// describeLogs returns the partitions of a topic with their offsets, and whether it is compacted.
func describeLogs(ctx context.Context, side string, c *logcopy.Conn, t logcopy.Topic) (logs []*comparedLog, compacted bool, err error) {
	configs, err := c.Configs(ctx, []string{t.Name})
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", side, err)
	}
	numbers := make([]int32, t.Partitions)
	for n := range numbers {
		numbers[n] = int32(n)
	}
	list := func(c *client.Client, at int64) (offsets map[int32]int64) {
		if err == nil {
			offsets, err = c.AllOffsets(ctx, t.Name, numbers, at)
		}
		return offsets
	}
	starts, stable, ends := list(c.Client, client.First), list(c.WithStableOffsets(), client.End), list(c.Client, client.End)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", side, err)
	}
	for _, n := range numbers {
		logs = append(logs, &comparedLog{side: side, conn: c, partition: t.Partition(int(n)), start: starts[n], stable: stable[n], end: ends[n]})
	}
	return logs, configs[t.Name].Compacted(), nil
}

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/transport/client"
)

// offsetSeverity orders the verdicts on the offsets of a group, which gets the last that applies.
var offsetSeverity = []Verdict{VerdictNotComparable, VerdictLeftOut, VerdictEqual, VerdictLagging, VerdictFailed, VerdictDifferent}

// addGroups adds an item for each group of the source.
func (v *inventory) addGroups(ctx context.Context, records []*TopicComparison, running bool) {
	every := func(string) bool { return true }
	// The target follows the source, so reading it first keeps its offsets at or below those.
	here, targetErr := v.Target.CurrentGroupOffsets(ctx, every)
	there, sourceErr := v.Source.CurrentGroupOffsets(ctx, every)
	listed, listErr := v.Source.WithGaps(nil).Groups(ctx)
	if err := cmp.Or(targetErr, sourceErr, listErr); err != nil {
		v.add("group", "", VerdictFailed, "%v", err)
		return
	}
	if !seesAllGroups(ctx, v.Source) {
		v.add("group", "", VerdictFailed, "some may be hidden: grant Describe on the source's cluster")
	}
	groups := map[string]Item{}
	for _, g := range listed {
		groups[g.Name] = Item{"group", g.Name, VerdictNotComparable, "it has no committed offsets"}
	}
	c := newOffsetComparison(here, records, running)
	c.ends = v.promotedEnds(ctx, records)
	for _, o := range there {
		verdict, detail := c.compare(o)
		if slices.Index(offsetSeverity, verdict) > slices.Index(offsetSeverity, groups[o.Group].Verdict) {
			groups[o.Group] = Item{"group", o.Group, verdict, detail}
		}
	}
	for _, name := range logcopy.ShareGroupsOf(there) {
		if item := groups[name]; item.Verdict == VerdictEqual {
			groups[name] = v.compareShareConfigs(ctx, item)
		}
	}
	for _, item := range groups {
		v.items = append(v.items, item)
	}
}

// promotedEnds returns the high watermarks of the promoted topics here, by name and partition. They must be read after the group offsets.
func (v *inventory) promotedEnds(ctx context.Context, records []*TopicComparison) map[client.TopicPartition]int64 {
	var names []string
	for _, t := range records {
		if t.Promoted && v.State.Topics[t.Name] != nil {
			names = append(names, t.Name)
		}
	}
	_, partitions := v.partitions(names)
	ends := map[client.TopicPartition]int64{}
	for _, end := range bounds(ctx, v.Target, partitions, logcopy.HighWatermark) {
		if end.Err == nil {
			ends[client.TopicPartition{Topic: end.Topic, Partition: end.Number}] = end.Offset
		}
	}
	return ends
}

type groupPartition struct {
	group, topic string
	partition    int32
	share        bool
}

// offsetComparison judges the source's group offsets.
type offsetComparison struct {
	target  map[groupPartition]int64
	topics  map[string]*TopicComparison     // by source name
	ends    map[client.TopicPartition]int64 // see promotedEnds
	running bool                            // a copier reports
}

func newOffsetComparison(target []logcopy.GroupOffset, records []*TopicComparison, running bool) *offsetComparison {
	c := &offsetComparison{target: map[groupPartition]int64{}, topics: map[string]*TopicComparison{}, running: running}
	for _, o := range target {
		c.target[groupPartition{o.Group, o.Topic, o.Partition, o.Share}] = o.Offset
	}
	for _, t := range records {
		c.topics[t.Source] = t
	}
	return c
}

func (c *offsetComparison) compare(o logcopy.GroupOffset) (_ Verdict, detail string) {
	t := c.topics[o.Topic]
	if t == nil {
		return VerdictLeftOut, "its topics are not selected"
	}
	have, committed := c.target[groupPartition{o.Group, t.Name, o.Partition, o.Share}]
	detail = fmt.Sprintf("%s/%d: offset %d in the source and none here", t.Name, o.Partition, o.Offset)
	if committed {
		detail = fmt.Sprintf("%s/%d: offset %d in the source and %d here", t.Name, o.Partition, o.Offset, have)
	}
	lowest := o.Offset
	if int(o.Partition) < len(t.Partitions) { // an offset beyond the end is copied as the end
		lowest = min(lowest, t.Partitions[o.Partition].End+t.Partitions[o.Partition].Lag)
	}
	ahead := committed && have > o.Offset
	end, endKnown := c.ends[client.TopicPartition{Topic: t.Name, Partition: o.Partition}]
	switch {
	case committed && endKnown && have > end:
		return VerdictDifferent, fmt.Sprintf("%s, beyond the log end %d", detail, end)
	case ahead && t.Promoted && !endKnown:
		return VerdictFailed, detail + ", and the log end is unknown"
	case ahead && t.Promoted: // its consumers have moved here
		return VerdictEqual, ""
	case ahead:
		return VerdictDifferent, detail
	case committed && have >= lowest:
		return VerdictEqual, ""
	case c.running && !t.Promoted:
		return VerdictLagging, detail
	}
	return VerdictDifferent, detail
}

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// offsetSeverity orders the verdicts on the offsets of a group, which gets the last that applies.
var offsetSeverity = []Verdict{VerdictNotComparable, VerdictLeftOut, VerdictEqual, VerdictLagging, VerdictDifferent}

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

type groupPartition struct {
	group, topic string
	partition    int32
	share        bool
}

// offsetComparison judges the source's group offsets.
type offsetComparison struct {
	target  map[groupPartition]int64
	topics  map[string]*TopicComparison // by source name
	running bool                        // a copier reports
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
	switch {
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

package logcopy

import (
	"fmt"
	"slices"
	"strings"

	"cordwood/fsm/metadata"
)

// ReservedName says why a user's topic in Kafka, such as __audit, is not imported under its own name.
func ReservedName(topic string) string {
	return fmt.Sprintf("its name is reserved in Cordwood; copy it with --rename %s=NAME", topic)
}

// InternalWarnings names the internal topics that a pattern spells out. found has the topics that it has selected.
func InternalWarnings(pattern string, found []Topic) (warnings []string) {
	for _, name := range metadata.InternalTopics {
		if strings.Contains(pattern, name) && !slices.ContainsFunc(found, func(t Topic) bool { return t.Name == name }) {
			warnings = append(warnings, fmt.Sprintf("topic %s is left out: a broker's internal topics are never copied", name))
		}
	}
	return warnings
}

// OffsetWarnings describes where groups will not simply continue from copied offsets, which are sorted. ends has the end offsets of each
// topic's partitions.
func OffsetWarnings(offsets []GroupOffset, ends map[string]map[int32]int64) (warnings []string) {
	const limit = 4096 // of a client's commit, as by default in Kafka
	for _, run := range ByGroupAndTopic(offsets) {
		name, topic := run[0].Group, run[0].Topic
		if slices.ContainsFunc(run, func(o GroupOffset) bool { return len(o.Metadata) > limit }) {
			warnings = append(warnings, fmt.Sprintf(
				"group %s has offsets in %s with over %d bytes of metadata: they are copied, but its clients cannot commit that much here",
				name, topic, limit))
		}
		if !run[0].Share {
			continue
		}
		if missing := withoutOffset(run, ends[topic]); len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("share group %s has no start offset in partitions %v of %s: it skips their records "+
				"unless its share.auto.offset.reset is earliest", name, missing, topic))
		}
	}
	return warnings
}

// withoutOffset returns the partitions that were written to and are not in run.
func withoutOffset(run []GroupOffset, ends map[int32]int64) (partitions []int32) {
	for n, end := range ends {
		if end > 0 && !slices.ContainsFunc(run, func(o GroupOffset) bool { return o.Partition == n }) {
			partitions = append(partitions, n)
		}
	}
	slices.Sort(partitions)
	return partitions
}

// unstartedWarnings names the share groups that have no start offset in any partition of a topic that they read. Nothing is copied for
// such a topic, so OffsetWarnings cannot know of it.
func (s offsetSet) unstartedWarnings() (warnings []string) {
	type subscription struct{ group, topic string }
	started := map[subscription]bool{}
	for _, o := range s {
		if o.Share {
			key := subscription{o.Group, o.Topic}
			started[key] = started[key] || o.Offset >= 0
		}
	}
	for key, hasOffset := range started {
		if !hasOffset {
			warnings = append(warnings, fmt.Sprintf("share group %s has no start offset in %s, so it is not copied with that topic and may "+
				"skip its records: in the target, check its settings and run cordwood group reset --share", key.group, key.topic))
		}
	}
	slices.Sort(warnings)
	return warnings
}

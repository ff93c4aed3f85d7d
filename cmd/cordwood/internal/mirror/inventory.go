package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

// The verdicts that only an Item has.
const (
	VerdictLagging       Verdict = "lagging"        // the running copier has yet to copy it
	VerdictLeftOut       Verdict = "left-out"       // on request
	VerdictNotComparable Verdict = "not-comparable" // by its nature, not because of an error
)

// Item is the verdict on something of the source other than records.
type Item struct {
	Kind    string  `json:"kind"` // topic, config, group, acl, user, quota or broker-config
	Name    string  `json:"name"` // empty: all of the kind
	Verdict Verdict `json:"verdict"`
	Detail  string  `json:"detail,omitempty"`
}

// Unexplained reports whether the item differs, or nothing is known about it.
func (i *Item) Unexplained() bool { return i.Verdict == VerdictDifferent || i.Verdict == VerdictFailed }

// unsupported reports whether the item is something that Cordwood cannot have, so that no copier will remove the difference.
func (i *Item) unsupported() bool {
	return i.Detail == logcopy.UnmatchedDetail || i.Detail == logcopy.UnsupportedEntity
}

// inventory collects items.
type inventory struct {
	*Link
	items []Item
}

func (v *inventory) add(kind, name string, verdict Verdict, format string, args ...any) {
	v.items = append(v.items, Item{kind, name, verdict, fmt.Sprintf(format, args...)})
}

// Inventory accounts for all of the source that Verify does not compare. records is the result of Verify for the whole mirror. Whatever
// cannot be read is an item with VerdictFailed. An unexplained item whose kind/name matches one of ignore counts as left out.
func (l *Link) Inventory(ctx context.Context, records []*TopicComparison, ignore []logcopy.Selection) ([]Item, error) {
	selects, err := l.selector()
	if err != nil {
		return nil, err
	}
	v := &inventory{Link: l}
	running := !l.State.Summary(l.State.Now).CopierSilent
	v.addTopics(ctx, selects, records, running)
	var compared []string
	for _, t := range records {
		if len(t.Partitions) > 0 { // else the topic itself differs
			compared = append(compared, t.Name)
		}
	}
	v.addConfigs(ctx, compared)
	v.addGroups(ctx, records, running)
	v.addAccess(ctx, selects)
	v.addQuotas(ctx)
	v.addBrokerConfigs(ctx)
	for i := range v.items {
		item := &v.items[i]
		matches := func(s logcopy.Selection) bool { return s.Matches(item.Kind + "/" + item.Name) }
		if item.Unexplained() && slices.ContainsFunc(ignore, matches) {
			item.Verdict, item.Detail = VerdictLeftOut, "--ignore: "+item.Detail
		}
	}
	slices.SortStableFunc(v.items, func(a, b Item) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return v.items, ctx.Err()
}

// addTopics lists the topics that are not selected or were deleted after their promotion, and lag that no copier will remove.
func (v *inventory) addTopics(ctx context.Context, selects func(string) bool, records []*TopicComparison, running bool) {
	names := v.localNames()
	deletedHere := func(source string) bool {
		_, exists := v.State.Imports[names[source]]
		return names[source] != "" && !exists
	}
	_, others, err := v.Source.Topics(ctx, func(name string) bool { return !selects(name) || deletedHere(name) })
	if err != nil {
		v.add("topic", "", VerdictFailed, "source: %v", err)
	}
	for _, t := range others {
		switch {
		case deletedHere(t.Name):
			v.add("topic", names[t.Name], VerdictDifferent, "it was promoted, and then deleted here")
		case v.needsRename(t.Name):
			v.add("topic", t.Name, VerdictLeftOut, "%s", logcopy.ReservedName(t.Name))
		default:
			v.add("topic", t.Name, VerdictLeftOut, "by --topics or --exclude")
		}
	}
	for _, t := range records {
		behind := slices.ContainsFunc(t.Partitions, func(p PartitionComparison) bool { return p.Lag > 0 })
		if behind && !t.Promoted && !running {
			v.add("topic", t.Name, VerdictDifferent, "it is behind its source, and no copier is running")
		}
	}
}

// addConfigs adds one item for the equal configs of each topic, and one for every other config.
func (v *inventory) addConfigs(ctx context.Context, names []string) {
	source, _, sourceErr := v.Source.SomeConfigs(ctx, v.sourceNames(names))
	target, _, targetErr := v.Target.SomeConfigs(ctx, names)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		v.add("config", "", VerdictFailed, "%v", err)
		return
	}
	for _, name := range names {
		there, here := source[v.State.Topics[name].Source], target[name]
		if there.Values == nil || here.Values == nil {
			v.add("config", name, VerdictFailed, "they cannot be described: grant DescribeConfigs in both clusters")
			continue
		}
		v.addTopicConfigs(name, there, here)
	}
}

func (v *inventory) addTopicConfigs(topic string, source, target logcopy.Configs) {
	wanted, ignored := source.Portable(nil)
	maps.Copy(wanted, source.Removed(target))
	equal := 0
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		override, overridden := v.State.Spec.Configs[key]
		deferredRule := key == metadata.SettingCommitRule && !v.State.Topics[topic].Promoted
		switch have := target.Values[key]; {
		case have == wanted[key], key == metadata.SettingCleanupPolicy && sameList(have, wanted[key]):
			equal++
		case overridden && have == override:
			v.add("config", topic+"/"+key, VerdictLeftOut, "-c sets %q instead of %q", have, wanted[key])
		case deferredRule:
			v.add("config", topic+"/"+key, VerdictNotComparable, "it takes effect at the promotion")
		default:
			v.add("config", topic+"/"+key, VerdictDifferent, "%q in the source and %q here", wanted[key], have)
		}
	}
	v.add("config", topic, VerdictEqual, "%d of %d configs", equal, len(wanted))
	for _, key := range ignored {
		v.add("config", topic+"/"+key, VerdictNotComparable, "it has no effect in Cordwood")
	}
	if source.Tiered() && !target.Tiered() {
		v.add("config", topic+"/"+metadata.SettingRemoteStorage, VerdictNotComparable, "it is tiered only in the source")
	}
	for _, warning := range source.BucketWarnings(target.Values) {
		v.add("config", topic+"/"+metadata.SettingRemoteStorage, VerdictNotComparable, "%s", warning)
	}
	if adjustment := source.Adjustment(); adjustment != "" {
		v.add("config", topic+"/"+metadata.SettingSegmentBytes, VerdictNotComparable, "%s", adjustment)
	}
}

func sameList(a, b string) bool { return slices.Equal(metadata.SplitList(a), metadata.SplitList(b)) }

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/client"
)

// configure copies configs, ACLs and quotas when they are due, and for a topic that has none yet. Such a topic gets no records until then.
func (c *copier) configure(ctx context.Context, source map[string]logcopy.Topic, due bool, found *findings) {
	names := c.present(c.readOnlyTopics(), source)
	if due || slices.ContainsFunc(names, func(name string) bool { return !c.topics[name].configured }) {
		var configs map[string]logcopy.Configs
		var accessErr error
		var unsettled findings
		unsettled.add(step(ctx, func(ctx context.Context) error {
			var copied []access.Rule
			if copied, accessErr = c.copyACLs(ctx, c.epoch, c.offsets.groups); accessErr == nil {
				c.warnUnmatched(copied)
			}
			return errors.Join(accessErr, c.copyQuotas(ctx))
		}))
		unsettled.add(step(ctx, func(ctx context.Context) (err error) {
			var failed []error
			configs, failed, err = c.copyConfigs(ctx, names)
			unsettled.add(failed...)
			return err
		}))
		c.unsettled = unsettled.problems
		c.mu.Lock()
		for _, name := range names {
			// A new topic's DENYs must exist before it has records to protect.
			t := c.topics[name]
			if accessErr == nil || slices.ContainsFunc(t.partitions, func(p *partition) bool { return !p.firstImport.IsZero() }) {
				source := c.State.Topics[name].Source
				t.configure(source, configs[source].Values)
			}
		}
		c.mu.Unlock()
	}
	found.add(c.unsettled...)
}

// configure takes the source's name and configs; nil if they are unknown.
func (t *topic) configure(name string, source map[string]string) {
	if source == nil {
		return
	}
	t.configured, t.deleteRetention = true, deleteRetentionOf(source)
	configs := logcopy.Configs{Values: source}
	t.compacted, t.harmlessGaps = configs.Compacted(), !configs.GapsShowCompaction()
	// Without retention, only DeleteRecords moves its log start offset.
	t.repartition = strings.HasSuffix(name, "-repartition") && source[metadata.SettingRetentionMS] == "-1" &&
		source[metadata.SettingRetentionBytes] == "-1"
}

// deleteRetentionOf returns 0, the strictest, if the configs lack delete.retention.ms.
func deleteRetentionOf(configs map[string]string) time.Duration {
	ms, _ := logcopy.Configs{Values: configs}.DeleteRetentionMS()
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// copyConfigs gives read-only topics the effective configs of their sources, which it returns by source name. failed has the errors of
// single topics.
func (l *Link) copyConfigs(ctx context.Context, names []string) (source map[string]logcopy.Configs, failed []error, err error) {
	return l.changeConfigs(ctx, names, l.setConfigs)
}

// checkSettings returns why the configs of some topics, the ACLs or the quotas could not be copied now. It changes nothing.
func (l *Link) checkSettings(ctx context.Context, names []string) []error {
	if len(names) == 0 {
		return nil
	}
	_, failed, err := l.changeConfigs(ctx, names, l.Target.ValidateImportedConfigs)
	failed = append(failed, err)
	if logcopy.ACLScope(l.State.Spec.ACLs) != logcopy.ACLsNone {
		_, _, err := l.planACLs(ctx, l.localNames(), nil)
		failed = append(failed, err)
	}
	if l.State.Spec.Quotas && !l.State.AnyPromoted() {
		_, err := l.Source.Quotas(ctx)
		failed = append(failed, err)
	}
	return slices.DeleteFunc(failed, func(err error) bool { return err == nil })
}

type configChange func(ctx context.Context, topic string, importEpoch int32, configs map[string]string) error

func (l *Link) changeConfigs(
	ctx context.Context, names []string, change configChange,
) (source map[string]logcopy.Configs, failed []error, err error) {
	sourceNames := l.sourceNames(names)
	if source, failed, err = l.Source.SomeConfigs(ctx, sourceNames); err != nil {
		return nil, nil, fmt.Errorf("source: %w", err)
	}
	target, unknown, err := l.Target.SomeConfigs(ctx, names)
	if err != nil {
		return source, failed, err
	}
	for i, name := range names {
		have, described := target[name]
		want := configChanges(source[sourceNames[i]], have, l.State.Spec.Configs)
		if !described || len(want) == 0 {
			continue
		}
		if err := change(ctx, name, l.importRef(name).Epoch, want); err != nil {
			failed = append(failed, err)
		}
	}
	return source, append(failed, unknown...), nil
}

// planACLs returns the ACLs that the target should have for some topics and groups, and describes the source's others. It refuses a
// target that would not enforce them. topics maps the source's names to the local ones.
func (l *Link) planACLs(ctx context.Context, topics map[string]string, groups []string) (acls []access.Rule, omitted []string, err error) {
	source, err := l.sourceACLs(ctx)
	if err == nil && len(source) == 0 {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the source's ACLs (--acls none leaves them out): %w", err)
	}
	if err := l.Target.CheckEnforcesACLs(ctx); err != nil {
		return nil, nil, err
	}
	return logcopy.ACLScope(l.State.Spec.ACLs).Select(source, topics, groups)
}

// copyACLs makes the mirror's ACLs follow the source's, as the copier of an epoch, and returns them. groups are those with offsets in its
// topics.
func (l *Link) copyACLs(ctx context.Context, epoch uint64, groups []string) ([]access.Rule, error) {
	if logcopy.ACLScope(l.State.Spec.ACLs) == logcopy.ACLsNone {
		return nil, nil
	}
	groups = slices.Clone(groups)
	for _, acl := range l.State.ACLs { // a group keeps its ACLs while its offsets cannot be read
		if acl.Kind == kmsg.ACLResourceTypeGroup && acl.Pattern == kmsg.ACLResourcePatternTypeLiteral && acl.Name != access.AnyName {
			groups = append(groups, acl.Name)
		}
	}
	wanted, _, err := l.planACLs(ctx, l.localNames(), groups)
	if err != nil || len(wanted)+len(l.State.ACLs) == 0 {
		return nil, err
	}
	have, err := l.Target.AccessRules(ctx, client.AnyRule())
	if err != nil {
		return nil, err
	}
	if slices.SortFunc(have, access.Compare); allIn(wanted, have) && allIn(l.State.ACLs, wanted) {
		return wanted, nil
	}
	_, err = l.Change(ctx, client.MirrorRequest{Update: &metadata.UpdateMirror{Name: l.Name, Epoch: epoch, ACLs: &wanted}})
	return wanted, err
}

// allIn reports whether a sorted list has all of the given ACLs.
func allIn(acls, sorted []access.Rule) bool {
	return !slices.ContainsFunc(acls, func(acl access.Rule) bool {
		_, found := slices.BinarySearchFunc(sorted, acl, access.Compare)
		return !found
	})
}

// copyQuotas sets the source's quotas until the cut-over begins. It removes none.
func (l *Link) copyQuotas(ctx context.Context) error {
	if !l.State.Spec.Quotas || l.State.AnyPromoted() {
		return nil
	}
	source, err := l.Source.Quotas(ctx)
	if err != nil {
		return fmt.Errorf("read the source's quotas: %w", err)
	}
	target, err := l.Target.Quotas(ctx)
	if err != nil {
		return fmt.Errorf("read the quotas: %w", err)
	}
	have := map[access.Entity]map[string]float64{}
	for _, q := range target {
		have[q.Entity] = q.Limits
	}
	var failed []error
	for _, q := range source {
		maps.DeleteFunc(q.Limits, func(key string, limit float64) bool { return have[q.Entity][key] == limit })
		if len(q.Limits) > 0 {
			failed = append(failed, l.Target.SetQuotas(ctx, access.QuotaChange{Entity: q.Entity, Set: q.Limits}))
		}
	}
	return errors.Join(failed...)
}

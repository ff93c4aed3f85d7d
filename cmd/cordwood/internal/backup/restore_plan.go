package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

func (r *restoration) warn(format string, args ...any) {
	r.result.Warnings = append(r.result.Warnings, fmt.Sprintf(format, args...))
}

func (r *restoration) newName(name string) string {
	if to, ok := r.opt.Rename[name]; ok {
		return to
	}
	return name
}

// load reads the manifest, reduces it to the selected topics, and checks that their objects exist.
func (r *restoration) load(ctx context.Context) error {
	catalog, err := listNewest(ctx, r.Store, r.opt.ID)
	if err != nil {
		return err
	}
	b, err := catalog.find(r.opt.ID)
	if err != nil {
		return err
	}
	for _, dir := range catalog.Incomplete {
		if r.opt.ID == "" && dir > b.Full {
			r.warn("the newer directory %s is ignored, because it has no complete backup", dir)
		}
	}
	if r.m, err = loadManifest(ctx, r.Store, b.Full, b.ID); err != nil {
		return err
	}
	if err := r.selectTopics(); err != nil {
		return err
	}
	stored, err := takeInventory(ctx, r.Store, b.Full)
	if err != nil {
		return err
	}
	return stored.check(r.m)
}

func (r *restoration) selectTopics() error {
	r.result.ID = r.m.ID
	for _, what := range r.m.Omitted {
		r.warn("the backup lacks %s", what)
	}
	selects := func(name string) bool {
		return r.opt.Topics.Matches(name) && (!metadata.InternalTopic(name) || r.newName(name) != name)
	}
	var reserved string
	for _, t := range r.m.Topics {
		if r.opt.Topics.Matches(t.Name) && !selects(t.Name) {
			reserved = fmt.Sprintf("topic %s: %s", t.Name, logcopy.ReservedName(t.Name))
			r.result.Skipped = append(r.result.Skipped, reserved)
		}
	}
	r.m.Topics = slices.DeleteFunc(r.m.Topics, func(t topic) bool { return !selects(t.Name) })
	r.m.Offsets = slices.DeleteFunc(r.m.Offsets, func(o groupOffset) bool { return !selects(o.Topic) })
	r.m.keepShareOffsets(selects)
	if len(r.m.Topics) == 0 && reserved != "" {
		return fmt.Errorf("%w: %s", ErrRefused, reserved)
	}
	if len(r.m.Topics) == 0 {
		return fmt.Errorf("%w: no topic of backup %s is selected", ErrRefused, r.m.ID)
	}
	for _, name := range slices.Sorted(maps.Keys(r.opt.Rename)) {
		if !slices.ContainsFunc(r.m.Topics, func(t topic) bool { return t.Name == name }) {
			return fmt.Errorf("%w: cannot rename %s, which is not among the selected topics", ErrRefused, name)
		}
	}
	sources := map[string]string{}
	for i, t := range r.m.Topics {
		restored := RestoredTopic{Name: r.newName(t.Name), Source: t.Name, Partitions: len(t.Partitions)}
		metric := metadata.MetricName(restored.Name) // the cluster rejects names that differ only in dots and underscores
		if other, taken := sources[metric]; taken {
			return fmt.Errorf("%w: %s and %s would both be restored as %s", ErrRefused, other, t.Name, restored.Name)
		}
		for part := range ranges(r.m.Topics[i : i+1]) {
			restored.Bytes += part.Size
		}
		sources[metric], r.result.Topics = t.Name, append(r.result.Topics, restored)
	}
	return nil
}

// owners returns the owner of each new topic. It covers the options that shape a topic, so that a rerun cannot silently ignore new ones.
func (r *restoration) owners() map[string]string {
	options := sha256.Sum256(fmt.Append(nil, r.opt.Configs, r.opt.Replication))
	owners := map[string]string{}
	for _, t := range r.result.Topics {
		origin := "backup " + r.m.ID
		if external := r.external[t.Source]; external != nil {
			origin = external.Origin
		}
		owners[t.Name] = fmt.Sprintf("restore of %s from %s with options %x", t.Source, origin, options[:4])
	}
	return owners
}

// planTopics returns the topics that do not exist yet, after the cluster has validated them.
func (r *restoration) planTopics(ctx context.Context) (missing []logcopy.NewImport, err error) {
	if err := r.target.CheckImportLevel(ctx); err != nil {
		return nil, fmt.Errorf("the cluster cannot import topics: %w", err)
	}
	owners := r.owners()
	existing, err := r.target.ExistingImports(ctx, owners)
	if err != nil {
		return nil, err
	}
	current, err := r.target.Configs(ctx, slices.Collect(maps.Keys(existing)))
	if err != nil {
		return nil, err
	}
	for i := range r.m.Topics {
		t := &r.m.Topics[i]
		n := logcopy.NewImport{Name: r.newName(t.Name), Partitions: int32(len(t.Partitions)),
			Replication: cmp.Or(r.opt.Replication, t.Replication)}
		n.Import = metadata.Import{Owner: owners[n.Name], PauseCompaction: true}
		effective := current[n.Name].Values
		if _, exists := existing[n.Name]; exists {
			// A rerun repeats the warnings, which the interrupted run has not printed.
			if _, err := r.configsOf(ctx, t, effective); err != nil {
				return nil, err
			}
		} else {
			if effective, err = r.configure(ctx, t, &n); err != nil {
				return nil, err
			}
			missing = append(missing, n)
		}
		if err := r.checkRetention(t, effective, time.Now()); err != nil { // records may have expired since an interrupted run
			return nil, err
		}
	}
	return missing, nil
}

// configure sets the configs of a new topic, and returns the effective values that the cluster would give it.
func (r *restoration) configure(ctx context.Context, t *topic, n *logcopy.NewImport) (map[string]string, error) {
	defaults, err := r.target.ValidateImport(ctx, *n)
	if err != nil {
		return nil, err
	}
	if n.Configs, err = r.configsOf(ctx, t, defaults); err != nil {
		return nil, err
	}
	return r.target.ValidateImport(ctx, *n)
}

// configsOf returns the configs that give a topic its effective values in a cluster with other defaults.
func (r *restoration) configsOf(ctx context.Context, t *topic, defaults map[string]string) (map[string]string, error) {
	source := t.configs()
	portable, ignored := source.Portable(defaults)
	if adjustment := source.Adjustment(); adjustment != "" {
		r.warn("%s: %s", t.Name, adjustment)
	}
	for _, name := range ignored {
		r.warn("%s: %s=%s is not restored, because it has no effect in Cordwood", t.Name, name, t.Configs[name])
	}
	configs, lacksStore, err := r.target.CreationConfigs(ctx, source, portable, r.opt.Configs)
	if lacksStore {
		r.warn("%s: %s", t.Name, logcopy.NotTiered)
	}
	for _, warning := range source.BucketWarnings(configs) {
		r.warn("%s: %s", t.Name, warning)
	}
	return configs, err
}

// checkRetention refuses records that retention would delete right after promotion. effective are the configs of the new topic.
func (r *restoration) checkRetention(t *topic, effective map[string]string, now time.Time) error {
	_, chosen := r.opt.Configs[metadata.SettingRetentionMS]
	if chosen || r.opt.AllowExpired || !(&topic{Configs: effective}).hasPolicy("delete") {
		return nil
	}
	retention, err := strconv.ParseInt(effective[metadata.SettingRetentionMS], 10, 64)
	if err != nil || retention < 0 {
		return err
	}
	for part := range ranges([]topic{*t}) {
		if part.Oldest >= 0 && now.UnixMilli()-part.Oldest > retention {
			return fmt.Errorf("%w: %s has records from %s, older than its %s=%d: pass -c %[4]s=VALUE to keep them, or --allow-expired",
				ErrRefused, t.Name, time.UnixMilli(part.Oldest).UTC().Format(time.RFC3339), metadata.SettingRetentionMS, retention)
		}
	}
	return nil
}

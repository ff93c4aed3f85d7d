package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/fsm/metadata"
)

// goneAfter is how long a source topic must be missing, since one broker's metadata may be stale.
const goneAfter = 3 * time.Second

// discover creates the topics and partitions that the source has gained, and stops the topics that it has lost. It reports whether the
// mirror's state has changed.
func (c *copier) discover(ctx context.Context, source map[string]logcopy.Topic, found *findings) (changed bool) {
	for _, name := range c.readOnlyTopics() {
		stored := c.State.Topics[name]
		now, exists := source[stored.Source]
		recreated := exists && now.ID != stored.SourceID
		gone := c.noteMissing(name, !exists || recreated, recreated)
		if recreated && gone {
			found.recreated = append(found.recreated, name)
		} else if recreated || !exists && (!gone || found.unmirrored == "" && !c.Source.Deleted(ctx, stored.Source)) {
			found.unmirrored = cmp.Or(found.unmirrored, name)
		}
		if !exists || recreated || int(now.Partitions) <= len(stored.Partitions) {
			continue
		}
		err := step(ctx, func(ctx context.Context) error {
			return c.Target.AddImportedPartitions(ctx, name, c.importRef(name).Epoch, now.Partitions)
		})
		if found.add(err); err == nil {
			c.opt.Log("%s now has %d partitions", name, now.Partitions)
			changed = true
		}
		found.unmirrored = cmp.Or(found.unmirrored, name)
	}
	missing := c.missingTopics(source)
	if len(missing) == 0 {
		return changed
	}
	added := c.addTopics(ctx, missing, found)
	if i := slices.IndexFunc(missing, func(t logcopy.Topic) bool { return !added[t.Name] }); i >= 0 {
		found.unmirrored = cmp.Or(found.unmirrored, missing[i].Name)
	}
	return changed || len(added) > 0
}

// noteMissing stops a topic whose source has been missing for long enough, and reports whether it has.
func (c *copier) noteMissing(name string, missing, recreated bool) (gone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[name]
	if !missing || t.missingSince.IsZero() {
		if t.missingSince = (time.Time{}); missing {
			t.missingSince = time.Now()
		}
		return false
	}
	if time.Since(t.missingSince) < goneAfter {
		return false
	}
	detail := "the source topic was deleted, or ACLs hide it"
	if recreated {
		detail = "the source topic was deleted and created again"
	}
	for _, p := range t.partitions {
		p.halt(metadata.StopDeleted, 0, "%s", detail)
	}
	return true
}

// missingTopics returns the source topics that the mirror does not have yet, by name.
func (l *Link) missingTopics(source map[string]logcopy.Topic) (missing []logcopy.Topic) {
	known := l.localNames()
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if known[name] == "" {
			missing = append(missing, source[name])
		}
	}
	return missing
}

// addTopics creates as many topics as one step allows, and returns their source names.
func (c *copier) addTopics(ctx context.Context, missing []logcopy.Topic, found *findings) map[string]bool {
	var mu sync.Mutex
	var updates []metadata.MirrorTopicUpdate
	taken := map[string]bool{}
	found.add(step(ctx, func(ctx context.Context) error {
		configs, failed, err := c.Source.SomeConfigs(ctx, topicNames(missing))
		if found.add(failed...); err != nil {
			return fmt.Errorf("source: %w", err)
		}
		_ = logcopy.Each(ctx, concurrentRequests, missing, func(ctx context.Context, t logcopy.Topic) error { // the rest wait for a round
			if _, described := configs[t.Name]; !described {
				return nil
			}
			ref, err := c.createTopic(ctx, t, configs[t.Name])
			mu.Lock()
			defer mu.Unlock()
			if name := c.localName(t.Name); err == nil && !taken[name] {
				taken[name] = true
				updates = append(updates,
					metadata.MirrorTopicUpdate{ID: ref.Topic, Source: t.Name, SourceID: t.ID, Compare: c.needsComparison(configs[t.Name])})
			} else if ctx.Err() == nil {
				found.add(err)
			}
			return nil
		})
		return nil
	}))
	if len(updates) == 0 {
		return nil
	}
	if err := c.update(ctx, metadata.UpdateMirror{Topics: updates}); err != nil {
		found.add(err)
		return nil
	}
	added := map[string]bool{}
	for _, u := range updates {
		added[u.Source] = true
		c.opt.Log("mirroring %s", c.localName(u.Source))
	}
	return added
}

func topicNames(topics []logcopy.Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// localName is the name that a new topic gets.
func (l *Link) localName(source string) string { return cmp.Or(l.State.Spec.Rename[source], source) }

// createTopic also adopts a topic that an earlier copier created but did not add to the mirror. That one is still empty.
func (c *copier) createTopic(ctx context.Context, t logcopy.Topic, configs logcopy.Configs) (metadata.ImportRef, error) {
	n, notes, err := c.planTopic(ctx, t, configs)
	if err == nil {
		err = c.Target.CreateImport(ctx, n)
	}
	for _, note := range append(configs.BucketWarnings(n.Configs), logcopy.NotTiered) {
		if err == nil && slices.Contains(notes, note) {
			c.opt.Log("%s: %s", n.Name, note)
		}
	}
	var created map[string]metadata.ImportRef
	if err == nil {
		err = c.Target.Retry(ctx, func(ctx context.Context) (err error) {
			if created, err = c.Target.ExistingImports(ctx, map[string]string{n.Name: n.Owner}); err == nil && len(created) == 0 {
				err = logcopy.ErrTopicGone
			}
			return err
		})
	}
	return created[n.Name], err
}

// planTopic returns the topic to create after the target has validated it, and a warning for each config that is not copied.
func (l *Link) planTopic(ctx context.Context, t logcopy.Topic, configs logcopy.Configs) (n logcopy.NewImport, notes []string, err error) {
	spec := &l.State.Spec
	n = logcopy.NewImport{Name: l.localName(t.Name), Partitions: t.Partitions, Replication: cmp.Or(spec.Replication, t.Replication),
		Import: metadata.Import{Owner: metadata.MirrorOwner(l.Name)}}
	if other := l.State.Topics[n.Name]; other != nil {
		return n, nil, fmt.Errorf("topic %s: its name is taken by the copy of %s", t.Name, other.Source)
	}
	existing, err := l.Target.ExistingImports(ctx, map[string]string{n.Name: n.Owner})
	if err != nil || len(existing) > 0 {
		return n, nil, err
	}
	defaults, err := l.Target.ValidateImport(ctx, n)
	if err != nil {
		return n, nil, err
	}
	portable, ignored := configs.Portable(defaults)
	for _, name := range ignored {
		notes = append(notes, fmt.Sprintf("%s=%s is not copied, because it has no effect in Cordwood", name, configs.Values[name]))
	}
	var lacksStore bool
	if n.Configs, lacksStore, err = l.Target.CreationConfigs(ctx, configs, portable, spec.Configs); err != nil {
		return n, notes, err
	}
	if lacksStore {
		notes = append(notes, logcopy.NotTiered)
	}
	notes = append(notes, configs.BucketWarnings(n.Configs)...)
	_, err = l.Target.ValidateImport(ctx, n)
	return n, notes, err
}

package api

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// initialConfigs returns the configs that are stored with a new topic: Node.InitialTopicConfigs, overridden by the cluster-wide dynamic
// ones. A default must not fail a request that does not mention it, so counts are capped at the replication factor, and two replicas keep
// the ISR rule.
func (h *Handlers) initialConfigs(dynamic metadata.DynamicConfigs, replicas int) map[string]string {
	configs := map[string]string{}
	maps.Copy(configs, h.Node.InitialTopicConfigs)
	for _, s := range metadata.BrokerSettings() {
		switch value, set := dynamic.Get(s.Name); {
		case !set:
		case s.Initial && value != s.Default:
			configs[s.Topic] = value
		case s.Initial, s.Topic == metadata.SettingMinISR: // the topic needs no value of its own
			delete(configs, s.Topic)
		}
	}
	for _, name := range []string{metadata.SettingMinISR, metadata.SettingMinAcks} {
		if n, err := strconv.Atoi(configs[name]); err == nil && n > replicas {
			configs[name] = strconv.Itoa(replicas)
		}
	}
	if replicas == 2 {
		delete(configs, metadata.SettingCommitRule)
	}
	return configs
}

// addInitialConfigs gives a new topic the initial configs that its request does not set, and marks those that it sets to the same value.
func (h *Handlers) addInitialConfigs(img *metadata.Image, n *metadata.NewTopic, replicas int) {
	n.Explicit = map[string]bool{}
	for name, value := range h.initialConfigs(img.DynamicConfigs(metadata.NoNode), replicas) {
		if requested, set := n.Configs[name]; set {
			if img.Level() >= metadata.AcksLevel && sameValue(name, requested, value) {
				n.Explicit[name] = true
			}
			continue
		}
		if n.Configs == nil {
			n.Configs = map[string]string{}
		}
		n.Configs[name] = value
		setPartitionConfig(n, name, value)
	}
}

// restoredConfigs returns the values that a topic's configs get when they are deleted, for those that stay stored with it.
func (h *Handlers) restoredConfigs(dynamic metadata.DynamicConfigs, t *metadata.Topic) map[string]string {
	if metadata.InternalTopic(t.Name) || len(t.Partitions) == 0 {
		return nil
	}
	return h.initialConfigs(dynamic, fewestReplicas(t))
}

// restoreInitialConfigs makes a deleted config revert to the configured default instead of the built-in one. AlterConfigs
// deletes every config that it does not list, and would otherwise weaken the topic.
func (h *Handlers) restoreInitialConfigs(dynamic metadata.DynamicConfigs, t *metadata.Topic, change *metadata.TopicConfigChange) {
	initial := h.restoredConfigs(dynamic, t)
	change.Remove = slices.DeleteFunc(change.Remove, func(name string) bool {
		value, ok := initial[name]
		if ok && value != t.Configs[name] {
			change.Set[name] = value
		}
		return ok
	})
}

// markExplicitDefaults adds to a complete change which configs the client sets to their initial value, and which of those it deletes.
// Neither need change a value.
func (h *Handlers) markExplicitDefaults(img *metadata.Image, t *metadata.Topic, a *alteration, change *metadata.TopicConfigChange) {
	if img.Level() < metadata.AcksLevel {
		return
	}
	initial := h.restoredConfigs(img.DynamicConfigs(metadata.NoNode), t)
	altered := metadata.Altered(t.Configs, change.Set, change.Remove)
	marks := map[string]bool{}
	if a.replace {
		for _, name := range t.ExplicitDefaults {
			marks[name] = false
		}
	}
	for _, e := range a.edits {
		value, stored := initial[e.name]
		marks[e.name] = e.op != kmsg.IncrementalAlterConfigOpDelete && stored && sameValue(e.name, altered[e.name], value)
	}
	maps.DeleteFunc(marks, func(name string, marked bool) bool { return marked == slices.Contains(t.ExplicitDefaults, name) })
	change.Explicit = marks
}

// sameValue reports whether two spellings are the same value of a topic config.
func sameValue(name, a, b string) bool {
	s, known := metadata.LookupSetting(name)
	return known && canonicalValue(s, a) == canonicalValue(s, b)
}

// withInitialConfig adds what deleting a topic's config would restore to its description. If that is the present value, it is described
// as inherited, unless a client has set it (explicit). A declarative tool compares the topic's own configs with those that it has set,
// and repeats its change as long as they differ in either direction.
func (d describedSetting) withInitialConfig(
	s *metadata.Setting, initial map[string]string, explicit []string, dynamic metadata.DynamicConfigs,
) describedSetting {
	raw, restores := initial[s.Name]
	if !d.stored || !restores {
		return d
	}
	restored := synonym{s.BrokerName(), canonicalValue(s, raw), kmsg.ConfigSourceStaticBrokerConfig}
	if _, set := dynamic.Get(restored.name); set {
		restored.source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	own := d.synonyms[0]
	builtIn := slices.DeleteFunc(slices.Clone(d.synonyms), func(y synonym) bool { return y.source != kmsg.ConfigSourceDefaultConfig })
	if own.value == restored.value && !slices.Contains(explicit, s.Name) {
		d.source = restored.source
		d.synonyms = append([]synonym{restored}, builtIn...)
	} else {
		d.synonyms = append([]synonym{own, restored}, builtIn...)
	}
	return d
}

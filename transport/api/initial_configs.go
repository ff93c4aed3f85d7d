package api

import (
	"maps"
	"slices"
	"strconv"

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

// addInitialConfigs gives a new topic the initial configs that its request does not set.
func (h *Handlers) addInitialConfigs(dynamic metadata.DynamicConfigs, n *metadata.NewTopic, replicas int) {
	for name, value := range h.initialConfigs(dynamic, replicas) {
		if _, set := n.Configs[name]; set {
			continue
		}
		if n.Configs == nil {
			n.Configs = map[string]string{}
		}
		n.Configs[name] = value
		setPartitionConfig(n, name, value)
	}
}

// restoreInitialConfigs makes a deleted config revert to the configured default instead of the built-in one. AlterConfigs
// deletes every config that it does not list, and would otherwise weaken the topic.
func (h *Handlers) restoreInitialConfigs(dynamic metadata.DynamicConfigs, t *metadata.Topic, change *metadata.TopicConfigChange) {
	if metadata.InternalTopic(t.Name) {
		return
	}
	initial := h.initialConfigs(dynamic, fewestReplicas(t))
	change.Remove = slices.DeleteFunc(change.Remove, func(name string) bool {
		value, ok := initial[name]
		if ok && value != t.Configs[name] {
			change.Set[name] = value
		}
		return ok
	})
}

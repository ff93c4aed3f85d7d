package metadata

import (
	"maps"
	"strconv"
)

// DynamicConfigs are the dynamic broker configs that apply to one node. As in Kafka (KIP-226) its own values override the cluster-wide
// ones, which override its static configuration. The maps must not be changed. The zero value has none.
type DynamicConfigs struct {
	Node, Cluster map[string]string
}

// DynamicConfigs returns the dynamic configs of a node, or with NoNode only the cluster-wide ones.
func (i *Image) DynamicConfigs(node int32) DynamicConfigs {
	d := DynamicConfigs{Cluster: i.BrokerConfigs(NoNode)}
	if node != NoNode {
		d.Node = i.BrokerConfigs(node)
	}
	return d
}

// Get returns the value of a config, or false if the static configuration applies.
func (d DynamicConfigs) Get(name string) (string, bool) {
	if v, ok := d.Node[name]; ok {
		return v, true
	}
	v, ok := d.Cluster[name]
	return v, ok
}

// Int returns the value of an integer config, or static if it is not set.
func (d DynamicConfigs) Int(name string, static int) int {
	if v, ok := d.Get(name); ok {
		if n, err := strconv.Atoi(v); err == nil {
			return n
		}
	}
	return static
}

// Empty reports whether no config is set.
func (d DynamicConfigs) Empty() bool { return len(d.Node)+len(d.Cluster) == 0 }

// Equal reports whether both have the same configs.
func (d DynamicConfigs) Equal(other DynamicConfigs) bool {
	return maps.Equal(d.Node, other.Node) && maps.Equal(d.Cluster, other.Cluster)
}

// ForTopic returns the configs that provide a topic's defaults. Internal topics have none: a default chosen for application data, such
// as a size limit or unclean elections, could lose offsets, transaction decisions or the audit trail.
func (d DynamicConfigs) ForTopic(name string) DynamicConfigs {
	if InternalTopic(name) {
		return DynamicConfigs{}
	}
	return d
}

// Inherit returns t with the dynamic defaults added to its own configs, for Defaults.Effective. t must come from the same image as d:
// with a newer default, a topic could lose records that an override in between protects.
func (d DynamicConfigs) Inherit(t *Topic) *Topic {
	if t == nil || d.ForTopic(t.Name).Empty() {
		return t
	}
	configs := d.inherited()
	maps.Copy(configs, t.Configs)
	merged := *t
	merged.Configs = configs
	return &merged
}

// SameTopicDefaults reports whether Inherit gives the same results for both.
func (d DynamicConfigs) SameTopicDefaults(other DynamicConfigs) bool {
	return d.Equal(other) || maps.Equal(d.inherited(), other.inherited())
}

// inherited returns the defaults that existing topics inherit, by topic config name.
func (d DynamicConfigs) inherited() map[string]string {
	configs := map[string]string{}
	for i := range brokerSettingTable {
		if s := &brokerSettingTable[i]; s.Topic != "" && !s.Initial {
			if v, ok := d.Get(s.Name); ok {
				configs[s.Topic] = v
			}
		}
	}
	return configs
}

// MinISR returns the cluster-wide min.insync.replicas, capped at a replication factor, or 0 if it is not set.
func (d DynamicConfigs) MinISR(replicas int) int32 {
	return int32(max(0, min(d.Int(SettingMinISR, 0), replicas)))
}

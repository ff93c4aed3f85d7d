package api

import (
	"cordwood/fsm/metadata"
)

// The defaults of new topics: each is the cluster-wide dynamic config, else this node's static one.

func (h *Handlers) defaultPartitions(img *metadata.Image) int32 {
	return int32(img.DynamicConfigs(metadata.NoNode).Int(metadata.SettingPartitions, int(h.Node.TopicDefaults.Partitions)))
}

func (h *Handlers) defaultReplicationFactor(img *metadata.Image) int {
	n := img.DynamicConfigs(metadata.NoNode).Int(metadata.SettingReplicationFactor, int(h.Node.TopicDefaults.Replication))
	return min(n, max(1, registeredBrokers(img)))
}

func (h *Handlers) autoCreatesTopics(img *metadata.Image) bool {
	if value, set := img.DynamicConfigs(metadata.NoNode).Get(metadata.SettingAutoCreate); set {
		return value == "true"
	}
	return h.Node.TopicDefaults.AutoCreate
}

// minISRFor is min.insync.replicas of a topic that does not set it.
func (h *Handlers) minISRFor(dynamic metadata.DynamicConfigs, replicas int) int32 {
	if n := dynamic.MinISR(replicas); n > 0 {
		return n
	}
	return h.Node.TopicDefaults.Settings.MinISRFor(replicas)
}

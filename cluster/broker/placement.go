package broker

import (
	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// addPlacementFacts adds what decides whether replicas can move to or from this node.
func (b *Broker) addPlacementFacts(f *dialect.NodeFacts, image *metadata.Image) {
	me := b.cfg.Node.ID
	f.PausedCopies = b.replicas.PausedCopies()
	f.MaxReplicas = image.DynamicConfigs(me).Int(metadata.SettingMaxPartitions, b.cfg.Limits.PartitionsMax)
	f.SharedBytes = map[int32]int64{}
	for n := range image.ReplicaHosts() {
		f.SharedBytes[n.ID] = 0
	}
}

// addSharedBytes counts one of this node's replicas for every node that has the partition too. p may be nil.
func addSharedBytes(f *dialect.NodeFacts, p *metadata.Partition, size int64) {
	if p == nil {
		return
	}
	for _, id := range p.Replicas {
		f.SharedBytes[id] += size
	}
}

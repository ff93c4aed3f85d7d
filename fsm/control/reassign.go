package control

import (
	"slices"

	"cordwood/fsm/metadata"
)

// reassigned reports whether the partition's replicas are being changed.
func reassigned(p *metadata.Partition) bool { return p.Change() == metadata.ChangeReplicas }

// cancellation returns a cancellation that is conditional on p's partition epoch.
func cancellation(p *metadata.Partition) metadata.Reassignment {
	return metadata.Reassignment{Partition: p.ID, PartitionEpoch: p.PartitionEpoch}
}

// mayEnterJoint reports whether a reassignment under the quorum rule may enter joint consensus: there is a leader, every target replica
// is trusted, and a write quorum of them keeps up, so that commits will not stall. The leader shows that for a present replica by the
// ISR, and for an added one by certifying it (fsm/partition/observers.go).
func mayEnterJoint(p *metadata.Partition, broker metadata.Brokers) bool {
	if ready, _ := metadata.JointReady(p, broker); !ready || p.Leader == metadata.NoNode {
		return false
	}
	keepUp := 0
	for _, id := range p.Adding {
		added := !slices.Contains(p.Replicas, id)
		if broker(id).Alive() && (added || slices.Contains(p.ISR, id)) {
			keepUp++
		}
	}
	return keepUp >= metadata.WriteQuorum(len(p.Adding), p.MinISR)
}

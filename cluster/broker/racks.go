package broker

import (
	"cordwood/cluster/controller"
	"cordwood/fsm/metadata"
	"cordwood/fsm/promise"
)

// criticalPartitions counts, for each rack, the partitions that its loss would stop. The metadata log is one of them. A cluster in one
// rack has no entry.
func criticalPartitions(image *metadata.Image, voters []controller.QuorumReplica) map[string]int {
	racks, counts := promise.Racks{}, map[string]int{}
	for n := range image.Brokers() {
		if n.Rack != "" {
			racks[n.ID], counts[n.Rack] = n.Rack, 0
		}
	}
	if !racks.Several() {
		return nil
	}
	count := func(members []int32, needed int) {
		for _, rack := range racks.Critical(members, needed) {
			counts[rack]++
		}
	}
	var voterIDs []int32
	for _, v := range voters {
		voterIDs = append(voterIDs, v.ID)
	}
	count(voterIDs, metadata.Majority(len(voterIDs)))
	for t := range image.Topics() {
		copies := t.AcksAllCopies()
		for _, p := range t.Partitions {
			count(p.Replicas, max(copies, promise.CommitNeeds(p.Rule, len(p.Replicas), p.MinISR)))
		}
	}
	return counts
}

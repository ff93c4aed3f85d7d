package api

import (
	"math/rand/v2"

	"cordwood/fsm/metadata"
)

// fitnessReporter is a Controller that knows which nodes are drained or short of disk space.
type fitnessReporter interface {
	Fitness(node int32) metadata.Fitness
}

// diskIsFull reports whether a node's latest heartbeat says so. Only the controller knows.
func (h *Handlers) diskIsFull(node int32) bool {
	reporter, reports := h.Controller.(fitnessReporter)
	return reports && reporter.Fitness(node) == metadata.Unfit
}

// place assigns replicas to new partitions. It avoids nodes that are drained, short of disk space or at their partition limit.
func (h *Handlers) place(img *metadata.Image, partitions, replication int, racks metadata.LeaderRacks) ([][]int32, error) {
	reporter, reports := h.Controller.(fitnessReporter)
	limits := map[int32]metadata.PlacementLimit{}
	for b := range img.ReplicaHosts() {
		var limit metadata.PlacementLimit
		if reports {
			limit.Fitness = reporter.Fitness(b.ID)
		}
		if most := img.DynamicConfigs(b.ID).Int(metadata.SettingMaxPartitions, h.Node.MaxPartitions); most > 0 {
			limit.Slots = max(0, most-img.ReplicaCountOf(b.ID))
			if limit.Slots == 0 {
				limit.Fitness = metadata.Unfit
			}
		}
		limits[b.ID] = limit
	}
	assignment, err := metadata.PlaceWithin(img, partitions, replication, rand.Uint64(), limits)
	img.LeadFromRacks(assignment, racks, rand.Uint64(), limits)
	return assignment, err
}

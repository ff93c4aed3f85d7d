package control

import (
	"fmt"
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// Repairs keeps a reassignment from removing a replica while a remaining one has a damaged range, of which it may hold the only intact
// copy. The zero value is ready.
//
// It is soft state, because most ranges are repaired within milliseconds. That is safe: a new controller waits for the heartbeat of every
// live remaining replica. It learns nothing of one that is down, but a reassignment completes only with remaining replicas that have
// caught up, and those then have no known range.
type Repairs struct {
	reports  map[int32]repairReport
	accepted uint64 // the operation that may lose data; 0 if none
}

type repairReport struct {
	epoch      int64 // of the broker
	unrepaired []record.PartitionID
}

// Note records which replicas of a broker have a damaged range. A fenced broker may not have opened its logs, so its heartbeat clears
// nothing.
func (r *Repairs) Note(image *metadata.Image, broker metadata.BrokerEpoch, unrepaired []record.PartitionID) {
	if len(unrepaired) == 0 && !image.Broker(broker.ID).Alive() {
		return
	}
	if r.reports == nil {
		r.reports = map[int32]repairReport{}
	}
	r.reports[broker.ID] = repairReport{epoch: broker.Epoch, unrepaired: unrepaired}
}

// AcceptLoss lets a decommission remove the replicas of its node regardless.
func (r *Repairs) AcceptLoss(operation uint64) { r.accepted = operation }

// Holds reports whether the change of a partition must not complete yet. why is for operators, and is empty if only a heartbeat is
// awaited.
func (r *Repairs) Holds(image *metadata.Image, p *metadata.Partition) (held bool, why string) {
	if p == nil || !reassigned(p) {
		return false, ""
	}
	target := p.TargetReplicas()
	removed := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(target, id) })
	op := image.RunningOperation()
	decommissioned := op != nil && op.Kind == metadata.OperationDecommission && slices.Equal(removed, []int32{op.Node})
	if len(removed) == 0 || decommissioned && op.ID == r.accepted {
		return false, ""
	}
	for _, id := range target {
		report := r.reports[id]
		if slices.Contains(report.unrepaired, p.ID) {
			why = fmt.Sprintf("%s has a damaged range on node %d, and node %s may hold the only intact copy: see cordwood cluster health",
				partitionName(image, p), id, metadata.NodeList(removed))
			if decommissioned {
				why += ", or cancel the decommission and begin it with --accept-data-loss"
			}
			return true, why
		}
		if b := image.Broker(id); b.Alive() && b.Epoch != report.epoch {
			held = true
		}
	}
	return held, ""
}

package sim

import (
	"slices"

	"cordwood/fsm/control"
	"cordwood/fsm/metadata"
)

// This file checks I16: a planned change of leader loses no acknowledged record, whatever its acks.

// shutDown is a step of a controlled shutdown. The node stops once its successors have caught up.
const shutDown Action = "shut down"

// plannedChanges is what the check remembers.
type plannedChanges struct {
	ended       map[int32]bool // the leader epochs that a prepared change has ended
	countedAcks []countedAck   // since the last change of a broker
	transfer    *control.Transfer
	transferred int32 // the leader epoch of transfer
}

// countedAck is a record that was acknowledged by a count, while all nodes were alive.
type countedAck struct {
	epoch    int32
	offset   int64
	recordID int
}

func plannedProfile() Profile {
	return Profile{Name: "planned", Nodes: 4, Replicas: 3, Steps: 1000, mostlyAcksOne: true,
		Weights: baseWeightsWith(map[Action]int{Elect: 25, Move: 10, shutDown: 6, Controller: 4, Time: 20, Control: 120, Start: 120, Flush: 80,
			Min: 2}),
		Expect: []string{"planned election", "planned removal of the leader", "planned shutdown", "weak record survived a planned change"}}
}

// transferLeadership requests leadership transfers.
func (w *World) transferLeadership(starts []control.Start) []*control.Transfer {
	transfers := w.term.reconciler.HandOver(starts, w.image(), w.now)
	if len(starts) > 0 {
		w.planned.transfer, w.planned.transferred = transfers[0], starts[0].LeaderEpoch
	}
	return transfers
}

// isPrepared reports whether a proposal ends a leader epoch whose leader has reported that it is ready.
func (w *World) isPrepared(p *control.Proposal) bool {
	ready := w.planned.transfer != nil && w.planned.transfer.Ready() && w.planned.transferred == w.partitionState().LeaderEpoch
	return ready && (p.Items[0].Move != nil || p.Items[0].Kind == control.KindPreferred)
}

// notePlanned records a command that has replaced the leader of old by plan.
func (w *World) notePlanned(m *message, old *metadata.Partition) {
	if old.Leader == metadata.NoNode || w.partitionState().Leader == old.Leader {
		return
	}
	if _, finishes := m.cmd.(*metadata.FinishChange); finishes {
		w.endPlanned(old.LeaderEpoch, "planned removal of the leader")
	} else if m.prepared {
		w.endPlanned(old.LeaderEpoch, "planned election")
	}
}

func (w *World) endPlanned(epoch int32, class string) {
	if w.planned.ended == nil {
		w.planned.ended = map[int32]bool{}
	}
	w.planned.ended[epoch] = true
	w.count(class)
}

// shutDown stops a node as the broker does after SIGTERM, or brings that closer.
func (w *World) shutDown(n *node) {
	if !n.isRegistered() || !w.image().Broker(n.id).Alive() || n.replicas.ShutdownStep() > 0 {
		return
	}
	p, weak := w.partitionState(), w.planned.countedAcks
	leads := n.leader() != nil && n.leader().Epoch() == p.LeaderEpoch
	w.apply(&metadata.FenceBrokers{Brokers: []metadata.BrokerEpoch{n.epoch()}, Draining: true, Reason: "sim"})
	if leads && len(p.ISR) > 1 {
		w.planned.countedAcks = weak // this change of a broker is no fault
		w.endPlanned(p.LeaderEpoch, "planned shutdown")
	}
	n.stop()
}

// checkCountedAck checks a write that was acknowledged by a count, and remembers it.
func (w *World) checkCountedAck(s *produceCall) {
	last := s.result.BaseOffset + int64(len(s.recordIDs)) - 1
	if w.planned.ended[s.epoch] && last >= int64(len(w.shadow.committed)) {
		w.fail("I16: node %d acknowledges the uncommitted offset %d after it was replaced by plan", s.to.id, last)
	}
	for _, image := range []*metadata.Image{w.image(), w.images[s.to.applied]} {
		if slices.ContainsFunc(w.ids(), func(id int32) bool { return !image.Broker(id).MayLead() }) {
			return
		}
	}
	w.planned.countedAcks = append(w.planned.countedAcks, countedAck{s.epoch, last, s.recordIDs[len(s.recordIDs)-1]})
}

// checkSuccessor checks that a new leader has what its predecessor acknowledged, if the change was planned.
func (w *World) checkSuccessor(n *node, epoch int32) {
	log := n.replica().Log()
	for _, a := range w.planned.countedAcks {
		if a.epoch != epoch-1 || !w.planned.ended[a.epoch] || a.offset < log.StartOffset() {
			continue
		}
		if a.offset >= log.EndOffset() || w.entryAt(log, a.offset).recordID != a.recordID {
			w.fail("I16: node %d leads epoch %d without record %d, which was acknowledged at %d", n.id, epoch, a.recordID, a.offset)
		}
		w.count("weak record survived a planned change")
	}
}

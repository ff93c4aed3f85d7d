package sim

import "cordwood/fsm/metadata"

// deletions follows the DeleteRecords requests of clients.
type deletions struct {
	pending []pendingDeletion
	// acked is the highest log start offset that was acknowledged since the unsafe election of lossEpoch, in leaderEpoch.
	acked                  int64
	lossEpoch, leaderEpoch int32
}

type pendingDeletion struct {
	node        int32
	leaderEpoch int32
	end         int64
}

// deleteRecords sends a DeleteRecords request to a node that leads. checkDeletions takes its response.
func (w *World) deleteRecords(n *node, end int64) error {
	w.tier.deleted = max(w.tier.deleted, end)
	p := n.replica()
	if err := p.RaiseStart(end); err != nil {
		return err
	}
	if w.remote() == nil { // checkTier covers the others
		w.deletions.pending = append(w.deletions.pending, pendingDeletion{n.id, p.Leader().Epoch(), end})
	}
	return nil
}

// checkDeletions checks D1: no leader serves records whose deletion was acknowledged. An unsafe election may reuse their offsets.
func (w *World) checkDeletions() {
	d, head := &w.deletions, w.partitionState()
	if d.lossEpoch != head.LossEpoch {
		d.acked, d.lossEpoch = 0, head.LossEpoch
	}
	var waiting []pendingDeletion
	for _, request := range d.pending {
		n := w.node(request.node)
		if l := n.leader(); l == nil || l.Epoch() != request.leaderEpoch {
			continue
		}
		done, err := n.replicas.DeletionDone(n.replica(), request.end)
		switch {
		case err != nil:
		case !done:
			waiting = append(waiting, request)
		case request.leaderEpoch >= d.lossEpoch && request.end > d.acked:
			w.count("deletion acknowledged")
			d.acked, d.leaderEpoch = request.end, request.leaderEpoch
		}
	}
	d.pending = waiting
	if head.Leader == metadata.NoNode || w.remote() != nil {
		return
	}
	n := w.node(head.Leader)
	if l := n.leader(); l != nil && l.Epoch() == head.LeaderEpoch && n.replica().LogStart() < d.acked {
		w.fail("D1: node %d serves records from %d on, but the deletion of those below %d was acknowledged in epoch %d", n.id,
			n.replica().LogStart(), d.acked, d.leaderEpoch)
	}
}

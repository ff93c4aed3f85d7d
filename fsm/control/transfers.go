package control

import (
	"maps"
	"slices"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// TransferTimeout is the least timeout for a transferee to catch up. It includes the heartbeat that notifies the leader.
const TransferTimeout = 1500 * time.Millisecond

// MaxTransfers is how many leadership transfers should be requested at a time. One heartbeat response can carry them.
const MaxTransfers = maxHeartbeatItems

// plannedAttempts is how often the leader of a drained or decommissioned node pauses for a transferee that lags. Together they outlast
// the session of a hung one, which is then not elected.
const plannedAttempts = 3

// Transfer prepares a leadership transfer: the leader pauses appends until the target has caught up, so that the change of leader loses
// no acknowledged record. fsm/partition/transfer.go has the leader's side, and the reason why that is enough.
type Transfer struct {
	start    Start
	leader   metadata.BrokerEpoch
	deadline time.Time
	attempts int    // that have timed out
	sent     bool   // sent to the leader
	ready    bool   // the leader reported that the target has caught up
	readyPE  *int32 // the partition epoch in which that report holds; nil from an earlier release
}

// Ready reports whether the transferee has all of its leader's log.
func (h *Transfer) Ready() bool { return h.ready }

// Deadline is when the transfer times out.
func (h *Transfer) Deadline() time.Time { return h.deadline }

// prepares reports whether h belongs to s.
func (h *Transfer) prepares(s Start) bool {
	return h != nil && h.start.LeaderEpoch == s.LeaderEpoch && h.start.Target == s.Target
}

// planTransfers starts the automatic transfers whose transferees have caught up, and those that may not wait any longer.
func (l *planner) planTransfers() {
	for id, h := range l.transfers {
		p := l.image.Partition(id)
		switch {
		case !h.start.automatic || p.Leader == metadata.NoNode:
		case h.ready:
			l.ready = append(l.ready, h.start)
		case l.now.Before(h.deadline):
			l.requeueAt(h.deadline)
		default: // pruneTransfers has kept it: the leader is demoted
			l.ready = append(l.ready, automaticStart(p, h.start.Target, KindRelieved))
		}
	}
}

// HandOver queues transfers for the leaders, replacing any in progress for these partitions. Next starts the transfers of a Plan. For
// an operator's transfers the caller calls Begin for each one that is ready or has timed out, or else GiveUp.
func (d *Reconciler) HandOver(starts []Start, image *metadata.Image, now time.Time) []*Transfer {
	d.level = image.Level()
	out := make([]*Transfer, len(starts))
	for i, s := range starts {
		out[i] = &Transfer{
			start: s, leader: metadata.BrokerEpoch{ID: s.Leader, Epoch: image.BrokerEpoch(s.Leader)},
			deadline: now.Add(d.transferTimeout()), ready: s.Leader == metadata.NoNode,
		}
		d.transfers[s.Partition] = out[i]
	}
	return out
}

// transferTimeout grows with the pause, as the heartbeat interval may: both follow from the session timeout.
func (d *Reconciler) transferTimeout() time.Duration {
	return max(TransferTimeout, d.opt.HandoverPause*3/2)
}

// GiveUp removes transfers that HandOver returned for the same starts, whether they are ready or not.
func (d *Reconciler) GiveUp(starts []Start, transfers []*Transfer) {
	for i, s := range starts {
		if d.transfers[s.Partition] == transfers[i] {
			delete(d.transfers, s.Partition)
		}
	}
}

// Asked returns the transfers to send to a leader. Each is sent once; its pause times out on the leader.
func (d *Reconciler) Asked(broker metadata.BrokerEpoch) (items []metadata.LeaderTransfer) {
	var ids []record.PartitionID
	for id, h := range d.transfers {
		if h.leader == broker && !h.sent {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, metadata.ComparePartitions)
	for _, id := range ids[:min(len(ids), maxHeartbeatItems)] {
		h := d.transfers[id]
		h.sent = true
		items = append(items, metadata.LeaderTransfer{Partition: id, LeaderEpoch: h.start.LeaderEpoch, To: h.start.Target,
			PauseMS: int32(d.opt.HandoverPause.Milliseconds())})
	}
	return items
}

// Ready records a leader's report that transferees have caught up. It ignores stale epochs.
func (d *Reconciler) Ready(broker metadata.BrokerEpoch, items []metadata.LeaderTransfer) {
	for _, i := range items {
		if h := d.transfers[i.Partition]; h != nil && h.leader == broker && h.start.LeaderEpoch == i.LeaderEpoch && h.start.Target == i.To {
			h.ready, h.readyPE = true, i.PartitionEpoch
		}
	}
}

// pruneTransfers drops transfers whose leader epoch has ended or that have timed out, and forgets ready reports that no longer hold.
func (d *Reconciler) pruneTransfers(image *metadata.Image, now time.Time) {
	maps.DeleteFunc(d.transfers, func(id record.PartitionID, h *Transfer) bool {
		p := image.Partition(id)
		if p == nil || p.LeaderEpoch != h.start.LeaderEpoch {
			return true
		}
		if h.readyPE != nil && *h.readyPE < p.PartitionEpoch {
			h.ready, h.readyPE = false, nil // the leader reports again if it is still paused
		}
		switch {
		case !h.start.automatic:
			return !now.Before(h.deadline)
		case checkTransferee(p, h.start.Target, image.Broker) != nil:
			return true
		case now.Before(h.deadline):
			return false
		case h.start.byISR && d.isDemoted(p.Leader) && !d.isDemoted(h.start.Target):
			d.retryTransfer(h, now)
			return false
		}
		d.backOffMove(id, now)
		return true
	})
}

// retryTransfer requests a transfer again that has timed out, if its leader is healthy and can afford to wait. Otherwise planTransfers
// elects the transferee as it is.
func (d *Reconciler) retryTransfer(h *Transfer, now time.Time) {
	h.attempts++
	_, drained := d.drained[h.leader.ID]
	planned := drained || slices.Contains(d.leaving, h.leader.ID)
	if planned && h.attempts < plannedAttempts {
		h.sent = false
		h.deadline = now.Add(d.transferTimeout())
	}
}

// checkTransferee returns why leadership cannot move to a replica, by the partition's commit rule.
func checkTransferee(p *metadata.Partition, target int32, broker metadata.Brokers) error {
	if p.Rule.ElectBy() == metadata.RuleQuorum {
		return checkMove(p, target, broker)
	}
	return metadata.CheckCandidate(p, target, broker)
}

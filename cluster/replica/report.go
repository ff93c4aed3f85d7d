package replica

import (
	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// Reports returns log end reports for elections. It omits partitions that have a leader, are not hosted here or are damaged. A log that
// needs an fsync first is reported later, through SessionChanged.
func (m *Manager) Reports(ids []record.PartitionID) []metadata.ReplicaReportItem {
	var out []metadata.ReplicaReportItem
	for _, id := range ids {
		if p := m.find(id); p != nil {
			if r, ok := p.Report(); ok {
				out = append(out, r)
			}
		}
	}
	return out
}

// Report returns this replica's log end, after it has fenced all earlier epochs. ok is false if the log must be synced first; the
// report follows the fsync then.
func (p *Partition) Report() (r metadata.ReplicaReportItem, ok bool) {
	if !p.mayReport() {
		return r, false // without waiting for an append in flight: if its disk hangs, so would the node's heartbeats
	}
	p.writeMu.Lock()
	defer p.writeMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	r, ok = p.reportNow()
	if !ok && p.may(toReport) {
		p.reportPending = true
		p.node.flush(p)
	}
	return r, ok
}

func (p *Partition) mayReport() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.may(toReport)
}

// reportForElection sends an unsolicited report under the quorum rule. The caller holds writeMu and mu.
func (p *Partition) reportForElection() {
	if p.rec.Rule.ElectBy() != metadata.RuleQuorum || !p.may(toReport) {
		return
	}
	if r, ok := p.reportNow(); ok {
		p.node.report(r)
		return
	}
	p.reportPending = true
	p.node.flush(p)
}

// reportNow returns the report, unless the log needs an fsync first: what is reported must survive a power loss. Nothing is appended
// while there is no leader, so a log that was synced stays so. The caller holds mu.
func (p *Partition) reportNow() (r metadata.ReplicaReportItem, ok bool) {
	if !p.may(toReport) || partition.Position(p.rec, p.log) < p.log.EndOffset() {
		return r, false
	}
	r = metadata.ReplicaReportItem{Partition: p.id, Epoch: p.rec.LeaderEpoch, LastEpoch: p.log.LastEpoch(), End: p.log.EndOffset(),
		HW: p.log.RecalledHighWatermark(), Partial: partial(p.log)}
	if recordEpoch := partition.EpochBefore(r.End, p.log); recordEpoch < r.LastEpoch {
		r.RecordEpoch = &recordEpoch
	}
	if fork := p.log.Fork(); fork != nil {
		r.CommonEpoch = &fork.CommonEpoch
		// An unsafe election of the lost history may have chosen a log with other records in the common epochs.
		electedUnsafely := fork.LossEpoch > fork.CommonEpoch
		if end := partition.CommonEnd(fork, p.log); end >= p.log.StartOffset() && !electedUnsafely {
			r.CommonEnd, r.CommonEndEpoch = end, new(partition.EpochBefore(end, p.log))
		}
	}
	return p.withoutContradicted(r), true
}

package replica

import (
	"slices"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

// OpenTxns returns the open transactions of the partitions that this node leads, sorted by partition and first offset.
func (m *Manager) OpenTxns() []partition.OpenTxn {
	var out []partition.OpenTxn
	for _, p := range m.withOpenTxns() {
		if open, err := p.openTxns(); err == nil {
			out = append(out, open...)
		}
	}
	return out
}

// withOpenTxns returns the hosted partitions that have an open transaction, sorted.
func (m *Manager) withOpenTxns() (parts []*Partition) {
	for _, log := range m.opt.Dir.LogsWithOpenTxns() {
		if p := m.find(log.ID()); p != nil && p.log == log {
			parts = append(parts, p)
		}
	}
	slices.SortFunc(parts, func(a, b *Partition) int { return metadata.ComparePartitions(a.id, b.id) })
	return parts
}

// OpenTxnsOf returns the open transactions of one partition, or an error if this node does not lead it.
func (m *Manager) OpenTxnsOf(id record.PartitionID) ([]partition.OpenTxn, error) {
	p := m.find(id)
	if p == nil {
		_, _, err := m.notHosted(id)
		return nil, err
	}
	return p.openTxns()
}

// OrphansFound receives a value when OpenTxns may have new orphaned transactions.
func (m *Manager) OrphansFound() <-chan struct{} { return m.orphans }

func (m *Manager) orphansFound() { m.orphans.Wake() }

func (p *Partition) openTxns() ([]partition.OpenTxn, error) {
	p.mu.Lock()
	l, err := p.leads(record.NoEpoch)
	if err == nil && p.rec.Importing() { // they belong to the source's coordinator
		err = metadata.ErrReadOnly
	}
	p.mu.Unlock()
	if err == nil {
		err = p.log.CheckProducerState()
	}
	if err != nil {
		return nil, err
	}
	open := p.log.OpenTxns()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != l {
		return nil, partition.ErrNotLeader
	}
	out := make([]partition.OpenTxn, len(open))
	for i, t := range open {
		out[i] = partition.OpenTxn{Partition: p.id, LeaderEpoch: l.Epoch(), ProducerID: t.ProducerID, ProducerEpoch: t.Epoch,
			CoordinatorEpoch: t.CoordinatorEpoch, FirstOffset: t.FirstOffset, Since: t.Since, Orphaned: p.orphaned(t)}
	}
	return out, nil
}

// orphaned reports whether the producer has an open transaction whose marker may be lost. No leader extends such a transaction, so
// its batches stay older than the loss epoch, and every later leader reaches the same result. The caller holds mu.
func (p *Partition) orphaned(t logstore.ProducerTxn) bool {
	if t.FirstOffset < 0 {
		return false
	}
	predatesLoss := max(t.LeaderEpoch, 0) < p.rec.LossEpoch
	spansLostRange := slices.ContainsFunc(p.rec.Lost, func(r metadata.LostRange) bool {
		return t.FirstOffset < r.End && p.log.EpochAt(r.From) == r.Epoch
	})
	return predatesLoss || spansLostRange || p.txns.superseded[t.FirstOffset]
}

// supersede marks an open transaction as orphaned because the coordinator is at a later one, which happens if the coordinator lost
// state. The caller holds mu.
func (p *Partition) supersede(t logstore.ProducerTxn) error {
	if p.txns.superseded == nil {
		p.txns.superseded = map[int64]bool{}
	}
	p.txns.superseded[t.FirstOffset] = true
	p.node.orphansFound()
	return partition.ErrTxnUnresolved
}

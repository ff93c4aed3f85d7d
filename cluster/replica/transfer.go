package replica

import (
	"cordwood/fsm/metadata"
)

// transfer is a pause in a leader's appends before a planned change of leader. partition.Leader decides when it begins and ends.
type transfer struct {
	done chan struct{} // closed when appends may continue
}

// HandOver prepares leadership transfers. Each partition pauses appends, reports in a heartbeat when the transferee has caught up, and
// resumes after PauseMS if it still leads. Partitions that this node does not lead in that epoch are skipped.
func (m *Manager) HandOver(items []metadata.LeaderTransfer) {
	for _, h := range items {
		if p := m.find(h.Partition); p != nil {
			p.Pause(h)
		}
	}
}

// Pause begins a transfer. It returns nil if this replica does not lead in the epoch of h. It does not wait for an append in flight,
// whose disk may hang.
func (p *Partition) Pause(h metadata.LeaderTransfer) *transfer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil || p.leader.Epoch() != h.LeaderEpoch {
		return nil
	}
	p.apply(p.leader.BeginTransfer(h, p.node.brokers(), p.log, p.node.now()))
	return p.transfer
}

// Paused reports whether this replica leads and its appends wait for a leadership transfer: Produce would block.
func (p *Partition) Paused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.transfer != nil
}

// updatePause makes appends wait exactly while the leader is paused. Afterwards they continue, or fail where this replica does not lead
// any more. The caller holds mu.
func (p *Partition) updatePause() {
	paused := p.leader != nil && p.leader.Paused()
	switch {
	case paused && p.transfer == nil:
		p.transfer = &transfer{done: make(chan struct{})}
	case !paused && p.transfer != nil:
		close(p.transfer.done)
		p.transfer = nil
	}
}

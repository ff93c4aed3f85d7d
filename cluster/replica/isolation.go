package replica

import (
	"errors"
	"maps"
	"slices"
	"time"

	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// minFollowerSilence keeps a short FetchWaitMax from making a busy follower look absent.
const minFollowerSilence = time.Second

// SetSessionExpired records whether a controller may have fenced this node without being able to tell it. If so, the leaders whose
// followers have stopped fetching are isolated, and each call completes the requests that wait at them. Repeat it while the state
// lasts, because followers can stop later.
//
// An isolated leader rejects clients that it cannot serve, so that they look for its successor. It keeps its role, since there may be
// no successor, and serves again when a follower or the controller returns. Safety never depends on this.
func (m *Manager) SetSessionExpired(expired bool) {
	if !expired {
		m.expiredAt.Store(nil)
		return
	}
	now := m.now()
	m.expiredAt.CompareAndSwap(nil, &now)
	m.mu.RLock()
	parts := slices.Collect(maps.Values(m.parts))
	m.mu.RUnlock()
	for _, p := range parts {
		p.releaseIfIsolated()
	}
}

// Isolated reports whether this node is an isolated leader of a partition that accepts no writes. See SetSessionExpired.
func (m *Manager) Isolated(id record.PartitionID) bool {
	p := m.find(id)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isolated() && !p.acceptsIsolatedWrites()
}

// RejectingWrites counts the partitions in which this node, as leader, rejects even acks=1: because it is isolated, or because too few
// followers have fetched within Options.LagMax.
func (m *Manager) RejectingWrites() (isolated, notFetched int) {
	now := m.now()
	for _, p := range m.unsorted() {
		p.mu.Lock()
		if p.leader != nil {
			p.refreshLastFetch(p.leader)
			if p.isolated() && !p.acceptsIsolatedWrites() {
				isolated++
			} else if p.leader.RejectsAllWrites(now) {
				notFetched++
			}
		}
		p.mu.Unlock()
	}
	return isolated, notFetched
}

// RejectingAcksAll returns the partitions in which this node, as leader, would reject a write with acks=all for the state of its
// replicas, each with the producer's error. The topic's min.acks applies.
func (m *Manager) RejectingAcksAll() map[record.PartitionID]error {
	rejecting := map[record.PartitionID]error{}
	for _, p := range m.unsorted() {
		if err := p.acksAllRejection(); err != nil {
			rejecting[p.id] = err
		}
	}
	return rejecting
}

// acksAllRejection is the rejection of a write with acks=all, or nil if this replica does not lead.
func (p *Partition) acksAllRejection() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return nil
	}
	return p.rejection(p.minAcks.applyTo(partition.AcksOf(partition.AcksAll)), p.node.now())
}

func (m *Manager) sessionExpired() bool { return m.expiredAt.Load() != nil }

// isolatedWrites reports whether Options.IsolatedWrites is set and the clients have been redirected.
func (m *Manager) isolatedWrites() bool {
	since := m.expiredAt.Load()
	return m.opt.IsolatedWrites && since != nil && m.now().Sub(*since) >= partition.RedirectPeriod
}

// acceptsIsolatedWrites reports whether this replica accepts acks=0 and acks=1 although it is isolated. The caller holds mu and leads.
func (p *Partition) acceptsIsolatedWrites() bool {
	return p.node.isolatedWrites() && p.leader.NeedsNoFollower()
}

// followerSilence is how long a follower may go without fetching. An idle one fetches once per FetchWaitMax.
func (m *Manager) followerSilence() time.Duration {
	return max(2*m.opt.FetchWaitMax, minFollowerSilence)
}

// isolated reports whether this replica leads, but neither the controller nor its followers confirm that. The caller holds mu.
func (p *Partition) isolated() bool {
	if !p.node.sessionExpired() || p.leader == nil {
		return false
	}
	p.refreshLastFetch(p.leader)
	return p.leader.MayBeReplaced(p.node.followerSilence(), p.node.now())
}

// mayAppend returns the reason why the leader must not append a batch. A coordinator never gets ErrNotLeader from an isolated leader:
// it would discard its state, which it cannot load again while the log is uncommitted. The caller holds mu and leads.
func (p *Partition) mayAppend(acks partition.Acks, coordinator bool, now time.Time) error {
	err := p.rejection(acks, now)
	isolated := errors.Is(err, partition.ErrNotLeader)
	switch {
	case isolated && coordinator:
		return partition.ErrNotEnoughReplicas
	case err != nil && !isolated:
		p.apply(p.leader.OnRejected(p.node.brokers(), p.log, now))
	}
	return err
}

// rejection returns the error for a write that arrives now: ErrNotLeader from an isolated leader, else the result of Admit. It changes
// neither the ISR nor anything that a later write sees, so monitoring may call it. The caller holds mu and leads.
func (p *Partition) rejection(acks partition.Acks, now time.Time) error {
	exempt := acks.LeaderOnly() && p.acceptsIsolatedWrites()
	if p.isolated() && !exempt {
		return partition.ErrNotLeader
	}
	p.refreshLastFetch(p.leader)
	return p.leader.Admit(acks, p.node.brokers(), now)
}

// readableEnd returns the offset up to which a consumer may read. The caller holds mu and leads.
func (p *Partition) readableEnd(readCommitted bool) int64 {
	if readCommitted {
		return min(p.log.LastStableOffset(), p.leader.HighWatermark())
	}
	return p.leader.HighWatermark()
}

// releaseIfIsolated completes the waiting requests of clients. Produce requests time out, because their batches may still be committed
// and librdkafka and franz-go take NOT_LEADER_OR_FOLLOWER to mean that nothing was written.
func (p *Partition) releaseIfIsolated() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isolated() {
		return
	}
	for _, a := range p.waits.Take(func(a *ack) bool { return a.internal == nil }) {
		a.done(partition.ErrTimedOut)
	}
	p.notifyReaders()
}

package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore"
	"cordwood/logstore/record"
)

const (
	maxRepairs       = 8 // replicas at the same time
	minRepairBackoff = 50 * time.Millisecond
	maxRepairBackoff = 2 * time.Second
)

// repairQueue schedules the repair of the replicas that have damaged ranges.
type repairQueue struct {
	repaired, fetchedBytes atomic.Int64

	mu      sync.Mutex // a leaf lock
	states  map[*Partition]*repairState
	running int
}

// repairState is what one repairAttempt leaves for the next.
type repairState struct {
	running  bool
	due      time.Time
	failures int                    // attempts in a row that have left damage
	blocked  map[int64]blockedRange // by first offset; never changed in place
	loss     metadata.RangeLoss     // sent with every heartbeat if it has ranges
	forced   metadata.LostRange     // the offsets that an operator is giving up
}

// repairLoop starts attempts as they become due. It has no timer while all logs are intact.
func (m *Manager) repairLoop(ctx context.Context) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	for {
		due, damaged := m.dueRepairs()
		for _, a := range due {
			attempts.Go(func() { m.attemptRepair(ctx, a) })
		}
		var retry <-chan time.Time
		if damaged {
			retry = time.After(minRepairBackoff)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.opt.Dir.DamageFound():
		case <-retry:
		}
	}
}

// dueRepairs returns the attempts to run now, the longest due first, and whether there may be more later.
func (m *Manager) dueRepairs() (due []*repairAttempt, more bool) {
	logs := m.opt.Dir.LogsToRepair()
	damaged := map[*Partition]bool{}
	for _, log := range logs {
		if p := m.find(log.ID()); p != nil && p.log == log {
			damaged[p] = true
		}
	}
	q := &m.repairs
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.states, func(p *Partition, s *repairState) bool { return !damaged[p] && !s.running })
	for p := range damaged {
		if q.states[p] == nil {
			q.states[p] = &repairState{}
		}
	}
	byDue := func(a, b *Partition) int { return q.states[a].due.Compare(q.states[b].due) }
	for _, p := range slices.SortedFunc(maps.Keys(damaged), byDue) {
		s, rec := q.states[p], m.record(p.id)
		if s.running || rec == nil || q.running == maxRepairs || m.now().Before(s.due) {
			continue
		}
		s.running = true
		q.running++
		due = append(due, &repairAttempt{m: m, p: p, rec: rec, previous: *s, silent: map[int32]bool{}, blocked: map[int64]blockedRange{}})
	}
	return due, len(logs)+len(q.states) > 0
}

// attemptRepair runs an attempt and schedules the next.
func (m *Manager) attemptRepair(ctx context.Context, a *repairAttempt) {
	err := a.run(ctx)
	if err != nil && !errors.Is(err, record.ErrClosed) {
		a.p.logger().Warn("failed to complete a repair: retrying", "err", err)
	}
	q := &m.repairs
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.states[a.p]
	q.running--
	s.running = false
	s.blocked = a.blocked
	s.loss = metadata.RangeLoss{
		Partition: a.p.id, LeaderEpoch: a.rec.LeaderEpoch, Ranges: a.lost, LogStart: a.p.logStart(), Forced: a.forced,
	}
	s.failures++
	newLoss := !slices.Equal(a.lost, a.previous.loss.Ranges)
	if err == nil && len(a.blocked) == 0 || newLoss || s.forced != a.previous.forced {
		s.failures = 0
	}
	s.due = m.now()
	if s.failures > 0 {
		s.due = s.due.Add(min(minRepairBackoff<<min(s.failures-1, 10), maxRepairBackoff))
	}
	if newLoss {
		m.session.changed.Wake()
	}
}

// forceLoss sets the offsets that an operator is giving up.
func (m *Manager) forceLoss(p *Partition, offsets metadata.LostRange) {
	q := &m.repairs
	q.mu.Lock()
	defer q.mu.Unlock()
	if s := q.states[p]; s != nil && s.forced != offsets {
		s.forced = offsets
		s.due = time.Time{}
		s.failures = 0
	}
}

// proposedLosses returns the ranges that this node's leaders are giving up, until the metadata has them.
func (m *Manager) proposedLosses() (losses []metadata.RangeLoss) {
	q := &m.repairs
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.states {
		added, err := m.image().NewlyLost(metadata.BrokerEpoch{ID: m.opt.NodeID, Epoch: m.brokerEpoch()}, &s.loss)
		if err == nil && len(added) > 0 {
			losses = append(losses, s.loss)
		}
	}
	slices.SortFunc(losses, func(a, b metadata.RangeLoss) int { return metadata.ComparePartitions(a.Partition, b.Partition) })
	return losses
}

// unrepaired returns the replicas that lack records because of a damaged range.
func (m *Manager) unrepaired() (ids []record.PartitionID) {
	for _, log := range m.opt.Dir.LogsToRepair() {
		if _, damaged := log.FirstDamaged(log.StartOffset()); damaged {
			ids = append(ids, log.ID())
		}
	}
	slices.SortFunc(ids, metadata.ComparePartitions)
	return ids
}

// DamagedRanges returns the offsets that a log cannot serve, and why they are not repaired yet.
func (m *Manager) DamagedRanges(log *logstore.Log) (ranges []partition.DamagedRange) {
	p := m.find(log.ID())
	var blocked map[int64]blockedRange
	m.repairs.mu.Lock()
	if s := m.repairs.states[p]; s != nil {
		blocked = s.blocked
	}
	m.repairs.mu.Unlock()
	for _, d := range log.DamagedRanges() {
		r := partition.DamagedRange{From: max(d.From, log.StartOffset()), End: d.End, Unreadable: d.Unreadable, Blocker: partition.RepairPending}
		if b := blocked[d.From]; b.blocker != "" {
			r.Blocker, r.Detail = b.blocker, b.detail
		}
		if r.From < r.End {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// RepairCounts returns how many ranges this process has repaired, and how many bytes it has fetched for them.
func (m *Manager) RepairCounts() (ranges, bytes int64) {
	return m.repairs.repaired.Load(), m.repairs.fetchedBytes.Load()
}

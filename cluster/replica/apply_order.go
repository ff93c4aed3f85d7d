package replica

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
	"cordwood/logstore/record"
)

// One request can create or delete thousands of logs, which takes minutes on a slow disk. An election must not wait for that. So Apply
// changes the roles first, and interrupts the creations and deletions when the next delta arrives. Their partitions stay in the backlog,
// and the next Apply treats them as part of its own delta.
//
// That is safe because deltas may be merged anyway: for a partition in the backlog, the two deltas were merged. No replica in it leads
// or fetches: one that awaits its deletion is suspended, and one that does not exist yet acknowledges and reports nothing.

const (
	createBatch = 64 // logs that share the fsyncs of their creation
	deleteBatch = 4  // logs that a worker deletes before it looks for the next delta
)

// reconcileAll reconciles the partitions and the backlog with the image. Creations precede deletions, which no client waits for, unless a
// new topic needs the directory names of a deleted one. The caller holds reconcileMu.
func (m *Manager) reconcileAll(ids []record.PartitionID, image *metadata.Image) error {
	removed, kept, added := m.splitByWork(m.takeBacklogWith(ids), image)
	added, recreated := m.splitByReusedName(added, removed, image)
	reconcile := func(id record.PartitionID) error { return m.reconcile(id, image) }
	create := func(ids []record.PartitionID) error { return m.createReplicas(ids, image) }
	creations := batches{size: createBatch, workers: m.opt.SyncWorkers, interrupted: m.opt.DeltaWaits}
	deletions := batches{size: deleteBatch, workers: m.opt.Workers, interrupted: m.opt.DeltaWaits}

	for _, id := range removed {
		m.suspend(id)
	}
	keptErr := m.forEachParallel(kept, reconcile)
	added, createErr := creations.run(added, create)
	removed, deleteErr := deletions.run(removed, oneByOne(reconcile))
	var recreateErr error
	if len(removed) == 0 {
		recreated, recreateErr = creations.run(recreated, create)
	}
	m.setBacklog(slices.Concat(added, removed, recreated))
	return errors.Join(keptErr, createErr, deleteErr, recreateErr)
}

// suspend ends the role of a replica that awaits its deletion, without waiting for the disk. Its other replicas may be gone already, so a
// leader would report them as lagging, and would keep clients waiting for them. If the partition is assigned to this node again
// meanwhile, the next View starts over.
func (m *Manager) suspend(id record.PartitionID) {
	p := m.find(id)
	p.mu.Lock()
	p.stepDown(partition.RoleIdle)
	p.leadershipLost()
	p.applyPending = true
	p.mu.Unlock()
	m.unfollow(id, metadata.NoNode)
}

// splitByWork tells the replicas to delete and those to create from all other partitions.
func (m *Manager) splitByWork(ids []record.PartitionID, image *metadata.Image) (removed, kept, added []record.PartitionID) {
	for _, id := range ids {
		p, rec := m.find(id), image.Partition(id)
		assigned := rec != nil && rec.IsReplica(m.opt.NodeID)
		switch {
		case p != nil && rec == nil, p != nil && !assigned && !p.isLeader():
			removed = append(removed, id)
		case p == nil && assigned && m.periodic.damagedLogOf(id) == nil:
			added = append(added, id)
		default:
			kept = append(kept, id)
		}
	}
	return removed, kept, added
}

// splitByReusedName separates the new replicas whose topic has the name of a deleted one, of which replicas are still to be removed.
func (m *Manager) splitByReusedName(added, removed []record.PartitionID, image *metadata.Image) (free, reused []record.PartitionID) {
	deletedNames := map[string]bool{}
	for _, id := range removed {
		if image.TopicByID(id.Topic) == nil {
			deletedNames[m.find(id).topic] = true
		}
	}
	for _, id := range added {
		if deletedNames[image.TopicByID(id.Topic).Name] {
			reused = append(reused, id)
		} else {
			free = append(free, id)
		}
	}
	return free, reused
}

func (p *Partition) isLeader() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader != nil
}

// takeBacklogWith empties the backlog, and returns ids followed by its other partitions. So a small new topic overtakes a large one.
func (m *Manager) takeBacklogWith(ids []record.PartitionID) []record.PartitionID {
	for _, id := range ids {
		delete(m.backlog, id)
	}
	earlier := slices.SortedFunc(maps.Keys(m.backlog), metadata.ComparePartitions)
	m.backlog = nil
	return slices.Concat(ids, earlier)
}

func (m *Manager) setBacklog(ids []record.PartitionID) {
	m.backlog = make(map[record.PartitionID]struct{}, len(ids))
	for _, id := range ids {
		m.backlog[id] = struct{}{}
	}
}

// HasBacklog reports whether the last Apply has left logs to create or delete.
func (m *Manager) HasBacklog() bool {
	m.reconcileMu.Lock()
	defer m.reconcileMu.Unlock()
	return len(m.backlog) > 0
}

// finishDeletions deletes the replicas in the backlog. The next process would keep those of deleted topics as stray directories.
func (m *Manager) finishDeletions() {
	m.reconcileMu.Lock()
	defer m.reconcileMu.Unlock()
	image := m.image()
	removed, _, _ := m.splitByWork(m.takeBacklogWith(nil), image)
	err := m.forEachParallel(removed, func(id record.PartitionID) error { return m.reconcile(id, image) })
	if err != nil {
		m.opt.Logger.Warn("failed to delete replicas before the shutdown", "err", err)
	}
}

// forEachParallel calls do for every id, several at a time, and joins the errors.
func (m *Manager) forEachParallel(ids []record.PartitionID, do func(record.PartitionID) error) error {
	_, err := batches{size: 1, workers: m.opt.Workers}.run(ids, oneByOne(do))
	return err
}

// oneByOne returns a function that calls do for every id of a batch, and joins the errors.
func oneByOne(do func(record.PartitionID) error) func([]record.PartitionID) error {
	return func(ids []record.PartitionID) (err error) {
		for _, id := range ids {
			err = errors.Join(err, do(id))
		}
		return err
	}
}

// batches divides partitions among workers.
type batches struct {
	size, workers int
	interrupted   func() bool // asked after each batch; nil: never
}

// run calls do for the batches, and joins the errors. After an interruption it returns the ids that no worker has taken. Each worker does
// at least one batch, so the work ends however often it is interrupted.
func (b batches) run(ids []record.PartitionID, do func([]record.PartitionID) error) (rest []record.PartitionID, err error) {
	var taken atomic.Int64
	errs := make([][]error, b.workers)
	work := func(worker int) {
		for {
			start := int(taken.Add(int64(b.size))) - b.size
			if start >= len(ids) {
				return
			}
			if err := do(ids[start:min(start+b.size, len(ids))]); err != nil {
				errs[worker] = append(errs[worker], err)
			}
			if b.interrupted != nil && b.interrupted() {
				return
			}
		}
	}
	var wait sync.WaitGroup
	for worker := 1; worker < b.workers && len(ids) >= max(8, worker*b.size+1); worker++ {
		wait.Go(func() { work(worker) })
	}
	work(0)
	wait.Wait()
	return ids[min(int(taken.Load()), len(ids)):], errors.Join(slices.Concat(errs...)...)
}

// Package history remembers recent changes and possible losses of partitions, in memory.
package history

import (
	"slices"
	"sync"
	"time"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// Limits on stored changes. When the total exceeds maxChanges, the per-partition limit is lowered.
const (
	maxChangesPerPartition = 20
	maxChanges             = 50_000
)

// History keeps the latest metadata changes of each partition for `cordwood partition history`. Raft's FSM goroutine writes to it, so
// it must be cheap: a change stores two pointers.
type History struct {
	mu           sync.Mutex                             // guards the fields below; never held over I/O
	changes      map[record.PartitionID][]metadata.Past // oldest first; at most perPartition entries each
	perPartition int                                    // in [1, maxChangesPerPartition]; never increases
	total        int                                    // entries in all lists; at most maxChanges while perPartition > 1

	losses map[lossKey]possibleLoss // separate from changes, where later entries would displace them

	lastElections map[record.PartitionID]unsafeElection // losses merges the offsets of several

	removed   int32     // node that was removed from the cluster last
	removedAt time.Time // zero: before this node's start
}

// New returns an empty history.
func New() *History {
	return &History{
		changes: map[record.PartitionID][]metadata.Past{}, perPartition: maxChangesPerPartition, losses: map[lossKey]possibleLoss{},
		lastElections: map[record.PartitionID]unsafeElection{},
	}
}

// Note records a delta. at is its time, or zero while the node replays metadata from before its start.
func (h *History) Note(d *metadata.Delta, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.noteRemoved(d, at)
	h.noteLosses(d, at)
	if d.Full { // from a snapshot: the changes before it were never seen
		clear(h.changes)
		clear(h.lastElections)
		h.total = 0
		return
	}
	millis := int64(0)
	if !at.IsZero() {
		millis = at.UnixMilli()
	}
	events := map[record.PartitionID][]metadata.Event{}
	for _, e := range d.Events {
		if e.Topic != "" {
			events[e.Partition] = append(events[e.Partition], e)
		}
	}
	for _, id := range d.Partitions {
		p := metadata.Past{Index: d.New.Index(), Time: millis, Old: d.Old.Partition(id), New: d.New.Partition(id), Events: events[id]}
		if p.New == nil {
			h.total -= len(h.changes[id])
			delete(h.changes, id)
			delete(h.lastElections, id)
			delete(h.losses, lossKey{PartitionID: id})
			delete(h.losses, lossKey{PartitionID: id, transaction: true})
			delete(h.losses, lossKey{PartitionID: id, givenUp: true})
			continue
		}
		h.keep(id, p)
	}
}

// noteRemoved remembers the last node that was removed. The caller holds mu.
func (h *History) noteRemoved(d *metadata.Delta, at time.Time) {
	if at.IsZero() || len(d.Brokers) == 0 && !d.Full {
		return
	}
	for b := range d.Old.Brokers() {
		if d.New.Broker(b.ID) == nil {
			h.removed, h.removedAt = b.ID, at
		}
	}
}

// LastRemoved returns the node that was removed from the cluster last, and when; a zero time if none was since this node's start.
func (h *History) LastRemoved() (node int32, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.removed, h.removedAt
}

// keep adds a change and drops the oldest ones beyond the bounds. The caller holds mu.
func (h *History) keep(id record.PartitionID, p metadata.Past) {
	h.changes[id] = append(h.changes[id], p)
	h.total++
	h.trim(id)
	for h.total > maxChanges && h.perPartition > 1 {
		h.perPartition /= 2
		for other := range h.changes {
			h.trim(other)
		}
	}
}

// trim drops a partition's oldest changes beyond h.perPartition. The caller holds mu.
func (h *History) trim(id record.PartitionID) {
	l := h.changes[id]
	if more := len(l) - h.perPartition; more > 0 {
		h.changes[id] = slices.Clone(l[more:]) // a copy, so that the old entries can be freed
		h.total -= more
	}
}

// Of returns the changes of one partition, oldest first.
func (h *History) Of(id record.PartitionID) []metadata.HistoryEntry {
	h.mu.Lock()
	changes := slices.Clone(h.changes[id])
	h.mu.Unlock()
	out := make([]metadata.HistoryEntry, 0, len(changes))
	for i := range changes {
		out = append(out, changes[i].Entry())
	}
	return out
}

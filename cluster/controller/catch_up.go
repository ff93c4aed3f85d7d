package controller

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"cordwood/cluster/loop"
)

// A follower catches up from the leader's raft log, or from its newest snapshot if the log has been compacted. If the leader cannot read
// them, raft repeats the same read forever, and the follower never becomes ready. But the leader's state machine in memory reflects every
// applied entry, so a new snapshot can replace whatever is unreadable. An unreadable entry that a snapshot covers is then equivalent to a
// compacted one. Only a leader's reads are treated in this way: damage must still keep a node from starting.

// replacementInterval limits the rate of snapshots if a new one does not help.
const replacementInterval = 5 * time.Second

// catchUpLog is raft's log. It makes a leader send a snapshot in place of an entry that it cannot read.
type catchUpLog struct {
	raft.LogStore
	controller *Controller
}

// GetLog implements raft.LogStore.
func (l catchUpLog) GetLog(index uint64, entry *raft.Log) error {
	c := l.controller
	err := l.LogStore.GetLog(index, entry)
	if err == nil || !c.leadsRaft() {
		return err
	}
	snapshots, listErr := c.node.snapshots.List() // the newest first
	if listErr != nil {
		return errors.Join(err, listErr)
	}
	var snapshotIndex uint64
	if len(snapshots) > 0 {
		snapshotIndex = snapshots[0].Index
	}
	// If List has omitted a damaged snapshot, raft needs the older snapshot's last entry to continue after it.
	if index >= snapshotIndex {
		c.snapshotNeeded.Wake()
	}
	if index > snapshotIndex {
		return err
	}
	if !errors.Is(err, raft.ErrLogNotFound) {
		if _, ok := c.logLimit.Pass("unreadable entry", time.Now()); ok {
			c.log.Warn("using a snapshot in place of an unreadable raft entry: run `cordwood cluster scrub`", "index", index, "err", err)
		}
	}
	return raft.ErrLogNotFound // raft sends a snapshot only after this exact value
}

// catchUpSnapshots is raft's snapshot store. It makes a leader replace a snapshot that it cannot read.
type catchUpSnapshots struct {
	raft.SnapshotStore
	controller *Controller
}

// Open implements raft.SnapshotStore.
func (s catchUpSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, state, err := s.SnapshotStore.Open(id)
	if err != nil && s.controller.leadsRaft() {
		s.controller.snapshotNeeded.Wake()
	}
	return meta, state, err
}

// leadsRaft reports whether raft runs and this node is its leader. It does not block, so raft's own goroutines may call it.
func (c *Controller) leadsRaft() bool { return c.ready.Load() && c.node.raft.State() == raft.Leader }

// takeNeededSnapshots takes a snapshot whenever the leader has nothing readable to send to a follower.
func (c *Controller) takeNeededSnapshots() {
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.snapshotNeeded:
		}
		if err := c.node.raft.Snapshot().Error(); err != nil {
			c.log.Warn("cannot take a snapshot in place of unreadable raft files: other nodes may not catch up", "err", err)
		} else {
			c.log.Warn("took a snapshot in place of unreadable raft files: run `cordwood cluster scrub`")
		}
		// Reads that failed before the snapshot need no second one. Raft repeats a read that still fails.
		select {
		case <-c.snapshotNeeded:
		default:
		}
		if !loop.Sleep(c.ctx, replacementInterval) {
			return
		}
	}
}

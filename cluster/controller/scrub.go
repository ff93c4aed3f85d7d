package controller

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"cordwood/cluster/controller/internal/raftstore"
	"cordwood/cluster/loop"
)

const (
	scrubAttempts = 10 // reads of a store that raft keeps changing
	scrubRetry    = 100 * time.Millisecond
)

// ScrubFiles verifies raft's files from the device, and replaces damaged snapshots by a new one. damage describes what it cannot
// rebuild. An error means that the files could not be checked. The controller must be running.
func (c *Controller) ScrubFiles(ctx context.Context) (rebuilt int, damage string, err error) {
	rebuilt, err = c.scrubSnapshots()
	if err == nil {
		err = c.scrubStore(ctx)
	}
	if errors.Is(err, raftstore.ErrDamaged) {
		return rebuilt, err.Error(), nil
	}
	return rebuilt, "", err
}

func (c *Controller) scrubStore(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		err := c.node.store.Scrub(filepath.Join(c.opt.DataDir, raftDir))
		if !errors.Is(err, raftstore.ErrChanged) || attempt == scrubAttempts || !loop.Sleep(ctx, scrubRetry) {
			return err
		}
	}
}

// scrubSnapshots returns how many snapshots it has replaced. The state machine in memory has everything that they held.
func (c *Controller) scrubSnapshots() (replaced int, err error) {
	damaged, err := c.node.snapshots.Scrub()
	if err != nil {
		return 0, err
	}
	for id, reason := range damaged {
		if err := c.node.raft.Snapshot().Error(); err != nil {
			return replaced, fmt.Errorf("%w, and a new snapshot failed: %w", reason, err)
		}
		if err := c.node.snapshots.Delete(id); err != nil {
			return replaced, fmt.Errorf("%w, and it cannot be deleted: %w", reason, err)
		}
		c.log.Warn("replaced a damaged raft snapshot", "err", reason)
		replaced++
	}
	return replaced, nil
}

package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/cmd/cordwood/internal/store"
)

const concurrentDeletes = 8

// PruneOptions configures Prune.
type PruneOptions struct {
	KeepFull int // per cluster and topic selection; at least 1
	// IncompleteAfter is how long an incomplete directory must be unchanged before it is deleted. 0 keeps them all.
	IncompleteAfter time.Duration
	DryRun          bool
}

// Pruned is the result of Prune.
type Pruned struct {
	Deleted    []string `json:"deleted"`    // ids of backups, and names of incomplete directories
	Kept       []string `json:"kept"`       // ids of backups
	Incomplete []string `json:"incomplete"` // directories that were left alone
	Bytes      int64    `json:"bytes"`
	DryRun     bool     `json:"dryRun"`
}

// Prune deletes old full backups with their incremental ones. It deletes nothing if a manifest is unreadable, or if a backup that it
// would keep lacks an object.
func (j *Job) Prune(ctx context.Context, opt PruneOptions) (*Pruned, error) {
	catalog, err := List(ctx, j.Store)
	if err == nil {
		err = catalog.Err()
	}
	if err != nil {
		return nil, err
	}
	keep := catalog.keptDirs(max(1, opt.KeepFull))
	r := &Pruned{Deleted: []string{}, Kept: []string{}, Incomplete: []string{}, DryRun: opt.DryRun}
	var dirs []string
	stored := map[string]inventory{}
	j.Meter.Begin("checking the backups to keep", 0)
	for _, b := range catalog.Backups {
		if !keep[b.Full] {
			if r.Deleted = append(r.Deleted, b.ID); b.ID == b.Full {
				dirs = append(dirs, b.Full)
			}
			continue
		}
		if err := j.checkStored(ctx, b, stored); err != nil {
			return nil, fmt.Errorf("nothing was deleted, because backup %s is not complete: %w", b.ID, err)
		}
		r.Kept = append(r.Kept, b.ID)
	}
	for _, dir := range catalog.Incomplete {
		abandoned, err := j.abandoned(ctx, dir, opt.IncompleteAfter)
		if err != nil {
			return nil, err
		}
		if abandoned {
			r.Deleted, dirs = append(r.Deleted, dir), append(dirs, dir)
		} else {
			r.Incomplete = append(r.Incomplete, dir)
		}
	}
	j.Meter.Begin("deleting", int64(len(dirs)))
	for _, dir := range dirs {
		size, err := j.pruneDir(ctx, dir, opt.DryRun)
		if err == nil {
			err = j.Meter.Add(ctx, 1, 0)
		}
		if err != nil {
			return nil, err
		}
		r.Bytes += size
	}
	return r, nil
}

// keptDirs returns the directories of the newest full backups of each series, and that of its newest backup.
func (c *Catalog) keptDirs(full int) map[string]bool {
	keep, counted, seen := map[string]bool{}, map[series]int{}, map[series]bool{}
	for _, b := range slices.Backward(c.Backups) {
		if b.ID == b.Full {
			counted[b.series()]++
		}
		if !seen[b.series()] || b.ID == b.Full && counted[b.series()] <= full {
			keep[b.Full] = true
		}
		seen[b.series()] = true
	}
	return keep
}

// checkStored checks that the objects of a backup exist. stored caches the inventories, by directory.
func (j *Job) checkStored(ctx context.Context, b Summary, stored map[string]inventory) error {
	m, err := loadManifest(ctx, j.Store, b.Full, b.ID)
	if err == nil && stored[b.Full] == nil {
		stored[b.Full], err = takeInventory(ctx, j.Store, b.Full)
	}
	if err != nil {
		return err
	}
	return stored[b.Full].check(m.Topics)
}

func (j *Job) abandoned(ctx context.Context, dir string, after time.Duration) (bool, error) {
	if after == 0 {
		return false, nil
	}
	entries, err := j.Store.List(ctx, dir)
	inUse := func(e store.Entry) bool { return time.Since(e.Modified) < after || e.Key == manifestKey(dir, dir) }
	return len(entries) > 0 && !slices.ContainsFunc(entries, inUse), err
}

// pruneDir deletes a directory and returns its size. The manifest of the full backup goes first, which unlists all its backups at once.
func (j *Job) pruneDir(ctx context.Context, dir string, dryRun bool) (size int64, err error) {
	stored, err := takeInventory(ctx, j.Store, dir)
	for _, n := range stored {
		size += n
	}
	if err != nil || dryRun {
		return size, err
	}
	if err := j.Store.Delete(ctx, manifestKey(dir, dir)); err != nil {
		return 0, err
	}
	return size, deleteDir(ctx, j.Store, dir)
}

func deleteDir(ctx context.Context, s store.Store, dir string) error {
	entries, err := s.List(ctx, dir)
	if err != nil {
		return err
	}
	return logcopy.Each(ctx, concurrentDeletes, entries, func(ctx context.Context, e store.Entry) error { return s.Delete(ctx, e.Key) })
}

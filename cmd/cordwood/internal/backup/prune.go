package backup

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
	"cordwood/logstore/store"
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
	var dirs []string // to delete
	unlisted := slices.Clone(catalog.Incomplete)
	j.Meter.Begin("checking the backups to keep", 0)
	for _, b := range catalog.Backups {
		if keep[b.Full] {
			r.Kept = append(r.Kept, b.ID)
		} else {
			r.Deleted = append(r.Deleted, b.ID)
		}
		if b.ID != b.Full {
			continue
		}
		if !keep[b.Full] {
			dirs = append(dirs, b.Full)
			continue
		}
		unused, err := j.checkKept(ctx, catalog, b.Full)
		if err != nil {
			return nil, fmt.Errorf("nothing was deleted: %w", err)
		}
		unlisted = append(unlisted, unused...)
	}
	j.Meter.Begin("deleting", int64(len(unlisted)+len(dirs)))
	for _, dir := range slices.Concat(dirs, unlisted) { // backups first: reading the clock needs space in the store
		if slices.Contains(unlisted, dir) {
			abandoned, err := j.claimAbandoned(ctx, catalog, dir, opt)
			if err != nil {
				return nil, err
			}
			if !abandoned {
				r.Incomplete = append(r.Incomplete, dir)
				continue
			}
			r.Deleted = append(r.Deleted, dir)
		}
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

// checkKept checks that the backups of a directory have their objects. It returns the data directories that none of them uses.
func (j *Job) checkKept(ctx context.Context, catalog *Catalog, full string) ([]string, error) {
	stored, err := takeInventory(ctx, j.Store, full)
	if err != nil {
		return nil, err
	}
	unused := map[string]bool{}
	for key := range stored {
		if validObjectKey.MatchString(strings.TrimSuffix(key, ".tmp")) {
			unused[path.Dir(key)] = true
		}
	}
	for _, b := range catalog.Backups {
		if b.Full != full {
			continue
		}
		m, err := loadManifest(ctx, j.Store, b.Full, b.ID)
		if err == nil {
			err = stored.check(m)
		}
		if err != nil {
			return nil, fmt.Errorf("backup %s is not complete: %w", b.ID, err)
		}
		delete(unused, m.dataDir())
		for key := range m.Objects {
			delete(unused, path.Dir(key))
		}
	}
	return slices.Sorted(maps.Keys(unused)), nil
}

// manifestOf returns the key of the manifest that makes a directory count: that of a full backup, or the data directory of any backup.
func manifestOf(dir string) string {
	full, _, _ := strings.Cut(dir, "/")
	return manifestKey(full, path.Base(dir))
}

// claimAbandoned reports whether a directory and the checkpoints that may list its objects have been unchanged for a time, and no backup
// has come to use it. It deletes those checkpoints, so that none can.
func (j *Job) claimAbandoned(ctx context.Context, catalog *Catalog, dir string, opt PruneOptions) (bool, error) {
	if opt.IncompleteAfter == 0 {
		return false, nil
	}
	full, _, _ := strings.Cut(dir, "/")
	entries, err := j.Store.List(ctx, dir)
	if err != nil || len(entries) == 0 {
		return false, err
	}
	checkpoints, err := listCheckpoints(ctx, j.Store, full)
	if err != nil {
		return false, err
	}
	expired, err := j.expired(ctx, slices.Concat(entries, checkpoints), opt)
	if err != nil || !expired || opt.DryRun {
		return expired, err
	}
	for _, e := range checkpoints {
		if err := j.Store.Delete(ctx, e.Key); err != nil {
			return false, err
		}
	}
	resumed, err := resumedMeanwhile(ctx, j.Store, full, func(id string) bool {
		if dir == full { // the manifests of a partly pruned directory do not count
			return id != full
		}
		return slices.ContainsFunc(catalog.Backups, func(b Summary) bool { return b.ID == id })
	})
	return !resumed, err
}

// expired reports whether all entries are older than IncompleteAfter.
func (j *Job) expired(ctx context.Context, entries []store.Entry, opt PruneOptions) (bool, error) {
	after := opt.IncompleteAfter
	changed := slices.MaxFunc(entries, func(a, b store.Entry) int { return a.Modified.Compare(b.Modified) }).Modified
	if time.Since(changed) < after {
		return false, nil
	}
	if !opt.DryRun { // this machine's clock alone must not delete a running backup
		now, err := j.storeTime(ctx)
		if err != nil {
			return false, fmt.Errorf("read the store's clock, which --incomplete-after 0 avoids: %w", err)
		}
		if now.Sub(changed) < after-clockTolerance {
			return false, nil
		}
	}
	return true, nil
}

// pruneDir deletes a directory and returns its size. Its manifest goes first: that of a full backup unlists all its backups at once.
func (j *Job) pruneDir(ctx context.Context, dir string, dryRun bool) (size int64, err error) {
	stored, err := takeInventory(ctx, j.Store, dir)
	for _, n := range stored {
		size += n
	}
	if err != nil || dryRun {
		return size, err
	}
	if err := j.Store.Delete(ctx, manifestOf(dir)); err != nil {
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

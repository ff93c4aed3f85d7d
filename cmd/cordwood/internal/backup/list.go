package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"cordwood/logstore/store"
)

// Summary describes one backup.
type Summary struct {
	ID        string    `json:"id"`
	Full      string    `json:"full"` // id of the full backup that it builds on; its own if it is one
	Started   time.Time `json:"started"`
	Finished  time.Time `json:"finished"`
	ClusterID string    `json:"clusterId"`
	Selection string    `json:"selection"` // pattern of its topics; empty: all
	Topics    int       `json:"topics"`
	Bytes     int64     `json:"bytes"`    // that a restore reads
	NewBytes  int64     `json:"newBytes"` // that it added to the store
	Omitted   []string  `json:"omitted"`  // what existed when it started, but could not be copied
}

// series identifies the backups that build on each other and are counted together.
type series struct{ clusterID, selection string }

func (b *Summary) series() series { return series{b.ClusterID, b.Selection} }

func (m *manifest) series() series { return series{m.ClusterID, m.Selection} }

func (m *manifest) summary() Summary {
	b := Summary{ID: m.ID, Full: m.Full, Started: m.Started, Finished: m.Finished, ClusterID: m.ClusterID, Selection: m.Selection,
		Topics: len(m.Topics), Omitted: append([]string{}, m.Omitted...)}
	own := m.dataDir()
	for r := range ranges(m.Topics) {
		b.Bytes += r.Size
		if m.ID == m.Full || strings.HasPrefix(r.Key, own) {
			b.NewBytes += r.Size
		}
	}
	return b
}

// Catalog is the content of a store.
type Catalog struct {
	Backups    []Summary        // oldest first
	Unreadable map[string]error // by id: manifests that are damaged or too new
	Incomplete []string         // directories without their full backup: it is running, was interrupted, or is being pruned
}

// List reads all manifests of a store.
func List(ctx context.Context, s store.Store) (*Catalog, error) {
	return list(ctx, s, func(string) bool { return true })
}

// listNewest reads the full and the newest backup of each directory, and the one with an id. Every manifest lists all its ranges, so
// reading them all would take time that is quadratic in the number of incremental backups.
func listNewest(ctx context.Context, s store.Store, id string) (*Catalog, error) {
	return list(ctx, s, func(other string) bool { return other == id })
}

func list(ctx context.Context, s store.Store, wanted func(id string) bool) (*Catalog, error) {
	dirs, err := s.Dirs(ctx)
	if err != nil {
		return nil, err
	}
	c := &Catalog{Backups: []Summary{}, Unreadable: map[string]error{}}
	for _, dir := range dirs {
		if validID.MatchString(dir) {
			if err := c.add(ctx, s, dir, wanted); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(c.Backups, func(a, b Summary) int { return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.ID, b.ID)) })
	return c, nil
}

// listManifests returns the ids of the manifests in a directory.
func listManifests(ctx context.Context, s store.Store, full string) (ids []string, err error) {
	entries, err := s.List(ctx, full+"/manifests")
	for _, e := range entries {
		if id := path.Base(e.Key); validID.MatchString(id) && e.Key == manifestKey(full, id) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

func (c *Catalog) add(ctx context.Context, s store.Store, dir string, wanted func(id string) bool) error {
	ids, err := listManifests(ctx, s, dir)
	if err != nil {
		return err
	}
	if !slices.Contains(ids, dir) {
		entries, err := s.List(ctx, dir)
		if len(entries) > 0 {
			c.Incomplete = append(c.Incomplete, dir)
		}
		return err
	}
	lastSecond, _, _ := strings.Cut(slices.Max(ids), "-")
	for _, id := range ids {
		if id != dir && !strings.HasPrefix(id, lastSecond) && !wanted(id) {
			continue
		}
		switch m, err := loadManifest(ctx, s, dir, id); {
		case err == nil:
			c.Backups = append(c.Backups, m.summary())
		case errors.Is(err, ErrDamaged), errors.Is(err, ErrNewer):
			c.Unreadable[id] = err
		case !errors.Is(err, fs.ErrNotExist): // else it was pruned meanwhile
			return err
		}
	}
	return nil
}

// Err joins the errors of the unreadable manifests.
func (c *Catalog) Err() error {
	var errs []error
	for _, err := range c.Unreadable {
		errs = append(errs, err)
	}
	slices.SortFunc(errs, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}

// find returns a backup. Without an id it returns the newest one, unless that would be a guess.
func (c *Catalog) find(id string) (Summary, error) {
	if id != "" {
		if i := slices.IndexFunc(c.Backups, func(b Summary) bool { return b.ID == id }); i >= 0 {
			return c.Backups[i], nil
		}
		return Summary{}, cmp.Or(c.Unreadable[id], fmt.Errorf("%w: %s", ErrNoBackup, id))
	}
	if err := c.Err(); err != nil {
		return Summary{}, fmt.Errorf("the newest backup is unknown, so name one: %w", err)
	}
	if len(c.Backups) == 0 {
		return Summary{}, fmt.Errorf("%w: the store holds no complete backup", ErrNoBackup)
	}
	newest := c.Backups[len(c.Backups)-1]
	if slices.ContainsFunc(c.Backups, func(b Summary) bool { return b.series() != newest.series() }) {
		return Summary{}, fmt.Errorf("%w: the store holds backups of several clusters or topic selections, so name one", ErrRefused)
	}
	return newest, nil
}

// lastFullStart returns when the newest full backup of a series started, or the zero time.
func (c *Catalog) lastFullStart(of series) (started time.Time) {
	for _, b := range c.Backups {
		if b.series() == of && b.ID == b.Full {
			started = b.Started
		}
	}
	return started
}

// base returns the backup that an incremental one builds on: the newest in the directory of the newest full backup.
func (c *Catalog) base(of series) (base Summary, found bool) {
	for _, b := range c.Backups {
		if b.series() == of && (b.ID == b.Full || b.Full == base.Full) {
			base, found = b, true
		}
	}
	return base, found
}

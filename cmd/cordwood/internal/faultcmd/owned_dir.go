package faultcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/logstore/vfs"
)

// Names that mark a temporary directory as ours.
const (
	DemoPrefix = "cordwood-demo-"
	// DemoOwner is a file in the directory of a demo that does not keep it, locked while the demo runs.
	DemoOwner = ".owner"
)

// makeDemoDir makes a directory for a demo's data in parent. remove deletes it; with keep it does nothing.
func makeDemoDir(parent string, keep bool) (dir string, remove func() error, err error) {
	if keep {
		dir, err = os.MkdirTemp(parent, DemoPrefix)
		return dir, func() error { return nil }, err
	}
	return makeOwnedDir(parent, DemoPrefix)
}

// makeOwnedDir makes a directory whose name is a pattern of os.MkdirTemp that begins with DemoPrefix. If this process is killed before it
// calls remove, the next demo that looks into parent removes the directory.
func makeOwnedDir(parent, pattern string) (dir string, remove func() error, err error) {
	if dir, err = os.MkdirTemp(parent, pattern); err != nil {
		return "", nil, err
	}
	// Lock before renaming, or a concurrent demo would remove this directory as stale.
	made := filepath.Join(dir, DemoOwner+".new")
	lock, err := vfs.OS{}.Lock(made)
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := os.Rename(made, filepath.Join(dir, DemoOwner)); err != nil {
		return "", nil, errors.Join(err, lock.Close(), os.RemoveAll(dir))
	}
	return dir, func() error { return errors.Join(os.RemoveAll(dir), lock.Close()) }, nil
}

// clearStale removes the directories of killed demo, torture and bench machine runs from parent, and notes each.
func clearStale(a *cli.App, parent string) {
	removed, err := removeStaleDemos(parent)
	if err != nil {
		a.Note("%v", err)
	}
	for _, dir := range removed {
		a.Note("removed %s, left by a demo, dev, torture or bench machine that was killed", dir)
	}
}

// removeStaleDemos removes the directories of killed demos from parent. These belong to this user, have a demo's name, and
// have an owner file that is not locked. Directories that cannot be inspected are skipped.
func removeStaleDemos(parent string) (removed []string, err error) {
	dirs, err := filepath.Glob(filepath.Join(parent, DemoPrefix+"*"))
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, dir := range dirs {
		info, err := os.Lstat(dir)
		if err != nil || !info.IsDir() {
			continue
		}
		if s, ok := info.Sys().(*syscall.Stat_t); !ok || int(s.Uid) != os.Getuid() {
			continue
		}
		if info, err := os.Lstat(filepath.Join(dir, DemoOwner)); err != nil || !info.Mode().IsRegular() {
			continue
		}
		lock, err := vfs.OS{}.Lock(filepath.Join(dir, DemoOwner))
		if err != nil {
			continue // it runs
		}
		err = errors.Join(os.RemoveAll(dir), lock.Close())
		if err != nil {
			errs = append(errs, fmt.Errorf("remove what a killed demo left: %w", err))
			continue
		}
		removed = append(removed, dir)
	}
	return removed, errors.Join(errs...)
}

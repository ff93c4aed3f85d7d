//go:build linux || darwin

package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// OS is the operating system's file system. The zero value is ready; it holds no state.
type OS struct{}

var _ FS = OS{}

// osFile adds the methods of File that os.File lacks. Its Sync is fsync on Linux and F_FULLFSYNC on darwin, where plain
// fsync stops at the drive's cache (os.File.Sync does both). SyscallConn comes from os.File, for sendfile.
type osFile struct{ *os.File }

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func openOS(name string, flag int) (File, error) {
	f, err := openNew(name, flag)
	if err != nil {
		return nil, err
	}
	if flag&os.O_RDWR != 0 {
		skipAccessTimes(f)
	}
	return osFile{f}, nil
}

// Create implements FS.
func (OS) Create(name string) (File, error) { return openOS(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC) }

// Open implements FS.
func (OS) Open(name string) (File, error) { return openOS(name, os.O_RDONLY) }

// OpenReadWrite implements FS.
func (OS) OpenReadWrite(name string) (File, error) { return openOS(name, os.O_RDWR|os.O_CREATE) }

// OpenExisting implements FS.
func (OS) OpenExisting(name string) (File, error) { return openOS(name, os.O_RDWR) }

// Rename implements FS.
func (OS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// RemoveAll implements FS.
func (OS) RemoveAll(name string) error { return os.RemoveAll(name) }

// MkdirAll implements FS.
func (OS) MkdirAll(name string) error { return mkdirAll(name) }

// ReadDir implements FS.
func (OS) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }

// Stat implements FS.
func (OS) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

// SyncDir implements FS.
func (OS) SyncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Chtimes implements FS.
func (OS) Chtimes(name string, mtime time.Time) error { return os.Chtimes(name, mtime, mtime) }

// Lock implements FS with flock, which the kernel releases however the process ends.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := openNew(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	for {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err == nil {
		return f, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrLocked
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
}

// Usage implements FS. Free is what an ordinary user can still fill.
func (OS) Usage(name string) (free, total int64, err error) {
	var st unix.Statfs_t
	for {
		err = unix.Statfs(name, &st)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err == nil {
		free, total, err = usageOf(&st)
	}
	if err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: name, Err: err}
	}
	return free, total, nil
}

// maxUsageBytes limits the results of Usage. Elastic file systems report sizes near 2^63 or 2^64, and callers add those of several nodes.
const maxUsageBytes = 1 << 56

func usageOf(st *unix.Statfs_t) (free, total int64, err error) {
	unit := blockUnit(st)
	if st.Blocks == 0 || unit == 0 { // FUSE without statfs, ramfs, tmpfs without a limit: not a full disk
		return 0, 0, errors.ErrUnsupported
	}
	bytes := func(blocks uint64) int64 { return int64(min(blocks, maxUsageBytes/unit) * unit) }
	return bytes(st.Bavail), bytes(st.Blocks), nil
}

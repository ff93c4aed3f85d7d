package vfs

import (
	"io"
	"io/fs"
	"time"
)

// File is an open file. ReadAt and WriteAt may be called concurrently with each other. A File of the OS file system also
// implements syscall.Conn, for sendfile with an explicit offset.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the current length in bytes.
	Size() (int64, error)
	// Truncate sets the length in bytes; growing fills with zeros.
	Truncate(size int64) error
	// Sync makes content and length durable. After a failed Sync nothing about unsynced bytes may be assumed: the
	// directory goes offline and the call is never repeated.
	Sync() error
	// Name returns the path by which it was opened.
	Name() string
}

// FS is a file system. Paths are slash-separated, and absolute or relative to the process as the operating system's are.
// All methods may be called concurrently. Errors satisfy errors.Is for fs.ErrNotExist and fs.ErrExist, and for
// syscall.ENOSPC, EDQUOT and the errors of IsUnreadable if those were the cause.
type FS interface {
	// Create opens for reading and writing, emptying a file that exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading only.
	Open(name string) (File, error)
	// OpenReadWrite opens for reading and writing, and creates the file if it does not exist.
	OpenReadWrite(name string) (File, error)
	// OpenExisting opens an existing file for reading and writing.
	OpenExisting(name string) (File, error)
	// Rename replaces newname atomically. Durable after SyncDir of both parents.
	Rename(oldname, newname string) error
	// Remove removes one file or empty directory.
	Remove(name string) error
	// RemoveAll removes a tree. It returns nil if there is none.
	RemoveAll(name string) error
	// MkdirAll creates a directory and its parents, which only the owner can use.
	MkdirAll(name string) error
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	// Stat describes one name.
	Stat(name string) (fs.FileInfo, error)
	// SyncDir makes the directory's entries (creations, renames, removals) durable.
	SyncDir(name string) error
	// Chtimes sets the modification time.
	Chtimes(name string, mtime time.Time) error
	// Lock takes the exclusive lock on a file, which it creates. It returns ErrLocked if another process or holder has
	// the lock. Closing the result releases it. The file is never removed.
	Lock(name string) (io.Closer, error)
	// Usage reports the free and total bytes of the file system that holds name. It fails if that reports no size.
	Usage(name string) (free, total int64, err error)
	// Identity distinguishes a file from its copies.
	Identity(name string) (FileID, error)
}

// FileID identifies a file across writes, and differs in a copy. It excludes the device number, which overlayfs changes between
// mounts.
type FileID struct {
	Inode uint64 `json:"inode"`
	Born  int64  `json:"born"` // birth time in Unix nanoseconds; 0 if unsupported
}

// Same reports whether two ids are of one file. Some network file systems renumber their inodes at each mount but keep the
// creation time, so that alone decides where both ids have it.
func (a FileID) Same(b FileID) bool {
	if a.Born != 0 && b.Born != 0 {
		return a.Born == b.Born
	}
	return a.Inode == b.Inode
}

package sim

import (
	"cordwood/logstore/vfs"
)

// watchedFS calls a node's onRead during the next read of a file.
type watchedFS struct {
	vfs.FS
	n *node
}

type watchedFile struct {
	vfs.File
	n *node
}

// watched returns the file system that a process of the node gets.
func (n *node) watched() vfs.FS {
	if !n.w.Profile.Scripted || !n.w.Profile.Compact && !n.w.Profile.followerReads {
		return n.fault
	}
	return watchedFS{n.fault, n}
}

// Open, OpenReadWrite and Create are vfs.FS's.
func (w watchedFS) Open(name string) (vfs.File, error) { return w.watch(w.FS.Open(name)) }
func (w watchedFS) OpenReadWrite(name string) (vfs.File, error) {
	return w.watch(w.FS.OpenReadWrite(name))
}
func (w watchedFS) Create(name string) (vfs.File, error) { return w.watch(w.FS.Create(name)) }

func (w watchedFS) watch(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return watchedFile{f, w.n}, nil
}

// ReadAt is io.ReaderAt's.
func (f watchedFile) ReadAt(b []byte, off int64) (int, error) {
	if do := f.n.onRead; do != nil {
		f.n.onRead = nil
		do()
	}
	return f.File.ReadAt(b, off)
}

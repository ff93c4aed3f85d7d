package vfs

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// openUncached implements uncachedFS. F_NOCACHE needs no alignment. Pages that are already cached are still served from memory.
func (OS) openUncached(name string) (File, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	_, err = unix.FcntlInt(f.Fd(), unix.F_NOCACHE, 1)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, errors.Join(&fs.PathError{Op: "fcntl", Path: name, Err: err}, f.Close())
	}
	return osFile{f}, nil
}

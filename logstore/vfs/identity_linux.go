package vfs

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Identity implements FS.
func (OS) Identity(name string) (FileID, error) {
	var st unix.Statx_t
	for {
		err := unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_INO|unix.STATX_BTIME, &st)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL) { // an old kernel, or a sandbox
			return identityByStat(name)
		}
		if err != nil {
			return FileID{}, &fs.PathError{Op: "statx", Path: name, Err: err}
		}
		id := FileID{Inode: st.Ino}
		if st.Mask&unix.STATX_BTIME != 0 {
			id.Born = st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
		}
		return id, nil
	}
}

func identityByStat(name string) (FileID, error) {
	var st unix.Stat_t
	if err := unix.Stat(name, &st); err != nil {
		return FileID{}, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	return FileID{Inode: st.Ino}, nil
}

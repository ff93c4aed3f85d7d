package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MountID identifies, within one boot, the mounted instance of the file system that has or would have name. Its page cache ends with that
// instance. The result is 0 if it is unknown, as for file systems other than ext4 and XFS.
//
// The kernel's mount ids cannot serve: a restarted container has new ones for the same page cache. But the driver adds a directory to sysfs
// at the first mount of a device and removes it at the last unmount, and each new directory gets a new inode number.
func MountID(name string) uint64 {
	var st unix.Stat_t
	err := unix.Stat(name, &st)
	if parent := filepath.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != name {
		return MountID(parent)
	}
	if err != nil {
		return 0
	}
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return 0
	}
	for _, driver := range []string{"ext4", "xfs"} {
		if id, err := identityByStat(filepath.Join("/sys/fs", driver, filepath.Base(device))); err == nil {
			return id.Inode
		}
	}
	return 0
}

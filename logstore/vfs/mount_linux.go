package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// sysfsDrivers names the directories in /sys/fs by the types that statfs reports. ext2 and ext3 share ext4's.
var sysfsDrivers = map[uint32]string{unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs"}

// LookupMountID identifies, within one boot, the mounted instance of the file system that has or would have name. Its page cache ends with
// that instance. It returns errors.ErrUnsupported for file systems other than ext4 and XFS.
//
// The kernel's mount ids cannot serve: a restarted container has new ones for the same page cache. But the driver adds a directory to sysfs
// at the first mount of a device and removes it at the last unmount, and each new directory gets a new inode number.
func LookupMountID(name string) (uint64, error) { return lookupMountID("/sys", name) }

func lookupMountID(sysfs, name string) (uint64, error) {
	var st unix.Stat_t
	err := unix.Stat(name, &st)
	if parent := filepath.Dir(name); errors.Is(err, fs.ErrNotExist) && parent != name {
		return lookupMountID(sysfs, parent)
	}
	var fileSystem unix.Statfs_t
	if err == nil {
		err = unix.Statfs(name, &fileSystem)
	}
	if err != nil {
		return 0, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	driver, known := sysfsDrivers[uint32(fileSystem.Type)]
	if !known {
		return 0, fmt.Errorf("%w: the file system is neither ext4 nor XFS", errors.ErrUnsupported)
	}
	device, err := blockDeviceName(sysfs, fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if err != nil {
		return 0, err
	}
	id, err := identityByStat(filepath.Join(sysfs, "fs", driver, device))
	return id.Inode, err
}

// blockDeviceName returns the kernel's name of the block device with a number. It does not use /sys/dev/block, which Podman masks, nor the
// source in mountinfo, which may be any alias of the device.
func blockDeviceName(sysfs, number string) (string, error) {
	class := filepath.Join(sysfs, "class", "block")
	devices, err := os.ReadDir(class)
	if err != nil {
		return "", err
	}
	for _, device := range devices {
		text, err := os.ReadFile(filepath.Join(class, device.Name(), "dev"))
		if err == nil && strings.TrimSpace(string(text)) == number { // another device may vanish meanwhile
			return device.Name(), nil
		}
	}
	return "", fmt.Errorf("%s has no device %s", class, number)
}

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// skipAccessTimes stops reads of f from updating its access time, which nothing uses. Even under relatime, the first read after every
// write would update the inode through the journal. Only the owner of a file may do this; anyone else merely keeps that cost.
func skipAccessTimes(f *os.File) {
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_NOATIME)
}

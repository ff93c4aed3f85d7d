package vfs

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockUnit returns the unit of statfs's block counts. That is f_frsize. f_bsize is the preferred size of a transfer, and far larger on
// virtiofs and other FUSE file systems.
func blockUnit(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }

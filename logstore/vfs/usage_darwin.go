package vfs

import "golang.org/x/sys/unix"

// blockUnit returns the unit of statfs's block counts.
func blockUnit(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }

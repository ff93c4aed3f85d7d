package vfs

// MountID returns 0: the mounted instance of a file system is known only on Linux.
func MountID(string) uint64 { return 0 }

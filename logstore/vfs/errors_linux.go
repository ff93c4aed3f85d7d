package vfs

import "syscall"

var systemUnreadableErrors = []error{
	syscall.EUCLEAN,   // ext4, XFS and btrfs: the file's metadata is corrupt
	syscall.EREMOTEIO, // the device reports a hardware error, and no retry can help
}

var systemErrorAliases = map[string]error{"EUCLEAN": syscall.EUCLEAN}

package vfs

import (
	"errors"
	"slices"
	"syscall"
)

// ErrLocked is returned if another process holds the lock file.
var ErrLocked = errors.New("locked by another process")

// IsUnreadable reports whether a read has failed because the device or the file system cannot return what is stored there.
//
// The page cache reports every failure of the device as EIO. A read that bypasses it (OpenUncached) gets the block layer's own status, and
// so may the file system's metadata. Of those, a timeout, a lost path, a reservation conflict, an offline device and a lack of memory say
// nothing about the stored bytes, and do not count.
func IsUnreadable(err error) bool {
	return slices.ContainsFunc(unreadableErrors, func(cause error) bool { return errors.Is(err, cause) })
}

var unreadableErrors = append([]error{
	syscall.EIO,
	syscall.ENODATA, // a medium error: the usual bad sector
	syscall.EILSEQ,  // the sector fails the check of its protection information (T10 PI, dm-integrity)
	syscall.EBADMSG, // a checksum of the file system's metadata has failed
}, systemUnreadableErrors...)

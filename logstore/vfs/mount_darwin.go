package vfs

import (
	"errors"
	"fmt"
)

// LookupMountID returns errors.ErrUnsupported: the mounted instance of a file system is known only on Linux.
func LookupMountID(string) (uint64, error) {
	return 0, fmt.Errorf("%w: it needs Linux", errors.ErrUnsupported)
}

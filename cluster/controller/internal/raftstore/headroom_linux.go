package raftstore

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a file disk blocks for its first n bytes. Its size and content stay.
func allocate(path string, n int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, n)
		if !errors.Is(err, unix.EINTR) {
			return errors.Join(err, f.Close())
		}
	}
}

package load

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"cordwood/logstore/vfs"
)

// warmShare is the part of the memory, in percent, that WarmMemory fills.
const warmShare = 85

// WarmMemory fills the page cache with a file in dir. It must stay there while something is measured. On a virtual machine the first touch
// of a page can cost more than everything that a log does with it, and would hide the rest. Pages that are free again may be cold again.
func WarmMemory(dir string) (err error) {
	memory, err := procBytes("/proc/meminfo", "MemTotal")
	if err != nil {
		return err
	}
	size := memory / 100 * warmShare
	free, _, err := vfs.OS{}.Usage(dir)
	if err != nil {
		return err
	}
	if free < 2*size {
		return fmt.Errorf("%s has %d GB free; to fill the page cache takes %d GB, and the measurements need as much again "+
			"(-cold leaves that out, and the figures may be too low)", dir, free>>30, size>>30)
	}
	f, err := os.Create(filepath.Join(dir, "warm"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk := make([]byte, 1<<20)
	for n := int64(0); n < size; n += int64(len(chunk)) {
		if _, err := f.Write(chunk); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	for at := int64(0); at < size; at += int64(len(chunk)) {
		if _, err := f.ReadAt(chunk, at); err != nil {
			return err
		}
	}
	return nil
}

package load

import (
	"context"
	"errors"
	"os"
)

// FillFreeMemory turns free memory into page cache, for the reason given at WarmMemory. Deleting the data of a run frees memory, so
// every run needs this. It reads a sparse file, which takes no disk space and must stay in dir during the run.
func FillFreeMemory(ctx context.Context, dir string) (err error) {
	free, err := procBytes("/proc/meminfo", "MemFree")
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "sparse-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk := make([]byte, 256<<10)
	chunks := free / int64(len(chunk))
	if err := f.Truncate(chunks * int64(len(chunk))); err != nil {
		return err
	}
	for range chunks {
		if _, err := f.Read(chunk); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	return nil
}

package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"syscall"
)

// Objects hold clients' records, so only their owner may read them.
const (
	dirMode  fs.FileMode = 0o700
	fileMode fs.FileMode = 0o600
)

// dir is a store in a directory. It works through os.Root, so that neither a key nor a symbolic link leads outside.
type dir struct {
	path   string
	create bool
	pace   Pace
}

func (d dir) with(f func(*os.Root) error) error {
	root, err := os.OpenRoot(d.path)
	if d.create && errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(d.path, dirMode); err == nil {
			err = syncDir(os.Open(path.Dir(path.Clean(d.path))))
		}
		if err == nil {
			root, err = os.OpenRoot(d.path)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(f(root), root.Close())
}

// syncDir syncs and closes a directory. SMB and some FUSE file systems reject the call, because their server makes names durable.
func syncDir(f *os.File, err error) error {
	if err != nil {
		return err
	}
	if err = f.Sync(); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

// makeDir durably creates a directory and its parents.
func makeDir(root *os.Root, name string) error {
	if _, err := root.Stat(name); !errors.Is(err, fs.ErrNotExist) || name == "." {
		return err
	}
	if err := makeDir(root, path.Dir(name)); err != nil {
		return err
	}
	if err := root.Mkdir(name, dirMode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(root.Open(path.Dir(name)))
}

func (d dir) Put(ctx context.Context, key string, parts ...[]byte) error {
	return d.write(key, func(f *os.File) error {
		for _, part := range parts {
			if _, err := f.Write(part); err != nil {
				return err
			}
			watchdogOf(ctx).advance(len(part))
		}
		return nil
	})
}

// syncStep bounds the data of one fsync, during which the watchdog sees no progress.
const syncStep = 64 << 20

func (d dir) PutFrom(ctx context.Context, key string, source io.ReaderAt, size int64) error {
	return d.write(key, func(f *os.File) error {
		r := paced(ctx, io.NewSectionReader(source, 0, size), d.pace)
		buffer := make([]byte, min(size, progressStep))
		for written := int64(0); written < size; {
			if err := ctx.Err(); err != nil {
				return err
			}
			chunk := buffer[:min(size-written, progressStep)]
			if _, err := io.ReadFull(watchedReader{r, watchdogOf(ctx)}, chunk); err != nil {
				return fmt.Errorf("read the source after %d of %d bytes: %w", written, size, err)
			}
			if _, err := f.Write(chunk); err != nil {
				return err
			}
			written += int64(len(chunk))
			if written%syncStep != 0 {
				continue
			}
			if err := f.Sync(); err != nil {
				return err
			}
		}
		return nil
	})
}

// write lets fill write a temporary file, and then gives that the name key.
func (d dir) write(key string, fill func(*os.File) error) error {
	return d.with(func(root *os.Root) error {
		if err := makeDir(root, path.Dir(key)); err != nil {
			return err
		}
		partial := key + ".tmp"
		f, err := root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
		if errors.Is(err, fs.ErrExist) { // of a concurrent or killed write of this key
			partial = key + "." + rand.Text() + ".tmp"
			f, err = root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
		}
		if err != nil {
			return err
		}
		if err = errors.Join(fill(f), f.Sync(), f.Close()); err == nil {
			err = root.Rename(partial, key)
		}
		if err != nil {
			return errors.Join(err, root.Remove(partial))
		}
		return syncDir(root.Open(path.Dir(key)))
	})
}

func (d dir) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	return d.read(key, func(f *os.File, size int64) ([]byte, error) {
		return readObject(watchedReader{f, watchdogOf(ctx)}, size, limit)
	})
}

func (d dir) GetRange(ctx context.Context, key string, position, size int64) ([]byte, error) {
	return d.read(key, func(f *os.File, end int64) ([]byte, error) {
		return readObject(watchedReader{io.NewSectionReader(f, position, size), watchdogOf(ctx)}, min(size, max(0, end-position)), size)
	})
}

func (d dir) read(key string, read func(f *os.File, size int64) ([]byte, error)) (data []byte, err error) {
	err = d.with(func(root *os.Root) error {
		f, err := root.Open(key)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if err == nil {
			data, err = read(f, info.Size())
		}
		return errors.Join(err, f.Close())
	})
	return data, err
}

func (d dir) List(ctx context.Context, name string) ([]Entry, error) {
	return d.ListSome(ctx, name, math.MaxInt)
}

func (d dir) ListSome(ctx context.Context, name string, limit int) (entries []Entry, err error) {
	err = d.with(func(root *os.Root) error {
		return fs.WalkDir(root.FS(), name, func(key string, e fs.DirEntry, err error) error {
			watchdogOf(ctx).advance(len(key))
			if len(entries) == limit {
				return fs.SkipAll
			}
			var info fs.FileInfo
			if err == nil && !e.IsDir() {
				if info, err = e.Info(); err == nil {
					entries = append(entries, Entry{key, info.Size(), info.ModTime()})
				}
			}
			if errors.Is(err, fs.ErrNotExist) { // possibly deleted during the walk
				return nil
			}
			return err
		})
	})
	return entries, err
}

func (d dir) Dirs(context.Context) (names []string, err error) {
	err = d.with(func(root *os.Root) error {
		entries, err := fs.ReadDir(root.FS(), ".")
		for _, e := range entries {
			if e.IsDir() && !holdsNoFile(root, e.Name()) {
				names = append(names, e.Name())
			}
		}
		return err
	})
	return names, err
}

// holdsNoFile recognizes what a failed write leaves. An unreadable directory does not count as empty.
func holdsNoFile(root *os.Root, name string) bool {
	return fs.WalkDir(root.FS(), name, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			return fs.ErrExist
		}
		return err
	}) == nil
}

// Delete is durable, because callers rely on the order of their deletions. It also removes directories that become empty.
func (d dir) Delete(_ context.Context, key string) error {
	return d.with(func(root *os.Root) error {
		err := root.Remove(key)
		if err == nil {
			err = syncDir(root.Open(path.Dir(key)))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for name := path.Dir(key); name != "." && root.Remove(name) == nil; {
			name = path.Dir(name)
		}
		return nil
	})
}

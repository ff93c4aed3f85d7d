// Package store keeps objects in a directory or in an S3 bucket. Keys are relative paths with slashes. Nothing relies on
// conditional writes, which not every S3 implementation honours: writers choose unique keys.
package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Errors that callers branch on. A missing object is fs.ErrNotExist, and a lack of permission fs.ErrPermission.
var (
	ErrOptions     = errors.New("invalid store")
	ErrUnavailable = errors.New("the store is unavailable")
	ErrTooLarge    = errors.New("the object is larger than expected")
	// ErrSizeRejected means that a smaller object may be accepted.
	ErrSizeRejected = errors.New("the store, or a proxy before it, rejects an object of this size")
)

// IsFull reports whether a write has failed for lack of space or quota.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// Entry describes one object.
type Entry struct {
	Key      string
	Size     int64
	Modified time.Time
}

// Store is safe for concurrent use.
type Store interface {
	// Put writes the concatenation of parts, atomically and durably. After an error it may still read them, and the object may appear.
	Put(ctx context.Context, key string, parts ...[]byte) error
	// PutFrom is Put for an object that need not fit in memory: the first size bytes of source. It may read them more than once.
	PutFrom(ctx context.Context, key string, source io.ReaderAt, size int64) error
	// Get reads an object of at most limit bytes.
	Get(ctx context.Context, key string, limit int64) ([]byte, error)
	// GetRange reads size bytes from a position, or fewer if the object ends before. size must be positive.
	GetRange(ctx context.Context, key string, position, size int64) ([]byte, error)
	// List returns the objects below a directory, at any depth. A missing directory is empty.
	List(ctx context.Context, dir string) ([]Entry, error)
	// ListSome is List for any limit objects, or all if there are fewer. limit must be positive.
	ListSome(ctx context.Context, dir string, limit int) ([]Entry, error)
	// Dirs returns the names of the top-level directories that hold objects. Some S3 services add those whose objects are deleted.
	Dirs(ctx context.Context) ([]string, error)
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, key string) error
}

// Options configures Open.
type Options struct {
	Create  bool          // create a missing directory; a bucket must exist
	Timeout time.Duration // for which one call, including its retries, may make no progress
	S3      S3Options
	Pace    Pace // may be nil
}

// Open returns the store at a directory or at s3://bucket/prefix. It makes no request.
func Open(location string, opt Options) (Store, error) {
	scheme, rest, isURL := strings.Cut(location, "://")
	switch {
	case location == "":
		return nil, fmt.Errorf("%w: the location is empty", ErrOptions)
	case !isURL && !strings.HasPrefix(strings.ToLower(location), "s3:"): // a mistyped URL must not become a local directory
		return WithTimeout(dir{location, opt.Create, opt.Pace}, opt.Timeout), nil
	case !isURL || scheme != "s3": // the URL is not repeated, because it may hold credentials
		return nil, fmt.Errorf("%w: the location must be a directory or s3://bucket/prefix", ErrOptions)
	}
	s, err := openS3(rest, opt.S3)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	s.pace = opt.Pace
	return WithTimeout(s, opt.Timeout), nil
}

// WithTimeout ends each call of s that makes no progress for timeout, and adds the operation and the key to its errors.
func WithTimeout(s Store, timeout time.Duration) Store { return limited{s, timeout, new(atomic.Int64)} }

type limited struct {
	store     Store
	timeout   time.Duration
	abandoned *atomic.Int64 // calls that have not returned, although their callers have
}

// maxAbandoned stops further calls. Each one that hangs in the kernel holds a thread, and Go ends a process that has 10,000.
const maxAbandoned = 512

// within abandons a call that ignores its context, as one to a hung network file system does.
func within[T any](ctx context.Context, l limited, op string, call func(context.Context) (T, error)) (T, error) {
	if n := l.abandoned.Load(); n >= maxAbandoned {
		return *new(T), fmt.Errorf("%s: %w: %d earlier calls have not returned", op, ErrUnavailable, n)
	}
	ctx, stop := watch(ctx, l.timeout)
	defer stop()
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := call(ctx)
		done <- result{value, err}
	}()
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		r.err = ctx.Err()
		l.abandoned.Add(1)
		go func() {
			<-done
			l.abandoned.Add(-1)
		}()
	}
	if r.err == nil {
		return r.value, nil
	}
	if ctx.Err() != nil {
		r.err = context.Cause(ctx)
	}
	return r.value, fmt.Errorf("%s: %w", op, r.err)
}

// change is within for a call on one object that has no result.
func (l limited) change(ctx context.Context, verb, key string, call func(context.Context) error) error {
	if !fs.ValidPath(key) {
		return fmt.Errorf("%s %q: %w", verb, key, fs.ErrInvalid)
	}
	_, err := within(ctx, l, verb+" "+key, func(ctx context.Context) (struct{}, error) { return struct{}{}, call(ctx) })
	return err
}

func (l limited) Put(ctx context.Context, key string, parts ...[]byte) error {
	return l.change(ctx, "write", key, func(ctx context.Context) error { return l.store.Put(ctx, key, parts...) })
}

func (l limited) PutFrom(ctx context.Context, key string, source io.ReaderAt, size int64) error {
	return l.change(ctx, "write", key, func(ctx context.Context) error { return l.store.PutFrom(ctx, key, source, size) })
}

func (l limited) Delete(ctx context.Context, key string) error {
	return l.change(ctx, "delete", key, func(ctx context.Context) error { return l.store.Delete(ctx, key) })
}

func (l limited) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	return within(ctx, l, "read "+key, func(ctx context.Context) ([]byte, error) { return l.store.Get(ctx, key, limit) })
}

func (l limited) GetRange(ctx context.Context, key string, position, size int64) ([]byte, error) {
	return within(ctx, l, "read "+key, func(ctx context.Context) ([]byte, error) { return l.store.GetRange(ctx, key, position, size) })
}

func (l limited) List(ctx context.Context, dir string) ([]Entry, error) {
	return within(ctx, l, "list "+dir, func(ctx context.Context) ([]Entry, error) { return l.store.List(ctx, dir) })
}

func (l limited) ListSome(ctx context.Context, dir string, limit int) ([]Entry, error) {
	return within(ctx, l, "list "+dir, func(ctx context.Context) ([]Entry, error) { return l.store.ListSome(ctx, dir, limit) })
}

func (l limited) Dirs(ctx context.Context) ([]string, error) {
	return within(ctx, l, "list the store", l.store.Dirs)
}

// readObject reads an object whose size the store has reported. It is -1 behind a proxy that uses chunked encoding.
func readObject(r io.Reader, size, limit int64) (data []byte, err error) {
	if size < 0 {
		data, err = io.ReadAll(io.LimitReader(r, limit+1))
		size = int64(len(data))
	} else if size <= limit {
		data = make([]byte, size)
		_, err = io.ReadFull(r, data)
	}
	if size > limit {
		return nil, fmt.Errorf("%w: it has more than %d bytes", ErrTooLarge, limit)
	}
	return data, err
}

package store

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// watchdog cancels a context when no bytes have moved for a time. A call has one, and each of its attempts has another. An attempt counts
// as progress of the call only beyond the furthest earlier attempt, so a call ends even if every attempt fails half way.
type watchdog struct {
	parent *watchdog // nil for a call
	limit  time.Duration
	began  time.Time

	mu       sync.Mutex
	timer    *time.Timer
	moved    int64
	deadline time.Time
}

type watchdogKey struct{}

// watch returns a context that ends with ErrUnavailable as its cause after limit without progress.
func watch(ctx context.Context, limit time.Duration) (_ context.Context, stop func()) {
	w := &watchdog{parent: watchdogOf(ctx), limit: limit, began: time.Now(), deadline: time.Now().Add(limit)}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, watchdogKey{}, w))
	w.timer = time.AfterFunc(limit, func() { cancel(fmt.Errorf("%w: no response within %s", ErrUnavailable, limit)) })
	return ctx, func() {
		cancel(nil)
		w.timer.Stop()
	}
}

// watchdogOf returns the innermost watchdog, or nil.
func watchdogOf(ctx context.Context) *watchdog {
	w, _ := ctx.Value(watchdogKey{}).(*watchdog)
	return w
}

// advance records that n more bytes have moved. w may be nil.
func (w *watchdog) advance(n int) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reach(w.moved + int64(n))
}

// reach requires mu.
func (w *watchdog) reach(moved int64) {
	if moved <= w.moved {
		return
	}
	limit := w.limit
	if w.parent != nil { // a service needs longer to confirm a long upload, which is also costly to repeat
		limit = max(limit, min(time.Since(w.began), w.parent.limit/2))
	}
	w.moved, w.deadline = moved, time.Now().Add(limit)
	w.timer.Reset(limit)
	if p := w.parent; p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reach(moved)
	}
}

// startOver lets the next attempt count as progress from its first byte.
func (w *watchdog) startOver() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moved = 0
}

// left returns the time until the context ends, unless more bytes move.
func (w *watchdog) left() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Until(w.deadline)
}

// progressStep is how much a single read may move before it counts as progress.
const progressStep = 1 << 20

// watchedReader reports what is read to a watchdog.
type watchedReader struct {
	io.Reader
	watchdog *watchdog
}

func (r watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), progressStep)])
	r.watchdog.advance(n)
	return n, err
}

// watchedReaderAt reports what is read to a watchdog.
type watchedReaderAt struct {
	io.ReaderAt
	watchdog *watchdog
}

func (r watchedReaderAt) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.ReaderAt.ReadAt(p, offset)
	r.watchdog.advance(n)
	return n, err
}

package limit

import (
	"context"
	"sync"
	"time"
)

const (
	// minWindow is also the window of a new connection, whose client may send all its requests before the first acknowledgement.
	minWindow = 256 << 10
	// maxGrowth bounds the window to this multiple of the bytes that were in flight. A short burst may pass a rate limiter at full speed.
	maxGrowth = 8
	// lagShare is how many times the followers must be able to copy a window within the maximum lag. A leader can measure up to twice
	// the true lag, and one request may exceed the window.
	lagShare = 5
)

// Window bounds the bytes that one connection has appended and the followers have not acknowledged, so that a producer on a slow
// replication link is slowed down before its backlog pushes the followers out of the ISR. A nil Window limits nothing.
//
// Acknowledgements come in order. So when a request is acknowledged, the followers have copied it and everything that was in flight before
// it, within its latency. Scaling these bytes to the target latency gives the window. A small request underestimates the rate, because its
// latency is mostly distance; so only an acknowledgement that was late shrinks the window. Connections that share a link need no
// coordination: they share its queue, and each keeps the delay of that queue near the target.
//
// If acknowledgements stop, waiting only adds the timeouts of the queued requests to each other. So the window opens after the maximum
// lag, or half the request timeout, and Held tells the handler how much of its timeout a request has already spent.
type Window struct {
	lagMax  time.Duration
	changed chan struct{} // signalled by Done

	mu        sync.Mutex // a leaf lock
	size      int64
	inFlight  int64
	timeout   time.Duration // of the latest request
	heldSince time.Time     // when the reader first waited after the last result; zero if it has not
}

// Flight is one request that counts against a Window.
type Flight struct {
	bytes    int64
	inFlight int64 // of the connection, including this request
	appended time.Time
}

// Outcome is how a Flight ended.
type Outcome int

// Outcomes.
const (
	Acknowledged Outcome = iota // the followers have all its batches
	Rejected                    // a batch failed before the timeout, which says nothing about the link
	TimedOut
)

// NewWindow returns the window of a new connection. lagMax is how long a follower may lag and stay in the ISR.
func NewWindow(lagMax time.Duration) *Window {
	return &Window{lagMax: lagMax, changed: make(chan struct{}, 1), size: minWindow}
}

type windowKey struct{}

// WithWindow returns a context that carries w to the handlers of a connection.
func WithWindow(ctx context.Context, w *Window) context.Context {
	return context.WithValue(ctx, windowKey{}, w)
}

// WindowOf returns the window of ctx, or nil.
func WindowOf(ctx context.Context) *Window {
	w, _ := ctx.Value(windowKey{}).(*Window)
	return w
}

// Full reports whether Await may block.
func (w *Window) Full() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inFlight >= w.size
}

// Await returns when another request of any size may be appended, or with the error of ctx. Only the connection's reader calls it.
func (w *Window) Await(ctx context.Context) error {
	for {
		left := w.hold(time.Now())
		if left <= 0 {
			return nil
		}
		timer := time.NewTimer(left)
		select {
		case <-w.changed:
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
		timer.Stop()
	}
}

// hold returns how much longer the reader waits if nothing is acknowledged.
func (w *Window) hold(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight < w.size {
		return 0
	}
	if !w.holding(now) {
		w.heldSince = now
	}
	return w.maxHold() - now.Sub(w.heldSince)
}

// holding reports whether requests may have been waiting since heldSince. After a whole timeout, none of them is left.
func (w *Window) holding(now time.Time) bool {
	return !w.heldSince.IsZero() && now.Sub(w.heldSince) < w.timeout
}

func (w *Window) maxHold() time.Duration { return min(w.lagMax, w.timeout/2) }

// Held returns how long the current request may have waited for acknowledgements that did not come.
func (w *Window) Held() time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.heldSince.IsZero() {
		return 0
	}
	now := time.Now()
	if !w.holding(now) {
		return 0
	}
	return min(now.Sub(w.heldSince), w.maxHold())
}

// Add counts a request that was appended and waits for followers, at most for timeout. Call Done exactly once, in the order of Add.
func (w *Window) Add(bytes int64, timeout time.Duration) Flight {
	if w == nil {
		return Flight{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight += bytes
	w.timeout = timeout
	return Flight{bytes: bytes, inFlight: w.inFlight, appended: time.Now()}
}

// Done releases the bytes of a request.
func (w *Window) Done(f Flight, outcome Outcome) {
	if w == nil {
		return
	}
	w.mu.Lock()
	w.inFlight -= f.bytes
	if outcome != TimedOut {
		w.heldSince = time.Time{}
	}
	if outcome == Acknowledged {
		w.resize(f.inFlight, time.Since(f.appended))
	}
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// resize takes note that the followers copied these bytes within latency.
func (w *Window) resize(bytes int64, latency time.Duration) {
	target := min(w.lagMax, w.timeout) / lagShare
	factor := min(float64(target)/float64(max(latency, 1)), maxGrowth)
	fits := int64(float64(bytes) * factor)
	if latency <= target {
		w.size = max(w.size, fits)
	} else {
		w.size = max(min(w.size, fits), minWindow)
	}
}

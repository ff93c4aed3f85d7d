package harness

import (
	"sync"
	"time"
)

// Limits of the bytes that a queue holds: for one direction of a connection, or for the datagrams from one node to one address.
// More data of a connection waits in the sender's kernel; more datagrams are dropped.
const (
	// maxQueuedBytes is large, because a delayed connection carries at most this much per one-way delay.
	maxQueuedBytes = 16 << 20
	// maxRateLimitedBytes is small, because every queued byte also delays the other connections that share the rate.
	maxRateLimitedBytes = 1 << 20
)

// delayedChunk is data with the time at which it is forwarded.
type delayedChunk struct {
	due time.Time
	b   []byte
}

// queue holds delayed data in order. One goroutine puts, another takes.
type queue struct {
	notEmpty, notFull chan struct{} // signalled after a put and after a take, respectively
	ended             chan struct{} // closed by end
	dead              chan struct{} // closed by kill

	mu     sync.Mutex // guards all below
	items  []delayedChunk
	bytes  int
	closed bool
}

func newQueue() *queue {
	return &queue{notEmpty: make(chan struct{}, 1), notFull: make(chan struct{}, 1), ended: make(chan struct{}), dead: make(chan struct{})}
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// offer appends l unless the queue holds limit bytes or more.
func (q *queue) offer(l delayedChunk, limit int) bool {
	q.mu.Lock()
	if q.bytes >= limit {
		q.mu.Unlock()
		return false
	}
	q.items = append(q.items, l)
	q.bytes += len(l.b)
	q.mu.Unlock()
	notify(q.notEmpty)
	return true
}

// put waits for capacity and appends l. It returns false if done is closed or the queue is killed first.
func (q *queue) put(l delayedChunk, limit int, done <-chan struct{}) bool {
	for !q.offer(l, limit) {
		select {
		case <-q.notFull:
		case <-q.dead:
			return false
		case <-done:
			return false
		}
	}
	return true
}

// take waits for the oldest data and removes it. It returns false if the queue has ended and is empty, or if done is closed first.
func (q *queue) take(done <-chan struct{}) (delayedChunk, bool) {
	for {
		q.mu.Lock()
		if len(q.items) > 0 {
			l := q.items[0]
			q.items[0] = delayedChunk{}
			q.items = q.items[1:]
			q.bytes -= len(l.b)
			q.mu.Unlock()
			notify(q.notFull)
			return l, true
		}
		closed := q.closed
		q.mu.Unlock()
		if closed {
			return delayedChunk{}, false
		}
		select {
		case <-q.notEmpty:
		case <-done:
			return delayedChunk{}, false
		}
	}
}

// end means that no more data will be put. The goroutine that puts calls it once.
func (q *queue) end() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	close(q.ended)
	notify(q.notEmpty)
}

// kill means that no more data will be taken. The goroutine that takes calls it once.
func (q *queue) kill() { close(q.dead) }

// sleepUntil waits until a time. It returns false if done is closed first.
func sleepUntil(at time.Time, done <-chan struct{}) bool {
	d := time.Until(at)
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-done:
		return false
	}
}

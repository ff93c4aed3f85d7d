package partition

import (
	"slices"
	"time"
)

// Waits is a leader's queue of pending produce acknowledgements (Kafka's produce purgatory), ordered by offset. A change of leader
// epoch fails all of them. T identifies the waiter.
type Waits[T comparable] struct {
	list []wait[T] // sorted by last offset
}

type wait[T comparable] struct {
	last    int64 // offset of the batch's last record
	acks    Acks
	inOrder bool // see PushInOrder
	waiter  T
}

// Len is the number of pending acknowledgements.
func (w *Waits[T]) Len() int { return len(w.list) }

// Add is Push for the acks of a Produce request alone.
func (w *Waits[T]) Add(last int64, acks int16, waiter T) { w.Push(last, AcksOf(acks), waiter) }

// Push queues an acknowledgement.
func (w *Waits[T]) Push(last int64, acks Acks, waiter T) {
	w.insert(wait[T]{last: last, acks: acks, waiter: waiter})
}

// PushInOrder queues an acknowledgement that also waits for the earlier ones queued this way, which may need more copies.
func (w *Waits[T]) PushInOrder(last int64, acks Acks, waiter T) {
	w.insert(wait[T]{last: last, acks: acks, inOrder: true, waiter: waiter})
}

// insert searches from the end: only a duplicate batch arrives out of offset order.
func (w *Waits[T]) insert(x wait[T]) {
	i := len(w.list)
	for i > 0 && w.list[i-1].last > x.last {
		i--
	}
	w.list = slices.Insert(w.list, i, x)
}

// Remove drops the acknowledgement of a waiter that timed out. It reports whether it was still pending.
func (w *Waits[T]) Remove(waiter T) bool {
	i := slices.IndexFunc(w.list, func(x wait[T]) bool { return x.waiter == waiter })
	if i < 0 {
		return false
	}
	w.list = slices.Delete(w.list, i, i+1)
	return true
}

// Take removes and returns the waiters that satisfy f, in offset order.
func (w *Waits[T]) Take(f func(waiter T) bool) (taken []T) {
	for _, x := range w.list {
		if f(x.waiter) {
			taken = append(taken, x.waiter)
		}
	}
	w.list = slices.DeleteFunc(w.list, func(x wait[T]) bool { return f(x.waiter) })
	return taken
}

// Complete calls done for each acknowledged batch, in offset order.
func (w *Waits[T]) Complete(l *Leader, f Facts, done func(waiter T, err error)) {
	kept := 0
	blocked := false // an earlier inOrder wait is pending
	for _, x := range w.list {
		acked, err := l.Acknowledged(x.acks, x.last, f)
		if acked && !(x.inOrder && blocked) {
			done(x.waiter, err)
			continue
		}
		blocked = blocked || x.inOrder
		w.list[kept] = x
		kept++
	}
	clear(w.list[kept:])
	w.list = w.list[:kept]
}

// FailUnacknowledgeable calls done with ErrNotEnoughReplicasAppend for each batch that the live replicas can no longer acknowledge. The
// batch stays in the log and may commit later. Until its response is sent, those of later requests on its connection wait too, whatever
// their topic. Batches queued by PushInOrder are kept: their writers must learn the outcome.
func (w *Waits[T]) FailUnacknowledgeable(l *Leader, brokers Brokers, f Facts, now time.Time, done func(waiter T, err error)) {
	kept := w.list[:0]
	for _, x := range w.list {
		if x.inOrder || l.mayAcknowledge(x.acks, x.last, brokers, f, now) {
			kept = append(kept, x)
		} else {
			done(x.waiter, ErrNotEnoughReplicasAppend)
		}
	}
	clear(w.list[len(kept):])
	w.list = kept
}

// Fail calls done with err for every waiter and empties the queue.
func (w *Waits[T]) Fail(err error, done func(waiter T, err error)) {
	for _, x := range w.list {
		done(x.waiter, err)
	}
	clear(w.list)
	w.list = w.list[:0]
}
